//! The paths and ports that images declare.

use std::time::Duration;

use messages::v1::{Label, Labels, TaskState};
use scheduler_core::state::{ExposedPort, ImageDeclarations};

use crate::cluster::{Cluster, put, service};
use crate::gates::task_of;

#[test]
fn valid_declarations_outlast_later_updates_and_a_failover() {
    let cluster = &mut Cluster::new(1);
    cluster.deploy(put("web", service("web", 1, |_| {})));
    let labels = [
        ("image_volume", "data/"),
        ("image_volume", "/a\x1b[2J"),
        ("image_volume", &*"/a".repeat(200)),
        ("image_port", "80"),
        ("image_port", "53/udp"),
        ("image_port", "9/sctp"),
        ("image_port", "99999/tcp"),
    ]
    .map(|(key, value)| Label {
        key: key.to_owned(),
        value: Some(value.to_owned()),
    });
    let (task, labels) = (task_of(cluster, "web"), labels.into());
    cluster.send(&task, TaskState::TaskRunning, |it| {
        it.labels = Some(Labels { labels })
    });
    cluster.report(&task, TaskState::TaskRunning);
    cluster.pass(1);
    cluster.restart_after(Duration::ZERO);
    cluster.pass(5);
    let ports = [(false, 80), (true, 53)].map(|(is_udp, number)| ExposedPort { is_udp, number });
    let expected = ImageDeclarations {
        volumes: ["/data".to_owned()].into(),
        ports: ports.into(),
    };
    let instance = cluster.workload("web").tasks().next().unwrap();
    assert_eq!(instance.image.as_deref(), Some(&expected));
}
