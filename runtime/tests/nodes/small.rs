//! Tests that programs without the default features are small, and that nodes of `runtime-actors` still work.

use std::collections::BTreeSet;
use std::process::Command;

/// Returns the crates, with their versions, that a package builds without its default features.
fn crates(package: &str) -> BTreeSet<String> {
    let output = Command::new(env!("CARGO"))
        .args([
            "tree",
            "--locked",
            "--no-default-features",
            "--package",
            package,
        ])
        .args(["--edges=normal,build", "--prefix=none"])
        .output()
        .unwrap();
    assert!(output.status.success(), "{output:?}");
    let name = |line: &str| line.split(" (").next().unwrap().to_owned();
    String::from_utf8(output.stdout)
        .unwrap()
        .lines()
        .map(name)
        .collect()
}

#[test]
fn plain_actors_build_fewer_than_80_crates() {
    let crates = crates("runtime");
    assert!(
        (2..80).contains(&crates.len()),
        "{}: {crates:?}",
        crates.len()
    );
}

#[test]
fn a_framework_needs_neither_a_c_compiler_nor_the_client_of_zookeeper() {
    let crates = crates("actors");
    let has = |name| crates.iter().any(|it| it.split(' ').next() == Some(name));
    assert!(
        has("runtime") && !has("cc") && !has("zookeeper-client"),
        "{crates:?}"
    );
}
