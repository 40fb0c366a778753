//! An agent that leaves nothing behind.

use std::ffi::{OsStr, OsString};
use std::iter;
use std::ops::{Deref, DerefMut};
use std::path::{Path, PathBuf};
use std::process::Command;

use rustix::process::Signal;

use crate::process::{Process, program};

/// A running agent. Dropping it kills the agent and its tasks, which would go on otherwise.
pub struct Agent {
    process: Process,
    /// The program and arguments of the process.
    words: Vec<OsString>,
    work_dir: PathBuf,
}

impl Agent {
    /// Starts an agent by a command that runs `mesos-agent` with this work directory.
    pub fn start(command: &mut Command, work_dir: &Path) -> Self {
        command.arg(format!("--work_dir={}", work_dir.display()));
        let words = iter::once(command.get_program()).chain(command.get_args());
        Self {
            words: words.map(OsStr::to_owned).collect(),
            process: Process::start(command),
            work_dir: work_dir.to_owned(),
        }
    }

    /// Starts the agent again after its end, with the same flags but this port.
    pub fn restart(&mut self, port: u16) {
        self.restart_with(&[&format!("--port={port}")]);
    }

    /// Starts the agent again after its end. These flags, each `--name=value`, replace those of its first start.
    pub fn restart_with(&mut self, flags: &[&str]) {
        self.process.wait();
        let is_replaced = |word: &OsStr| {
            let mut names = flags.iter().filter_map(|it| it.split_inclusive('=').next());
            names.any(|name| word.as_encoded_bytes().starts_with(name.as_bytes()))
        };
        let mut words = self.words.iter().filter(|word| !is_replaced(word));
        let mut command = Command::new(words.next().unwrap());
        command.args(words).args(flags);
        self.process = Process::start(&mut command);
    }

    /// Returns a command for `mesos-agent` in this one's network namespace, where its containers have their rules.
    fn command_on_host(&self) -> Command {
        let namespace = self
            .words
            .get(1)
            .and_then(|it| it.to_str()?.strip_prefix("--net="));
        let Some(namespace) = namespace.filter(|it| Path::new(it).exists()) else {
            return Command::new(program("mesos-agent"));
        };
        let mut command = Command::new("nsenter");
        command
            .arg(format!("--net={namespace}"))
            .arg(program("mesos-agent"));
        command
    }

    /// Kills the agent. Its tasks may go on.
    pub fn kill(&mut self) {
        self.process.signal(Signal::KILL);
        self.process.wait();
    }
}

impl Deref for Agent {
    type Target = Process;

    fn deref(&self) -> &Process {
        &self.process
    }
}

impl DerefMut for Agent {
    fn deref_mut(&mut self) -> &mut Process {
        &mut self.process
    }
}

impl Drop for Agent {
    fn drop(&mut self) {
        self.process.end();
        let containers = self.work_dir.join("run").read_dir();
        if containers.is_ok_and(|mut containers| containers.next().is_some()) {
            let cleanup = self
                .command_on_host()
                .args(["--recover=cleanup", "--master=127.0.0.1:5050"])
                .arg(format!("--work_dir={}", self.work_dir.display()))
                .output()
                .unwrap();
            let log = String::from_utf8_lossy(&cleanup.stderr);
            let has_worked = cleanup.status.success() || std::thread::panicking();
            assert!(has_worked, "{}: {log}", cleanup.status);
        }
    }
}
