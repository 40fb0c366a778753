//! Validates the manual's examples with the JSON Schema, as an editor would.

use std::process::Command;

use tests::process::program;
use tests::skip;

use super::pages;

/// Debian's Python, for which `tests/install-tools` installs the modules.
const PYTHON: &str = "/usr/bin/python3";

#[test]
fn the_examples_are_valid_and_mistakes_are_not() {
    let modules = Command::new(PYTHON)
        .args(["-c", "import jsonschema, yaml"])
        .output();
    if !modules.is_ok_and(|it| it.status.success()) {
        return skip::because("python3-jsonschema or python3-yaml is missing");
    }
    let output = Command::new(PYTHON)
        .args(["-c", include_str!("schema.py")])
        .arg(program("mesos"))
        .args(pages())
        .output()
        .unwrap();
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{errors}");
}
