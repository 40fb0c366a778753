//! Runs a program and reads its output, which is shown if the test fails.

use std::env;
use std::ffi::OsStr;
use std::io::{BufRead as _, BufReader, Read};
use std::iter;
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdin, Command, ExitStatus, Stdio};
use std::sync::{Arc, Condvar, Mutex};
use std::thread;
use std::time::{Duration, Instant};

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::process::{Pid, PidfdFlags, Signal, kill_process, pidfd_open};
use tempfile::TempDir;

use crate::once;

/// Maximum time to wait for any event in a test. It only ends a test that hangs: on a busy machine, Spark
/// alone takes half a minute to start.
pub const EVENT_TIMEOUT: Duration = Duration::from_secs(90);

/// Pause between the attempts of a loop that polls.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

#[derive(Default)]
struct Output {
    lines: Mutex<(Vec<String>, usize)>,
    news: Condvar,
}

/// A running program. Dropping it kills the program.
pub struct Process {
    child: Child,
    output: Arc<Output>,
    name: String,
    /// Set for `mesos-local`.
    _state_home: Option<TempDir>,
}

/// Returns the folder of this build's programs, such as `target/debug`.
pub fn programs_folder() -> PathBuf {
    let test = env::current_exe().unwrap();
    // Cargo leaves a test at `target/debug/build/PACKAGE/HASH/out/TEST`.
    let build = test.ancestors().find(|folder| folder.ends_with("build"));
    build.unwrap().parent().unwrap().to_owned()
}

/// Returns the path of a program of this project, which is built from the present sources.
pub fn program(name: &str) -> PathBuf {
    // Cargo builds only the programs of the test's own package. `./test` has built all.
    if env::var_os("TEST_PARTS").is_none() {
        once::in_this_run("programs", build_programs);
    }
    let path = programs_folder().join(name);
    assert!(path.exists(), "there is no {}", path.display());
    path
}

fn build_programs() {
    let folder = programs_folder();
    let mut cargo = Command::new(env!("CARGO"));
    // With any test among the targets, the dependencies have the features of `cargo test`, and are not built again.
    cargo.args([
        "build",
        "--quiet",
        "--workspace",
        "--lib",
        "--bins",
        "--test=wording",
    ]);
    cargo.args(folder.ends_with("release").then_some("--release"));
    cargo.arg("--target-dir").arg(folder.parent().unwrap());
    let status = cargo.current_dir(env!("CARGO_MANIFEST_DIR")).status();
    assert!(status.unwrap().success(), "the programs can't be built");
}

/// Returns an `ldd` that prefers the distribution's libraries. A loader without this machine's cache finds no others.
pub fn ldd() -> Command {
    let mut ldd = Command::new("ldd");
    ldd.env(
        "LD_LIBRARY_PATH",
        format!("/lib/{}-linux-gnu", env::consts::ARCH),
    );
    ldd
}

/// Pauses a loop that polls, and returns whether there is time for another attempt. Without a pause, the loop and the
/// daemon that answers it would take a whole core from other tests.
#[must_use]
pub fn may_retry(deadline: Instant) -> bool {
    thread::sleep(POLL_INTERVAL);
    Instant::now() < deadline
}

/// Waits for the end of any process.
pub fn wait_for_end(pid: i32) {
    let Ok(process) = pidfd_open(Pid::from_raw(pid).unwrap(), PidfdFlags::empty()) else {
        return;
    };
    let patience = Timespec::try_from(EVENT_TIMEOUT).unwrap();
    let ended = poll(&mut [PollFd::new(&process, PollFlags::IN)], Some(&patience));
    assert_eq!(ended, Ok(1), "process {pid} did not end");
}

/// Gives `mesos-local` an `XDG_STATE_HOME` of its own, unless the test has chosen one. Otherwise the commands of all other
/// tests would find that cluster.
fn isolate_local_cluster(command: &mut Command) -> Option<TempDir> {
    const VARIABLE: &str = "XDG_STATE_HOME";
    let is_local = Path::new(command.get_program()).ends_with("mesos-local");
    if !is_local || command.get_envs().any(|(name, _)| name == VARIABLE) {
        return None;
    }
    let folder = tempfile::tempdir().unwrap();
    command.env(VARIABLE, folder.path());
    Some(folder)
}

impl Process {
    /// Starts a program and collects its output.
    pub fn start(command: &mut Command) -> Self {
        Self::spawn(command.stdin(Stdio::null()))
    }

    /// Starts a program and returns its standard input.
    pub fn start_with_input(command: &mut Command) -> (Self, ChildStdin) {
        let mut process = Self::spawn(command.stdin(Stdio::piped()));
        let input = process.child.stdin.take().unwrap();
        (process, input)
    }

    fn spawn(command: &mut Command) -> Self {
        let words = iter::once(command.get_program()).chain(command.get_args());
        let words: Vec<_> = words.map(OsStr::to_string_lossy).collect();
        let name = words.join(" ");
        let state_home = isolate_local_cluster(command);
        let mut child = command
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap_or_else(|error| panic!("{name}: {error}"));
        let output = Arc::new(Output::default());
        let streams: [Box<dyn Read + Send>; 2] = [
            Box::new(child.stdout.take().unwrap()),
            Box::new(child.stderr.take().unwrap()),
        ];
        output.lines.lock().unwrap().1 = streams.len();
        for stream in streams {
            let output = Arc::clone(&output);
            thread::spawn(move || {
                for line in BufReader::new(stream).split(b'\n').map_while(Result::ok) {
                    let line = String::from_utf8_lossy(&line).into_owned();
                    output.lines.lock().unwrap().0.push(line);
                    output.news.notify_all();
                }
                output.lines.lock().unwrap().1 -= 1;
                output.news.notify_all();
            });
        }
        Self {
            child,
            output,
            name,
            _state_home: state_home,
        }
    }

    /// Waits for an output line that contains `words`, and returns it.
    pub fn wait_for_line(&self, words: &str) -> String {
        self.wait_for_lines(1, &[words]).remove(0)
    }

    /// Waits for `count` output lines that contain all of `words`, and returns them.
    pub fn wait_for_lines(&self, count: usize, words: &[&str]) -> Vec<String> {
        self.wait_for_lines_within(EVENT_TIMEOUT, count, words)
    }

    /// Does the same as [`wait_for_lines`](Self::wait_for_lines) with another timeout, for a slow program.
    pub fn wait_for_lines_within(
        &self,
        timeout: Duration,
        count: usize,
        words: &[&str],
    ) -> Vec<String> {
        let deadline = Instant::now() + timeout;
        let mut lines = self.output.lines.lock().unwrap();
        loop {
            let has_all = |line: &&String| words.iter().all(|words| line.contains(words));
            let found: Vec<_> = lines.0.iter().filter(has_all).take(count).collect();
            if found.len() == count {
                return found.into_iter().cloned().collect();
            }
            let left = deadline.saturating_duration_since(Instant::now());
            if lines.1 == 0 || left.is_zero() {
                // Release the lock, because dropping the process during the panic prints the lines.
                drop(lines);
                panic!("{} never printed {words:?} {count} times", self.name);
            }
            lines = self.output.news.wait_timeout(lines, left).unwrap().0;
        }
    }

    /// Waits for the output line with this number, starting from zero, and returns it.
    pub fn line(&self, number: usize) -> String {
        let deadline = Instant::now() + EVENT_TIMEOUT;
        let mut lines = self.output.lines.lock().unwrap();
        loop {
            if let Some(line) = lines.0.get(number) {
                return line.clone();
            }
            let left = deadline.saturating_duration_since(Instant::now());
            if lines.1 == 0 || left.is_zero() {
                drop(lines);
                panic!("{} printed no more", self.name);
            }
            lines = self.output.news.wait_timeout(lines, left).unwrap().0;
        }
    }

    /// Returns all output so far.
    pub fn printed(&self) -> String {
        self.output.lines.lock().unwrap().0.join("\n")
    }

    /// Waits until the program has ended and all output is read.
    pub fn wait(&mut self) -> ExitStatus {
        let deadline = Instant::now() + EVENT_TIMEOUT;
        let mut lines = self.output.lines.lock().unwrap();
        while lines.1 > 0 {
            let left = deadline.saturating_duration_since(Instant::now());
            if left.is_zero() {
                drop(lines);
                panic!("{} did not end", self.name);
            }
            lines = self.output.news.wait_timeout(lines, left).unwrap().0;
        }
        drop(lines);
        self.child.wait().unwrap()
    }

    /// Returns whether the program has ended and all output is read.
    pub fn has_ended(&self) -> bool {
        self.output.lines.lock().unwrap().1 == 0
    }

    /// Returns the process ID.
    pub fn id(&self) -> u32 {
        self.child.id()
    }

    /// Sends a signal to the program.
    pub fn signal(&self, signal: Signal) {
        let pid = Pid::from_child(&self.child);
        kill_process(pid, signal).unwrap();
    }

    /// Sends SIGTERM and waits for the program to end.
    pub fn terminate(&mut self) -> ExitStatus {
        self.signal(Signal::TERM);
        self.wait()
    }
}

impl Process {
    /// Kills the program, unless it has ended, and waits for it.
    pub(crate) fn end(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.end();
        if thread::panicking() {
            eprintln!("--- {} printed:\n{}", self.name, self.printed());
        }
    }
}
