//! Images of this machine's PostgreSQL, nginx and Redis. They start as the official ones do: as root, which prepares the
//! folders and then becomes the image's own user.

use std::fs;
use std::path::Path;

use serde_json::json;
use tests::images::{Layer, TestImage};

const SETPRIV: &str = "/usr/bin/setpriv";

/// Returns an image that has a further user, and starts a script.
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
    let config = json!({"Cmd": ["sh", "-ec", script]});
    TestImage::busybox()
        .layer(files)
        .layer(accounts)
        .config(config)
}

fn postgres() -> TestImage {
    let mut versions = fs::read_dir("/usr/lib/postgresql").expect("PostgreSQL is installed");
    let home = versions
        .next()
        .unwrap()
        .unwrap()
        .path()
        .display()
        .to_string();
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
         [ -e /data/PG_VERSION ] || AS_USER {home}/bin/initdb --no-sync -D /data
         exec AS_USER {home}/bin/postgres -D /data -h '*'"
    );
    image(files, "postgres", &script)
}

fn nginx() -> TestImage {
    let config =
        "daemon off; user nginx; pid /tmp/pid; error_log /var/log/nginx/error.log; events {}
        http { access_log /var/log/nginx/access.log; server { listen 80; return 200 nginx; } }";
    let files = Layer::programs(&["/usr/sbin/nginx"])
        .file("etc/nginx/nginx.conf", config)
        .folder("var/lib/nginx")
        .symlink("var/log/nginx/access.log", "/dev/stdout")
        .symlink("var/log/nginx/error.log", "/dev/stderr");
    image(files, "nginx", "exec nginx")
}

fn redis() -> TestImage {
    let files = Layer::programs(&["/usr/bin/redis-check-rdb", "/usr/bin/redis-cli", SETPRIV])
        .symlink("usr/bin/redis-server", "redis-check-rdb");
    image(
        files,
        "redis",
        "cd /data; chown -R redis .; exec AS_USER redis-server",
    )
}

/// Writes these images and `busybox` to a folder.
pub(super) fn save(folder: &Path) {
    let all = [
        ("busybox", TestImage::busybox()),
        ("nginx", nginx()),
        ("postgres", postgres()),
        ("redis", redis()),
    ];
    for (name, image) in all {
        image.save(folder, name);
    }
}
