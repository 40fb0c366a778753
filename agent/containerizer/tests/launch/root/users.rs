//! Containers of other users.

use std::fs;
use std::os::unix::fs::MetadataExt as _;

use tests::Part;

use crate::Fixture;

#[tokio::test]
async fn a_task_runs_as_its_user_and_owns_its_sandbox() {
    Part::Root.require();
    let fixture = Fixture::new();
    // The work directory itself is closed to the user, as a temporary directory is.
    let mut config = fixture.config("c", "id -un; id -G; touch mine; cat /proc/self/status");
    config.user = Some("daemon".into());
    let sandbox = config.directory.clone();
    let (code, output) = fixture.run(config).await;
    assert_eq!(code, Some(0));
    let user = nix::unistd::User::from_name("daemon").unwrap().unwrap();
    let mut lines = output.lines();
    assert_eq!(lines.next(), Some("daemon"));
    assert_eq!(lines.next(), Some(user.gid.to_string().as_str()));
    let ids = format!("Uid:\t{0}\t{0}\t{0}\t{0}", user.uid);
    assert!(
        lines.any(|line| line == ids),
        "all of real, effective and saved: {output}"
    );
    for file in [
        sandbox.clone(),
        sandbox.join("stdout"),
        sandbox.join("mine"),
    ] {
        assert_eq!(
            fs::metadata(&file).unwrap().uid(),
            user.uid.as_raw(),
            "{file:?}"
        );
    }
}
