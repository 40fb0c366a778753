use scheduler_core::spec::{Command, HostPort, PortRef, Probe, VolumeSource};

use super::*;

/// A pod with all parts that take effect, and with the `null`s and spellings of Marathon's examples.
const POD: &str = r#"{
    "id": "/shop/web", "version": "2017-01-03T18:21:19.31Z", "user": "shop",
    "labels": {"team": "shop"}, "environment": {"A": "pod", "TOKEN": {"secret": "token"}},
    "secrets": {"token": {"source": "/shop/token"}, "login": {"source": "login"}},
    "networks": [{"mode": "container", "name": "overlay", "labels": {}}],
    "volumes": [{"name": "scratch"}, {"name": "etc", "host": "/etc"}, {"name": "key", "secret": "token"},
        {"name": "data", "persistent": {"type": "root", "size": 10, "constraints": []}}],
    "scaling": {"kind": "fixed", "instances": 2, "maxInstances": null},
    "scheduling": {
        "backoff": {"backoff": 2, "backoffFactor": 1.5, "maxLaunchDelay": 3600},
        "upgrade": {"minimumHealthCapacity": 0, "maximumOverCapacity": 0},
        "placement": {"constraints": [{"fieldName": "rack", "operator": "MAX_PER", "value": "2"}],
            "acceptedResourceRoles": ["*"]},
        "killSelection": "Youngest_First", "unreachableStrategy": "disabled"},
    "executorResources": {"cpus": 0.2, "mem": 64},
    "containers": [
        {"name": "proxy", "resources": {"cpus": 0.5, "mem": 64}, "resourceLimits": {"cpus": "unlimited"},
         "image": {"kind": "docker", "id": "nginx", "forcePull": true, "pullConfig": {"secret": "login"}},
         "endpoints": [{"name": "web", "containerPort": 80, "hostPort": 0, "protocol": ["HTTP"]}],
         "healthCheck": {"exec": {"command": {"argv": ["test", "it's"]}}, "intervalSeconds": 5},
         "volumeMounts": [{"name": "etc", "mountPath": "/mnt/etc", "readOnly": true}],
         "lifecycle": {"killGracePeriodSeconds": 60}, "user": null},
        {"name": "app", "resources": {"cpus": 1, "mem": 128, "disk": 32, "gpus": 0}, "image": null,
         "exec": {"command": {"argv": ["./serve", "-v"]}, "overrideEntrypoint": true},
         "endpoints": [{"name": "api", "containerPort": 8080, "protocol": ["tcp", "udp"]}],
         "healthCheck": {"http": {"endpoint": "api", "path": "/ping", "scheme": "http"}},
         "artifacts": [{"uri": "file:///serve", "executable": true, "destPath": "serve"}],
         "environment": {"A": "own"}, "volumeMounts": [{"name": "scratch", "mountPath": "tmp"}]}]
}"#;

#[test]
fn a_pod_is_read_and_a_written_one_reads_the_same() {
    let pod = workload(POD);
    let (task, service) = (&pod.spec().task, pod.spec().service().unwrap());
    let [proxy, app] = task.containers() else {
        panic!("{task:?}");
    };
    assert_eq!(task.total_resources().mem, 256.0);
    assert_eq!(
        (&proxy.task.command, &app.ports[..]),
        (&Command::OfImage, &[1][..])
    );
    assert_eq!(task.ports[1].host, HostPort::None);
    assert_eq!(
        task.volumes[0].source,
        VolumeSource::Host("volumes/scratch".to_owned())
    );
    let probes = Vec::from_iter(service.health_checks.iter().map(|it| it.probe.clone()));
    assert_eq!(probes[0], Probe::Command(r"'test' 'it'\''s'".to_owned()));
    assert!(matches!(
        probes[1],
        Probe::Http {
            port: PortRef::Index(1),
            ..
        }
    ));

    let written = marathon::pod(&pod, &pod.current);
    assert_eq!(workload(&written.to_string()).spec(), pod.spec());
    let group = json!({"id": "/", "pods": [written]});
    assert_eq!(workload(&group.to_string()).spec(), pod.spec());
}

#[test]
fn mistakes_in_a_pod_have_their_path() {
    for (right, wrong, expected) in [
        (
            r#""name": "app""#,
            r#""name": "proxy""#,
            "/containers(1)/name must be unique",
        ),
        (
            r#""name": "app""#,
            r#""name": "a/b""#,
            "/containers(1)/name must consist",
        ),
        (
            r#""endpoint": "api""#,
            r#""endpoint": "x""#,
            "/containers(1)/healthCheck/http/endpoint must be",
        ),
        (
            r#""name": "api""#,
            r#""name": "api", "hostPort": -1"#,
            "/containers(1)/endpoints(0)/hostPort must be",
        ),
        (
            r#""scratch", "mountPath""#,
            r#""x", "mountPath""#,
            "/containers(1)/volumeMounts(0) name must be one of",
        ),
        (
            r#""kind": "docker""#,
            r#""kind": "APPC""#,
            "/containers(0)/image/kind must be one of DOCKER",
        ),
        (
            r#""cpus": 0.2, "mem": 64"#,
            r#""mem": 1"#,
            "/executorResources needs",
        ),
    ] {
        let found = mistakes(&POD.replace(right, wrong));
        assert!(found.contains(expected), "{found}");
    }
}
