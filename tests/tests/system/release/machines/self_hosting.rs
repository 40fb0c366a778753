//! A team's member moves a project with a PostgreSQL database in by `compose.md`, and keeps it on two machines.

use std::process::Command;

use tests::images::{Layer, servers};
use tests::machines::{Machine, Machines};

use super::fronts::{as_member, start_cluster, write};
use crate::machines::{assert_refused, machines};

const PROJECT: &str = "services:
  db:
    image: postgres
    restart: always
    env_file: .env
    volumes: ['db:/data']
    healthcheck: {test: [CMD, psql, -U, postgres, -c, 'select 1'], interval: 1s, start_period: 1m}
  web:
    image: nginx
    ports: ['8000:80']
    volumes: ['./conf:/etc/nginx/conf.d:ro', './pages:/pages']
  cache: {image: nginx, restart: always}
volumes: {db: }";

const SITE: &str = "server { listen 80; return 200 recipes; }";

const JOB: &str = "job: acme/recipes/tick\ncommand: 'true'\nschedule: '* * * * *'";

/// Makes a database in the folder `$1`, whose table has the row `$2`.
const OLD_DATABASE: &str = r#"
PATH=$(echo /usr/lib/postgresql/*/bin):$PATH; cd /; folder=$(runuser -u postgres -- mktemp -d)
runuser -u postgres -- "$(which initdb)" --no-sync --locale=C "$folder"
echo "create table dishes as select '$2' as name" | runuser -u postgres -- "$(which postgres)" --single -D "$folder"
sed -i /timezone/d "$folder/postgresql.conf"
rm -rf "$1"; cp -a "$folder" "$1"; rm -r "$folder""#;

const DISHES: &str = "mesos exec recipes/db -- psql -U postgres -Atc 'select name from dishes'";

/// Follows the manual's step for existing data.
fn move_data_in(server: &Machine, dish: &str) {
    let made = Command::new("bash")
        .args(["-ec", OLD_DATABASE, "script"])
        .arg(server.path("/root/recipes/db"))
        .arg(dish)
        .output()
        .unwrap();
    assert!(made.status.success(), "{made:?}");
    server.run(&as_member(
        "cd recipes; mesos stop recipes; mesos volumes import acme/recipes/db ./db --replace; mesos start recipes",
    ));
    assert_eq!(server.wait_until(&as_member(DISHES)), dish);
}

/// The service's user can't change the owner of its files.
fn an_imported_folder_is_writable(server: &Machine) {
    let notes = "services:\n  app: {image: nginx, user: '999', entrypoint: [sleep, '999'], init: true, volumes: ['data:/pages']}
volumes: {data: }";
    write(server, "notes/compose.yaml", notes);
    write(server, "notes/old/in/note", "old\n");
    let import = |source: &str| {
        format!(
            "mesos stop notes; mesos volumes import acme/notes/data {source} --replace; mesos start notes"
        )
    };
    let append =
        as_member("mesos exec notes/app -- sh -c 'echo new >> /pages/in/note; cat /pages/in/note'");
    server.run(&as_member(&format!(
        "mesos deploy notes; {}",
        import("notes/old")
    )));
    assert_eq!(server.wait_until(&append), "old\nnew");

    // The archive has the file twice.
    server.run(
        "cd notes/old; tar --owner=999 -cf ../old.tar .; echo updated > in/note; tar --owner=999 -rf ../old.tar ./in/note",
    );
    server.run(&as_member(&import("notes/old.tar")));
    assert_eq!(server.wait_until(&append), "updated\nnew");
}

fn only_members_read_the_password(server: &Machine) {
    let shown = server.run(&as_member("mesos show recipes/db"));
    assert!(shown.contains("opensesame"), "{shown}");
    let token = server.run(r"mesos logins add rita --rank=reader 2>&1 | grep -o 'mesos1-\S*'");
    let as_reader = |command: &str| format!("export XDG_CONFIG_HOME=/root/rita; {command}");
    server.run(&as_reader(&format!("mesos login {token}")));
    server.wait_until(&as_reader("mesos logs acme/recipes/db"));
    let mut seen = server.run(&as_reader(
        "for verb in show inspect history why 'status --json'; do mesos $verb acme/recipes/db 2>&1; done; mesos ps --json",
    ));
    assert!(seen.contains("POSTGRES_PASSWORD"), "{seen}");
    seen += &server.run(
        r#"mesos authority show > authority.pem
        get() { curl -sSf --cacert authority.pem -u "reader:$(mesos logins show reader)" "$@"; }
        for path in services/v2/apps services/v2/groups services/v1/workloads mesos/state mesos/tasks mesos/frameworks; do
          get https://10.0.0.1:5055/$path
        done
        for daemon in 10.0.0.1:5050 10.0.0.1:5051 10.0.0.2:5051; do
          get https://$daemon/state
          get https://$daemon/api/v1 -H 'Content-Type: application/json' -d '{"type": "GET_STATE"}'
        done
        get https://10.0.0.1:5055/services/ui/acme/recipes/db?reveal=true
        get https://10.0.0.1:5055/mesos/task/$(get https://10.0.0.1:5050/tasks | python3 -c "import json, sys
print(next(task['framework_id'] + '/' + task['id'] for task in json.load(sys.stdin)['tasks'] if 'recipes_db' in task['id']))")"#,
    );
    let leaks: Vec<_> = seen
        .split(',')
        .filter(|part| part.contains("opensesame"))
        .collect();
    assert_eq!(leaks, [""; 0]);
}

fn a_folder_gets_all_changes_or_none(server: &Machine) {
    server.run(&as_member(
        "mesos exec recipes/web -- sh -c 'echo edited > /pages/a'; echo 2 | tee recipes/pages/a > recipes/pages/b",
    ));
    let preview = server.run(&as_member("mesos deploy --dry-run recipes 2>&1"));
    assert!(preview.contains("/pages/a"), "{preview}");
    assert_refused(server, &as_member("mesos deploy recipes"), "/pages/a");
    let pages = as_member("mesos exec recipes/web -- cat /pages/a /pages/b");
    assert_eq!(server.wait_until(&pages), "edited\n1");
    server.run(&as_member("mesos deploy --replace-files recipes"));
    assert_eq!(server.wait_until(&pages), "2\n2");
}

fn the_verbs_cover_the_project(server: &Machine) {
    write(server, "job.yaml", JOB);
    server.run(&as_member("mesos deploy job.yaml; mesos stop recipes"));
    server.run(&as_member("mesos status recipes/tick | grep -i stopped"));
    server.run(&as_member("mesos start recipes"));
    server.run(&as_member("! mesos status recipes/tick | grep -i stopped"));

    let version = "mesos exec --new --entrypoint recipes/cache -- -v 2>&1 | grep 'nginx version'";
    server.run(&as_member(version));

    server.run(&as_member(
        "mesos volumes export recipes backup > export.log 2>&1 &
        until [ -s export.log ]; do sleep 0.05; done; kill -HUP $!; wait $!",
    ));
    assert_eq!(server.wait_until(&as_member(DISHES)), "final");

    server.run(&as_member(
        "mesos remove recipes --keep-volumes; mesos deploy recipes",
    ));
    assert_eq!(server.wait_until(&as_member(DISHES)), "final");
}

/// Returns the number of the one machine that runs the project.
fn home(machines: &Machines) -> u8 {
    let status = machines[1].run(&as_member(
        "for name in db web cache; do mesos status recipes/$name; done",
    ));
    let hosts: Vec<_> = (1..=2)
        .filter(|number| status.contains(&format!(" 10.0.0.{number} ")))
        .collect();
    assert_eq!(hosts.len(), 1, "{status}");
    hosts[0]
}

#[test]
fn a_project_with_existing_data_moves_in_and_lives_on() {
    let mut machines = machines(2);
    let nginx = servers::nginx().layer(Layer::new().folder("pages"));
    start_cluster(
        &machines,
        &[("postgres", servers::postgres()), ("nginx", nginx)],
    );
    let server = &machines[1];
    write(server, "recipes/compose.yaml", PROJECT);
    write(server, "recipes/.env", "POSTGRES_PASSWORD=opensesame\n");
    write(server, "recipes/conf/site.conf", SITE);
    write(server, "recipes/pages/a", "1\n");
    write(server, "recipes/pages/b", "1\n");
    server.run(&as_member("mesos deploy recipes"));
    let home = home(&machines);

    move_data_in(server, "trial");
    move_data_in(server, "final");
    let empty = "mkdir empty; mesos volumes import acme/recipes/db empty --replace";
    assert_refused(server, &as_member(empty), "is empty");
    an_imported_folder_is_writable(server);
    only_members_read_the_password(server);
    a_folder_gets_all_changes_or_none(server);

    write(server, "recipes/conf/site.conf", "typo");
    assert_refused(server, &as_member("mesos deploy recipes"), "reverted");
    write(server, "recipes/conf/site.conf", SITE);
    for address in ["127.0.0.1", "[::1]"] {
        assert_eq!(
            server.wait_until(&format!("curl -sf {address}:8000")),
            "recipes"
        );
    }
    the_verbs_cover_the_project(server);

    machines[home].reboot();
    assert_eq!(machines[1].wait_until(&as_member(DISHES)), "final");
    machines[1].wait_until("curl -sf 10.0.0.1:8000; mesos status acme/recipes/cache | grep 1/1");
    assert_eq!(self::home(&machines), home);

    machines[2].run("mv /usr/lib/cni /root; systemctl restart mesos-agent");
    machines[1].wait_until("(mesos doctor 2>&1 || true) | grep CNI");
    assert_refused(
        &machines[1],
        &format!("mesos drain 10.0.0.{home} --gone"),
        "--yes",
    );
}
