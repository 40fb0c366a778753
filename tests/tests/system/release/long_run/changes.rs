//! The services and jobs of the long run, and an operator's changes to them.

use std::ops::Range;
use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};

use serde_json::{Value, json};

use super::Random;
use super::site::{AGENTS, LongRunCluster, Role, text};

/// The lowest number of instances of `web`, and the one at the start.
pub(super) const MIN_WEB_INSTANCES: usize = 3;
/// Number of instances of `db`, unless it is paused.
pub(super) const VOLUMES: usize = 2;

/// Reports the first task that has used its volume, and the number of all that have. Two at once are reported, too.
const DATABASE: &str = "exec 9> data/lock; flock -n 9 || echo $MESOS_TASK_ID >> $LEDGER/doubled; \
    echo $MESOS_TASK_ID >> data/history; \
    echo $(head -n 1 data/history) $(wc -l < data/history) >> $LEDGER/volumes; exec sleep 1000000";

#[derive(Debug, Clone, Copy)]
pub(super) enum Change {
    /// A new release of `web`.
    Deploy,
    /// A release of `web` that answers 404, also to its health check.
    DeployBadVersion,
    /// `web` returns to its previous release.
    Rollback,
    /// `web` gets this number of instances.
    Scale(usize),
    Restart(&'static str),
    /// `db` is scaled to 0, and the jobs with a schedule are disabled.
    Pause,
    Resume,
}

/// The state that the operator has asked for.
pub(super) struct Wanted {
    /// The folder in which tasks note their starts.
    ledger: PathBuf,
    web_instances: usize,
    /// The scheduler's version of each earlier release of `web`. Their count is the number of the present release.
    earlier_releases: Vec<String>,
    is_paused: bool,
    /// The times in which the jobs were disabled for sure, in milliseconds since 1970.
    pauses: Vec<Range<u128>>,
}

fn now() -> u128 {
    let now = SystemTime::now().duration_since(UNIX_EPOCH);
    now.unwrap().as_millis()
}

/// Sends a change until it is accepted. Returns the ID of its deployment, which is empty if it needs none.
fn post(site: &mut LongRunCluster, path: &str, body: &str) -> String {
    let receipt = site.until(|site| site.call(Role::Scheduler, "POST", path, body));
    text(&receipt["deployment"])
}

impl Change {
    pub(super) fn draw(wanted: &Wanted, random: &mut Random) -> Self {
        // Any other number from 3 to 5.
        let count = MIN_WEB_INSTANCES + (wanted.web_instances + 1 + random.below(2)) % 3;
        match random.below(8) {
            _ if wanted.is_paused => Self::Resume,
            0 if !wanted.earlier_releases.is_empty() => Self::Rollback,
            0 | 1 => Self::Deploy,
            2 => Self::DeployBadVersion,
            3 => Self::Scale(count),
            4 => Self::Restart("web"),
            5 | 6 => Self::Restart("db"),
            _ => Self::Pause,
        }
    }

    /// Returns the service whose instances it replaces.
    pub(super) const fn replaces(self) -> Option<&'static str> {
        match self {
            Self::Deploy | Self::Rollback => Some("web"),
            Self::Restart(service) => Some(service),
            Self::DeployBadVersion | Self::Scale(_) | Self::Pause | Self::Resume => None,
        }
    }
}

impl Wanted {
    pub(super) fn new(ledger: &Path) -> Self {
        Self {
            ledger: ledger.to_owned(),
            web_instances: MIN_WEB_INSTANCES,
            earlier_releases: Vec::new(),
            is_paused: false,
            pauses: Vec::new(),
        }
    }

    /// Returns the services with their numbers of instances. `steady` and `probed` are never changed.
    pub(super) const fn services(&self) -> [(&'static str, usize); 4] {
        [
            ("web", self.web_instances),
            ("db", self.db_instances()),
            ("steady", AGENTS),
            ("probed", AGENTS),
        ]
    }

    const fn db_instances(&self) -> usize {
        if self.is_paused { 0 } else { VOLUMES }
    }

    /// Returns the page that each instance of `web` should serve.
    pub(super) fn page(&self) -> String {
        format!("release {}", self.earlier_releases.len())
    }

    pub(super) fn was_paused_at(&self, millis: u128) -> bool {
        self.pauses.iter().any(|it| it.contains(&millis))
    }

    /// Begins a change. Returns the ID of its deployment, which is empty if it needs none.
    pub(super) fn change(&mut self, site: &mut LongRunCluster, change: Change) -> String {
        match change {
            Change::Deploy => {
                let status = site.until(|site| site.get(Role::Scheduler, "/v1/workloads/web"));
                self.earlier_releases.push(text(&status["version"]));
                self.deploy(site, false)
            }
            Change::DeployBadVersion => self.deploy(site, true),
            Change::Rollback => {
                // With its version, the request can be repeated if its response is lost.
                let version = self.earlier_releases.pop().unwrap();
                post(
                    site,
                    &format!("/v1/rollback/web?version={version}&force=true"),
                    "",
                )
            }
            Change::Scale(count) => {
                self.web_instances = count;
                post(
                    site,
                    &format!("/v1/scale/web?instances={count}&force=true"),
                    "",
                )
            }
            Change::Restart(service) => {
                post(site, &format!("/v1/restart/{service}?force=true"), "")
            }
            Change::Pause => {
                self.is_paused = true;
                let deployment = self.deploy(site, false);
                self.pauses.push(now() + 1..u128::MAX);
                deployment
            }
            Change::Resume => {
                if let Some(pause) = self.pauses.last_mut() {
                    pause.end = pause.end.min(now());
                }
                self.is_paused = false;
                self.deploy(site, false)
            }
        }
    }

    /// Deploys all definitions, as an operator does who keeps them in one file.
    pub(super) fn deploy(&self, site: &mut LongRunCluster, is_bad: bool) -> String {
        let definitions = self.definitions(is_bad).to_string();
        post(site, "/v1/workloads?force=true", &definitions)
    }

    fn definitions(&self, is_bad: bool) -> Value {
        let define = |mut keys: Value, command: &str, has_image: bool| {
            let key = if keys["id"].is_null() {
                "command"
            } else {
                "cmd"
            };
            keys[key] = json!(format!("echo $MESOS_TASK_ID >> $LEDGER/starts; {command}"));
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
        let mut web = json!({
            "service": "web", "instances": self.web_instances, "ports": [{"name": "http", "container": 80}],
            "health": {"path": "/", "interval": 1, "failures": 30}, "rollout": rollout, "backoff": backoff,
        });
        let mut file = "index.html";
        if is_bad {
            file = "misplaced.html";
            web["health"] = json!({"path": "/", "interval": 1, "grace": 1, "failures": 2});
            web["rollout"]["max_failures"] = json!(2);
        }
        let serve = format!(
            "cd $MESOS_SANDBOX; printf '{}' > {file}; exec httpd -f -p 80",
            self.page()
        );
        let db = json!({
            "service": "db", "instances": self.db_instances(), "ports": [], "volumes": [{"path": "data", "size": 10}],
            "rollout": rollout, "backoff": backoff,
        });
        let steady =
            json!({"service": "steady", "instances": AGENTS, "ports": [], "backoff": backoff});
        // The scheduler runs this check itself, so it fails in a partition. The kernel answers it, however busy it is.
        let check = json!({"protocol": "TCP", "intervalSeconds": 2, "timeoutSeconds": 1, "maxConsecutiveFailures": 3});
        let probed = json!({
            "id": "probed", "instances": AGENTS, "cpus": 0.1, "healthChecks": [check], "maxLaunchDelaySeconds": 2,
        });
        let batch = json!({"job": "batch", "concurrent": true, "retries": 10, "retry_delay": 1});
        let tick = json!({"job": "tick", "schedule": "*/5 * * * * *", "disabled": self.is_paused});
        let century = json!({
            "job": "century", "schedule": "R/2026-01-01T00:00:00Z/P36500D", "disabled": self.is_paused,
        });
        json!([
            define(web, &serve, true),
            define(db, DATABASE, false),
            define(steady, "exec sleep 1000000", false),
            define(probed, "exec busybox httpd -f -p $PORT0", false),
            define(batch, "echo $MESOS_TASK_ID >> $LEDGER/batch; sleep 2", true),
            define(tick, "echo $CHRONOS_JOB_RUN_TIME >> $LEDGER/ticks", false),
            define(century, "echo $MESOS_TASK_ID >> $LEDGER/century", false),
        ])
    }
}
