//! The destination of a move whose command has fallen silent.

use scheduler_core::VolumeId;
use scheduler_core::request::{MoveStep, Request};

use crate::cluster::{Cluster, put};
use crate::volumes::{database, volume_id, volume_with};

fn unreserved_cpus(cluster: &Cluster) -> f64 {
    cluster.free["a1"].unreserved().cpus().to_f64()
}

#[test]
fn an_interrupted_move_frees_the_cpus_of_its_destination_and_keeps_its_copy() {
    for has_stopped in [false, true] {
        let mut cluster = Cluster::new(1);
        cluster.deploy(put("db", database("db", 1)));
        cluster.add_agent();
        let volume = VolumeId::from(volume_id(&cluster.launched[0]));
        let step = |step| Request::MoveVolumes(volume.clone(), step);
        cluster.request(step(MoveStep::Begin("a1".into()))).unwrap();
        cluster.pass(3);
        if has_stopped {
            let id = volume_with(&cluster, &volume).moving.unwrap().id;
            cluster.request(step(MoveStep::Stop(id))).unwrap();
        }
        assert!(unreserved_cpus(&cluster) < 2.0);
        cluster.pass(70);
        assert_eq!(unreserved_cpus(&cluster), 2.0);
        assert_eq!((cluster.volumes().len(), cluster.count("db")), (2, 1));
        assert!(!cluster.wants_offers);
    }
}
