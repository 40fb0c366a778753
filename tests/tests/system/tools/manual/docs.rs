//! Runs the commands of all pages of the manual but the tutorial.

use tests::Part;

use crate::loopback::docs::{check_all, is_for_beginners};

#[test]
fn the_commands_in_the_other_pages_work() {
    Part::Manual.require();
    check_all(|page| !is_for_beginners(page));
}
