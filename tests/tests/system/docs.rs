//! Runs the commands of every page in `docs` and of the README, and compares their output with the
//! page.
//!
//! The blocks of a page run in the same shell, on a machine with all programs in `target/release`. Comments
//! in the page, which `tests::page` explains, tell what a reader does besides.

mod commands;
mod links;
mod schema;

use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use tests::page::Page;
use tests::process::program;
use tests::skip;

/// Begins the script of each page. `/tmp/mesos` is where `mesos-local` keeps its files.
const PRELUDE: &str = r#"
ip link set lo up
mkdir -p /tmp/mesos home
mount --bind "$(mktemp -d -p .)" /tmp/mesos
# Hides the cgroups, since nobody would remove those of the agents that are killed at the end.
mount -t tmpfs none /sys/fs/cgroup
export HOME=$PWD/home
# All programs are built already.
export PROGRAMS=$PWD/target/release
cargo() {
  [[ $* = *example-framework* ]] || return 0
  until [ "$1" = -- ]; do shift; done
  target/release/example-framework "${@:2}"
}
"#;

fn repository() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

/// Returns the paths of the pages in `docs` and of the README.
fn pages() -> Vec<PathBuf> {
    let mut pages = vec![repository().join("README.md")];
    files(&repository().join("docs"), &mut pages);
    pages.retain(|path| path.extension().is_some_and(|it| it == "md"));
    pages
}

/// Collects the files below a folder, except for hidden ones and those of builds.
fn files(folder: &Path, found: &mut Vec<PathBuf>) {
    for entry in fs::read_dir(folder).unwrap().map(Result::unwrap) {
        let name = entry.file_name().to_string_lossy().into_owned();
        if entry.file_type().unwrap().is_file() {
            found.push(entry.path());
        } else if entry.path().is_dir() && name != "target" && !name.starts_with('.') {
            files(&entry.path(), found);
        }
    }
}

/// Returns an error text if a command of the page fails or prints something else.
fn check(path: &Path) -> Result<(), String> {
    let Some(page) = Page::read(path) else {
        return Ok(());
    };
    let folder = tempfile::tempdir().unwrap();
    let programs = program("mesos-master");
    fs::create_dir(folder.path().join("target")).unwrap();
    symlink(
        programs.parent().unwrap(),
        folder.path().join("target/release"),
    )
    .unwrap();
    symlink(
        repository().join("packaging"),
        folder.path().join("packaging"),
    )
    .unwrap();
    // New namespaces have free ports, and end with all their processes.
    let result = Command::new("unshare")
        .args([
            "--net",
            "--mount",
            "--pid",
            "--fork",
            "--mount-proc",
            "--kill-child",
        ])
        .args([
            "bash",
            "-euo",
            "pipefail",
            "-c",
            &format!("{PRELUDE}{}", page.script),
        ])
        .current_dir(folder.path())
        .stdin(Stdio::null())
        .output()
        .unwrap();
    let name = path.file_name().unwrap().display();
    if !result.status.success() {
        let text = String::from_utf8_lossy(&[result.stdout, result.stderr].concat()).into_owned();
        let terminals = (0..).map_while(|number| {
            fs::read_to_string(folder.path().join(format!("terminal.{number}"))).ok()
        });
        let terminals = terminals.collect::<Vec<_>>().join("\n---\n");
        return Err(format!(
            "{name} failed:\n{text}\nOther terminals:\n{terminals}"
        ));
    }
    page.check_output(folder.path())
        .map_err(|difference| format!("{name}: {difference}"))
}

#[test]
fn the_commands_in_the_docs_work() {
    let allowed = Command::new("unshare")
        .args(["--net", "--mount", "true"])
        .output();
    if !allowed.is_ok_and(|result| result.status.success()) {
        return skip::because("namespaces can't be created here");
    }
    let mut pages = pages();
    if let Ok(only) = std::env::var("PAGE") {
        pages.retain(|page| page.ends_with(&only));
    }
    let failures: Vec<_> = std::thread::scope(|scope| {
        let threads: Vec<_> = pages
            .iter()
            .map(|page| scope.spawn(|| check(page)))
            .collect();
        let results = threads.into_iter().map(|thread| thread.join().unwrap());
        results.filter_map(Result::err).collect()
    });
    assert!(failures.is_empty(), "{}", failures.join("\n\n"));
}
