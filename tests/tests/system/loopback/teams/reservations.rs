//! The commands for reservations and volumes.

use std::fs;
use std::io::Write as _;
use std::process::Command;

use tests::process::{Process, program};
use tests::scheduler::command_task;

use super::{assert_prints, assert_refused, cpus, mesos, start, subscribe};

#[test]
fn a_reservation_is_kept_from_others_and_can_be_passed_down() {
    let cluster = start();
    let mut other = subscribe(&cluster, "other");
    assert_eq!(cpus(&other.offer()), 4.0);
    mesos(
        &cluster,
        "reservations add node1 db cpus:3;ports:[31000-31009]",
    );
    other.wait_for("RESCIND", |_| true);
    assert_eq!(cpus(&other.offer()), 1.0);
    assert_prints(&cluster, "why other", "reserved for other roles");

    mesos(&cluster, "reservations add node1 db/main cpus:1 --from=db");
    let rows = "node1 db dynamic 2 cpus, ports [31000-31009] 2 cpus, ports [31000-31009]\n\
                node1 db/main dynamic 1 cpus 1 cpus";
    assert_prints(&cluster, "reservations", rows);
    assert_refused(
        &cluster,
        &[
            (
                "reservations add node1 web cpus:2",
                "Wanted: 2 cpus. Available: 1 cpus",
            ),
            (
                "reservations add node1 web cpus:1 --from=db",
                "not a parent role",
            ),
            ("reservations add node1 web", "<RESOURCES>"),
            ("reservations add node1 * cpus:1", "default role"),
            ("reservations add node1 web cpus(web):1", "leave it out"),
            ("reservations add node1 web memory:1", "did you mean 'mem'"),
            (
                "reservations add web node1 cpus:1",
                "`mesos agents` lists them",
            ),
            ("reservations remove node1 web", "has no reservation"),
            (
                "reservations remove node1 db cpus:3",
                "Too little is reserved",
            ),
        ],
    );
    assert_prints(&cluster, "reservations", rows);
    mesos(&cluster, "reservations remove node1 db/main");
    assert_prints(
        &cluster,
        "reservations remove node1 db cpus:1",
        "Still reserved: 2 cpus",
    );
    mesos(&cluster, "reservations remove node1 db");
    assert!(!mesos(&cluster, "reservations").contains("node1"));
}

#[test]
fn data_is_deleted_only_when_it_is_unused_and_on_confirmation() {
    let cluster = start();
    let create = "volumes create node1 db pg --size=1GB";
    assert_refused(&cluster, &[(create, "`mesos reservations add node1 db")]);
    mesos(&cluster, "reservations add node1 db disk:2048");
    mesos(&cluster, create);
    let file = cluster
        .folder
        .path()
        .join("agent-1/volumes/roles/db/pg/file");
    fs::write(&file, "data").unwrap();

    let mut scheduler = subscribe(&cluster, "db");
    let offer = scheduler.offer();
    let mut resources = offer["resources"].as_array().unwrap().iter();
    let volume = resources.find(|it| it["disk"]["persistence"]["id"] == "pg");
    let mut task = command_task("server", &offer, "grep data data/file && exec sleep 600");
    task["resources"]
        .as_array_mut()
        .unwrap()
        .push(volume.unwrap().clone());
    scheduler.launch(&offer, &[task], 600.0);
    scheduler.wait_for_state("server", "TASK_RUNNING");
    assert_prints(
        &cluster,
        "volumes",
        "pg node1 db 1 GB root data 1 kB now - in use server",
    );
    assert_refused(
        &cluster,
        &[
            ("volumes destroy pg --yes", "A task uses"),
            ("volumes resize pg --size=2GB", "A task uses"),
            ("volumes destroy p --yes", "Found no volume"),
            ("volumes create node1 db pg --size=1MB", "pg"),
            ("volumes create node1 db ../pg --size=1MB", "400"),
            (
                "volumes create node1 db a --size=1MB --path=/var/a",
                "without '/'",
            ),
            ("volumes create node1 db a --size=big", "a size such as"),
            (
                "volumes create node1 db a --disk=/mnt/a",
                "Available: 1 GB disk",
            ),
        ],
    );

    scheduler.teardown();
    cluster.wait_for_metric("master/disk_used", |used| used == 0.0);
    assert_prints(&cluster, "volumes resize pg --size=2GB", "to 2 GB");
    assert_refused(
        &cluster,
        &[
            ("volumes resize pg --size=3GB", "another 1 GB disk"),
            ("reservations remove node1 db", "Tasks or volumes use"),
            ("volumes destroy pg", "Add --yes"),
        ],
    );
    mesos(&cluster, "volumes resize pg --size=512MB");
    assert_prints(&cluster, "volumes --json", r#""id":"pg""#);
    assert_eq!(fs::read_to_string(&file).unwrap(), "data");

    mesos(&cluster, "volumes destroy pg --yes");
    assert!(!file.exists());
    assert_prints(
        &cluster,
        "reservations remove node1 db",
        "Unreserved 2 GB disk",
    );
}

#[test]
fn a_terminal_is_asked_for_the_id_of_the_volume() {
    let cluster = start();
    for role in ["a", "b"] {
        mesos(&cluster, &format!("reservations add node1 {role} disk:10"));
        mesos(
            &cluster,
            &format!("volumes create node1 {role} pg --shared"),
        );
    }
    assert_refused(
        &cluster,
        &[("volumes destroy pg --yes", "--host=node1 --role=b")],
    );
    let (mesos, master) = (program("mesos"), cluster.address);
    let line = format!(
        "'{}' --master={master} volumes destroy pg --role=a",
        mesos.display()
    );
    for (answer, result) in [("yes", "Nothing was deleted"), ("pg", "Destroyed")] {
        let mut script = Command::new("script");
        script.args(["--quiet", "--command", &line, "/dev/null"]);
        let (terminal, mut keys) = Process::start_with_input(&mut script);
        terminal.wait_for_line("Type its ID");
        writeln!(keys, "{answer}").unwrap();
        terminal.wait_for_line(result);
    }
    assert_prints(&cluster, "volumes", "USED BY\npg node1 b 10 MB root data ");
    assert_prints(&cluster, "volumes", "idle - (shared)");
}
