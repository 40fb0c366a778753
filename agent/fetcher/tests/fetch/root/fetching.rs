//! The fetcher acts as the task's user.

use std::fs::{self, File};
use std::io::Write as _;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};
use std::path::Path;

use tests::Part;

use crate::{Fixture, uri};

#[test]
fn files_are_fetched_as_the_tasks_user() {
    Part::Root.require();
    let mut fixture = Fixture::new();
    let daemon = nix::unistd::User::from_name("daemon").unwrap().unwrap();
    std::os::unix::fs::chown(fixture.inside(""), Some(daemon.uid.as_raw()), None).unwrap();
    fixture.info.user = Some("daemon".into());
    // The sandbox is below a folder that the user can't access. The sources are elsewhere.
    let sources = tempfile::tempdir().unwrap();
    fs::set_permissions(sources.path(), fs::Permissions::from_mode(0o755)).unwrap();
    let source = |name: &str, mode| {
        let path = sources.path().join(name);
        let mut file = File::create(&path).unwrap();
        file.write_all(b"text").unwrap();
        file.set_permissions(fs::Permissions::from_mode(mode))
            .unwrap();
        path.display().to_string()
    };
    fixture.fetch_well(uri(source("open", 0o644)));
    let owner = |path: &Path| fs::metadata(path).unwrap().uid();
    assert_eq!(owner(&fixture.inside("open")), daemon.uid.as_raw());
    let outcome = fixture.fetch(uri(source("secret", 0o600)));
    assert!(
        outcome.reason().contains("Permission denied"),
        "{}",
        outcome.log
    );

    fixture.info.user = Some("no-such-user".into());
    let outcome = fixture.fetch(uri(source("open", 0o644)));
    assert_eq!(
        outcome.reason(),
        "cannot become user 'no-such-user': there is no such user"
    );
}
