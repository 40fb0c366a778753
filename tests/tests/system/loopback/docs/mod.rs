//! Runs the commands of the README and the tutorial, and compares their output with the page.
//!
//! The blocks of a page run in the same shell, on a machine with all programs in `target/debug` and
//! `target/release`. Comments in the page, which `tests::page` explains, tell what a reader does besides.

mod links;

use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use tests::page::Page;
use tests::process::program;

/// Begins the script of each page. The daemons of a page keep their files in `/tmp/mesos`.
const PRELUDE: &str = r#"
# `ip link set lo up`, for machines without that program.
python3 -c 'import fcntl, socket, struct; fcntl.ioctl(socket.socket(), 0x8914, struct.pack("16sH22x", b"lo", 1))'
mkdir -p /tmp/mesos home
mount --bind "$(mktemp -d -p .)" /tmp/mesos
# Hides the cgroups, since nobody would remove those of the agents that are killed at the end.
mount -t tmpfs none /sys/fs/cgroup
export HOME=$PWD/home XDG_STATE_HOME=/tmp/mesos/state WORK_DIR=/tmp/mesos/state/mesos/work/agents/1
# All programs are built already.
export PROGRAMS=$PWD/target/release
cargo() {
  [[ $* =~ example-(framework|workers) ]] || return 0
  until [ "${1---}" = -- ]; do shift; done
  "target/release/${BASH_REMATCH[0]}" "${@:2}"
}
"#;

fn repository() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

/// Returns the paths of the pages in `docs` and of the README.
pub(crate) fn pages() -> Vec<PathBuf> {
    pages_in(&repository())
}

/// Does the same for a copy of the repository.
pub(crate) fn pages_in(folder: &Path) -> Vec<PathBuf> {
    let mut pages = vec![folder.join("README.md")];
    files(&folder.join("docs"), &mut pages);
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
    for build in ["target/debug", "target/release"] {
        symlink(programs.parent().unwrap(), folder.path().join(build)).unwrap();
    }
    symlink(
        repository().join("packaging"),
        folder.path().join("packaging"),
    )
    .unwrap();
    let result = unshare()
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

/// Returns a command that runs a program in new namespaces. They have free ports, and end with all their processes.
fn unshare() -> Command {
    let mut command = Command::new("unshare");
    if !rustix::process::geteuid().is_root() {
        command.args(["--map-current-user", "--keep-caps"]);
    }
    command.args([
        "--net",
        "--mount",
        "--pid",
        "--fork",
        "--mount-proc",
        "--kill-child",
    ]);
    command
}

/// Returns whether a page must work without root.
pub(crate) fn is_for_beginners(page: &Path) -> bool {
    page.ends_with("README.md") || page.ends_with("tutorial.md")
}

#[test]
fn the_commands_in_the_readme_and_the_tutorial_work() {
    if !unshare()
        .arg("true")
        .output()
        .is_ok_and(|it| it.status.success())
    {
        return tests::leave_out("the right to create namespaces");
    }
    check_all(is_for_beginners);
}

pub(crate) fn check_all(is_wanted: fn(&Path) -> bool) {
    let mut pages = pages();
    pages.retain(|page| is_wanted(page));
    check_pages(pages);
}

pub(crate) fn check_pages(mut pages: Vec<PathBuf>) {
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

#[test]
fn the_examples_of_tests_are_those_that_run() {
    let read = |path: &str| fs::read_to_string(repository().join("tests").join(path)).unwrap();
    let readme = read("README.md");
    for folder in ["loopback", "root", "tools/zookeeper", "machines"] {
        let example = read(&format!("tests/system/{folder}/example.rs"));
        let (_, code) = example.split_once("\n\n").unwrap();
        assert!(readme.contains(code), "{folder}");
    }
}
