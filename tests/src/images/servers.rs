//! Images of this machine's servers. They start as the official ones do: as root, which may prepare the
//! folders and then becomes the image's own user.

use std::fs;
use std::path::Path;

use serde_json::json;

use super::{Layer, TestImage};

const SETPRIV: &str = "/usr/bin/setpriv";
const REDIS_CLIENT: &str = "/usr/bin/redis-cli";

/// Returns an image that has a further user, and whose entry point is a script. `AS_USER` there switches to that user.
fn image(files: Layer, user: &str, script: &str) -> TestImage {
    let accounts = Layer::new()
        .file(
            "etc/passwd",
            format!("root:x:0:0::/root:/bin/sh\n{user}:x:999:999::/:/bin/sh\n"),
        )
        .file("etc/group", format!("root:x:0:\n{user}:x:999:\n"));
    let script = script.replace(
        "AS_USER",
        &format!("{SETPRIV} --reuid {user} --regid {user} --init-groups"),
    );
    let config = json!({"Entrypoint": ["sh", "-ec", script, "entry"]});
    TestImage::busybox()
        .layer(files)
        .layer(accounts)
        .config(config)
}

fn postgres_home() -> String {
    let mut versions = fs::read_dir("/usr/lib/postgresql").expect("PostgreSQL is installed");
    versions
        .next()
        .unwrap()
        .unwrap()
        .path()
        .display()
        .to_string()
}

/// Returns PostgreSQL with its data in `/data`. Clients in other containers need `POSTGRES_USER` and `POSTGRES_PASSWORD`.
pub fn postgres() -> TestImage {
    let home = postgres_home();
    let own = [
        "bin/initdb",
        "bin/postgres",
        "bin/psql",
        "lib/dict_snowball.so",
        "lib/plpgsql.so",
    ];
    let own = own.map(|it| format!("{home}/{it}"));
    let files = Layer::programs(&Vec::from_iter(
        own.iter().map(String::as_str).chain([SETPRIV]),
    ))
    .copy(Path::new(&home.replace("/lib/", "/share/")))
    .folder("usr/share/zoneinfo")
    .symlink("bin/psql", &own[2]);
    let script = format!(
        "mkdir -p /var/run/postgresql; chown postgres /var/run/postgresql; chmod 3775 /var/run/postgresql
         chown -R postgres /data; chmod 700 /data
         if [ ! -e /data/PG_VERSION ]; then
           cat ${{POSTGRES_PASSWORD_FILE:-}} > /tmp/password <<END
${{POSTGRES_PASSWORD:-none}}
END
           AS_USER {home}/bin/initdb --no-sync -U ${{POSTGRES_USER:-postgres}} --pwfile=/tmp/password /data
           echo host all all all scram-sha-256 >> /data/pg_hba.conf
         fi
         exec AS_USER {home}/bin/postgres -D /data -h '*' \"$@\""
    );
    image(files, "postgres", &script)
}

/// Returns nginx, which answers `nginx` at port 80.
pub fn nginx() -> TestImage {
    let config =
        "daemon off; user nginx; pid /tmp/pid; error_log /var/log/nginx/error.log; events {}
        http { access_log /var/log/nginx/access.log; include conf.d/*.conf; }";
    let files = Layer::programs(&["/usr/sbin/nginx"])
        .file("etc/nginx/nginx.conf", config)
        .file(
            "etc/nginx/conf.d/default.conf",
            "server { listen 80; return 200 nginx; }",
        )
        .folder("var/lib/nginx")
        .symlink("var/log/nginx/access.log", "/dev/stdout")
        .symlink("var/log/nginx/error.log", "/dev/stderr");
    image(files, "nginx", "exec nginx \"$@\"")
}

/// Returns Redis with its data in `/data`.
pub fn redis() -> TestImage {
    let files = Layer::programs(&["/usr/bin/redis-check-rdb", REDIS_CLIENT, SETPRIV])
        .symlink("usr/bin/redis-server", "redis-check-rdb")
        .folder("data");
    image(
        files,
        "redis",
        "cd /data; chown -R redis .; exec AS_USER redis-server --protected-mode no \"$@\"",
    )
}

/// Returns an image with `psql` and `redis-cli`, whose entry point is a script.
pub fn client(script: &str) -> TestImage {
    let psql = format!("{}/bin/psql", postgres_home());
    image(
        Layer::programs(&[&psql, REDIS_CLIENT]).symlink("bin/psql", &psql),
        "app",
        script,
    )
}

/// Returns Caddy with its certificates in `/data`. It trusts the authority in this PEM text.
pub fn caddy(authority: &str) -> TestImage {
    let files =
        Layer::programs(&["/usr/bin/caddy"]).file("etc/ssl/certs/ca-certificates.crt", authority);
    let script =
        "XDG_DATA_HOME=/data XDG_CONFIG_HOME=/tmp exec caddy run --config /etc/caddy/Caddyfile";
    image(files.folder("data"), "caddy", script)
}

/// Returns Alertmanager, with a configuration that sends nothing.
pub fn alertmanager() -> TestImage {
    let files = Layer::programs(&["/usr/bin/prometheus-alertmanager"])
        .copy(Path::new("/usr/share/prometheus/alertmanager"))
        .file(
            "etc/alertmanager.yml",
            "{route: {receiver: none}, receivers: [{name: none}]}",
        );
    let script = "exec prometheus-alertmanager --config.file=/etc/alertmanager.yml --storage.path=/tmp \"$@\"";
    image(files, "alertmanager", script)
}
