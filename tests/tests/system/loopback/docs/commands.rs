//! Compares the page that lists all commands with `mesos --help`.

use std::collections::BTreeSet;
use std::fs;
use std::process::Command;

use regex::Regex;
use tests::process::program;

use super::repository;

/// Returns the first group of each match.
fn names<'a>(pattern: &str, text: &'a str) -> BTreeSet<&'a str> {
    let pattern = Regex::new(pattern).unwrap();
    let matches = pattern.captures_iter(text);
    matches.map(|it| it.get(1).unwrap().as_str()).collect()
}

#[test]
fn the_page_lists_the_commands_of_the_help() {
    let help = Command::new(program("mesos"))
        .args(["help", "all"])
        .output();
    let help = String::from_utf8(help.unwrap().stdout).unwrap();
    let (help, _) = help.split_once("Options:").unwrap();
    let commands = names(r"(?m)^  ([a-z]+) ", help);
    assert!(commands.contains("deploy"), "{help}");

    let page = fs::read_to_string(repository().join("docs/reference/commands.md")).unwrap();
    let first_cells = String::from_iter(names(r"(?m)^\| (`[^|]+)\|", &page));
    assert_eq!(names("`([a-z]+)", &first_cells), commands);
}
