//! Validates the manual's examples with the JSON Schema, as an editor would.

use std::process::Command;

use tests::Part;
use tests::process::program;

use crate::loopback::docs::pages;

/// Debian's Python, for which `tests/install-tools` installs the modules.
const PYTHON: &str = "/usr/bin/python3";

#[test]
fn the_examples_are_valid_and_mistakes_are_not() {
    Part::Clients.require_file("/usr/lib/python3/dist-packages/jsonschema");
    let output = Command::new(PYTHON)
        .args(["-c", include_str!("../../../../python/schema.py")])
        .arg(program("mesos"))
        .args(pages())
        .output()
        .unwrap();
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{errors}");
}
