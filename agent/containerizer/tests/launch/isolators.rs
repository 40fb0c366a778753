//! Measurements and limits of the isolators that need no cgroups.

use super::*;

#[tokio::test]
async fn use_is_counted_over_the_whole_tree() {
    let fixture = Fixture::new();
    let fifo = fixture.fifo("up");
    let script = format!(
        "sh -c 'echo > {}; sleep 1000 & wait' & wait",
        fifo.display()
    );
    let config = fixture.config("c", &script);
    let (id, opened) = (
        config.container_id.clone(),
        tokio::spawn(until_closed(fifo)),
    );
    let launched = fixture.containerizer.launch(config).await.unwrap();
    opened.await.unwrap();
    let usages = fixture
        .containerizer
        .usage(&[id.clone(), "other".into()])
        .await
        .unwrap();
    assert_eq!(usages.len(), 1);
    let usage = &usages[&id];
    assert!(usage.processes.unwrap() >= 2 && usage.threads >= usage.processes);
    assert!(usage.mem_rss_bytes.unwrap() > 0 && usage.timestamp > 1e9);
    assert!(usage.cpus_user_time_secs.is_some() && usage.cpus_system_time_secs.is_some());
    assert_eq!(
        (usage.cpus_limit, usage.mem_limit_bytes),
        (Some(1.5), Some(64 * MEGABYTE))
    );
    let status = fixture.containerizer.status(&id).unwrap();
    assert_eq!(status.executor_pid, u32::try_from(launched.pid).ok());

    let resources = ContainerResources {
        mem_limit_bytes: Some(u64::MAX),
        ..resources("cpus:2")
    };
    fixture
        .containerizer
        .update(&id, resources.clone())
        .await
        .unwrap();
    let other = fixture.containerizer.update(&"other".into(), resources);
    other.await.unwrap();
    let usages = fixture
        .containerizer
        .usage(std::slice::from_ref(&id))
        .await
        .unwrap();
    assert_eq!(
        (usages[&id].cpus_limit, usages[&id].mem_limit_bytes),
        (Some(2.0), None)
    );
    fixture.containerizer.destroy(&id).await.unwrap();
}

#[tokio::test]
async fn only_the_isolators_in_use_count() {
    let fixture = Fixture::isolated("posix/mem");
    let config = fixture.config("c", "sleep 1000");
    let id = config.container_id.clone();
    fixture.containerizer.launch(config).await.unwrap();
    let usages = fixture
        .containerizer
        .usage(std::slice::from_ref(&id))
        .await
        .unwrap();
    assert!(usages[&id].mem_rss_bytes.is_some() && usages[&id].cpus_user_time_secs.is_none());
    fixture.containerizer.destroy(&id).await.unwrap();
}

#[tokio::test]
async fn limits_apply_with_their_isolator_and_are_refused_without() {
    use messages::v1::r_limit_info::{RLimit, r_limit::Type};
    let limit = RLimit {
        r#type: Some(Type::RlmtNofile as i32),
        soft: Some(64),
        hard: Some(99),
    };
    let info = v1::ContainerInfo {
        r#type: v1::container_info::Type::Mesos as i32,
        rlimit_info: Some(v1::RLimitInfo {
            rlimits: vec![limit],
        }),
        ..Default::default()
    };
    let fixture = Fixture::isolated("posix/rlimits");
    let mut config = fixture.config("c", "ulimit -Sn; ulimit -Hn");
    config.container_info = Some(info.clone());
    assert_eq!(fixture.run(config).await.1, "64\n99\n");

    let without = Fixture::new();
    let mut config = without.config("c", "true");
    config.container_info = Some(info);
    let error = without.containerizer.launch(config).await.unwrap_err();
    assert!(error.to_string().contains("posix/rlimits"), "{error}");
}

#[test]
fn a_missing_default_seccomp_profile_is_reported_at_the_start() {
    let mut options = Fixture::new().options.clone();
    options.isolators.isolation = "linux/seccomp".parse().unwrap();
    options.isolators.launcher = Some(Launcher::Posix);
    options.isolators.seccomp_profile_name = Some("missing.json".to_owned());
    let error = MesosContainerizer::new(options).unwrap_err();
    assert!(error.to_string().contains("missing.json"), "{error}");
}

/// Agents raise their own limit on open files. Some programs fail with a high one.
#[tokio::test]
async fn containers_do_not_inherit_the_agents_limit_on_open_files() {
    let fixture = Fixture::new();
    let config = fixture.config("c", "ulimit -Sn; ulimit -Hn");
    assert_eq!(fixture.run(config).await.1, "1024\n1024\n");
}

#[tokio::test]
async fn what_no_isolator_can_give_is_refused() {
    let fixture = Fixture::new();
    let docker = v1::container_info::Type::Docker as i32;
    let mesos = v1::container_info::Type::Mesos as i32;
    let image = v1::container_info::MesosInfo {
        image: Some(v1::Image::default()),
    };
    let infos = [
        v1::ContainerInfo {
            r#type: docker,
            ..Default::default()
        },
        v1::ContainerInfo {
            r#type: mesos,
            mesos: Some(image),
            ..Default::default()
        },
    ];
    for (number, info) in infos.into_iter().enumerate() {
        let mut config = fixture.config(&format!("c{number}"), "true");
        config.container_info = Some(info);
        let error = fixture.containerizer.launch(config).await.unwrap_err();
        let is_refusal = matches!(error, LaunchError::Unsupported(_) | LaunchError::Image(_));
        assert!(is_refusal, "{error}");
    }
}

#[test]
fn a_missing_device_is_reported_at_the_start() {
    let mut options = Fixture::new().options.clone();
    options.isolators.isolation = "linux/devices".parse().unwrap();
    options.isolators.launcher = Some(Launcher::Posix);
    let devices = br#"{"allowed_devices": [{"device": {"path": "/dev/missing"}, "access": {}}]}"#;
    options.isolators.allowed_devices = Some(messages::json::from_json(devices).unwrap());
    let error = MesosContainerizer::new(options).unwrap_err();
    assert!(error.to_string().contains("/dev/missing"), "{error}");
}
