//! Today's nodes beside those of earlier releases. `.ci/release actors` builds their programs.

use std::path::Path;

use crate::loopback::earlier_releases::actors::{RELEASES, Talk, converse};

/// `.ci/release actors` builds the programs with the runtimes of their releases.
#[test]
fn todays_nodes_talk_to_those_of_earlier_releases() {
    let today = Talk::compile("e5749981");
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../target/earlier-releases");
    for release in RELEASES.into_iter().chain(["349cdf01", "06381fb8"]) {
        let earlier = folder.join(format!("talk-{release}"));
        assert!(earlier.exists(), "run `.ci/release actors`");
        for (client, server) in [(&earlier, &today.path()), (&today.path(), &earlier)] {
            let output = converse(client, server);
            // The nodes of the first release neither ask for the end of an actor, nor report it.
            let has_report = output.contains("nobody does not exist");
            assert_eq!(has_report, release != RELEASES[0], "{release}: {output}");
        }
    }
}
