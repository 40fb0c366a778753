//! A program of the last release, compiled with today's runtime.

use std::path::{Path, PathBuf};
use std::process::Command;

use tempfile::TempDir;
use tests::hosts::Host;
use tests::process::Process;

use super::libraries::{PROGRAMS, compile_into};

/// A link to a dead machine ends within half of this time. A busy machine may stall a process for a third of it.
const SILENCE_SECONDS: &str = "18";
pub(crate) const RESPONSE: &str = "the response is 42";
pub(crate) const EXIT: &str = "server can't be reached";

/// The last release's `programs/talk.rs`, compiled with today's runtime.
pub(crate) struct Talk(TempDir);

impl Talk {
    pub(crate) fn compile() -> Self {
        let source = Path::new(PROGRAMS).join("talk.rs");
        let folder = tempfile::tempdir().unwrap();
        let crates = ["runtime", "serde"];
        let output = compile_into(&source, folder.path(), &crates, &["-Cstrip=symbols"]);
        let errors = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success(), "{errors}");
        Self(folder)
    }

    pub(crate) fn path(&self) -> PathBuf {
        self.0.path().join("talk")
    }

    /// Starts a server on a host, and returns it with its pid.
    pub(crate) fn serve(&self, host: &Host) -> (Process, String) {
        let server = self.start(host, &[&format!("{}:7000", host.ip)]);
        let pid = server.wait_for_line("server@");
        (server, pid)
    }

    /// Starts a client at an open port, and waits until its subscription runs.
    pub(crate) fn subscribe(&self, host: &Host, server: &str) -> Process {
        let client = self.start(host, &[&format!("{}:7001", host.ip), server]);
        client.wait_for_line("got number 5.");
        client
    }

    pub(crate) fn start(&self, host: &Host, arguments: &[&str]) -> Process {
        let mut command = host.command(self.path());
        command.env("SILENCE_SECONDS", SILENCE_SECONDS);
        Process::start(command.args(arguments))
    }
}

/// Has a client ask, subscribe, and notice the end of its server. Returns its output.
pub(crate) fn converse(client: &Path, server: &Path) -> String {
    let server = Process::start(Command::new(server).arg("127.0.0.1:0"));
    let pid = server.wait_for_line("server@");
    let mut client = Process::start(Command::new(client).args(["127.0.0.1:0", &pid]));
    client.wait_for_line(RESPONSE);
    client.wait_for_line("got number 20.");
    drop(server);
    client.wait_for_line(EXIT);
    assert!(client.wait().success());
    client.printed()
}
