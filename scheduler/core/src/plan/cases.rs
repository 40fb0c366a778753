//! The specification of plans, by examples.
//!
//! A row has a rule, a workload with its situation, its instances, and the plan. The instances are named `a`, `b` and
//! so on, oldest first, and each has an agent of its own. One that is only `new` or `old` has that version, and is
//! available. [`Case`] defines the other words.

use super::*;
use crate::proxy::{ProxyConfig, Reports};
use crate::spec::{
    Checker, HealthCheck, HostPort, Job, Port, PortRef, Probe, Spec, Task, Unreachable, Volume,
    VolumeSource,
};
use crate::state::{Delay, Health, Move, Rebalance, Restored};

const CASES: &str = "
# Scaling
missing instances are launched       | count=3              | new                       | launch, launch
a complete service is done           | count=2              | new, new                  | done
a backoff delays launches            | count=1 backoff      |                           | launch, delayed
the youngest is the surplus          | count=1              | new, new                  | stop b: Surplus
an unavailable one goes before it    | count=1              | new failing, new          | stop a: Surplus
the choice waits for the master      | count=1              | new, new unconfirmed      | Unconfirmed
scaling to 0 has no choice to make   | count=0              | new unconfirmed           | stop a: Surplus, Unconfirmed
a removal waits for the last task    | count=1 removed      | new killing               |
each agent gets an instance          | per-agent agents=2   | new                       | launch
also if another has two              | per-agent agents=2   | new, new beside-a         | launch
of which one then stops              | per-agent agents=2   | new, new beside-a, new    | stop b: Surplus
unknown agents change nothing        | per-agent            | new                       |

# Rollouts
new instances start first            | count=2              | old, old                  | launch, launch
an old one stays while needed        | count=1              | old, new starting         |
and stops when it is replaced        | count=1              | old, new                  | stop a: Outdated
a lower minimum stops some at once   | count=2 half         | old, old                  | stop b: Outdated
unless no successor can fit          | count=2 half         | old misfit, old misfit    | misfit
or that is not known yet             | count=2 half         | old unsure, old unsure    |
one that never worked is not needed  | count=1              | old starting              | launch, stop a: Outdated
one without a result yet may serve   | count=2 half         | old fresh, old fresh      | stop b: Outdated
but only for some seconds            | count=1              | old unchecked             | launch, stop a: Outdated
and no better one stops in its place | count=2 half         | old fresh unsure, old failing |
the end of the last old one counts   | count=1              | old killing, new          |
too many failures end a rollout      | count=1 failures=3   | old                       | launch, failed
so does a lack of progress           | count=1 stalled      | old                       | launch, failed
an outage is no lack of progress     | count=1 stalled back | old                       | launch
a dependency keeps the old version   | count=1 waits        | old                       | Dependency, done
a canary runs beside all old ones    | count=2 canary       | old, old                  | launch
and then waits for a user            | count=2 canary       | old, old, new             | Promotion, done

# Health
a failing instance may recover       | count=2              | new, new failing          |
at its limit it is stopped           | count=2              | new, new dead             | stop b: Unhealthy
doubt about another doesn't save it  | count=2              | new unconfirmed, new dead | stop b: Unhealthy, Unconfirmed
if most fail, one stops at a time    | count=2              | new dead, new dead        | stop a: Unhealthy, MostFailing
a launch has a time limit            | count=1              | new stuck                 | stop a: LaunchTimeout
which leaves out an outage           | count=1 back         | new stuck                 |
and needs the master's report        | count=1              | new stuck unconfirmed     | Unconfirmed
an instance has one reason to stop   | count=0              | new stuck                 | stop a: Surplus

# Agents
a drain first adds an instance       | count=1              | new draining              | launch
and then stops the old one           | count=1              | new draining, new         | stop a: Drain
an unreachable one may still serve   | count=1              | new away=10               | AgentAway
it is replaced after a while         | count=1              | new away=100              | launch
and given up later                   | count=1              | new away=1000, new        | give up a, done
rebalancing first adds an instance   | count=1              | new rebalanced            | launch
and then stops the one that moves    | count=1              | new rebalanced, new       | stop a: Rebalance

# Volumes
an instance returns to its volumes   | count=1 volumes      | new idle                  | relaunch a
it stops before its next version     | count=1 volumes      | old                       | stop a: Outdated
it is never given up                 | count=1 volumes      | new away=1000             | AgentAway
a missing volume is named            | count=1 volumes      | new idle volume-missing   | relaunch a, VolumeMissing
scaling down keeps the data          | count=1 volumes      | new, new                  | stop b: Surplus, spare b
nothing starts on it during a copy   | count=1 volumes      | new idle copying          | VolumesMoving
nor while its group's volumes move   | count=1 site-moves   |                           | VolumesMoving
nor on another agent than those      | count=1 volumes site | new idle                  | VolumesApart

# Published ports and restores
requests go to available instances   | count=2 published    | new, new failing          | route a:80
or else to those that may run        | count=1 published    | new failing               | route a:80
an adopted one needs no check first  | count=2 published    | new away=1, new adopted   | route a:80 b:80, AgentAway
a rollout waits for a proxy          | count=1 published    | new                       | route a:80, Dependency
an unknown task keeps its place      | count=2 unknown-task |                           | launch, UnknownTask

# Jobs
runs start one after the other       | job runs=2           |                           | run 1, done
so an attempt holds up the next      | job runs=2           | new run=1                 | done
unless the job is concurrent         | concurrent runs=2    | new run=1                 | run 2, done
an unreachable attempt is given up   | job runs=1           | new run=1 away=1000       | give up a, done
a drain waits for an attempt         | job runs=1           | new run=1 draining        | done
unless its run can resume            | resume runs=1        | new run=1 draining        | stop a: Interrupted, done
a first run creates the volumes      | job volumes runs=1   |                           | run 1, done
which stay between runs              | job volumes          | new idle                  | done
and serve the next one               | job volumes runs=2   | new idle                  | relaunch a, done
but never two at once                | job volumes runs=2   | new run=1                 | done
nor during a drain                   | job volumes runs=1   | new idle draining         | AgentDraining, done
an attempt on them is waited for     | job volumes runs=1   | new run=1 away=1000       | AgentAway, done
unless it was killed                 | job volumes runs=1   | new run=1 killing away=1  | give up a, done
";

/// The words for a workload and its situation.
const WORDS: &str = "agents back backoff canary concurrent count failures half job per-agent published removed \
                     resume runs site site-moves stalled unknown-task volumes waits";

const NOW: Timestamp = Timestamp(100_000_000);
const OLD: Timestamp = Timestamp(1);
const NEW: Timestamp = Timestamp(2);

#[test]
fn plans_are_as_specified() {
    let mut wrong = Vec::new();
    for row in CASES.lines().filter(|it| it.contains('|')) {
        let cells: Vec<_> = row.split('|').map(str::trim).collect();
        let actual = describe(&Case::new(cells[1], cells[2]).plan());
        if actual != cells[3] {
            wrong.push(format!("{}: '{actual}', not '{}'", cells[0], cells[3]));
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

/// The words of a row.
struct Case {
    words: &'static str,
    instances: Vec<(InstanceId, &'static str)>,
}

impl Case {
    fn new(words: &'static str, instances: &'static str) -> Self {
        for (word, _) in parse(words) {
            assert!(WORDS.split(' ').any(|it| it == word), "'{word}' is unknown");
        }
        let ids = ('a'..).map(|it| it.to_string().into());
        let instances = ids.zip(instances.split_terminator(", ")).collect();
        Self { words, instances }
    }

    fn spec(&self) -> Spec {
        let (mut task, mut service, mut job) = (Task::default(), Service::default(), None);
        service.health_checks.push(HealthCheck {
            probe: Probe::Tcp(PortRef::Index(0)),
            checker: Checker::Scheduler,
            grace: seconds(0),
            interval: seconds(10),
            timeout: seconds(10),
            delay: seconds(0),
            max_failures: 3,
            unhealthy_after: None,
            dials_like_proxy: false,
        });
        service.unreachable = Some(Unreachable {
            replace_after: seconds(60),
            forget_after: seconds(600),
        });
        let rollout = &mut service.rollout;
        (rollout.min_healthy, rollout.max_over) = (1.0, 1.0);
        (rollout.max_failures, rollout.progress_timeout) = (Some(3), Some(seconds(600)));
        for (word, number) in parse(self.words) {
            match word {
                "count" => service.count = Count::Fixed(number),
                "per-agent" => service.count = Count::PerAgent,
                "half" => (rollout.min_healthy, rollout.max_over) = (0.5, 0.0),
                "canary" => rollout.canary = 1,
                "resume" => job.insert(Job::default()).resume = true,
                "job" => job = Some(Job::default()),
                "concurrent" => job.insert(Job::default()).concurrent = true,
                "published" => task.ports.push(Port {
                    publish: Some(8000),
                    host: HostPort::Fixed(80),
                    ..Port::default()
                }),
                "volumes" => task.volumes.push(Volume {
                    path: "data".to_owned(),
                    read_only: false,
                    source: VolumeSource::Persistent { megabytes: 10 },
                }),
                _ => {}
            }
        }
        Spec {
            task,
            kind: job.map_or(Kind::Service(service), Kind::Job),
            notes: BTreeMap::new(),
            concealed: [].into(),
        }
    }

    /// Returns a workload whose rollout from the old to the new version has just begun.
    fn workload(&self) -> Workload {
        let revision = |version| Arc::new(Revision::new(version, version, self.spec()));
        let mut workload = Workload::new(Name::fixed("web"), revision(NEW));
        workload.revisions.insert(OLD, revision(OLD));
        if workload.spec().service().is_some() {
            (workload.stage, workload.deployment) = (Stage::Started(NOW), Some("1".into()));
        }
        for (word, number) in parse(self.words) {
            match word {
                "removed" => workload.is_removed = true,
                "failures" => workload.rollout_failures = number,
                "stalled" => workload.stage = Stage::Started(NOW - seconds(1000)),
                "runs" => (0..number).for_each(|_| _ = workload.runs.add(NOW, None)),
                "backoff" => {
                    workload.delay = Some(Delay {
                        failures: 1,
                        until: NOW + seconds(1),
                    })
                }
                "waits" => {
                    workload.stage = Stage::Waiting {
                        before: Some(OLD),
                        since: NEW,
                    }
                }
                "canary" => {
                    workload.stage = Stage::Canary {
                        before: OLD,
                        since: NOW,
                        is_proven: false,
                    }
                }
                _ => {}
            }
        }
        for (id, words) in &self.instances {
            let instance = self.instance(id, words);
            workload.instances.insert(id.clone(), instance.into());
            if parse(words).any(|it| it.0 == "rebalanced") {
                let current = Some(Move {
                    instance: id.clone(),
                    targets: Arc::default(),
                    reason: String::new(),
                });
                workload.rebalance = Some(Rebalance {
                    since: NOW,
                    current,
                });
            }
        }
        workload
    }

    fn instance(&self, id: &InstanceId, words: &str) -> Instance {
        let mut it = Instance {
            id: id.clone(),
            phase: Phase::Running,
            started: Some(NEW),
            ports: vec![Some(80)],
            ..Instance::default()
        };
        let agent = Arc::make_mut(&mut it.agent);
        (agent.id, agent.host) = (id.as_str().into(), id.to_string());
        if self.has("volumes") {
            it.volumes.insert("data".to_owned(), id.as_str().into());
        }
        let (mut failures, mut is_checked) = (0, true);
        for (word, number) in parse(words) {
            match word {
                "old" => (it.version, it.config) = (OLD, OLD),
                "new" => (it.version, it.config) = (NEW, NEW),
                "starting" => (it.phase, it.started, it.staged) = (Phase::Starting, None, NOW),
                "stuck" => (it.phase, it.started) = (Phase::Staging, None),
                "killing" => (it.phase, it.goal) = (Phase::Killing, Goal::Stop),
                "idle" => it.phase = Phase::Idle,
                "away" => {
                    it.phase = Phase::Unreachable;
                    it.unreachable_since = Some(NOW - seconds(number));
                }
                "unchecked" => is_checked = false,
                "fresh" => (it.started, is_checked) = (Some(NOW), false),
                "beside-a" => Arc::make_mut(&mut it.agent).id = "a".into(),
                "adopted" => (it.staged, is_checked) = (NEW, false),
                "failing" => failures = 1,
                "dead" => failures = 3,
                "run" => it.run = Some(number.into()),
                "unconfirmed" | "draining" | "misfit" | "unsure" | "volume-missing" | "copying"
                | "rebalanced" => {}
                _ => panic!("'{word}' does not describe an instance"),
            }
        }
        let first_success = it.started.filter(|_| is_checked);
        it.health.push(Health {
            alive: first_success.map(|_| failures == 0),
            failures,
            first_success,
            last_failure: (failures > 0).then_some(NOW),
            ..Health::default()
        });
        it
    }

    fn plan(&self) -> Plan {
        let with = |word| {
            let chosen = self
                .instances
                .iter()
                .filter(move |it| parse(it.1).any(|it| it.0 == word));
            chosen.map(|(id, _)| id)
        };
        let misfits = with("misfit").map(|id| (id, Successor::Misfit(String::new())));
        let unsure = with("unsure").map(|id| (id, Successor::Uncertain));
        let missing =
            with("volume-missing").map(|id| (id, Obstacle::VolumeMissing(id.to_string())));
        let mut restored = Restored::default();
        let task = format!("web.instance-{:036}._app.1", 0);
        restored.tasks.insert(task.into(), "z".into());
        let holder = self.instance(&"z".into(), "idle");
        let situation = Situation {
            shutdown: None,
            has_started_early: false,
            wait: self.has("waits").then(|| Wait::For(Name::fixed("db"))),
            agents: parse(self.words).find_map(|(word, count)| (word == "agents").then_some(count)),
            draining: with("draining").collect(),
            unconfirmed: with("unconfirmed").collect(),
            successors: misfits.chain(unsure).collect(),
            volume_obstacles: missing.collect(),
            moving: with("copying").map(|id| (id, "z")).collect(),
            pinning: Pinning {
                agent: self.has("site").then_some(&holder.agent),
                hold: self
                    .has("site-moves")
                    .then(|| Obstacle::VolumesMoving("z".to_owned())),
                ..Pinning::default()
            },
            unknown: Unknown {
                restored: self.has("unknown-task").then_some(&restored),
                ..Unknown::default()
            },
            ports: PortFacts {
                config: &ProxyConfig::default(),
                proxies: &Reports::default(),
                owners: &BTreeMap::new(),
                used: Vec::new(),
            },
            networks: Default::default(),
            launch_timeout: seconds(300),
            uptime: None,
            resumed: Some(if self.has("back") { NOW } else { OLD }),
            now: NOW,
        };
        plan(&self.workload(), &situation)
    }

    fn has(&self, word: &str) -> bool {
        parse(self.words).any(|it| it.0 == word)
    }
}

/// Iterates over words such as `count=2`. A word without a number has 0.
fn parse(words: &str) -> impl Iterator<Item = (&str, u32)> {
    let pairs = words
        .split(' ')
        .map(|it| it.split_once('=').unwrap_or((it, "0")));
    pairs.map(|(word, number)| (word, number.parse().unwrap()))
}

fn seconds(count: u32) -> Duration {
    Duration::from_secs(count.into())
}

fn describe(plan: &Plan) -> String {
    let launches = plan.launch.iter().map(|launch| match launch {
        Launch::New => "launch".to_owned(),
        Launch::Again(id) => format!("relaunch {id}"),
        Launch::Run(number) => format!("run {number}"),
    });
    let mut parts: Vec<_> = launches.collect();
    parts.extend(plan.is_delayed.then(|| "delayed".to_owned()));
    for (id, reason) in &plan.stop {
        parts.push(format!("stop {id}: {}", variant_name(reason)));
    }
    parts.extend(plan.give_up.iter().map(|id| format!("give up {id}")));
    parts.extend(plan.spares.iter().flatten().map(|id| format!("spare {id}")));
    for addresses in plan.routes.values() {
        parts.push(format!("route {}", addresses.join(" ")));
    }
    parts.extend(plan.misfit.as_ref().map(|_| "misfit".to_owned()));
    parts.extend(plan.obstacle.as_ref().map(variant_name));
    if plan.progress != Progress::Ongoing {
        parts.push(variant_name(&plan.progress).to_lowercase());
    }
    parts.join(", ")
}

fn variant_name(value: &impl std::fmt::Debug) -> String {
    let text = format!("{value:?}");
    text.chars().take_while(char::is_ascii_alphabetic).collect()
}
