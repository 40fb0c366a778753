//! Versions whose uploads are gone.

use std::sync::Arc;

use scheduler_core::Input;
use scheduler_core::request::Change;
use scheduler_core::spec::{File, FileChanges, FileContent};

use crate::cluster::{Cluster, name, put, service};
use crate::publishing::refusal;

#[test]
fn a_rollback_to_an_evicted_upload_is_refused_and_stops_nothing() {
    let file = File {
        path: "site".to_owned(),
        mode: 0o644,
        content: FileContent::Upload(format!("{}-10", "a".repeat(64)).parse().unwrap()),
        changes: FileChanges::Lost,
        replaces: false,
    };
    let (mut cluster, mut old) = (Cluster::new(1), service("old", 0, |_| {}));
    let evicted = file.upload(&name("shop/web")).into_iter().collect();
    old.task.files.push(file);
    cluster.deploy(put("shop/web", old));
    cluster.deploy(put("shop/web", service("new", 1, |_| {})));
    let rollback = || vec![Change::Rollback(name("shop/web"), None)];

    cluster.feed(Input::EvictedUploads(Arc::new(evicted)));
    assert!(refusal(&mut cluster, rollback()).contains("the upload of 'site' was removed"));
    assert_eq!(cluster.count("new"), 1);
    cluster.feed(Input::EvictedUploads(Arc::default()));
    cluster.change(rollback()).unwrap();
}
