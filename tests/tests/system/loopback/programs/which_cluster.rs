//! Tests how commands choose between the user's `mesos-local` and her other clusters.

use std::fs;
use std::process::Command;

use serde_json::json;
use tempfile::TempDir;
use tests::process::{Process, program};

/// A user's settings and state.
struct Home(TempDir);

impl Home {
    fn new() -> Self {
        Self(tempfile::tempdir().unwrap())
    }

    fn command(&self, line: &str) -> Command {
        let mut words = line.split(' ');
        let mut command = Command::new(program(words.next().unwrap()));
        command.args(words).current_dir(self.0.path());
        command.env("XDG_STATE_HOME", self.0.path());
        command.env("XDG_CONFIG_HOME", self.0.path());
        for name in ["MESOS_MASTER", "MESOS_LOGIN", "SUDO_UID"] {
            command.env_remove(name);
        }
        command
    }

    /// Starts a cluster on a free port, whose agent has this name.
    fn start_local(&self, name: &str) -> Process {
        let line =
            format!("mesos-local --port=0 --no-scheduler --hostname={name} --work_dir={name}");
        let local = Process::start(&mut self.command(&line));
        local.wait_for_line("Ready");
        local
    }

    /// Adds a login whose cluster can't be used.
    fn log_in(&self) {
        let cluster = json!({"servers": ["127.0.0.2"], "authority": "", "principal": "ann", "secret": "", "user": ""});
        let file = json!({"version": 1, "current": "prod", "clusters": {"prod": cluster}});
        fs::create_dir_all(self.0.path().join("mesos")).unwrap();
        fs::write(self.0.path().join("mesos/clusters.json"), file.to_string()).unwrap();
    }

    fn succeeds(&self, line: &str) -> String {
        finish(&mut self.command(line), true)
    }

    fn fails(&self, line: &str) -> String {
        finish(&mut self.command(line), false)
    }
}

fn finish(command: &mut Command, succeeds: bool) -> String {
    let mut process = Process::start(command);
    assert_eq!(process.wait().success(), succeeds);
    process.printed()
}

#[test]
fn beside_a_login_a_change_must_name_its_cluster() {
    let home = Home::new();
    let _local = home.start_local("mine");
    let agents = home.succeeds("mesos agents");
    assert!(
        agents.contains("mine") && !agents.contains("Showing"),
        "{agents}"
    );
    home.succeeds("mesos run true");

    home.log_in();
    fs::write(home.0.path().join("job.sh"), "#!/bin/sh\ntrue\n").unwrap();
    for line in [
        "mesos remove db",
        "mesos quota set shop --limit=cpus:1",
        "mesos exec db true",
        "mesos run true",
        "mesos submit job.sh",
        "mesos execute --name=a --command=true",
        "mesos-run true",
        "mesos-kill db",
    ] {
        let refusal = home.fails(line);
        let has_both = refusal.contains("--master=prod ") && refusal.contains("--master=local ");
        assert!(has_both, "{line}: {refusal}");
    }
    assert!(!home.succeeds("mesos --master=local quota").contains("shop"));

    home.succeeds("mesos quota set shop --limit=cpus:1 --master=local");
    home.succeeds("mesos run --master=local true");
    let quota = finish(
        home.command("mesos quota").env("MESOS_MASTER", "local"),
        true,
    );
    assert!(
        quota.contains("shop") && !quota.contains("Showing"),
        "{quota}"
    );

    let reader = Process::start(&mut home.command("mesos agents"));
    reader.wait_for_line("Showing the cluster of your login ann (--master=prod)");
    assert!(!home.succeeds("mesos login").contains("Showing"));
}

#[test]
fn several_local_clusters_are_named_by_their_addresses() {
    let home = Home::new();
    let refusal = home.fails("mesos --master=local agents");
    assert!(refusal.contains("no mesos-local of yours"), "{refusal}");

    let _first = home.start_local("first");
    let second = home.start_local("second");
    home.fails("mesos --master=local agents");
    let output = home.command("mesos agents --json").output().unwrap();
    serde_json::from_slice::<serde_json::Value>(&output.stdout).unwrap();
    assert!(
        output.stderr.starts_with(b"Showing your mesos-local at"),
        "{output:?}"
    );

    let refusal = home.fails("mesos quota set shop --limit=cpus:1");
    let words = refusal.split_whitespace();
    let flags = words.filter(|word| word.starts_with("--master="));
    let agents: String = flags
        .map(|flag| home.succeeds(&format!("mesos agents {flag}")))
        .collect();
    assert!(
        agents.contains("first") && agents.contains("second"),
        "{agents}"
    );

    // This kills the cluster, which can't remove its announcement.
    drop(second);
    home.succeeds("mesos quota set shop --limit=cpus:1");
    assert!(home.succeeds("mesos agents").contains("first"));
}
