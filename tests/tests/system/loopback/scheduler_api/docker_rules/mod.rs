//! The manual lists each difference from `docker run` that the table of cases expects.

pub(crate) mod cases;

use std::fs;

use self::cases::cases;
use super::assert_has;

#[test]
fn the_manual_lists_the_differences_of_the_table() {
    let manual = fs::read_to_string("../docs/run/images.md").unwrap();
    let (_, listed) = manual.split_once("## Differences from Docker").unwrap();
    for (_, subject) in cases().iter().filter_map(|it| it.difference) {
        assert_has(listed, &format!("| {subject} |"));
    }
}
