//! `mesos`: the command line, and every program that is a thin name of it.

use std::ffi::{CString, OsStr};
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::{env, fs, iter};

/// Messages are often allocated on one thread and freed on another, which is slow with the C
/// library's allocator.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// A program's name and its main function.
type Program = (&'static str, fn() -> ExitCode);

const PROGRAMS: &[Program] = &[
    ("mesos", cli::commands::main),
    ("mesos-agent", agent::main),
    ("mesos-default-executor", || executor::default_main().into()),
    ("mesos-docker-executor", || executor_docker::main().into()),
    ("mesos-execute", cli::execute::main),
    ("mesos-fetcher", fetcher::main),
    // For workflow engines, whose command for cancelling is a single word.
    ("mesos-kill", cli::commands::main),
    ("mesos-local", cli::local::main),
    ("mesos-master", master::main),
    ("mesos-proxy", scheduler::proxy::main),
    ("mesos-resolver", resolver::main),
    ("mesos-run", run::main),
    ("mesos-scheduler", scheduler::server::main),
    ("mesos-slave", agent::main),
];

/// Maximum number of links to follow, as in Linux.
const MAX_LINKS: usize = 40;

fn main() -> ExitCode {
    programs::abort_on_panic();
    let first_argument = env::args_os().next().unwrap_or_default();
    if let Some((name, main)) = named(Path::new(&first_argument)) {
        // After a thin program has executed this file, `top` and `pgrep` would show `mesos`.
        if let Ok(name) = CString::new(name) {
            let _ = rustix::thread::set_name(&name);
        }
        return main();
    }
    match linked() {
        Some((_, main)) => main(),
        None => cli::commands::main(),
    }
}

/// Returns the program that has the name of a file.
fn named(file: &Path) -> Option<Program> {
    let mut programs = PROGRAMS.iter().copied();
    programs.find(|(name, _)| file.ends_with(name))
}

/// Returns the first program among the links that led to this file. Users may give a program another
/// name, with a link of their own or with `exec -a`.
fn linked() -> Option<Program> {
    let executed = OsStr::from_bytes(rustix::param::linux_execfn().to_bytes());
    let follow = |link: &PathBuf| Some(link.parent()?.join(fs::read_link(link).ok()?));
    let links = iter::successors(Some(PathBuf::from(executed)), follow);
    links.take(MAX_LINKS).find_map(|link| named(&link))
}
