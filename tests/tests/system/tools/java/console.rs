//! Java frameworks that tests control, in `java/Console.java`.

use std::io::Write as _;
use std::net::SocketAddr;
use std::process::{ChildStdin, Command, ExitStatus};

use tests::process::Process;
use tests::spark::assert_no_jni_warnings;

use super::programs::java;

/// A JVM with frameworks.
pub(crate) struct Console {
    pub(crate) process: Process,
    input: ChildStdin,
}

impl Console {
    /// Starts a JVM whose frameworks register with a master, over `transport`.
    pub(crate) fn start(master: SocketAddr, transport: &str) -> Self {
        Self::run(java("Console"), master, transport)
    }

    /// Starts one whose frameworks log in.
    pub(crate) fn log_in(master: SocketAddr, transport: &str, secret: &str) -> Self {
        let mut command = java("Console");
        command.env("SECRET", secret);
        Self::run(command, master, transport)
    }

    /// Starts one by a command of the caller.
    pub(crate) fn run(mut command: Command, master: SocketAddr, transport: &str) -> Self {
        command
            .env("MESOS_TRANSPORT", transport)
            .arg(master.to_string());
        let (process, input) = Process::start_with_input(&mut command);
        Self { process, input }
    }

    /// Has the program carry out a line.
    pub(crate) fn call(&mut self, line: &str) {
        writeln!(self.input, "{line}").unwrap();
    }

    /// Waits until the program has printed this line.
    pub(crate) fn expect(&self, line: &str) {
        self.process.wait_for_line(line);
    }

    /// Ends the program without stopping its drivers.
    pub(crate) fn end(mut self) -> ExitStatus {
        self.call("end");
        let status = self.process.wait();
        assert_no_jni_warnings(&self.process);
        status
    }
}
