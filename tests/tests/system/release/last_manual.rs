//! Runs the commands in the manual of the last release with today's programs. Needs a clone with the whole history.

use tests::Part;

use crate::loopback::docs::{check_pages, pages_in};
use crate::loopback::packages::run;

const RELEASE: &str = "06381fb8";

#[test]
fn its_commands_still_print_the_same() {
    Part::Manual.require();
    let copy = tempfile::tempdir().unwrap();
    run(
        &format!("git archive {RELEASE} README.md docs | tar --extract --directory $folder"),
        copy.path(),
    );
    check_pages(pages_in(copy.path()));
}
