//! Bad requests for volumes get an answer that says why, and change nothing.

use std::fs;

use serde_json::{Value, json};
use tests::cluster::Cluster;
use tests::http;
use tests::stateful::{create, reserve, reserved, scalar, volume};

use super::{READ, RESOURCES, WRITE, folder, kill, start, wait_for_path};

fn reservations(cluster: &Cluster) -> Value {
    http::get(cluster.agents[0].1, "/state").json()["reserved_resources_full"].take()
}

/// Makes an operator's call with a volume, and returns the text of its refusal.
#[track_caller]
fn refusal(cluster: &Cluster, call: &str, volume: &Value) -> String {
    let id = cluster.get("/slaves")["slaves"][0]["id"].take();
    let body = json!({"agent_id": {"value": id}, "volumes": [volume]});
    let answer = http::post(
        cluster.address,
        "/api/v1",
        &json!({"type": call.to_uppercase(), call: body}),
    );
    assert!(
        (400..500).contains(&answer.status),
        "{} {}",
        answer.status,
        answer.text()
    );
    answer.text()
}

#[test]
fn operators_and_frameworks_are_told_why() {
    let (cluster, mut framework) = start(&[RESOURCES]);
    let used = framework.create_volume("v");
    framework.apply(&[&scalar("disk", 10.0)], &reserve(&reserved(10.0)));
    let running = framework.launch(&used, &format!("{WRITE}; exec sleep 600"), true, |_| ());
    wait_for_path(&folder(&cluster, "v/file"), true);
    let before = reservations(&cluster);

    let mut escaping = volume("w", reserved(10.0));
    escaping["disk"]["volume"]["container_path"] = json!("../../out");
    for (bad, words) in [
        (volume("w", scalar("disk", 10.0)), "unreserved"),
        (volume("../w", reserved(10.0)), "invalid characters"),
        (volume("..", reserved(10.0)), "disallowed"),
        (volume("v", reserved(10.0)), "not unique"),
        (escaping, ".."),
    ] {
        let text = refusal(&cluster, "create_volumes", &bad);
        assert!(text.contains(words), "{words}: {text}");
        let status = framework.try_apply(&[&reserved(10.0)], &create(&bad));
        assert_eq!(status["state"], "OPERATION_ERROR", "{status:#}");
        assert!(
            status["message"].as_str().unwrap().contains(words),
            "{status:#}"
        );
    }
    let text = refusal(&cluster, "destroy_volumes", &used);
    assert!(text.contains("in use"), "{text}");
    refusal(&cluster, "create_volumes", &volume("w", reserved(11.0)));
    refusal(&cluster, "destroy_volumes", &volume("w", reserved(10.0)));

    assert_eq!(reservations(&cluster), before);
    assert_eq!(fs::read_dir(folder(&cluster, "")).unwrap().count(), 1);
    kill(&mut framework, &running);
    framework.run(&used, READ);
}

#[test]
fn trouble_with_a_folder_reaches_the_framework() {
    let (cluster, mut framework) = start(&[RESOURCES]);
    let lost = framework.create_volume("lost");
    fs::remove_dir(folder(&cluster, "lost")).unwrap();
    let status = framework.launch(&lost, "true", false, |_| ());
    assert_eq!(status["state"], "TASK_FAILED", "{status:#}");
    assert!(
        status["message"].as_str().unwrap().contains("lost"),
        "{status:#}"
    );

    fs::write(folder(&cluster, "v"), "a file is in the way").unwrap();
    let (disk, volume) = (reserved(10.0), volume("v", reserved(10.0)));
    framework.apply(&[&scalar("disk", 10.0)], &reserve(&disk));
    let status = framework.try_apply(&[&disk], &create(&volume));
    assert_eq!(status["state"], "OPERATION_FAILED", "{status:#}");
    assert!(
        status["message"].as_str().unwrap().contains("roles/db/v"),
        "{status:#}"
    );
    // The master offers the disk again.
    fs::remove_file(folder(&cluster, "v")).unwrap();
    framework.apply(&[&disk], &create(&volume));
}
