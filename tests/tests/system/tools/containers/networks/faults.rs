//! Plugins that fail or hang, and agents and machines that die while a container joins or leaves a network.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;

use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use tests::cluster::wait_for_metric;
use tests::leftovers;
use tests::process::wait_for_end;

use super::{AGENT_PORT, CniCluster, addresses, in_networks, mapped};

/// The plugin `bridge`, between the scripts `before-ADD` and `after-ADD`, or those for `DEL`. Each script runs once.
const PLUGIN: &str = r#"#!/bin/sh
cd "$(dirname "$0")"
script() { if mv "$1-$CNI_COMMAND" running 2>/dev/null; then . ./running; fi; }
cat > "input-$CNI_COMMAND"
script before
/usr/lib/cni/bridge < "input-$CNI_COMMAND" > result || { cat result; exit 1; }
script after
cat result
"#;

const KILL_AGENT: &str = "kill -9 $PPID";
const HANG: &str = "echo $$ > hanging; exec sleep 1000";
const FAIL: &str = r#"echo '{"code": 11, "msg": "the datastore is down"}'; exit 1"#;

impl CniCluster {
    /// Starts a site with the network `net`, whose first plugin is [`PLUGIN`].
    fn with_scripts(flags: &[&str]) -> Self {
        let site = Self::start(flags);
        site.script("scripted", PLUGIN);
        let mut scripted = site.networks.bridge(1);
        scripted["type"] = json!("scripted");
        let portmap = json!({"type": "portmap", "capabilities": {"portMappings": true}});
        let plugins = [scripted, portmap];
        site.networks
            .add(&json!({"name": "net", "cniVersion": "1.0.0", "plugins": plugins}));
        site
    }

    fn script(&self, name: &str, text: &str) {
        let path = self.networks.path("plugins").join(name);
        fs::write(&path, text).unwrap();
        fs::set_permissions(&path, fs::Permissions::from_mode(0o755)).unwrap();
    }

    fn launch_in_net(&mut self, id: &str, command: &str) {
        self.launch(id, command, &in_networks(&[mapped("net", 31000)]));
    }

    /// Waits for the end of a task, and returns its state and message.
    fn end_of(&mut self, id: &str) -> String {
        loop {
            let status = self.scheduler.status(id);
            let state = status["state"].as_str().unwrap();
            if !["TASK_STARTING", "TASK_RUNNING"].contains(&state) {
                return format!("{state} {}", status["message"]);
            }
        }
    }

    /// Waits until no address, interface or rule is left. The records of containers whose first attempt to leave has failed stay.
    #[track_caller]
    fn assert_networks_are_left(&self) {
        leftovers::wait_for_none(|| {
            leftovers::entries(&self.work_dir().join("isolators/network/cni"))
        });
        leftovers::wait_for_none(|| self.networks.leftovers(&self.machine.hosts[0]));
    }
}

#[track_caller]
fn assert_has(text: &str, part: &str) {
    assert!(text.contains(part), "'{part}' is not in: {text}");
}

#[test]
fn the_address_is_given_back_when_a_plugin_fails_or_hangs() {
    let mut site = CniCluster::with_scripts(&["--network_cni_plugin_timeout=5secs"]);
    site.networks
        .add(&json!({"name": "weave", "type": "weave-net"}));
    site.launch("missing", "true", &in_networks(&[json!({"name": "weave"})]));
    assert_has(&site.end_of("missing"), "the plugin 'weave-net' is not in");

    site.script("after-ADD", FAIL);
    site.launch_in_net("failing", "true");
    assert_has(
        &site.end_of("failing"),
        "'scripted' failed (exit status: 1): the datastore is down",
    );
    site.assert_nothing_is_left();

    // The first attempt to leave fails, too.
    site.script("after-ADD", HANG);
    // The second attempt waits until the test has seen the metric.
    let hold = "echo 'until [ -e seen ]; do sleep 0.05; done' > before-DEL";
    site.script("before-DEL", &format!("{hold}; {FAIL}"));
    site.launch_in_net("hanging", "true");
    assert_has(&site.end_of("hanging"), "'scripted' was killed after 5secs");
    let agent = site.address(AGENT_PORT);
    let wait_for = |name: &str, count: f64| {
        wait_for_metric(agent, &format!("containerizer/mesos/cni/{name}"), |it| {
            it == count
        });
    };
    wait_for("containers_stuck", 1.0);
    wait_for("plugins_active", 1.0);
    site.script("seen", "");
    site.agent.wait_for_line("left its networks at last");
    wait_for("containers_stuck", 0.0);
    site.assert_networks_are_left();

    // The task is killed while its plugin runs.
    site.script(
        "before-ADD",
        "touch waiting; until [ -e go ]; do sleep 0.05; done",
    );
    site.launch_in_net("killed", "sleep 1000");
    let waiting = site.networks.path("plugins/waiting");
    leftovers::wait_for_none(|| {
        Vec::from_iter((!waiting.exists()).then(|| "no plugin".to_owned()))
    });
    let kill = json!({"type": "KILL", "kill": {"task_id": {"value": "killed"}}});
    assert_eq!(site.scheduler.call(kill).status, 202);
    assert_has(&site.end_of("killed"), "TASK_KILLED");
    site.script("go", "");
    site.assert_networks_are_left();
}

#[test]
fn the_address_is_given_back_when_a_plugin_hangs_after_its_agent_has_died() {
    let mut site = CniCluster::with_scripts(&["--launcher=posix"]);
    site.script("after-ADD", &format!("{KILL_AGENT}; {HANG}"));
    site.launch_in_net("hanging", "true");
    // Only the next agent gets a short timeout, which a plugin that works may exceed on a busy machine.
    site.agent
        .restart_with(&["--network_cni_plugin_timeout=5secs"]);
    assert_has(&site.end_of("hanging"), "TASK_LOST");
    site.assert_nothing_is_left();
    let hanging = fs::read_to_string(site.networks.path("plugins/hanging")).unwrap();
    wait_for_end(hanging.trim().parse().unwrap());
}

#[test]
fn the_address_is_given_back_when_the_agent_or_the_machine_dies() {
    // Cgroups would outlive the pretended reboot.
    let mut site = CniCluster::with_scripts(&["--launcher=posix"]);
    // The plugin goes on when the next agent has begun to recover, which must not give the address back before it is
    // taken.
    let outlive = format!("{KILL_AGENT}; sleep 1");
    for (step, script, state) in [
        ("before-ADD", outlive.as_str(), "TASK_LOST"),
        ("before-DEL", "kill -9 $PPID; exit 1", "TASK_FINISHED"),
        ("after-DEL", KILL_AGENT, "TASK_FINISHED"),
    ] {
        site.script(step, script);
        site.launch_in_net(step, "true");
        // The agent may die before it has forwarded the task's last update.
        site.restart_agent();
        assert_has(&site.end_of(step), state);
        site.assert_nothing_is_left();
    }

    // A shell that began after its executor's end would take process 1 for its parent, and never end.
    let begun = site.networks.path("plugins/begun");
    let command = format!(
        "touch {}; while kill -0 $PPID; do sleep 0.1; done",
        begun.display()
    );
    site.launch_in_net("rebooted", &command);
    let status = site.scheduler.wait_for_state("rebooted", "TASK_RUNNING");
    leftovers::wait_for_none(|| Vec::from_iter((!begun.exists()).then(|| "no shell".to_owned())));
    site.agent.kill();
    let executor = status["container_status"]["executor_pid"].as_i64().unwrap();
    kill_process(
        Pid::from_raw(executor.try_into().unwrap()).unwrap(),
        Signal::KILL,
    )
    .unwrap();
    let reboot = "umount isolators/network/cni/*/ns && rm run/* && iptables -w -t nat -F";
    let mut shell = site.machine.hosts[0].command_with_cgroups("sh");
    let shell = shell.args(["-c", reboot]).current_dir(site.work_dir());
    assert!(shell.status().unwrap().success());
    assert_eq!(site.networks.addresses().len(), 1);
    site.restart_agent();
    assert!(!site.end_of("rebooted").contains("TASK_FINISHED"));
    site.assert_nothing_is_left();
    let input = fs::read(site.networks.path("plugins/input-DEL")).unwrap();
    let input: Value = serde_json::from_slice(&input).unwrap();
    let address = input["prevResult"]["ips"][0]["address"].as_str().unwrap();
    assert_has(address, &addresses(&status)[0].replace("net ", ""));
}
