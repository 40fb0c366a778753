//! Machines as Debian leaves them, each with its own systemd, at native speed.
//!
//! Machine N has the address 10.0.0.N in the cluster's network, and 192.0.2.N in one that has its default route and leads
//! nowhere. Neither has a link to the test, which acts through commands on the machines. `tests/machines/site` makes
//! the namespaces, and removes them even if the test is killed.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::fs::{self, File, OpenOptions};
use std::io::Write as _;
use std::net::Ipv4Addr;
use std::ops::{Index, IndexMut};
use std::path::{Path, PathBuf};
use std::process::{ChildStdin, Command, ExitStatus};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use crate::Part;
use crate::process::{EVENT_TIMEOUT, Process};

const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/machines/site");

/// The files of a new machine, which `tests/install-tools` makes.
const SYSTEM: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../target/debian");

/// Pause between the attempts of [`Machine::wait_until`].
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Machines in one network, indexed by the last number of their address. Dropping it removes them.
pub struct Machines {
    machines: BTreeMap<u8, Machine>,
    /// Seconds by which the clock of a new machine is ahead.
    clock_offset: i64,
    site: Namespaces,
    cgroup: String,
    /// The process that removes the site when its input ends.
    keeper: Process,
    input: Option<ChildStdin>,
    _turn: File,
}

/// A machine, which may be off.
pub struct Machine {
    number: u8,
    /// Seconds by which its wall clock is ahead.
    clock_offset: i64,
    site: Namespaces,
    /// The process that runs while the machine is on.
    boot: Option<Process>,
}

/// The result of a command.
#[derive(Debug)]
pub struct Outcome {
    /// Its exit status.
    pub status: ExitStatus,
    /// Its output and its error output, without the last line end.
    pub printed: String,
}

/// The ID of the process that has the namespaces of all machines.
#[derive(Clone, Copy)]
struct Namespaces(u32);

// === impl Namespaces ===

impl Namespaces {
    /// Starts a function of the script.
    fn start(self, arguments: &[&str]) -> Process {
        let mut nsenter = Command::new("nsenter");
        nsenter.arg(format!("--target={}", self.0));
        nsenter.args(["--mount", "--pid", "--net", SCRIPT]);
        Process::start(nsenter.args(arguments))
    }

    fn call(self, arguments: &[&str]) {
        let mut process = self.start(arguments);
        assert!(process.wait().success(), "{arguments:?}");
    }
}

// === impl Machines ===

impl Machines {
    /// Boots the machines 1 to `count`. Each has the `.deb` in `/root`, and apt can install `zookeeper` and `zookeeperd`.
    pub fn start(count: u8, package: &Path) -> Self {
        static SITES: AtomicUsize = AtomicUsize::new(0);
        Part::Machines.require_file(SYSTEM);
        // Several sites at a time would starve each other, and the other tests.
        let turn = crate::once::lock("machines");
        let number = SITES.fetch_add(1, Ordering::Relaxed);
        let cgroup = format!("mesos-machines-{}-{number}", std::process::id());
        // In a session of its own, so that it outlives a signal to the test's process group.
        let (keeper, input) =
            Process::start_with_input(Command::new("setsid").args([SCRIPT, "open", &cgroup]));
        let opened = keeper.wait_for_line("opened ");
        let mut machines = Self {
            machines: BTreeMap::new(),
            clock_offset: 0,
            site: Namespaces(opened.trim_start_matches("opened ").parse().unwrap()),
            cgroup,
            keeper,
            input: Some(input),
            _turn: turn,
        };
        let package = package.canonicalize().unwrap();
        machines.site.call(&["prepare", package.to_str().unwrap()]);
        (1..=count).for_each(|number| machines.install(number));
        machines
    }

    /// Returns the name of the cgroup, at the top of each hierarchy, that has all machines.
    pub fn cgroup(&self) -> &str {
        &self.cgroup
    }

    /// Boots a freshly installed machine. One that had this number loses power, and its disk.
    pub fn install(&mut self, number: u8) {
        if let Some(mut former) = self.machines.remove(&number) {
            former.cut_power();
        }
        self.site.call(&["install", &number.to_string(), SYSTEM]);
        let mut machine = Machine {
            number,
            clock_offset: 0,
            site: self.site,
            boot: None,
        };
        machine.step_clock(self.clock_offset);
        machine.power_on();
        self.machines.insert(number, machine);
    }

    /// Moves all wall clocks forward, also those of machines that are off or will be installed.
    pub fn advance_clocks(&mut self, by: Duration) {
        let seconds = i64::try_from(by.as_secs()).unwrap();
        self.clock_offset += seconds;
        for machine in self.machines.values_mut() {
            machine.add_to_clock(seconds);
        }
        self.machines.values().for_each(Machine::rearm_timers);
    }
}

impl Index<u8> for Machines {
    type Output = Machine;

    fn index(&self, number: u8) -> &Machine {
        &self.machines[&number]
    }
}

impl IndexMut<u8> for Machines {
    fn index_mut(&mut self, number: u8) -> &mut Machine {
        self.machines.get_mut(&number).expect("no such machine")
    }
}

impl Drop for Machines {
    fn drop(&mut self) {
        if thread::panicking() {
            self.machines.values().for_each(Machine::print_journal);
        }
        self.input = None;
        let is_removed = self.keeper.wait().success();
        assert!(is_removed || thread::panicking(), "the site is not removed");
    }
}

// === impl Machine ===

impl Machine {
    /// Returns its address in the cluster's network.
    pub fn ip(&self) -> Ipv4Addr {
        Ipv4Addr::new(10, 0, 0, self.number)
    }

    /// Returns the path at which the test finds a file of its disk, also while it is off.
    pub fn path(&self, path: &str) -> PathBuf {
        format!("/proc/{}/root/run/{}/root{path}", self.site.0, self.number).into()
    }

    /// Returns a command for a program of the host, which then has this machine's network.
    pub fn in_network(&self, program: impl AsRef<OsStr>) -> Command {
        let site = format!("/proc/{}/root", self.site.0);
        let pid = fs::read_to_string(format!("{site}/run/{}/pid", self.number)).unwrap();
        let mut nsenter = Command::new("nsenter");
        nsenter
            .arg(format!("--net={site}/proc/{}/ns/net", pid.trim()))
            .arg(program);
        nsenter
    }

    /// Starts a command in `bash -euo pipefail`, in the user's home folder. It runs until it or the machine ends.
    pub fn spawn_as(&self, user: &str, command: &str) -> Process {
        assert!(self.boot.is_some(), "{} is off", self.ip());
        let number = self.number.to_string();
        self.site.start(&["run", &number, user, command])
    }

    /// Runs a command as a user, until nothing writes to its output any more.
    pub fn try_as(&self, user: &str, command: &str) -> Outcome {
        let mut process = self.spawn_as(user, command);
        let status = process.wait();
        let printed = process.printed();
        Outcome { status, printed }
    }

    /// Runs a command as root, and returns what it prints. Panics if it fails.
    #[track_caller]
    pub fn run(&self, command: &str) -> String {
        let Outcome { status, printed } = self.try_as("root", command);
        let ip = self.ip();
        assert!(status.success(), "on {ip}: {command}\n{status}:\n{printed}");
        printed
    }

    /// Repeats a command as root until it succeeds, and returns what it prints then.
    #[track_caller]
    pub fn wait_until(&self, command: &str) -> String {
        let deadline = Instant::now() + EVENT_TIMEOUT;
        while Instant::now() < deadline {
            let outcome = self.try_as("root", command);
            if outcome.status.success() {
                return outcome.printed;
            }
            thread::sleep(POLL_INTERVAL);
        }
        self.run(command)
    }

    /// Boots it. Returns when it takes commands; its services may still be starting.
    pub fn power_on(&mut self) {
        assert!(self.boot.is_none(), "{} is on", self.ip());
        let number = self.number.to_string();
        self.boot = Some(self.site.start(&["boot", &number]));
        self.site.call(&["await", &number]);
    }

    /// Lets systemd stop all services, and halt. Other processes then have one second to end.
    /// Does nothing if it is off.
    pub fn shut_down(&mut self) {
        self.turn_off("shut_down");
    }

    /// Ends all its processes without a last packet. Its disk keeps all that was written, even without a sync.
    /// Does nothing if it is off.
    pub fn cut_power(&mut self) {
        self.turn_off("cut_power");
    }

    fn turn_off(&mut self, function: &str) {
        let Some(boot) = &mut self.boot else { return };
        self.site.call(&[function, &self.number.to_string()]);
        assert!(boot.wait().success());
        self.boot = None;
    }

    /// Shuts it down, and boots it.
    pub fn reboot(&mut self) {
        self.shut_down();
        self.power_on();
    }

    /// Moves only its wall clock, forward or back. The times that the kernel gives to files stay real, and so do the
    /// clocks of static programs and of tasks with an image.
    pub fn step_clock(&mut self, seconds: i64) {
        self.add_to_clock(seconds);
        self.rearm_timers();
    }

    fn add_to_clock(&mut self, seconds: i64) {
        self.clock_offset += seconds;
        // In place, since every process has mapped the file.
        let path = self.path("/etc/clock-offset");
        let mut file = OpenOptions::new().write(true).open(path).unwrap();
        file.write_all(&self.clock_offset.to_ne_bytes()).unwrap();
    }

    /// Makes systemd run the timers that have become due. After a real step, the kernel would wake it.
    fn rearm_timers(&self) {
        if self.boot.is_some() {
            self.run("systemctl daemon-reload");
        }
    }

    fn print_journal(&self) {
        if self.boot.is_some() {
            // During a panic, a process shows its output when it is dropped.
            self.try_as("root", "journalctl --no-pager --lines=150");
        }
    }
}
