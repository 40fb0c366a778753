//! Tests the names that Java looks for.

use std::collections::BTreeSet;
use std::process::Command;

use tests::Part;
use tests::process::program;

use super::programs::{java, mesos_jar};

fn output(command: &mut Command) -> String {
    let output = command.output().unwrap();
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap()
}

#[test]
fn the_library_exports_the_native_methods_that_the_jar_declares() {
    Part::Java.require_file("nm");
    let (mut natives, jar) = (java("Natives"), mesos_jar());
    let declared = output(natives.arg(jar));
    let declared: Vec<_> = declared.lines().flat_map(|it| it.split_once(' ')).collect();

    let mut nm = Command::new("nm");
    nm.args(["--dynamic", "--defined-only", "--format=just-symbols"]);
    let exported = output(nm.arg(program("libmesos.so")));
    let is_ours = |name: &&str| name.starts_with("Java_") || name.starts_with("JNI_");
    let exported: BTreeSet<&str> = exported.lines().filter(is_ours).collect();

    let mut expected = BTreeSet::from(["JNI_OnLoad"]);
    for (short, long) in &declared {
        // The JVM prefers the short name, which would catch all overloads.
        let is_overloaded = declared.iter().filter(|(it, _)| it == short).count() > 1;
        let needs_long = is_overloaded || exported.contains(long);
        expected.insert(if needs_long { long } else { short });
    }
    let differences: Vec<_> = expected.symmetric_difference(&exported).collect();
    assert!(differences.is_empty(), "missing or unused: {differences:?}");
}
