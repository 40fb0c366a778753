//! `mesos` in a terminal of 80 columns.

use std::fs::File;
use std::io::{Read as _, Write as _};
use std::os::fd::OwnedFd;
use std::path::Path;
use std::process::{Child, Command};

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::process::{Pid, Signal, kill_process};
use rustix::pty::{OpenptFlags, ioctl_tiocgptpeer, openpt, unlockpt};
use rustix::termios::{LocalModes, Winsize, tcgetattr, tcsetwinsize};
use tests::cluster::Cluster;
use tests::process::{EVENT_TIMEOUT, program, wait_for_end};

const COLUMNS: u16 = 80;

/// A terminal, and the command that runs in it.
struct Terminal {
    screen: File,
    /// The command's side. While it is open, the settings outlive the command.
    device: OwnedFd,
    command: Child,
}

impl Terminal {
    fn start(cluster: &Cluster, arguments: &[&str]) -> Self {
        Self::start_program(cluster, &program("mesos"), arguments)
    }

    fn start_program(cluster: &Cluster, program: &Path, arguments: &[&str]) -> Self {
        let flags = OpenptFlags::RDWR | OpenptFlags::NOCTTY | OpenptFlags::CLOEXEC;
        let screen = openpt(flags).unwrap();
        unlockpt(&screen).unwrap();
        let device = ioctl_tiocgptpeer(&screen, flags).unwrap();
        let size = Winsize {
            ws_row: 50,
            ws_col: COLUMNS,
            ws_xpixel: 0,
            ws_ypixel: 0,
        };
        tcsetwinsize(&device, size).unwrap();
        let command = Command::new("setsid")
            .arg("--ctty")
            .arg(program)
            .args(arguments)
            .env("MESOS_MASTER", cluster.address.to_string())
            .stdin(device.try_clone().unwrap())
            .stdout(device.try_clone().unwrap())
            .spawn()
            .unwrap();
        Self {
            screen: screen.into(),
            device,
            command,
        }
    }

    /// Returns the output up to these words.
    fn read_until(&mut self, words: &str) -> String {
        let (mut output, mut byte) = (Vec::new(), [0]);
        let timeout = Timespec::try_from(EVENT_TIMEOUT).unwrap();
        while !output.ends_with(words.as_bytes()) {
            let mut screen = [PollFd::new(&self.screen, PollFlags::IN)];
            let ready = rustix::io::retry_on_intr(|| poll(&mut screen, Some(&timeout))).unwrap();
            assert_eq!(ready, 1, "{}", String::from_utf8_lossy(&output));
            self.screen.read_exact(&mut byte).unwrap();
            output.extend(byte);
        }
        String::from_utf8(output).unwrap()
    }

    fn edits_lines(&self) -> bool {
        let modes = tcgetattr(&self.device).unwrap().local_modes;
        modes.contains(LocalModes::ICANON | LocalModes::ECHO)
    }
}

impl Drop for Terminal {
    fn drop(&mut self) {
        let _ = self.command.kill();
        let _ = self.command.wait();
    }
}

#[test]
fn a_watch_ends_with_q_or_a_signal_and_restores_the_terminal() {
    let cluster = Cluster::master(&[]);
    for (command, key, status) in [
        ("top", Some(b"q"), 0),
        ("top", Some(b"\x03"), 130),
        ("top", None, 143),
        ("actors", Some(b"q"), 0),
    ] {
        let mut terminal = Terminal::start(&cluster, &[command, "--watch"]);
        terminal.read_until("q quits.");
        assert!(!terminal.edits_lines());
        let pid = Pid::from_child(&terminal.command);
        match key {
            Some(key) => terminal.screen.write_all(key).unwrap(),
            None => kill_process(pid, Signal::TERM).unwrap(),
        }
        // A full terminal would block the command.
        let mut screen = terminal.screen.try_clone().unwrap();
        std::thread::spawn(move || std::io::copy(&mut screen, &mut std::io::sink()));
        wait_for_end(pid.as_raw_pid());
        assert_eq!(terminal.command.wait().unwrap().code(), Some(status));
        assert!(terminal.edits_lines(), "{command} {key:?}");
    }
}

#[test]
fn run_gives_a_shell_a_terminal_and_ends_with_its_status() {
    let cluster = Cluster::start();
    let mut terminal = Terminal::start(&cluster, &["run", "--env=WHO=me", "bash"]);
    let keys = b"echo $WHO-$(stty size); exit 7\n";
    terminal.screen.write_all(keys).unwrap();
    terminal.read_until("me-50 80");
    wait_for_end(Pid::from_child(&terminal.command).as_raw_pid());
    assert_eq!(terminal.command.wait().unwrap().code(), Some(7));
    assert!(terminal.edits_lines());
}

#[test]
fn run_passes_typed_lines_on_and_is_not_stopped_in_the_background() {
    let cluster = Cluster::start();
    let mut terminal = Terminal::start(&cluster, &["run", "read word; echo got-$word"]);
    terminal.screen.write_all(b"typed\n").unwrap();
    terminal.read_until("got-typed");

    let script =
        r#"stty tostop; exec 2>&1; set -m; "$0" run 'cat; echo done' & wait $!; echo status-$?."#;
    let mesos = program("mesos");
    let arguments = ["-c", script, mesos.to_str().unwrap()];
    let mut terminal = Terminal::start_program(&cluster, Path::new("bash"), &arguments);
    terminal.screen.write_all(b"for the shell\n").unwrap();
    let shown = terminal.read_until("status-") + &terminal.read_until(".");
    assert!(
        shown.contains("done\r\n") && shown.ends_with("status-0."),
        "{shown}"
    );
}

#[test]
fn help_and_tables_fit_and_a_shortened_id_is_accepted() {
    let cluster = Cluster::start();
    let shown = |arguments: &[&str], end| {
        let text = Terminal::start(&cluster, arguments).read_until(end);
        let fits = |line: &str| line.chars().count() <= usize::from(COLUMNS);
        assert!(text.lines().all(fits), "{text}");
        text
    };
    assert!(shown(&["--help"], "MESOS_SECRET.").contains("Daily work:"));
    shown(&["deploy", "--help"], "--help");
    shown(&["run", "--help"], "--version");

    let agents = shown(&["agents"], "-S0");
    let id = agents.rsplit(' ').next().unwrap();
    assert!(id.starts_with('…'), "{agents}");
    shown(&["deactivate", id], "keeps its tasks");
}
