//! Persistent volumes on path and mount disks.

use messages::v1::resource::DiskInfo;
use messages::v1::resource::disk_info::{Source, source};
use model::resources::{Resource, Scalar};
use scheduler_core::request::{Change, Refusal};
use scheduler_core::spec::{Constraint, DiskChoice, DiskKind, Operator, Spec, VolumeSource};

use crate::cluster::{Cluster, name, put};
use crate::volumes::database;

fn cluster_with_disks() -> Cluster {
    let mut cluster = Cluster::new(0);
    cluster.add_agent();
    for (root, megabytes) in [
        ("/mnt/tiny", 50.0),
        ("/mnt/ssd", 900.0),
        ("/mnt/hdd", 200.0),
        ("/shared", 500.0),
    ] {
        let (mut source, root) = (Source::default(), Some(root.to_owned()));
        if root.as_deref() == Some("/shared") {
            source.set_type(source::Type::Path);
            source.path = Some(source::Path { root });
        } else {
            source.set_type(source::Type::Mount);
            source.mount = Some(source::Mount { root });
        }
        let mut disk = Resource::scalar("disk", Scalar::round(megabytes)).to_proto();
        disk.disk = Some(Box::new(DiskInfo {
            source: Some(source),
            ..DiskInfo::default()
        }));
        cluster
            .free
            .get_mut("a0")
            .unwrap()
            .add_one(Resource::from_proto(&disk).unwrap());
    }
    cluster
}

/// Returns a service with a volume of 60 MB.
fn on(kind: DiskKind, max_megabytes: Option<u64>, path: Option<Operator>) -> Spec {
    let constraint = |operator| Constraint {
        field: "path".to_owned(),
        operator,
    };
    let constraints = Vec::from_iter(path.map(constraint));
    let mut spec = database("db", 1);
    spec.task.disks.insert(
        "data".to_owned(),
        DiskChoice {
            kind,
            max_megabytes,
            constraints,
            is_unsized: false,
        },
    );
    spec
}

fn ssd() -> Option<Operator> {
    Some(Operator::Like(".*ssd".to_owned()))
}

#[test]
fn a_volume_is_on_the_chosen_disk_and_gives_it_back() {
    let not_hdd = Some(Operator::Unlike(".*hdd".to_owned()));
    for (spec, folder, megabytes) in [
        (database("db", 1), "volumes/", 60),
        (on(DiskKind::Path, None, None), "/shared/volumes/", 60),
        (on(DiskKind::Mount, None, None), "/mnt/hdd", 200),
        (on(DiskKind::Mount, None, ssd()), "/mnt/ssd", 900),
        (on(DiskKind::Mount, Some(900), not_hdd), "/mnt/ssd", 900),
    ] {
        let mut cluster = cluster_with_disks();
        let before = cluster.free.clone();
        cluster.deploy(put("db", spec.clone()));
        cluster.deploy(put("db", spec));
        cluster.deploy(Change::Restart(name("db")));
        let volume = cluster.scheduler.state().volumes.values().next().unwrap();
        let disk = volume.current().unwrap().disk.as_ref().unwrap();
        assert!(
            disk.folder.starts_with(folder) && disk.megabytes == megabytes,
            "{disk:?}"
        );
        cluster.deploy(Change::Remove(name("db")));
        cluster.pass(3);
        assert_eq!(cluster.free, before);
    }
}

#[test]
fn a_missing_disk_is_reported_and_a_mount_volume_cannot_change() {
    let (mut cluster, mut larger) = (cluster_with_disks(), on(DiskKind::Mount, None, None));
    cluster.start(put("other", on(DiskKind::Mount, Some(899), ssd())));
    cluster.deploy(put("db", larger.clone()));
    cluster.pass(30);
    let waiting = cluster.workload("other").waiting.as_ref().unwrap();
    assert!(waiting.never_fits.as_ref().unwrap().contains("disk"));

    larger.task.volumes[0].source = VolumeSource::Persistent { megabytes: 300 };
    for spec in [larger, on(DiskKind::Path, None, None)] {
        assert!(matches!(
            cluster.change(vec![put("db", spec)]),
            Err(Refusal::Invalid { .. })
        ));
    }
}
