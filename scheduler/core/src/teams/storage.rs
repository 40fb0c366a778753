//! Adds up the disk space of teams, and stops the writers of a team that keeps growing above its limit.
//!
//! No file system limits a volume without a size. So the only way to end its growth is to stop the tasks that mount it.
//! None of this is stored: a new leader begins with the next measurements, and so is more lenient.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Duration;

use extensions::exchange::{Exchange, Intervals};
use extensions::team_usage::{Item, Measured, UsageTable, megabytes};
use model::teams;

use crate::VolumeId;
use crate::request::{Change, Expect, Request};
use crate::spec::{Kind, Trigger};
use crate::state::{State, VolumeName, Workload};

/// The author of the versions by which writers are stopped.
pub const AUTHOR: &str = "the team's disk limit";

/// The growth that a team above its limit is allowed, as a fraction of the limit. So a new limit stops no database.
const TOLERANCE_FRACTION: f64 = 0.1;

/// The least such growth, in megabytes.
const MIN_TOLERANCE_MEGABYTES: f64 = 64.0;

/// Interval at which an agent is asked, and the time that each agent of the cluster adds to it.
const MEASURE_INTERVAL: Duration = Duration::from_secs(8);
const MEASURE_INTERVAL_PER_AGENT: Duration = Duration::from_millis(10);

/// The measurements of all agents.
#[derive(Debug, Default)]
pub struct Storage {
    measured: BTreeMap<SocketAddr, (Exchange, Measured)>,
    baselines: BTreeMap<VolumeId, Baseline>,
}

/// The size from which a copy's growth is counted, in megabytes.
#[derive(Debug, Clone, Copy, PartialEq)]
enum Baseline {
    /// The least size since its team has exceeded its limit, or since its writers were stopped.
    Least(f64),
    /// The size at which its writers were stopped. The next other size may be their work, so it counts as no growth.
    StoppedAt(f64),
}

/// A copy without a size, of a team above its limit.
struct Grower<'a> {
    volume: &'a VolumeName,
    copy: &'a VolumeId,
    megabytes: f64,
}

impl Storage {
    /// Returns the time between two measurements of an agent.
    pub fn interval(&self) -> Duration {
        let count = u32::try_from(self.measured.len()).unwrap_or(u32::MAX);
        MEASURE_INTERVAL + MEASURE_INTERVAL_PER_AGENT * count
    }

    /// Sets the agents whose measurements count. Returns those that must be asked now.
    pub fn ask(&mut self, agents: &BTreeSet<SocketAddr>, now: Duration) -> Vec<SocketAddr> {
        self.measured.retain(|agent, _| agents.contains(agent));
        let (interval, mut due) = (self.interval(), Vec::new());
        for agent in agents {
            let new = || {
                (
                    Exchange::new(Intervals::constant(interval, interval)),
                    Measured::default(),
                )
            };
            let (exchange, _) = self.measured.entry(*agent).or_insert_with(new);
            if exchange.take_due(now) {
                exchange.ask_at(Some(now + interval));
                due.push(*agent);
            }
        }
        due
    }

    /// Records the measurement of one of those agents.
    pub fn record(&mut self, agent: SocketAddr, measured: Measured) {
        if let Some((exchange, latest)) = self.measured.get_mut(&agent) {
            exchange.record_answer();
            *latest = measured;
        }
    }

    /// Adds volumes, results and uploads to the master's table. `uploads` has the bytes of each team.
    pub fn add_to(&self, table: &mut UsageTable, state: &State, uploads: &BTreeMap<String, u64>) {
        for volume in state
            .volumes
            .values()
            .filter(|it| !it.name.is_placeholder())
        {
            if let Some(usage) = table.get_mut(volume.name.owner.name().top_group()) {
                for copy in &volume.copies {
                    let reserved = copy.disk.as_ref().map_or(0, |it| it.megabytes);
                    let measured = self.size(copy.agent.daemon(), &copy.id);
                    usage.stored.volumes += measured.unwrap_or_default().max(reserved as f64);
                }
            }
        }
        for (role, bytes) in self
            .measured
            .values()
            .flat_map(|(_, measured)| &measured.results)
        {
            if let Some(usage) = teams::of_role(role).and_then(|it| table.get_mut(it)) {
                usage.stored.results += megabytes(*bytes);
            }
        }
        for (team, usage) in table {
            usage.stored.uploads = uploads.get(team).copied().map_or(0.0, megabytes);
            let parts = usage.stored;
            usage[Item::Disk].used = parts.volumes + parts.results + parts.uploads + parts.requests;
        }
    }

    /// Returns the requests that stop the writers of the volumes which have grown most, until the rest is tolerable.
    pub fn stop_growth(&mut self, table: &UsageTable, state: &State) -> Vec<Request> {
        let (former, mut requests) = (std::mem::take(&mut self.baselines), Vec::new());
        for (team, growers) in self.growers(table, state) {
            let limit = table.get(team).and_then(|it| it[Item::Disk].limit);
            let tolerance =
                (TOLERANCE_FRACTION * limit.unwrap_or(0.0)).max(MIN_TOLERANCE_MEGABYTES);
            let growth = |it: &Grower<'_>| match former.get(it.copy) {
                Some(Baseline::Least(least)) => (it.megabytes - least).max(0.0),
                Some(Baseline::StoppedAt(_)) | None => 0.0,
            };
            let mut growers: Vec<_> = growers.iter().map(|it| (growth(it), it)).collect();
            growers.sort_by(|a, b| b.0.total_cmp(&a.0));
            let mut total: f64 = growers.iter().map(|it| it.0).sum();
            for (growth, grower) in growers {
                let stopped = Baseline::StoppedAt(grower.megabytes);
                let baseline = if total > tolerance {
                    let consumers = state.consumers(grower.volume);
                    requests.extend(consumers.into_iter().flat_map(|it| stop(it, grower.volume)));
                    total -= growth;
                    stopped
                } else if former.get(grower.copy) == Some(&stopped) {
                    stopped
                } else {
                    Baseline::Least(grower.megabytes - growth)
                };
                self.baselines.insert(grower.copy.clone(), baseline);
            }
        }
        requests
    }

    fn growers<'a>(
        &self,
        table: &UsageTable,
        state: &'a State,
    ) -> BTreeMap<&'a str, Vec<Grower<'a>>> {
        let mut all = BTreeMap::<_, Vec<_>>::new();
        for volume in state.volumes.values() {
            let team = volume.name.owner.name().top_group();
            if let Some(usage) = table.get(team)
                && usage.check(team, Item::Disk, 0.0).is_err()
                && let Some(copy) = volume.current()
                && let Some(megabytes) = self.size(copy.agent.daemon(), &copy.id)
            {
                all.entry(team).or_default().push(Grower {
                    volume: &volume.name,
                    copy: &copy.id,
                    megabytes,
                });
            }
        }
        all
    }

    /// Returns the megabytes of a copy. Only its own agent can report them.
    fn size(&self, agent: Option<SocketAddr>, copy: &VolumeId) -> Option<f64> {
        let bytes = self.measured.get(&agent?)?.1.volumes.get(copy.as_str())?;
        Some(megabytes(*bytes))
    }
}

/// Returns the requests that keep a workload from writing to a volume, until a user starts it again.
fn stop(workload: &Workload, volume: &VolumeName) -> Vec<Request> {
    let (name, mut spec) = (workload.name.clone(), workload.spec().clone());
    let is_read_only =
        (spec.task.group_volumes()).any(|it| it.name == volume.name && it.folder.read_only);
    let deploy = |change| Request::Deploy {
        changes: vec![change],
        force: true,
        dry_run: false,
    };
    match &mut spec.kind {
        _ if is_read_only || workload.is_removed => Vec::new(),
        Kind::Service(_) => vec![deploy(Change::Stop(name))],
        Kind::Job(job) if matches!(job.trigger, Trigger::Schedule(_) | Trigger::Parents(_)) => {
            job.disabled = true;
            let disable = Change::Put {
                name: name.clone(),
                spec: Box::new(spec),
                expect: Expect::Version(workload.current.version),
            };
            vec![deploy(disable), Request::KillRuns(name)]
        }
        Kind::Job(_) => vec![Request::KillRuns(name)],
    }
}
