//! Schedules of maintenance, and machines that go down and up.

use serde_json::{Value, json};
use tests::cluster::spawn_agent;
use tests::scheduler::command_task;

use super::{NODE1, assert_prints, assert_refused, call, cpus, execute, mesos, start, subscribe};

#[test]
fn frameworks_learn_of_a_schedule_and_answer() {
    let cluster = start();
    let mut scheduler = subscribe(&cluster, "eng");
    let offer = scheduler.offer();
    scheduler.launch(
        &offer,
        &[command_task("web", &offer, "exec sleep 600")],
        600.0,
    );
    scheduler.wait_for_state("web", "TASK_RUNNING");

    mesos(
        &cluster,
        "maintenance schedule node1 --at=4000000000 --duration=2hrs",
    );
    let event = scheduler.wait_for("INVERSE_OFFERS", |_| true);
    let inverse = &event["inverse_offers"]["inverse_offers"][0];
    assert_eq!(
        inverse["unavailability"]["start"]["nanoseconds"],
        4_000_000_000_000_000_000_u64
    );
    let decline = json!({"inverse_offer_ids": [inverse["id"]]});
    scheduler.call(json!({"type": "DECLINE_INVERSE_OFFERS", "decline_inverse_offers": decline}));
    let row = "node1 127.0.0.1 scheduled 2096-10-02 07:06 UTC 2 h 0 min 0 of 1 accept, 1 decline";
    assert_prints(&cluster, "maintenance", row);
    assert_prints(&cluster, "why eng", "maintenance is scheduled");
    assert_eq!(
        scheduler.offer()["unavailability"],
        inverse["unavailability"]
    );

    mesos(&cluster, "maintenance cancel node1");
    assert!(scheduler.offer().get("unavailability").is_none());
}

#[test]
fn a_machine_stays_down_after_a_restart_until_it_is_brought_up() {
    let mut cluster = start();
    let task = execute(&cluster, "--name=web");
    task.wait_for_line("TASK_RUNNING");
    mesos(&cluster, "maintenance schedule node1");
    mesos(&cluster, "maintenance down node1");
    task.wait_for_line("Machine DOWN");

    cluster.restart_master();
    assert_prints(&cluster, "maintenance", "node1 127.0.0.1 down");
    let mut scheduler = subscribe(&cluster, "eng");
    assert_prints(&cluster, "why eng", "Down for maintenance: node1.");
    assert_refused(
        &cluster,
        &[("maintenance cancel node1", "cannot be removed")],
    );
    let refused = spawn_agent(
        cluster.address,
        0,
        &cluster.folder.path().join("refused"),
        &NODE1,
    );
    refused.wait_for_line("Machine is `DOWN`");

    mesos(&cluster, "maintenance up node1");
    cluster.add_agent(&NODE1);
    assert_eq!(cpus(&scheduler.offer()), 4.0);
    assert!(!mesos(&cluster, "maintenance").contains("node1"));
}

#[test]
fn invalid_maintenance_changes_nothing() {
    let mut cluster = start();
    cluster.add_agent(&["--hostname=node2"]);
    mesos(&cluster, "maintenance schedule node1 --in=1days");
    let before = mesos(&cluster, "maintenance --json");
    assert_refused(
        &cluster,
        &[
            ("maintenance schedule node2 node3", "'node3'"),
            ("maintenance schedule node2 --at=tomorrow", "--at"),
            ("maintenance schedule node2 --in=soon", "a time such as"),
            ("maintenance schedule node2 --in=15000weeks", "too far away"),
            (
                "maintenance down node1 node2",
                "'node2' is not in the schedule",
            ),
            ("maintenance up node1", "not in DOWN mode"),
            ("drain node1", "`mesos maintenance cancel node1`"),
        ],
    );
    let machine = json!({"hostname": "node2", "ip": "127.0.0.1"});
    let window = |machines: Value, duration: i64| {
        let time = json!({"start": {"nanoseconds": 0}, "duration": {"nanoseconds": duration}});
        json!({"machine_ids": machines, "unavailability": time})
    };
    let valid = window(json!([machine]), 1);
    for (windows, words) in [
        (json!([valid, valid]), "more than once"),
        (json!([window(json!([]), 1)]), "is empty"),
        (json!([window(json!([{}]), 1)]), "are empty"),
        (json!([window(json!([{"ip": "node2"}]), 1)]), "node2"),
        (json!([window(json!([machine]), -1)]), "negative"),
    ] {
        let schedule = json!({"schedule": {"windows": windows}});
        let answer = call(&cluster, "UPDATE_MAINTENANCE_SCHEDULE", schedule);
        assert!(
            answer.status == 400 && answer.text().contains(words),
            "{}",
            answer.text()
        );
    }
    for kind in ["START_MAINTENANCE", "STOP_MAINTENANCE"] {
        let answer = call(&cluster, kind, json!({"machines": [machine]}));
        assert!(
            answer.status == 400 && answer.text().contains("not part of"),
            "{}",
            answer.text()
        );
    }
    assert_eq!(mesos(&cluster, "maintenance --json"), before);

    mesos(&cluster, "maintenance schedule node2");
    mesos(&cluster, "maintenance schedule node1 --in=2days");
    assert_eq!(
        mesos(&cluster, "maintenance").matches("scheduled").count(),
        2
    );
}
