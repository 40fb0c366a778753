//! Weights and quota.

use serde_json::json;
use tests::scheduler::command_task;

use super::{
    assert_prints, assert_refused, call, cpus, execute, mesos, restart_master, start, subscribe,
};

#[test]
fn a_limit_holds_for_the_roles_below_and_after_a_restart() {
    let mut cluster = start();
    mesos(&cluster, "quota set eng --limit=cpus:2;gpus:0");
    restart_master(&mut cluster);
    assert_prints(&cluster, "quota", "eng - 2 cpus, 0 gpus -");

    let web = execute(
        &cluster,
        "--role=eng/web --name=web --resources=cpus:1;mem:32",
    );
    web.wait_for_line("TASK_RUNNING");
    let big = execute(
        &cluster,
        "--role=eng/batch --name=big --resources=cpus:2;mem:32",
    );
    big.wait_for_line("Declined");
    assert_prints(
        &cluster,
        "why big",
        "the quota of role 'eng' limits cpus to 2",
    );
    let below_use = "quota set eng --limit=cpus:0.5";
    assert_refused(&cluster, &[(below_use, "use --force")]);

    mesos(&cluster, "quota remove eng");
    big.wait_for_line("TASK_RUNNING");
    assert_prints(
        &cluster,
        "roles",
        "eng 1 - - - 3 cpus, 64 MB mem 75%\neng/batch 1",
    );
}

#[test]
fn a_guarantee_is_kept_from_others() {
    let cluster = start();
    mesos(&cluster, "quota set db --limit=mem:1024");
    let both = "a guarantee of 3 cpus and a limit of 1 GB mem";
    assert_prints(&cluster, "quota set db --guarantee=cpus:3", both);
    let mut other = subscribe(&cluster, "other");
    assert_eq!(cpus(&other.offer()), 1.0);
    assert_prints(
        &cluster,
        "why other",
        "quota guarantees of other roles keep cpus",
    );
    assert_eq!(cpus(&subscribe(&cluster, "db").offer()), 3.0);
    assert_prints(&cluster, "quota set db --limit=", "3 cpus and no limit");
}

#[test]
fn weights_decide_who_is_next_also_after_a_restart() {
    let mut cluster = start();
    mesos(&cluster, "roles weight heavy 4");
    restart_master(&mut cluster);
    assert_prints(&cluster, "roles", "heavy 4");

    let mut frameworks = [("light", 1), ("heavy", 2)].map(|(role, tasks)| {
        let mut scheduler = subscribe(&cluster, role);
        let offer = scheduler.offer();
        let task = |number| command_task(&format!("t{number}"), &offer, "exec sleep 600");
        // No other offer may be pending when both start to compete below.
        scheduler.call(json!({"type": "SUPPRESS"}));
        scheduler.launch(&offer, &Vec::from_iter((0..tasks).map(task)), 0.0);
        scheduler.wait_for_state("t0", "TASK_RUNNING");
        scheduler
    });
    // `heavy` has twice the share of `light`, so it comes first only because of its weight.
    for (weight, next) in [(4, 1), (1, 0)] {
        mesos(&cluster, "deactivate node1");
        mesos(&cluster, &format!("roles weight heavy {weight}"));
        for scheduler in &frameworks {
            scheduler.call(json!({"type": "REVIVE"}));
        }
        mesos(&cluster, "reactivate node1");
        assert!(cpus(&frameworks[next].offer()) > 0.0);
    }
}

#[test]
fn invalid_quota_and_weights_change_nothing() {
    let cluster = start();
    mesos(&cluster, "quota set eng --guarantee=cpus:1 --limit=cpus:2");
    let before = mesos(&cluster, "roles --json");
    assert_refused(
        &cluster,
        &[
            ("quota set db --guarantee=cpus:4", "exceed cluster capacity"),
            ("quota set eng --guarantee=cpus:3", "not contained within"),
            (
                "quota set eng/web --guarantee=cpus:2 --force",
                "Parent role 'eng'",
            ),
            ("quota set eng", "--limit"),
            ("quota set eng --limit=cpu:1", "did you mean 'cpus'"),
            ("quota set eng --limit=mem:2GB", "mem:2048"),
            ("quota set eng --limit=cpus=1", "An example is"),
            ("quota set eng/ --limit=cpus:1", "cannot end with a slash"),
            ("quota remove egn", "has no quota"),
            ("quota --json remove eng", "only for the list"),
            ("roles weight eng 0", "above 0"),
            ("roles weight eng -1", "above 0"),
            ("roles weight eng inf", "above 0"),
            ("roles weight 2 eng", "above 0"),
        ],
    );
    let valid = json!({"role": "db", "limits": {"cpus": {"value": 1}}});
    for invalid in [
        json!({"role": "a/../b"}),
        json!({"role": "a", "limits": {"cpus": {"value": -1}}}),
        json!({"role": "a", "limits": {"mem": {"value": 1e300}}}),
    ] {
        let answer = call(
            &cluster,
            "UPDATE_QUOTA",
            json!({"quota_configs": [valid, invalid]}),
        );
        assert_eq!(answer.status, 400, "{invalid}: {}", answer.text());
    }
    let weights = json!([{"role": "db", "weight": 2}, {"role": "a", "weight": 0}]);
    assert_eq!(
        call(&cluster, "UPDATE_WEIGHTS", json!({"weight_infos": weights})).status,
        400
    );
    assert_eq!(mesos(&cluster, "roles --json"), before);
    assert_prints(
        &cluster,
        "quota set db --guarantee=cpus:4 --force",
        "4 cpus",
    );
}
