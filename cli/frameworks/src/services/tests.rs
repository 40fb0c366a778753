use messages::v1::{AgentId, TaskId, TaskState, TaskStatus};
use serde_json::{Value, json};

use super::*;

const NOW: Duration = Duration::from_secs(1_000_000);

/// A framework with agents. The command `bad` fails, `typo` is not found, and those that begin with
/// `listen` fail beside each other.
#[derive(Default)]
struct Cluster {
    plan: Services,
    tasks: Tasks,
    now: Duration,
    /// The number of tasks that each agent can run.
    slots: Vec<usize>,
    /// The command of each task.
    commands: BTreeMap<String, String>,
    /// The least number of tasks that ran since the latest change.
    fewest: usize,
}

fn file(command: &str, instances: u32) -> BTreeMap<String, Service> {
    serde_json::from_value(json!({"web": {"command": command, "instances": instances}})).unwrap()
}

fn failed(status: u8) -> Ended {
    Ended::Failed {
        state: TaskState::TaskFailed,
        message: format!("Command exited with status {status}"),
    }
}

impl Cluster {
    fn new(slots: &[usize], command: &str, instances: u32) -> Self {
        let mut cluster = Self {
            now: NOW,
            slots: slots.to_vec(),
            ..Self::default()
        };
        cluster.change(command, instances);
        cluster
    }

    fn change(&mut self, command: &str, instances: u32) {
        self.plan.set(file(command, instances)).unwrap();
        self.pass(60);
    }

    /// Lets time pass. The plan is stored and read again every few seconds.
    fn pass(&mut self, seconds: u32) {
        self.fewest = self.tasks.len();
        for second in 1..=seconds {
            self.step();
            if second % 15 == 0 {
                let stored = serde_json::to_string(&self.plan).unwrap();
                self.plan = serde_json::from_str(&stored).unwrap();
            }
        }
    }

    fn step(&mut self) {
        self.now += Duration::from_secs(1);
        self.plan.tick(&self.tasks, self.now);
        for id in self.plan.unwanted(&self.tasks) {
            let (state, message) = (TaskState::TaskKilled, String::new());
            self.end(&id, &Ended::Failed { state, message });
        }
        self.fewest = self.fewest.min(self.tasks.len());
        let offers = Vec::from_iter((0..self.slots.len()).map(|index| Offer {
            agent_id: AgentId {
                value: index.to_string(),
            },
            hostname: index.to_string(),
            ..Offer::default()
        }));
        let mut used = Vec::from_iter(offers.iter().map(|it| self.on(&it.hostname).len()));
        let mut placed = Vec::new();
        self.plan.place(&self.tasks, &offers, self.now, |run, at| {
            let fits = used[at] < self.slots[at] && run.needs == Needs::default();
            used[at] += usize::from(fits);
            placed.extend(fits.then(|| (run.clone(), &offers[at])));
            fits
        });
        for (run, offer) in placed {
            self.launch(run, offer);
        }
    }

    fn launch(&mut self, run: Run, offer: &Offer) {
        let listens = |command: &String| command.starts_with("listen");
        let is_taken = self.on(&offer.hostname).iter().any(listens);
        let value = self.tasks.add(&run.name, offer, self.now);
        self.plan.tick(&self.tasks, self.now);
        if run.command == "bad" || (listens(&run.command) && is_taken) {
            return self.end(&value, &failed(1));
        } else if run.command == "typo" {
            return self.end(&value, &failed(127));
        }
        self.commands.insert(value.clone(), run.command);
        let running = TaskStatus {
            task_id: TaskId { value },
            state: TaskState::TaskRunning.into(),
            ..TaskStatus::default()
        };
        self.tasks.update(&running, self.now);
    }

    fn end(&mut self, id: &str, end: &Ended) {
        self.commands.remove(id);
        let task = self.tasks.remove(id).unwrap();
        self.plan.ended(&task, end, self.now);
    }

    fn on(&self, host: &str) -> Vec<String> {
        let tasks = self.tasks.iter().filter(|(_, task)| task.host == host);
        tasks.map(|(id, _)| self.commands[id].clone()).collect()
    }

    fn ids(&self) -> Vec<&String> {
        self.commands.keys().collect()
    }

    fn running(&self) -> Vec<&String> {
        self.commands.values().collect()
    }

    /// Returns a cluster whose plan has the form of an earlier release. `tasks` have the numbers from 1.
    fn inherited(plan: Value, tasks: &[&str]) -> Self {
        let mut cluster = Self {
            plan: serde_json::from_value(plan).unwrap(),
            now: NOW,
            slots: vec![9],
            ..Self::default()
        };
        let mut by_id = BTreeMap::new();
        for (number, command) in (1..).zip(tasks) {
            let task = json!({"name": "web", "number": number, "agent": "0", "host": "0",
                "launched": NOW / 2, "state": "TASK_RUNNING", "away": null});
            let id = format!("web.{number}");
            cluster.commands.insert(id.clone(), (*command).to_owned());
            by_id.insert(id, task);
        }
        let tasks = json!({"by_id": by_id, "launched": tasks.len()});
        cluster.tasks = serde_json::from_value(tasks).unwrap();
        // A framework stores its plan before the first tick.
        cluster.plan = serde_json::from_value(json!(cluster.plan)).unwrap();
        cluster
    }
}

#[test]
fn missing_instances_are_started_and_surplus_ones_killed_even_without_a_tick() {
    let (mut plan, mut tasks) = (Services::default(), Tasks::default());
    plan.set(file("serve", 3)).unwrap();
    assert_eq!(plan.wanted(&tasks, NOW).len(), 3);
    let first = tasks.add("web", &Offer::default(), NOW);
    let second = tasks.add("web", &Offer::default(), NOW);
    assert_eq!(plan.wanted(&tasks, NOW).len(), 1);
    plan.set(file("serve", 1)).unwrap();
    assert_eq!(plan.unwanted(&tasks), std::slice::from_ref(&second));
    plan.set(BTreeMap::new()).unwrap();
    assert_eq!(plan.unwanted(&tasks), [first, second]);
    assert_eq!(plan.wanted(&tasks, NOW), []);
}

#[test]
fn an_old_instance_stops_once_its_successor_runs() {
    let mut cluster = Cluster::new(&[9, 9], "serve", 2);
    cluster.change("serve better", 2);
    assert_eq!([cluster.on("0"), cluster.on("1")], [["serve better"]; 2]);
    assert_eq!((cluster.fewest, cluster.plan.stages.len()), (2, 0));
}

#[test]
fn a_bad_command_is_reverted_and_stops_no_instance() {
    let mut cluster = Cluster::new(&[9], "serve", 2);
    cluster.change("bad", 2);
    assert_eq!(cluster.ids(), ["web.1", "web.2"]);
    // Three attempts and the trial.
    assert_eq!(cluster.tasks.launched(), 6);
    cluster.change("bad", 3);
    assert_eq!(cluster.running(), ["serve"; 3]);
    assert_eq!(cluster.tasks.launched(), 7);

    // The flag has it tried again, at the cost of one instance.
    cluster.plan.stop_first();
    cluster.pass(60);
    assert_eq!(cluster.running(), ["serve"; 3]);
    assert_eq!((cluster.fewest, cluster.tasks.launched()), (2, 11));
    cluster.plan.stop_first();
    cluster.pass(60);
    assert_eq!(cluster.tasks.launched(), 11);
}

#[test]
fn a_fixed_port_needs_no_flag_and_costs_at_most_one_instance() {
    for (agents, instances, fewest) in [(1, 1, 0), (3, 3, 2), (3, 2, 2)] {
        let mut cluster = Cluster::new(&vec![9; agents], "listen", instances);
        cluster.change("listen better", instances);
        assert_eq!(cluster.running(), vec!["listen better"; instances as usize]);
        assert_eq!((cluster.fewest, cluster.plan.stages.len()), (fewest, 0));
    }
}

#[test]
fn a_bad_version_with_a_fixed_port_stops_an_instance_only_if_it_may_need_its_port() {
    for (agents, command, fewest) in [(2, "typo", 2), (3, "bad", 2), (2, "bad", 1)] {
        let mut cluster = Cluster::new(&vec![9; agents], "listen", 2);
        cluster.change(command, 2);
        assert_eq!(cluster.running(), ["listen"; 2], "{agents} {command}");
        assert_eq!(cluster.fewest, fewest, "{agents} {command}");
    }
}

#[test]
fn instances_stop_first_on_request() {
    let mut cluster = Cluster::new(&[9], "serve", 2);
    cluster.plan.set(file("serve better", 2)).unwrap();
    cluster.plan.stop_first();
    cluster.pass(60);
    assert_eq!(cluster.running(), ["serve better"; 2]);
    assert_eq!((cluster.fewest, cluster.tasks.launched()), (1, 4));
}

#[test]
fn in_a_full_cluster_an_old_instance_stops_first_if_the_new_one_fits_into_its_room() {
    for (needs, result) in [("cpus:0.1;mem:32", "serve better"), ("cpus:64", "serve")] {
        let mut cluster = Cluster::new(&[2], "serve", 2);
        let mut services = file("serve better", 2);
        services.get_mut("web").unwrap().resources = needs.to_owned().try_into().unwrap();
        cluster.plan.set(services).unwrap();
        cluster.pass(9);
        assert_eq!(cluster.fewest, 2);
        let next = cluster.plan.next(&cluster.tasks, cluster.now).unwrap();
        assert_eq!((next - cluster.now).as_secs(), 2);
        cluster.pass(60);
        assert_eq!(cluster.running(), [result; 2]);
    }
}

#[test]
fn an_earlier_failure_is_no_reason_to_stop_for_a_version_that_never_fits() {
    let mut cluster = Cluster::new(&[9], "listen", 1);
    cluster.end("web.1", &failed(1));
    cluster.pass(60);
    let mut services = file("listen", 1);
    services.get_mut("web").unwrap().resources = "cpus:64".to_owned().try_into().unwrap();
    cluster.plan.set(services).unwrap();
    cluster.pass(1);
    assert_eq!(json!(cluster.plan)["changed"], json!({"web": null}));
    cluster.pass(700);
    assert_eq!(cluster.ids(), ["web.2"]);
    let shown = json!(cluster.plan);
    assert_eq!(shown["changed"], json!({}));
    assert_eq!(shown["rollouts"]["web"]["is_reverted"], true);
}

#[test]
fn the_time_without_a_master_is_no_lack_of_room() {
    let mut cluster = Cluster::new(&[1], "serve", 1);
    cluster.plan.set_connected(false, cluster.now);
    cluster.plan.set(file("serve better", 1)).unwrap();
    cluster.pass(14);
    cluster.plan.set_connected(true, cluster.now);
    cluster.pass(9);
    assert_eq!(cluster.ids(), ["web.1"]);
    cluster.pass(14);
    assert_eq!(cluster.running(), ["serve better"]);
}

#[test]
fn scaling_waits_for_room_without_a_limit() {
    let mut cluster = Cluster::new(&[1], "serve", 1);
    cluster.change("serve", 2);
    cluster.now += Duration::from_secs(3600);
    cluster.pass(1);
    cluster.slots = vec![2];
    cluster.pass(1);
    assert_eq!(cluster.ids(), ["web.1", "web.2"]);
}

#[test]
fn restart_pauses_grow() {
    let (mut plan, mut tasks) = (Services::default(), Tasks::default());
    plan.set(file("serve", 1)).unwrap();
    let (mut now, mut pauses) = (NOW, Vec::new());
    for _ in 0..8 {
        tasks.add("web", &Offer::default(), now);
        plan.ended(&tasks.clear()[0], &failed(1), now);
        assert_eq!(plan.wanted(&tasks, now), []);
        let until = plan.next(&tasks, now).unwrap();
        pauses.push((until - now).as_secs());
        now = until;
        assert_eq!(plan.wanted(&tasks, now).len(), 1);
    }
    assert_eq!(pauses, [1, 2, 4, 8, 16, 32, 60, 60]);
    assert_eq!(json!(plan)["trouble"]["web"]["ends"], 8);
    let minute = Duration::from_secs(60);
    tasks.add("web", &Offer::default(), now);
    plan.ended(&tasks.clear()[0], &failed(1), now + minute);
    assert_eq!(plan.wanted(&tasks, now + minute).len(), 1);
}

#[test]
fn a_launch_without_news_is_asked_about_and_restarted_at_once_if_it_is_lost() {
    let mut cluster = Cluster::new(&[], "serve", 1);
    let id = cluster.tasks.add("web", &Offer::default(), cluster.now);
    cluster.pass(11);
    assert_eq!(cluster.plan.take_questions(), std::slice::from_ref(&id));
    let (state, message) = (TaskState::TaskUnknown, String::new());
    cluster.end(&id, &Ended::Lost { state, message });
    assert_eq!(cluster.plan.wanted(&cluster.tasks, cluster.now).len(), 1);
}

#[test]
fn names_must_be_valid_in_task_ids() {
    let service = file("serve", 1)["web"].clone();
    for name in ["", "a/b", "a.b", "ä"] {
        let services = BTreeMap::from([(name.to_owned(), service.clone())]);
        let result = Services::default().set(services);
        assert_eq!(result, Err(BadService::Name(name.to_owned())));
    }
}

#[test]
fn a_state_without_rollouts_keeps_its_current_tasks_and_replaces_the_others() {
    for (changed, ids) in [
        (json!({}), ["web.1", "web.2"]),
        (json!({"web": 0}), ["web.1", "web.2"]),
        (json!({"web": 1}), ["web.2", "web.3"]),
        (json!({"web": null}), ["web.3", "web.4"]),
    ] {
        let plan = json!({"services": file("serve", 2), "trouble": {}, "changed": changed});
        let mut cluster = Cluster::inherited(plan, &["serve"; 2]);
        cluster.change("serve", 2);
        assert_eq!(cluster.ids(), ids, "{changed}");
    }
}

#[test]
fn an_old_state_keeps_its_pause_and_can_be_changed_at_once() {
    let trouble = json!({"web": {"ends": 6, "until": NOW + Duration::from_secs(30), "last": "no"}});
    let plan = json!({"services": file("serve", 2), "trouble": trouble});
    let mut cluster = Cluster::inherited(plan.clone(), &["serve"]);
    assert_eq!(json!(cluster.plan)["trouble"], trouble);
    cluster.pass(29);
    assert_eq!(cluster.ids(), ["web.1"]);
    cluster.pass(1);
    assert_eq!(cluster.ids(), ["web.1", "web.2"]);

    let mut cluster = Cluster::inherited(plan, &["serve"]);
    cluster.change("serve better", 2);
    assert_eq!(cluster.running(), ["serve better"; 2]);
}

#[test]
fn a_state_with_a_rollout_continues_it_or_stays_reverted() {
    for (command, is_reverted, tasks, ids) in [
        ("new", false, &["old", "new"][..], ["web.2", "web.3"]),
        ("new", true, &["old", "new"][..], ["web.1", "web.3"]),
        ("bad", false, &["old"][..], ["web.1", "web.5"]),
    ] {
        let rollout = json!({"former": file("old", 2)["web"], "last_former": 1,
            "started": NOW, "failures": 0, "is_reverted": is_reverted});
        let plan = json!({"services": file(command, 2), "trouble": {},
            "changed": {"web": if is_reverted { 2 } else { 1 }}, "rollouts": {"web": rollout}});
        let mut cluster = Cluster::inherited(plan, tasks);
        cluster.change(command, 2);
        assert_eq!(cluster.ids(), ids, "{command} {is_reverted}");
        let expected = if ids[0] == "web.1" { "old" } else { "new" };
        assert_eq!(cluster.running(), [expected; 2]);
    }
}

#[test]
fn a_change_has_the_same_result_if_the_program_restarts_after_each_step() {
    for (command, result) in [("listen better", "listen better"), ("bad", "listen")] {
        let mut cluster = Cluster::new(&[9, 9], "listen", 2);
        cluster.plan.set(file(command, 2)).unwrap();
        cluster.fewest = 2;
        for _ in 0..60 {
            cluster.step();
            let restored = serde_json::from_value(json!(cluster.plan)).unwrap();
            assert_eq!(cluster.plan, restored);
            cluster.plan = restored;
        }
        assert_eq!(cluster.running(), [result; 2]);
        assert_eq!(cluster.fewest, 1);
    }
}

#[test]
fn a_state_of_a_later_release_is_refused() {
    let mut plan = json!(Services::default());
    plan["core"]["format"] = json!(2);
    let error = serde_json::from_value::<Services>(plan).unwrap_err();
    assert!(error.to_string().contains("later release"), "{error}");
}
