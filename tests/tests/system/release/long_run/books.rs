//! The comparison of what the scheduler, the master and the tasks themselves say of the work.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::PathBuf;

use serde_json::json;
use tests::leftovers::processes_with;

use super::changes::{Change, VOLUMES, Wanted};
use super::client;
use super::site::{AGENTS, LongRunCluster, Role, items, require, text};

/// Number of runs of the job `batch` in each round.
const RUNS_PER_ROUND: usize = 3;

type Ids = BTreeSet<String>;

pub(super) struct Books {
    /// The folder in which tasks note their starts.
    ledger: PathBuf,
    pub(super) wanted: Wanted,
    /// The instances of each service at the end of the last round.
    instances: BTreeMap<&'static str, Ids>,
    /// The change of this round, and the ID of its deployment if it has one.
    change: Option<(Change, String)>,
    /// The number of the latest run of `batch` that the scheduler has accepted.
    last_run: u64,
    /// The number of attempts of each run of `batch` that has ended, and the last one's task.
    runs: BTreeMap<u64, (u64, String)>,
}

impl Books {
    /// Deploys the services and jobs, and waits until they run.
    pub(super) fn deploy(site: &mut LongRunCluster) -> Self {
        let ledger = site.folder.path().join("ledger");
        fs::create_dir(&ledger).unwrap();
        let mut books = Self {
            wanted: Wanted::new(&ledger),
            ledger,
            instances: BTreeMap::new(),
            change: None,
            last_run: 0,
            runs: BTreeMap::new(),
        };
        books.wanted.deploy(site, false);
        books.settle(site, true);
        books
    }

    /// Starts runs of a job and begins a change, without waiting.
    pub(super) fn add_work(&mut self, site: &mut LongRunCluster, change: Change) {
        for _ in 0..RUNS_PER_ROUND {
            let receipt =
                site.until(|site| site.call(Role::Scheduler, "POST", "/v1/trigger/batch", ""));
            let run = receipt["run"].as_u64().unwrap();
            assert!(run > self.last_run, "the accepted run {run} was forgotten");
            self.last_run = run;
        }
        self.begin(site, change);
    }

    fn begin(&mut self, site: &mut LongRunCluster, change: Change) {
        self.change = Some((change, self.wanted.change(site, change)));
    }

    /// Waits until all work is done and everybody agrees on the instances, and checks the books.
    pub(super) fn settle(&mut self, site: &mut LongRunCluster, may_have_ended: bool) {
        let instances = site.until(|site| self.agreed_instances(site));
        let change = self.change.take().map(|(change, _)| change);
        for (service, before) in self.instances.iter().filter(|_| !may_have_ended) {
            let (now, replaced) = (&instances[service], change.and_then(Change::replaces));
            // The counts are right already, so this allows for scaling and for nothing else.
            let is_kept = before.is_subset(now) || now.is_subset(before);
            assert!(
                is_kept || replaced == Some(*service),
                "{service} has lost tasks: {before:?} have become {now:?}"
            );
        }
        self.instances = instances;
        site.until(|site| self.note_runs(site));
        self.check_ledger();
    }

    /// Notes the runs of `batch` that have ended. Fails until those are all.
    fn note_runs(&mut self, site: &LongRunCluster) -> Result<(), String> {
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
    fn agreed_instances(
        &self,
        site: &LongRunCluster,
    ) -> Result<BTreeMap<&'static str, Ids>, String> {
        for machine in &site.machines {
            assert!(!machine.agent.has_ended(), "an agent has ended by itself");
        }
        if let Some((change, id)) = self.change.as_ref().filter(|(_, id)| !id.is_empty()) {
            let deployment = site.get(Role::Scheduler, &format!("/v1/deployments/{id}"))?;
            let outcome = &deployment["outcome"];
            require(!outcome.is_null(), || format!("unfinished: {deployment:#}"))?;
            let is_right = match change {
                Change::DeployBadVersion => outcome["Failed"]["reverted_by"].is_string(),
                _ => outcome == "Succeeded",
            };
            assert!(is_right, "{change:?} has ended as {deployment:#}");
        }
        let mut instances = BTreeMap::new();
        for (service, count) in self.wanted.services() {
            let status = site.get(Role::Scheduler, &format!("/v1/workloads/{service}"))?;
            // A stopped instance only keeps its volume.
            let all =
                Vec::from_iter(items(&status["instances"]).filter(|it| it["state"] != "stopped"));
            let are_up = all
                .iter()
                .all(|it| it["state"] == "healthy" || it["state"] == "running");
            let is_done = all.len() == count && are_up && status["deployment"].is_null();
            require(is_done, || {
                format!("{service} should have {count} instances: {status:#}")
            })?;
            for instance in all.iter().filter(|_| service == "web") {
                let page = client::get(text(&instance["addresses"][0]).parse().unwrap(), "/")?;
                assert_eq!(page, (200, self.wanted.page()), "{instance:#}");
            }
            instances.insert(
                service,
                Ids::from_iter(all.iter().map(|it| text(&it["task_id"]))),
            );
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
        let is_instance = |id: &String| instances.keys().any(|service| id.starts_with(service));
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
        for due in self.lines("ticks") {
            let is_paused = self.wanted.was_paused_at(due.parse().unwrap());
            assert!(!is_paused, "tick has run for {due}, when it was paused");
        }
        let runs = self.lines("century");
        assert!(runs.len() <= 1, "a change has started a run: {runs:?}");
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
    pub(super) fn close(mut self, site: &mut LongRunCluster) {
        self.begin(site, Change::Resume);
        self.settle(site, false);
        let (uses, ticks) = (self.lines("volumes").len(), self.lines("ticks").len());
        self.begin(site, Change::Restart("db"));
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
                    &format!("/v1/workloads/{name}?force=true&destroy_volumes=true"),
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
