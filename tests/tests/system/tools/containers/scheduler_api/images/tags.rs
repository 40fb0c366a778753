//! The meaning of a tag for batches, jobs and services, with a real registry.

use serde_json::json;
use tests::images::{Registry, TestImage};

use super::{ImageHost, PROVIDER};
use crate::loopback::scheduler_api::assert_has;

fn build(name: &str) -> TestImage {
    TestImage::busybox().config(json!({"Env": ["PATH=/bin", format!("BUILD={name}")]}))
}

/// Returns a host with a registry, and the flag that lets agents use it.
fn with_registry() -> (ImageHost, Registry, String) {
    let machine = ImageHost::start();
    let registry = Registry::start_in(&machine.network.hosts[0]);
    let flag = format!("--docker_registry={}", registry.url());
    (machine, registry, flag)
}

#[test]
fn all_commands_of_a_batch_get_the_newest_image_whatever_their_agents_have_stored() {
    let (machine, registry, flag) = with_registry();
    let image = registry.push("app:1", &build("first"));
    let _first = machine.add_agent(5051, &[PROVIDER, &flag]);
    let run = format!("run --image={image} --cpus=4 --commands=-");
    assert_has(
        &machine.mesos(0, &run, "[ $BUILD = first ]"),
        "1 of 1 commands finished",
    );

    registry.push("app:1", &build("second"));
    let _second = machine.add_agent(5052, &[PROVIDER, &flag]);
    let commands = "[ $BUILD = second ]\n".repeat(8);
    assert_has(
        &machine.mesos(0, &run, &commands),
        "8 of 8 commands finished",
    );
}

#[test]
fn a_job_has_the_image_of_its_group_and_a_deleted_digest_names_the_way_on() {
    let (machine, registry, flag) = with_registry();
    let image = registry.push("app:1", &build("first"));
    let _first = machine.add_agent(5051, &[PROVIDER, &flag, "--attributes=number:1"]);
    let _second = machine.add_agent(5052, &[PROVIDER, &flag, "--attributes=number:2"]);
    let project = |number: u8| {
        format!(
            "service: shop/web\nimage: {image}\ncommand: exec sleep 600\nkill_grace: 0\nconstraints: [number IS 1]\n---\n\
             job: shop/report\nimage: {image}\ncommand: echo build $BUILD\nretries: 0\nconstraints: [number IS {number}]"
        )
    };
    machine.mesos(0, "deploy -", &project(1));
    registry.delete("app");
    registry.push("app:1", &build("second"));
    machine.mesos(0, "trigger shop/report", "");
    assert_has(&machine.mesos(0, "logs shop/report", ""), "build first");

    machine.mesos(0, "deploy -", &project(2));
    let failed = machine.mesos(1, "trigger shop/report", "");
    assert_has(&failed, "`mesos deploy --pull`");
    machine.mesos(0, "deploy --pull=web -", &project(2));
    machine.mesos(0, "trigger shop/report", "");
    assert_has(&machine.mesos(0, "logs shop/report", ""), "build second");
}
