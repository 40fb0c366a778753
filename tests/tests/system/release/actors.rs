//! Actors of earlier releases on real sockets: with today's runtime under faults, and beside their own runtimes.

use std::path::{Path, PathBuf};
use std::process::Command;

use tempfile::TempDir;
use tests::hosts::{Host, Network};
use tests::process::Process;

use super::libraries::compile_into;

const RELEASES: [&str; 2] = ["f2f396b8", "e5749981"];
/// A link to a dead machine ends within half of this time. A busy machine may stall a process for a third of it.
const SILENCE_SECONDS: &str = "18";
const RESPONSE: &str = "the response is 42";
const EXIT: &str = "server can't be reached";

/// A release's `programs/talk.rs`, compiled with today's runtime.
struct Talk(TempDir);

impl Talk {
    fn compile(release: &str) -> Self {
        let releases = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/system/release");
        let source = releases.join(release).join("programs/talk.rs");
        let folder = tempfile::tempdir().unwrap();
        let crates = ["runtime", "runtime_actors", "serde"];
        let output = compile_into(&source, folder.path(), &crates, &["-Cstrip=symbols"]);
        let errors = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success(), "{release}: {errors}");
        Self(folder)
    }

    fn path(&self) -> PathBuf {
        self.0.path().join("talk")
    }

    /// Starts a server on a host, and returns it with its pid.
    fn serve(&self, host: &Host) -> (Process, String) {
        let server = self.start(host, &[&format!("{}:7000", host.ip)]);
        let pid = server.wait_for_line("server@");
        (server, pid)
    }

    /// Starts a client at an open port, and waits until its subscription runs.
    fn subscribe(&self, host: &Host, server: &str) -> Process {
        let client = self.start(host, &[&format!("{}:7001", host.ip), server]);
        client.wait_for_line("got number 5.");
        client
    }

    fn start(&self, host: &Host, arguments: &[&str]) -> Process {
        let mut command = host.command(self.path());
        command.env("SILENCE_SECONDS", SILENCE_SECONDS);
        Process::start(command.args(arguments))
    }
}

#[test]
fn a_request_gets_its_response_whatever_the_askers_address() {
    let Some(network) = Network::create(2) else {
        return;
    };
    let (talk, asker) = (Talk::compile("e5749981"), &network.hosts[0]);
    let (_server, pid) = talk.serve(&network.hosts[1]);
    let ask = |address: &str| talk.start(asker, &[address, &pid]).wait_for_line(RESPONSE);
    // Hosts have no route for IPv6, so the pids of the second have `::1`.
    for address in ["127.0.0.1:0", "[::]:0", "none"] {
        ask(address);
    }

    // The server still trusts its connection to the same address before the reboot.
    let _before = talk.subscribe(asker, &pid);
    asker.power_off();
    asker.power_on();
    ask(&format!("{}:7001", asker.ip));

    asker.ignore_new_connections();
    ask(&format!("{}:7002", asker.ip));
}

#[test]
fn links_end_without_a_gap_after_a_power_cut_and_cuts_in_one_direction() {
    let Some(network) = Network::create(5) else {
        return;
    };
    let [server, mortal, watcher, deaf, mute] = &network.hosts[..] else {
        panic!("five hosts")
    };
    let talk = Talk::compile("e5749981");
    let ((_server, pid), (_mortal, mortal_pid)) = (talk.serve(server), talk.serve(mortal));
    let clients = [
        talk.subscribe(watcher, &mortal_pid),
        talk.subscribe(deaf, &pid),
        talk.subscribe(mute, &pid),
    ];
    assert!(!clients.iter().any(Process::has_ended));
    mortal.power_off();
    deaf.ignore(&[server]);
    server.ignore(&[mute]);
    // A gap makes a client fail.
    for mut client in clients {
        client.wait_for_line(EXIT);
        assert!(client.wait().success());
    }
}

/// Has a client ask, subscribe, and notice the end of its server. Returns its output.
fn converse(client: &Path, server: &Path) -> String {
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

#[test]
fn their_programs_talk_to_each_other_on_todays_runtime() {
    let [older, newer] = RELEASES.map(Talk::compile);
    converse(&older.path(), &newer.path());
    converse(&newer.path(), &older.path());
}

/// `.ci/release actors` builds the programs with the runtimes of their releases.
#[test]
fn todays_nodes_talk_to_those_of_earlier_releases() {
    let today = Talk::compile("e5749981");
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../target/earlier-releases");
    for release in RELEASES {
        let earlier = folder.join(format!("talk-{release}"));
        assert!(earlier.exists(), "run `.ci/release actors`");
        for (client, server) in [(&earlier, &today.path()), (&today.path(), &earlier)] {
            let output = converse(client, server);
            // The nodes of the first release neither ask for the end of an actor, nor report it.
            let has_report = output.contains("nobody does not exist");
            assert_eq!(has_report, release != RELEASES[0], "{release}: {output}");
        }
    }
}
