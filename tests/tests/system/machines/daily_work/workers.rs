//! A member's own actors and her framework with workers: on her laptop, and as a job.

use std::process::Command;

use tests::guide::Guide;
use tests::process::{Process, program};

use super::Office;
use crate::machines::assert_refused;

/// A count whose input never ends.
const ENDLESS: &str = "./example-workers <> endless";

/// Defines `variable NAME`, which prints a variable of the worker that `$WORKER` names.
const VARIABLES: &str = r#"variable() { grep -z "^MESOS_WORKER_$1=" /proc/$WORKER/environ | cut -z -d = -f 2- | tr -d '\0'; }
"#;

pub(super) fn run_a_framework_with_workers(office: &Office) {
    let (server, laptop) = (office.server(), office.laptop());
    install(office, "example-workers");
    let counts = laptop.run("mkfifo endless; echo To be or not to be | ./example-workers");
    assert!(counts.contains("2 to"), "{counts}");

    let rival = server.run(
        "mesos logins add rival --program --via=localhost:15055 2> /dev/null
        mesos teams add rivals rival > /dev/null",
    );
    let rival = format!("export MESOS_LOGIN={rival};");
    server.wait_until("id team-rivals");
    laptop.wait_until(&format!("{rival} mesos run true"));
    let framework = start(office, &rival);
    server.run(&format!(
        "{}variable KEY > rival.pem",
        of_worker("team-rivals")
    ));
    stop(office, framework);

    let framework = start(office, "");
    let actors = laptop.run("mesos actors word-count");
    for expected in ["coordinator", "mesos.map.Ready", "mapper", "worker-3"] {
        assert!(actors.contains(expected), "{actors}");
    }
    assert!(laptop.run("mesos actors worker-3").contains("__worker__"));
    assert_refused(
        laptop,
        &format!("{rival} mesos actors word-count"),
        "has ended",
    );
    keep_keys_apart(office, &framework);
    stop(office, framework);

    laptop.run("iptables -A INPUT -p tcp --dport 7000 -j REJECT");
    let framework = laptop.spawn_as("root", &format!("LIBPROCESS_PORT=7000 exec {ENDLESS}"));
    framework.wait_for_line("can't reach its framework at 10.0.0.2:7000: Connection refused");
    stop(office, framework);

    Guide::read("docs/frameworks/workers.md").follow("Run it as a job", &office.machines);
    laptop.run(&format!(
        "sed -i 's|command: |&mkfifo endless; |; s|./example-workers < text|{ENDLESS}|' word-count.yaml; mesos deploy word-count.yaml; mesos trigger --no-wait shop/word-count"
    ));
    laptop.wait_until("mesos exec shop/word-count sh -c 'MESOS_LOGIN=$(cat login) mesos actors word-count' | grep mesos.map.Ready");
    laptop.run("mesos remove shop/word-count; mesos secret remove shop/word-count-login");
    server.run(
        "mesos logins remove word-count; mesos logins remove rival; mesos teams delete rivals",
    );
}

/// A member's login is for the cluster, and her own node knows neither it nor encryption.
pub(super) fn watch_own_actors(office: &Office) {
    install(office, "bank");
    install(office, "customer");
    let laptop = office.laptop();
    let bank = laptop.spawn_as("root", "exec ./bank 7100");
    bank.wait_for_line("bank@");
    assert!(
        laptop
            .run("mesos actors http://localhost:7100")
            .contains("bank-supervisor")
    );
    let mut trace = laptop.spawn_as(
        "root",
        "exec mesos trace --message=bank.deposit --node=localhost:7100",
    );
    trace.wait_for_line("Waiting for the next bank.deposit");
    laptop.run("./customer bank@localhost:7100 5");
    assert!(trace.wait().success());
    trace.wait_for_line("deposit_response →");
    laptop.run("pkill -x bank");
}

/// Copies a program to the laptop.
fn install(office: &Office, name: &str) {
    let mut strip = Command::new("strip");
    strip.arg(program(name)).arg("-o");
    let copy = office.laptop().path(&format!("/root/{name}"));
    assert!(strip.arg(copy).status().unwrap().success());
}

/// Starts the framework on the laptop, and waits for its workers.
fn start(office: &Office, login: &str) -> Process {
    let framework = office
        .laptop()
        .spawn_as("root", &format!("{login} exec {ENDLESS}"));
    framework.wait_for_lines(3, &["a worker has joined"]);
    framework
}

/// Presses Ctrl-C, and waits for the end of the workers.
fn stop(office: &Office, mut framework: Process) {
    office.laptop().run("kill -INT $(pidof example-workers)");
    framework.wait();
    office.server().wait_until("! pidof worker");
}

/// Returns the start of a script that looks at one of a user's workers.
fn of_worker(user: &str) -> String {
    format!("WORKER=$(pgrep -nxu {user} worker)\n{VARIABLES}")
}

/// Checks that a key opens only its own framework, and that no daemon shows it.
fn keep_keys_apart(office: &Office, framework: &Process) {
    let (server, prelude) = (office.server(), of_worker("team-shop"));
    server.run(&format!("{prelude}variable KEY > own.pem"));
    let join = |key: &str| {
        format!(
            r#"{prelude}MESOS_WORKER_FRAMEWORK=$(variable FRAMEWORK) MESOS_WORKER_KEY=$(cat {key}) \
            MESOS_WORKER_FUNCTION="$(variable FUNCTION)" \
            MESOS_WORKER_FRAMEWORK_CERTIFICATE=$(variable FRAMEWORK_CERTIFICATE) /proc/$WORKER/exe"#
        )
    };
    assert_refused(server, &join("rival.pem"), "refuses this worker's key");
    let _own = server.spawn_as("root", &join("own.pem"));
    framework.wait_for_lines(4, &["a worker has joined"]);

    let status = |arguments: &str| {
        server.run(&format!(
            "{prelude}curl -sk -o /dev/null -w %{{http_code}} {arguments} || true"
        ))
    };
    let node = "$(variable FRAMEWORK | cut -d @ -f 2)";
    assert_eq!(status(&format!("https://{node}/__actors__/data")), "403");
    let message = "-H 'Libprocess-From: a@10.0.0.1:1' --data ''";
    assert_eq!(
        status(&format!(
            "{message} http://{node}/coordinator/mesos.map.Ready"
        )),
        "426"
    );
    assert_eq!(
        status(&format!(
            "{message} https://{node}/coordinator/mesos.map.Ready"
        )),
        "403"
    );
    // The master ends the handshake.
    assert_eq!(status("--cert own.pem https://10.0.0.1:5050/health"), "000");

    let states = |login: &str| {
        server.run(&format!(
            "curl -sfk --user {login}:$(mesos logins show {login}) https://10.0.0.1:5050/{{state,frameworks,tasks}} https://10.0.0.1:5051/state"
        ))
    };
    let key = server.run("grep -A 2 'BEGIN PRIVATE' own.pem | tail -1");
    let logs = server.run("journalctl; cat /var/log/mesos/* 2> /dev/null || true");
    assert!(
        !logs.contains(&key)
            && !states("admin").contains(&key)
            && !framework.printed().contains(&key)
    );
    // The label of the node has the token of `mesos actors`.
    let address = server.run(&format!("{prelude}echo {node}"));
    assert!(states("ann").contains(&address) && !states("rival").contains(&address));
}
