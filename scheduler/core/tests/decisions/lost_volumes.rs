//! Definitions that connect a volume on a lost machine with one on another machine.

use scheduler_core::request::{Change, Request};
use scheduler_core::state::{Obstacle, Outcome};

use crate::cluster::{Cluster, name};
use crate::group_volumes::{consumer, id_of, mounted, on};

/// Returns a cluster in which `shop/x` runs on the volume `a` on `a0`. The volume `b` is on `a1`, which is lost.
fn with_lost_volume() -> Cluster {
    let mut cluster = Cluster::new(2);
    cluster.deploy(on("a1", consumer("y", 1, &["b"])));
    cluster.deploy(Change::Remove(name("shop/y")));
    cluster.pass(10);
    cluster.take_out("a1");
    cluster.deploy(consumer("x", 1, &["a"]));
    cluster
}

#[test]
fn a_service_that_needs_a_lost_volume_waits_for_it_and_is_not_told_to_move_it() {
    for service in ["new", "x"] {
        for volumes in [["a", "b"], ["b", "a"]] {
            let mut cluster = with_lost_volume();
            let (kept, running) = (id_of(&cluster, "a"), cluster.running.clone());
            let id = cluster.start(consumer(service, 1, &volumes));
            cluster.pass(20);
            let service = format!("shop/{service}");
            let away = Obstacle::AgentAway("a1".to_owned());
            assert_eq!(cluster.running, running, "{service} {volumes:?}");
            assert_eq!(cluster.workload(&service).obstacle, Some(away));

            cluster.request(Request::Abandon(name(&service))).unwrap();
            assert_eq!(cluster.finish(&id, |_| {}), Outcome::Succeeded);
            let mounted = mounted(&cluster);
            assert!(mounted.len() == 2 && mounted.contains(&kept), "{mounted:?}");
        }
    }
}
