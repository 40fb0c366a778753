//! Today's nodes beside those of the last release. `.ci/release actors` builds its program.

use crate::loopback::earlier_releases::actors::{Talk, converse};
use crate::loopback::packages::repository;

#[test]
fn todays_nodes_talk_to_those_of_the_last_release() {
    let today = Talk::compile();
    let earlier = repository().join("target/earlier-releases/talk-3eb35a79");
    assert!(earlier.exists(), "run `.ci/release actors`");
    for (client, server) in [(&earlier, &today.path()), (&today.path(), &earlier)] {
        let output = converse(client, server);
        assert!(output.contains("nobody does not exist"), "{output}");
    }
}
