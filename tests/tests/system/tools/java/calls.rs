//! Java programs that use ZooKeeper, and answer each line of a test with a result.

use std::io::Write as _;
use std::path::Path;
use std::process::ChildStdin;
use std::sync::Arc;
use std::time::Duration;

use actors::runtime::run;
use tests::process::Process;
use tests::spark::assert_no_jni_warnings;
use tests::zookeeper::ZooKeeperServer;
use zookeeper::{Session, open};

use super::programs::java;

/// A JVM that runs `java/Variables.java` or `java/Logs.java`.
pub(crate) struct Calls {
    pub(crate) process: Process,
    input: ChildStdin,
    calls: usize,
}

impl Calls {
    /// Starts a program. Its logs have their local paths in `folder`.
    pub(crate) fn start(class: &str, server: &ZooKeeperServer, folder: &Path) -> Self {
        let mut command = java(class);
        command.arg(server.address().to_string()).arg(folder);
        let (process, input) = Process::start_with_input(&mut command);
        Self {
            process,
            input,
            calls: 0,
        }
    }

    /// Has the program carry out a line, and returns the result.
    fn call(&mut self, line: &str) -> String {
        writeln!(self.input, "{line}").unwrap();
        self.calls += 1;
        let mut results = self.process.wait_for_lines(self.calls, &["= "]);
        results.pop().unwrap().split_off(2)
    }

    /// Asserts the result of each line.
    pub(crate) fn expect(&mut self, calls: &[(&str, &str)]) {
        for (line, expected) in calls {
            assert_eq!(self.call(line), *expected, "{line}");
        }
    }

    /// Asserts that a line throws an exception whose message contains `words`.
    pub(crate) fn expect_exception(&mut self, line: &str, class: &str, words: &str) {
        let result = self.call(line);
        let is_expected = result.contains(&format!(".{class}: ")) && result.contains(words);
        assert!(is_expected, "{line}: {result}");
    }

    pub(crate) fn end(mut self) {
        self.call("forget");
        drop(self.input);
        assert!(self.process.wait().success());
        assert_no_jni_warnings(&self.process);
        assert!(!self.process.printed().contains("WARNING: JNI"));
    }
}

pub(crate) fn connect(server: &ZooKeeperServer, path: &str) -> Arc<dyn Session> {
    let zookeeper = open(&server.url(path).parse().unwrap(), Duration::from_secs(10));
    run(zookeeper.connect()).unwrap()
}
