//! The pages for daily work, which `docs.rs` also runs on `mesos-local`.

use std::fs;

use tests::Part;
use tests::page::Page;
use tests::process::Process;

use crate::loopback::packages::{repository, run};
use crate::machines::daily_work::Office;
use crate::tools::clients::published_clients::python_with_pymesos;

/// Copies the servers that the pages need to a machine, with the libraries that it lacks.
const ADD_SERVERS: &str = r#"
files=(/usr/sbin/{haproxy,nginx,rsyslogd} /usr/lib/*/rsyslog /usr/lib/postgresql/*/bin /usr/lib/postgresql/*/lib/{plpgsql,dict_snowball}.so)
libraries=$(find "${files[@]}" -type f -exec ldd {} + 2> /dev/null | grep -o '=> /[^ ]*' | cut -c 4- | sort -u || true)
tar -ch "${files[@]}" /usr/share/postgresql $libraries | tar -x --keep-directory-symlink --skip-old-files -C $folder
ln -s /usr/lib/postgresql/*/bin/pg_* $folder/usr/local/bin"#;

/// Takes the place of the steps that start a cluster, and gives the pages' variables their values.
const PRELUDE: &str = r#"
cargo() { :; }
for build in debug release; do
  printf '#!/bin/sh\necho Ready\n' | install -D /dev/stdin target/$build/mesos-local
done
export ADMIN_LOGIN=$(cat admin.login) BACKUPS=/srv/backups WORK_DIR=/var/lib/mesos MESOS_TASK_USER=nobody
"#;

fn read(page: &str) -> String {
    fs::read_to_string(repository().join("docs").join(page)).unwrap()
}

#[test]
fn the_pages_work_for_a_member() {
    Part::Manual.require();
    Part::Clients.require();
    let office = Office::open();
    let (server, laptop) = (office.server(), office.laptop());
    run(ADD_SERVERS, &server.path(""));
    // In two teams, she would have to choose one.
    Page::parse(&read("run/batches.md"))
        .unwrap()
        .follow(PRELUDE, laptop);
    server.run(
        "mesos remove shop --yes; mesos teams add site ann; install -d -o team-shop /srv/backups",
    );
    // The tutorial asks for too many CPUs on purpose, to show that no agent has them.
    server.run("mesos teams add shop --limit=unpreemptible_cpus:2000");
    let login = server
        .run("mesos logins add ops --rank=admin --program --via=localhost:15055 2> /dev/null");
    laptop.wait_until(&format!(
        "echo {login} > admin.login; MESOS_LOGIN={login} mesos access"
    ));

    let in_folder = fs::read_dir(repository().join("docs/run")).unwrap();
    let mut pages: Vec<_> = in_folder
        .map(|it| format!("run/{}", it.unwrap().file_name().display()))
        .collect();
    pages.retain(|it| it != "run/batches.md");
    pages.sort();
    let start = ["tutorial", "services-and-jobs", "production"];
    pages.splice(..0, start.map(|it| format!("start/{it}.md")));
    for name in pages {
        // Published ports are on the agents.
        let Some(page) = Page::parse(&read(&name).replace("127.0.0.1:800", "10.0.0.1:800")) else {
            continue;
        };
        println!("following {name}");
        page.follow(PRELUDE, laptop);
        server.run("for group in $(mesos status | grep -Eo '^[a-z]+/' | sort -u); do mesos remove ${group%/} --destroy-volumes; done");
    }

    let relay = laptop.spawn_as("root", "MESOS_LOGIN=$(cat admin.login) mesos relay");
    relay.wait_for_line("Ready");
    let page = read("frameworks/http-api.md");
    let (examples, _) = page.split_once("### The agent's domain socket").unwrap();
    Page::parse(examples).unwrap().follow(PRELUDE, laptop);
    let script = repository().join("tests/python/relay_client.py");
    let pymesos = Process::start(
        laptop
            .in_network(python_with_pymesos())
            .arg(script)
            .arg("127.0.0.1:5050"),
    );
    pymesos.wait_for_line("TASK_FINISHED");
    let list = "curl -s 127.0.0.1:8080/v2/apps";
    assert!(laptop.run(list).contains("apps"));
    assert!(
        laptop
            .try_as("nobody", list)
            .printed
            .contains("another user's")
    );
}
