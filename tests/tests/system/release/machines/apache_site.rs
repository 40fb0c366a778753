//! Sites of Apache Mesos follow `migrating.md`.

use std::fs;

use interop::Mesos;
use tests::machines::{Machine, Machines};

use crate::loopback::packages::repository;
use crate::machines::{assert_refused, machines};

/// Adds a row for each start, and serves all rows.
const DATABASE: &str = "import http.server, sqlite3, sys
database = sqlite3.connect('data/db', isolation_level=None)
database.execute('create table if not exists starts (owner)')
database.execute('insert into starts values (?)', sys.argv[1:])
with open('rows', 'w') as rows:
    rows.write(' '.join(row[0] for row in database.execute('select * from starts')))
http.server.test(http.server.SimpleHTTPRequestHandler, port=9000)";

const APP: &str = r#"{"id": "/db", "cmd": "exec python3 /usr/local/bin/db ours", "cpus": 0.1, "mem": 64, "instances": 0, "user": "root",
    "container": {"type": "MESOS", "volumes": [{"containerPath": "data", "mode": "RW", "persistent": {"size": 100}}]}}"#;

const SCHEDULE: &str = r#"{"windows": [{"machine_ids": [{"hostname": "machine1.example.com", "ip": "10.0.0.1"}],
    "unavailability": {"start": {"nanoseconds": 4000000000000000000}}}]}"#;

/// The commands of the page, by the words of their first comment.
struct Page(String);

impl Page {
    fn read() -> Self {
        Self(fs::read_to_string(repository().join("docs/apache/migrating.md")).unwrap())
    }

    fn step(&self, comment: &str) -> &str {
        let mut blocks = self.0.split("```").skip(1).step_by(2);
        let block = blocks.find(|block| block.contains(&format!("# {comment}")));
        block.expect(comment).trim_start_matches("sh")
    }
}

/// Installs Apache Mesos, whose names and addresses then come from `/etc/hosts`. Machine 1 gets ZooKeeper.
fn install_apache(machines: &Machines, count: u8) {
    let mesos = Mesos::install();
    for number in 1..=count {
        mesos.package_for(&machines[number].path("/"));
        machines[number].run(
            "echo 127.0.0.1 localhost > /etc/hosts
            for number in 1 2 3; do echo 10.0.0.$number machine$number.example.com machine$number >> /etc/hosts; done
            dpkg --install apache.deb; systemctl daemon-reload
            echo zk://10.0.0.1:2181/mesos > /etc/mesos/zk
            echo 'cpus:2;mem:1024;disk:1000' > /etc/mesos-slave/resources",
        );
    }
    machines[1].run("apt install zookeeperd");
}

/// Machine 1 gets the master and an agent, and machine 2 an agent with a database.
fn start_site(machines: &Machines) {
    install_apache(machines, 2);
    for number in 1..=2 {
        fs::write(machines[number].path("/usr/local/bin/db"), DATABASE).unwrap();
        machines[number].run("systemctl enable --now mesos-slave");
    }
    machines[1].run(
        "printf 'machine1.example.com\\nmachine2.example.com\\n' > /etc/mesos/whitelist
        echo file:///etc/mesos/whitelist > /etc/mesos-master/whitelist
        systemctl enable --now mesos-master",
    );
    let framework = repository().join("tests/interop/python/resident.py");
    fs::copy(framework, machines[1].path("/root/resident.py")).unwrap();
    machines[1].run("systemd-run --same-dir --unit=marathon python3 resident.py 10.0.0.1:5050 machine2.example.com");
    await_rows(&machines[1], "marathon");
    machines[1].run(&format!(
        "curl -sSf 10.0.0.1:5050/master/maintenance/schedule -H 'Content-Type: application/json' -d '{SCHEDULE}'"
    ));
}

#[track_caller]
fn await_rows(client: &Machine, rows: &str) {
    client.wait_until(&format!(
        "(curl -s 10.0.0.1:9000/rows || curl -s 10.0.0.2:9000/rows) | grep -x '{rows}'"
    ));
}

/// Waits until the master lists a machine's agent with its former name and address, and this version.
#[track_caller]
fn await_agent(master: &Machine, number: u8, version: &str) {
    master.wait_until(&format!(
        r#"curl -sf localhost:5050/master/slaves | python3 -c "import json, sys
for agent in json.load(sys.stdin)['slaves']: print(agent['hostname'], agent['pid'], agent['active'], agent['version'])" |
        grep -x 'machine{number}.example.com .*@10.0.0.{number}:5051 True {version}'"#
    ));
}

fn move_the_database_agent(page: &Page, agent: &Machine) {
    let install = page.step("install");
    assert_refused(agent, install, "systemctl stop mesos-slave");
    agent.run("systemctl stop mesos-slave");
    assert_refused(agent, install, "start mesos-slave again, and drain it");
    let beside = "new/usr/sbin/mesos-agent --master=10.0.0.1:5050 --work_dir=/var/lib/mesos";
    assert_refused(agent, beside, "of Apache Mesos still runs");
    agent.run("test ! -e /usr/bin/mesos; systemctl start mesos-slave");
    agent.wait_until("journalctl -u mesos-slave | grep 'Re-registered with master'");
    assert_refused(
        agent,
        "new/usr/bin/mesos drain machine2.example.com --gone",
        "new, empty volumes",
    );

    for step in ["drain", "leave", "install", "start an agent"] {
        agent.run(page.step(step));
    }
    agent.wait_until("journalctl -u mesos-slave | grep Registered; curl -sf localhost:5051/health");
}

fn move_the_master(page: &Page, master: &Machine) {
    assert_refused(master, page.step("install"), "registry first");
    for step in [
        "leave",
        "copy the registry",
        "stop the master",
        "install",
        "start a master",
        "start an agent",
    ] {
        master.run(page.step(step));
    }
}

fn move_the_app(page: &Page, master: &Machine) {
    master.run("echo marathon > /etc/mesos-scheduler/role; touch suspended; mesos kill $(mesos ps | grep -o 'db\\.\\S*')");
    master.run(page.step("start the scheduler"));
    // The CPUs that are left beside the stopped database's are too few.
    let greedy = "echo 'service: greedy\ncommand: sleep 999\ncpus: 1\nconstraints: [hostname LIKE machine2.*]'";
    master.wait_until(&format!("{greedy} | mesos deploy --no-wait -"));
    master.wait_until("mesos why greedy | grep -i 'cpus\\|room'");
    master.run("mesos status greedy | grep 0/1; mesos remove greedy");

    fs::write(master.path("/root/db.json"), APP).unwrap();
    let volume = master.run("mesos volumes | grep -o 'db#\\S*'");
    master.run(&page.step("move an app").replace("VOLUME", &volume));
}

#[test]
fn a_site_moves_with_its_names_its_schedule_and_its_database_and_back() {
    let page = Page::read();
    let machines = machines(2);
    let master = &machines[1];
    let agent = &machines[2];
    start_site(&machines);
    for machine in [master, agent] {
        machine.run(page.step("unpack"));
    }
    let release = env!("CARGO_PKG_VERSION");

    move_the_database_agent(&page, agent);
    await_agent(master, 2, release);
    await_rows(master, "marathon marathon");

    move_the_master(&page, master);
    (1..=2).for_each(|number| await_agent(master, number, release));
    master.run(&format!("curl -sf localhost:5050/version | grep {release}"));
    assert!(!master.run("mesos agents").contains("recovering"));
    master.run("mesos maintenance | grep machine1.example.com");
    // Only the agent that the schedule names can't be drained.
    assert_refused(
        master,
        "mesos drain machine1.example.com",
        "maintenance cancel",
    );
    await_rows(master, "marathon marathon");

    move_the_app(&page, master);
    await_rows(master, "marathon marathon ours");

    let volume = master.run("mesos volumes | grep -o 'db#\\S*'");
    master.run(&page.step("bring an app back").replace("VOLUME", &volume));
    master.run("mesos remove db --destroy-volumes; mesos drain machine2.example.com; rm suspended");
    for machine in [agent, master] {
        machine.run(page.step("go back"));
    }
    master.run("systemctl start mesos-master mesos-slave");
    agent.run("systemctl start mesos-slave");
    (1..=2).for_each(|number| await_agent(master, number, "1.11.0"));
    await_rows(master, "marathon marathon ours marathon");
}

#[test]
fn three_masters_move_and_refuse_the_wrong_order() {
    let page = Page::read();
    let machines = machines(3);
    install_apache(&machines, 3);
    let on_all = |command: &str| (1..=3).for_each(|number| _ = machines[number].run(command));
    on_all("mv /etc/mesos/zk /etc/mesos/secret; echo file:///etc/mesos/secret > /etc/mesos/zk");
    on_all("echo 2 > /etc/mesos-master/quorum; systemctl enable --now mesos-master");
    on_all(page.step("unpack"));
    let first = &machines[1];
    first.wait_until(
        r#"curl -sSf -X PUT $(new/usr/bin/mesos resolve zk://10.0.0.1:2181/mesos)/master/weights -d '[{"role": "db", "weight": 3}]'"#,
    );

    on_all(page.step("stop the master"));
    first.run(page.step("copy the registry"));
    assert_refused(
        first,
        page.step("install"),
        "registry first, while a master runs",
    );
    on_all("systemctl start mesos-master");
    first.wait_until(
        "curl -sSf $(new/usr/bin/mesos resolve zk://10.0.0.1:2181/mesos)/master/weights",
    );

    for step in [
        "copy the registry",
        "stop the master",
        "install",
        "start a master",
    ] {
        on_all(page.step(step));
    }
    first.wait_until("curl -sSfL localhost:5050/weights | grep 3");
    let leader = first.run("mesos resolve zk://10.0.0.1:2181/mesos");
    assert!(leader.starts_with("10.0.0."), "{leader}");
    first.run(page.step("start an agent"));
    first.wait_until("mesos agents | grep machine1.example.com");
}
