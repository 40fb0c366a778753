//! The work of the long run, and the comparison of what the scheduler, the master and the tasks themselves say of it.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::PathBuf;

use serde_json::{Value, json};
use tests::leftovers::processes_with;

use super::Random;
use super::site::{AGENTS, Role, Site, items, require};

/// The services. Only `web` is scaled, and `steady` is never changed.
const SERVICES: [&str; 3] = ["web", "db", "steady"];
const VOLUMES: usize = 2;
/// Number of runs of the job `batch` in each round.
const RUNS_PER_ROUND: usize = 3;

/// Reports the first task that has used its volume, and the number of all that have. Two at once are reported, too.
const DATABASE: &str = "exec 9> data/lock; flock -n 9 || echo $MESOS_TASK_ID >> $LEDGER/doubled; \
    echo $MESOS_TASK_ID >> data/history; \
    echo $(head -n 1 data/history) $(wc -l < data/history) >> $LEDGER/volumes; exec sleep 1000000";

type Ids = BTreeSet<String>;

pub(super) struct Books {
    /// The folder in which tasks note their starts.
    ledger: PathBuf,
    web_instances: usize,
    /// The instances of each service at the end of the last round.
    instances: BTreeMap<&'static str, Ids>,
    /// The services that this round changes, each with the ID of its deployment.
    changed: BTreeMap<&'static str, String>,
    /// The number of the latest run of `batch` that the scheduler has accepted.
    last_run: u64,
    /// The number of attempts of each run of `batch` that has ended, and the last one's task.
    runs: BTreeMap<u64, (u64, String)>,
}

fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}

impl Books {
    /// Deploys the services and jobs, and waits until they run.
    pub(super) fn deploy(site: &mut Site) -> Self {
        let ledger = site.folder.path().join("ledger");
        fs::create_dir(&ledger).unwrap();
        let mut books = Self {
            ledger,
            web_instances: 2,
            instances: BTreeMap::new(),
            changed: BTreeMap::new(),
            last_run: 0,
            runs: BTreeMap::new(),
        };
        let definitions = books.definitions().to_string();
        site.until(|site| site.call(Role::Scheduler, "POST", "/v1/workloads", &definitions));
        books.settle(site, true);
        books
    }

    fn definitions(&self) -> Value {
        let define = |mut keys: Value, command: &str, has_image: bool| {
            keys["command"] = json!(format!("echo $MESOS_TASK_ID >> $LEDGER/starts; {command}"));
            keys["env"] = json!({"LEDGER": self.ledger});
            if has_image {
                (keys["image"], keys["containerizer"]) = (json!("busybox"), json!("mesos"));
                keys["volumes"] = json!([{"path": self.ledger, "host": self.ledger}]);
                keys["network"] = json!("apps");
            }
            keys["mem"] = json!(128);
            keys
        };
        let rollout = json!({"min_uptime": 1, "handover": 1, "max_failures": 100});
        let backoff = json!({"max": 2});
        let web = json!({
            "service": "web", "instances": self.web_instances, "ports": [{"name": "http", "container": 80}],
            "health": {"path": "/passwd", "failures": 30}, "rollout": rollout, "backoff": backoff,
        });
        let db = json!({
            "service": "db", "instances": VOLUMES, "ports": [], "volumes": [{"path": "data", "size": 10}],
            "rollout": rollout, "backoff": backoff,
        });
        let steady =
            json!({"service": "steady", "instances": AGENTS, "ports": [], "backoff": backoff});
        let batch = json!({"job": "batch", "concurrent": true, "retries": 10, "retry_delay": 1});
        let tick = json!({"job": "tick", "schedule": "*/5 * * * * *"});
        json!([
            define(web, "exec httpd -f -p 80 -h /etc", true),
            define(db, DATABASE, false),
            define(steady, "exec sleep 1000000", false),
            define(batch, "echo $MESOS_TASK_ID >> $LEDGER/batch; sleep 2", true),
            define(tick, "echo $CHRONOS_JOB_RUN_TIME >> $LEDGER/ticks", false),
        ])
    }

    /// Starts runs of a job and changes a service, without waiting. Returns a description.
    pub(super) fn add_work(&mut self, site: &mut Site, random: &mut Random) -> String {
        for _ in 0..RUNS_PER_ROUND {
            let receipt =
                site.until(|site| site.call(Role::Scheduler, "POST", "/v1/trigger/batch", ""));
            let run = receipt["run"].as_u64().unwrap();
            assert!(run > self.last_run, "the accepted run {run} was forgotten");
            self.last_run = run;
        }
        match random.below(3) {
            0 => self.change(site, "db", "restart/db?"),
            1 => self.change(site, "web", "restart/web?"),
            _ => {
                // Any other number from 1 to 4.
                self.web_instances = (self.web_instances + random.below(3)) % 4 + 1;
                self.change(
                    site,
                    "web",
                    &format!("scale/web?instances={}&", self.web_instances),
                )
            }
        }
    }

    /// Begins a deployment. `request` ends with the place for a further parameter.
    fn change(&mut self, site: &mut Site, service: &'static str, request: &str) -> String {
        let path = format!("/v1/{request}force=true");
        let receipt = site.until(|site| site.call(Role::Scheduler, "POST", &path, ""));
        self.changed.insert(service, text(&receipt["deployment"]));
        request.trim_end_matches(['?', '&']).to_owned()
    }

    /// Waits until all work is done and everybody agrees on the instances, and checks the books.
    pub(super) fn settle(&mut self, site: &mut Site, may_have_ended: bool) {
        let instances = site.until(|site| self.agreed_instances(site));
        for (service, before) in &self.instances {
            let is_explained = may_have_ended || self.changed.contains_key(service);
            assert!(
                is_explained || instances[service] == *before,
                "{service} has lost tasks: {before:?}"
            );
        }
        self.instances = instances;
        self.changed.clear();
        site.until(|site| self.note_runs(site));
        self.check_ledger();
    }

    /// Notes the runs of `batch` that have ended. Fails until those are all.
    fn note_runs(&mut self, site: &Site) -> Result<(), String> {
        let status = site.get(Role::Scheduler, "/v1/workloads/batch")?;
        for run in items(&status["runs"]) {
            assert_eq!(run["has_succeeded"], true, "{run:#}");
            let [number, attempts] = ["number", "attempts"].map(|it| run[it].as_u64().unwrap());
            self.runs.insert(number, (attempts, text(&run["task_id"])));
        }
        let have_ended = (1..=self.last_run).all(|it| self.runs.contains_key(&it));
        require(have_ended, || {
            format!("not all runs have ended: {status:#}")
        })
    }

    /// Returns the instances of the services, if the scheduler, the master and the machines have the same.
    fn agreed_instances(&self, site: &Site) -> Result<BTreeMap<&'static str, Ids>, String> {
        for machine in &site.machines {
            assert!(!machine.agent.has_ended(), "an agent has ended by itself");
        }
        for id in self.changed.values().filter(|id| !id.is_empty()) {
            let deployment = site.get(Role::Scheduler, &format!("/v1/deployments/{id}"))?;
            require(!deployment["outcome"].is_null(), || {
                format!("unfinished: {deployment:#}")
            })?;
        }
        let mut instances = BTreeMap::new();
        for (service, count) in SERVICES
            .into_iter()
            .zip([self.web_instances, VOLUMES, AGENTS])
        {
            let status = site.get(Role::Scheduler, &format!("/v1/workloads/{service}"))?;
            let ids = Ids::from_iter(items(&status["instances"]).map(|it| text(&it["task_id"])));
            let is_done = ids.len() == count && status["deployment"].is_null();
            require(is_done, || {
                format!("{service} should have {count} instances: {status:#}")
            })?;
            instances.insert(service, ids);
        }
        let state = site.get(Role::Master, "/state")?;
        let active = items(&state["slaves"])
            .filter(|it| it["active"] == true)
            .count();
        require(active == AGENTS, || format!("{active} agents are active"))?;
        assert!(
            items(&state["frameworks"]).count() <= 1,
            "the scheduler has registered twice"
        );
        let is_instance = |id: &String| SERVICES.iter().any(|service| id.starts_with(service));
        let tasks =
            items(&state["frameworks"][0]["tasks"]).filter(|it| it["state"] == "TASK_RUNNING");
        let of_master = Ids::from_iter(tasks.map(|it| text(&it["id"])).filter(is_instance));
        let of_machines = Ids::from_iter(self.processes().into_iter().filter(is_instance));
        let wanted = Ids::from_iter(instances.values().flatten().cloned());
        let started = Ids::from_iter(self.lines("starts"));
        let agree = of_master == wanted && of_machines == wanted && wanted.is_subset(&started);
        require(agree, || {
            format!("scheduler: {wanted:#?}, master: {of_master:#?}, processes: {of_machines:#?}")
        })?;
        Ok(instances)
    }

    /// Returns the IDs of the tasks that have a process.
    fn processes(&self) -> Ids {
        let processes = processes_with(&format!("LEDGER={}", self.ledger.display()));
        let variables = processes.iter().flat_map(|(_, variables)| variables);
        let ids = variables.filter_map(|it| it.strip_prefix("MESOS_TASK_ID="));
        ids.map(str::to_owned).collect()
    }

    fn lines(&self, name: &str) -> Vec<String> {
        let text = fs::read_to_string(self.ledger.join(name)).unwrap_or_default();
        text.lines().map(str::to_owned).collect()
    }

    fn check_ledger(&self) {
        for name in ["starts", "ticks"] {
            let mut seen = Ids::new();
            for line in self.lines(name) {
                assert!(seen.insert(line.clone()), "{line} is twice in {name}");
            }
        }
        let batch = Ids::from_iter(self.lines("batch"));
        for (number, (_, task)) in &self.runs {
            assert!(
                batch.contains(task),
                "the run {number} has succeeded without running"
            );
        }
        let attempts: u64 = self.runs.values().map(|(attempts, _)| attempts).sum();
        assert!(
            batch.len() as u64 <= attempts,
            "{attempts} attempts have run as {batch:#?}"
        );

        assert_eq!(self.lines("doubled"), [""; 0], "two tasks had one volume");
        let mut volumes = BTreeMap::new();
        for line in self.lines("volumes") {
            let (volume, count) = line.split_once(' ').unwrap();
            let count: usize = count.parse().unwrap();
            let before = volumes.insert(volume.to_owned(), count);
            assert!(before < Some(count), "the volume of {volume} has lost data");
        }
        assert!(
            volumes.len() <= VOLUMES,
            "a volume was replaced by an empty one: {volumes:?}"
        );
    }

    /// Reads the volumes once more, removes all work, and checks that nothing is left of it.
    pub(super) fn close(mut self, site: &mut Site) {
        let (uses, ticks) = (self.lines("volumes").len(), self.lines("ticks").len());
        self.change(site, "db", "restart/db?");
        site.until(|_| {
            let goes_on =
                self.lines("volumes").len() >= uses + VOLUMES && self.lines("ticks").len() > ticks;
            require(goes_on, || {
                "db is not restarted, or tick no longer runs".to_owned()
            })
        });
        self.settle(site, false);
        site.until(|site| {
            let all = site.get(Role::Scheduler, "/v1/workloads")?;
            for name in items(&all).map(|it| text(&it["name"])) {
                site.call(
                    Role::Scheduler,
                    "DELETE",
                    &format!("/v1/workloads/{name}?force=true"),
                    "",
                )?;
            }
            require(all == json!([]), || format!("not removed: {all:#}"))
        });
        site.until(|site| {
            let state = site.get(Role::Master, "/state")?;
            let mut left = Vec::from_iter(self.processes());
            left.extend(items(&state["frameworks"][0]["tasks"]).map(|it| text(&it["id"])));
            for agent in items(&state["slaves"]) {
                let is_free = agent["reserved_resources"] == json!({})
                    && agent["used_resources"]["mem"] == 0.0;
                left.extend((!is_free).then(|| agent.to_string()));
            }
            left.extend(site.machines.iter().flat_map(|it| it.leftovers()));
            require(left.is_empty(), || format!("these are left: {left:#?}"))
        });
        let [starts, uses] = ["starts", "volumes"].map(|it| self.lines(it).len());
        println!(
            "{starts} tasks, {} runs of batch, {uses} uses of volumes",
            self.runs.len()
        );
    }
}
