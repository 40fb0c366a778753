//! The programs in the manual of the last release, compiled with today's libraries.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use tests::cluster::Cluster;
use tests::process::{Process, program, programs_folder};

/// The folder with those programs.
pub(super) const PROGRAMS: &str =
    concat!(env!("CARGO_MANIFEST_DIR"), "/releases/3eb35a79/programs");

/// The crates that the manual has its readers depend on.
const CRATES: [&str; 5] = ["actors", "runtime", "simulator", "serde", "tokio"];

/// Lists the folders into which cargo has compiled a crate.
fn output_folders() -> Vec<PathBuf> {
    let children = |folder: PathBuf| fs::read_dir(folder).unwrap().flatten();
    children(programs_folder().join("build"))
        .flat_map(|package| children(package.path()))
        .map(|unit| unit.path().join("out"))
        .filter(|folder| folder.is_dir())
        .collect()
}

/// Returns the library that cargo has compiled last for a crate.
fn compiled(name: &str, dependencies: &[PathBuf]) -> PathBuf {
    // Only those of the workspace are also beside the programs.
    let own = program("mesos").with_file_name(format!("lib{name}.rlib"));
    if own.exists() {
        return own;
    }
    let files = dependencies
        .iter()
        .flat_map(|folder| fs::read_dir(folder).unwrap().flatten());
    let libraries = files.filter(|file| {
        let file = file.file_name().into_string().unwrap();
        file.starts_with(&format!("lib{name}-")) && file.ends_with(".rlib")
    });
    let modified = |path: &Path| fs::metadata(path).unwrap().modified().unwrap();
    // A later one may belong to the simulator, whose build runs beside this test.
    let linked = modified(&std::env::current_exe().unwrap());
    let libraries = libraries.filter(|file| modified(&file.path()) <= linked);
    let newest = libraries.max_by_key(|file| modified(&file.path()));
    newest.expect("the crate is not built").path()
}

/// Compiles a file into a folder. Cargo would build all dependencies again, so this calls the compiler itself.
pub(super) fn compile_into(
    source: &Path,
    folder: &Path,
    crates: &[&str],
    flags: &[&str],
) -> Output {
    let dependencies = output_folders();
    let library = |name: &&str| {
        let file = compiled(name, &dependencies);
        format!("--extern={name}={}", file.display())
    };
    let search = |folder: &PathBuf| format!("-Ldependency={}", folder.display());
    Command::new(Path::new(env!("CARGO")).with_file_name("rustc"))
        .arg("--edition=2024")
        .args(crates.iter().map(library))
        .args(dependencies.iter().map(search))
        .arg(format!("--out-dir={}", folder.display()))
        .args(flags)
        .arg(source)
        .output()
        .unwrap()
}

#[track_caller]
fn assert_compiles(name: &str, folder: &Path, flags: &[&str]) {
    let output = compile_into(&Path::new(PROGRAMS).join(name), folder, &CRATES, flags);
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{name}: {errors}");
}

#[test]
fn the_example_framework_still_compiles_and_runs() {
    let cluster = Cluster::start();
    let folder = cluster.folder.path();
    assert_compiles("framework/main.rs", folder, &["-Cstrip=symbols"]);
    let mut example = Command::new(folder.join("main"));
    example.env("MESOS_MASTER", cluster.address.to_string());
    let mut example = Process::start(example.args(["2", "true"]));
    assert!(example.wait().success());
}

#[test]
fn the_other_programs_still_compile() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    for name in [
        "claimant.rs",
        "keeper.rs",
        "retry.rs",
        "simulation.rs",
        "workers/main.rs",
        "writer.rs",
    ] {
        assert_compiles(name, folder, &["--test", "--emit=metadata"]);
    }
    for (example, programs) in [
        ("bank", &["bin/bank.rs", "bin/customer.rs"][..]),
        ("primes", &["main.rs"]),
    ] {
        let name = format!("--crate-name=example_{example}");
        let flags = [&name, "--crate-type=lib", "--emit=metadata"];
        assert_compiles(&format!("{example}/lib.rs"), folder, &flags);
        let library = folder.join(format!("libexample_{example}.rmeta"));
        let library = format!("--extern=example_{example}={}", library.display());
        for program in programs {
            assert_compiles(
                &format!("{example}/{program}"),
                folder,
                &[&library, "--emit=metadata"],
            );
        }
    }
}
