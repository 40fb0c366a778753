//! The folder of a Compose project, on the computer of the person who deploys it.

use std::collections::BTreeMap;

use tests::machines::Machine;

use crate::loopback::packages::run;
use crate::machines::assert_refused;

pub(crate) const DEPLOY: &str = "mesos deploy *compose.y*ml";
pub(crate) const DEPLOY_SHORT_FORM: &str =
    "mesos deploy --print *compose.y*ml > short.yaml; mesos deploy short.yaml";

/// A project. Its commands run in its folder, with its group in `$GROUP` and the host of published ports in `$HOST`.
pub(crate) struct Project<'a> {
    computer: &'a Machine,
    name: &'static str,
    prelude: String,
}

/// The running instance of a service.
#[derive(PartialEq)]
struct Instance {
    id: String,
    host: String,
}

impl<'a> Project<'a> {
    /// Describes a project, whose group is expected to begin with `prefix`.
    pub(crate) fn new(computer: &'a Machine, name: &'static str, prefix: &str, host: &str) -> Self {
        Self {
            computer,
            name,
            prelude: format!("cd {name}; GROUP={prefix}{name} HOST={host}\n"),
        }
    }

    /// Puts the project's files on the computer.
    pub(crate) fn copy_files(&self) {
        let copy = format!("cp -r tests/applications/{{{},*.py}} $folder", self.name);
        run(&copy, &self.computer.path("/root"));
    }

    #[track_caller]
    pub(crate) fn run(&self, command: &str) -> String {
        let printed = self.computer.run(&format!("{}{command}", self.prelude));
        println!("{}$ {command}\n{printed}", self.name);
        printed
    }

    #[track_caller]
    pub(crate) fn wait_until(&self, command: &str) -> String {
        let command = format!("{}{command}", self.prelude);
        self.computer.wait_until(&command)
    }

    #[track_caller]
    pub(crate) fn assert_refused(&self, command: &str, reason: &str) {
        let command = format!("{}{command}", self.prelude);
        assert_refused(self.computer, &command, reason);
    }

    /// Runs a command in a service's container, and returns its output.
    #[track_caller]
    pub(crate) fn exec(&self, service: &str, command: &str) -> String {
        self.run(&format!(
            "mesos exec $GROUP/{service} -- {command} 2> errors || {{ cat errors; false; }}"
        ))
    }

    /// Runs a command, and returns the services that have a new instance afterwards. No other one may have stopped.
    #[track_caller]
    pub(crate) fn restarted_by(&self, command: &str) -> Vec<String> {
        let before = self.instances();
        self.run(command);
        let mut after = self.instances();
        for service in before.keys() {
            assert!(after.contains_key(service), "{service} has stopped");
        }
        after.retain(|service, instance| before.get(service) != Some(instance));
        after.into_keys().collect()
    }

    /// Asserts that a deployment reports each service and job as unchanged, and starts no task.
    #[track_caller]
    pub(super) fn assert_unchanged(&self, deploy: &str) {
        let tasks = "mesos ps --all $GROUP | awk '{print $NF}' | sort";
        let before = self.run(tasks);
        let printed = self.run(deploy);
        for name in self.run("mesos status | grep -o \"^$GROUP/\\S*\"").lines() {
            assert!(printed.contains(&format!("{name}: unchanged")), "{printed}");
        }
        assert_eq!(self.run(tasks), before);
    }

    /// Returns the number of the machine that runs a service.
    pub(crate) fn machine_of(&self, service: &str) -> u8 {
        let instances = self.instances();
        let (_, number) = instances[service].host.split_once("10.0.0.").unwrap();
        number.trim_end_matches(')').parse().unwrap()
    }

    fn instances(&self) -> BTreeMap<String, Instance> {
        let list = self.run(r#"mesos ps --state=running 2> /dev/null | sed -n "s|^$GROUP/||p""#);
        let mut instances = BTreeMap::new();
        for line in list.lines() {
            let (service, _) = line.split_once('@').unwrap();
            let columns: Vec<_> = line.split("  ").filter(|it| !it.is_empty()).collect();
            let [_, _, _, _, host, _, _, id] = columns[..] else {
                panic!("{list}");
            };
            let (id, host) = (id.trim().to_owned(), host.trim().to_owned());
            let former = instances.insert(service.to_owned(), Instance { id, host });
            assert!(former.is_none(), "{list}");
        }
        instances
    }
}
