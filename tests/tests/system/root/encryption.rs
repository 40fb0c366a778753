//! Encryption for the tasks of another user.

use tests::Part;

#[test]
fn a_key_that_the_tasks_user_cannot_read_is_named() {
    use std::os::unix::fs::PermissionsExt as _;
    use tests::encryption::{Certificates, mesos, start_agent, start_master};

    Part::Root.require();
    let certificates = Certificates::create();
    let settings = certificates.settings(&["REQUIRE_CLIENT_CERT=true"]);
    let cluster = start_master(&settings, &[]);
    let chmod = |path: &std::path::Path, mode| {
        std::fs::set_permissions(path, std::fs::Permissions::from_mode(mode)).unwrap();
    };
    chmod(cluster.folder.path(), 0o755);
    chmod(&certificates.path("node.key"), 0o600);
    let _agent = start_agent(
        &settings,
        cluster.address,
        &cluster.folder.path().join("agent"),
    );
    let error = mesos(
        cluster.address,
        &settings,
        &["run", "--user=nobody", "true"],
    )
    .unwrap_err();
    assert!(
        error.contains("node.key") && error.contains("domain_sockets"),
        "{error}"
    );
}
