//! The data that the actors publish for the threads that serve HTTP.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::UNIX_EPOCH;

use arc_swap::ArcSwapOption;
use daemon::{Authorization, SharedSnapshot};
use extensions::team_usage::UsageTable;
use model::uploads::Upload;
use runtime::Instant;
use runtime::metrics::Metrics;
use scheduler_core::Timestamp;
use scheduler_core::access::Rights;
use scheduler_core::backend::{Backend, Info};
use scheduler_core::state::State;

use super::Options;
use super::agent_list::SharedAgentList;
use super::health::Health;

/// The scheduler as routes and metrics see it. They read it without waiting for an actor.
pub(super) struct View {
    info: Info,
    authorization: Authorization,
    /// The scheduler's principal at the master.
    principal: Option<String>,
    /// The latest stored state.
    pub(super) snapshot: SharedSnapshot<State>,
    /// The uploads of the detached batches.
    pub(super) batch_uploads: SharedSnapshot<BTreeSet<Upload>>,
    /// The bytes of the uploads that count for each group.
    pub(super) upload_bytes: SharedSnapshot<BTreeMap<String, u64>>,
    /// The uploads of old versions that this server lacks.
    pub(super) evicted_uploads: SharedSnapshot<BTreeSet<Upload>>,
    /// The table of teams, without the use of definitions.
    pub(super) teams: SharedSnapshot<UsageTable>,
    /// The URL of the master, while the framework is subscribed.
    pub(super) master_url: ArcSwapOption<String>,
    pub(super) agents: SharedAgentList,
    pub(super) health: Health,
    is_leading: AtomicBool,
    /// The time until which no other scheduler can take over. `None` if the store has no lease.
    pub(super) lease_end: ArcSwapOption<Instant>,
}

impl View {
    pub(super) fn new(options: &Options, port: u16, metrics: &Metrics) -> Arc<Self> {
        let view = Arc::new(Self {
            info: options.info(port),
            authorization: options.common.authorization.clone(),
            principal: options.core.principal.clone(),
            snapshot: SharedSnapshot::default(),
            batch_uploads: SharedSnapshot::default(),
            upload_bytes: SharedSnapshot::default(),
            evicted_uploads: SharedSnapshot::default(),
            teams: SharedSnapshot::default(),
            master_url: ArcSwapOption::empty(),
            agents: SharedAgentList::default(),
            health: Health::default(),
            is_leading: AtomicBool::new(false),
            lease_end: ArcSwapOption::empty(),
        });
        daemon::metrics::describe(metrics, super::metrics::DESCRIPTIONS);
        daemon::metrics::describe(metrics, super::workload_metrics::DESCRIPTIONS);
        // Followers have these too, although only a leader has streams.
        metrics.gauge("scheduler/event_streams");
        metrics.gauge("scheduler/teams_above_disk_limit");
        daemon::metrics::describe(metrics, super::batches::metrics::DESCRIPTIONS);
        super::batches::metrics::Gauges::new(metrics);
        metrics.counter("scheduler/event_streams_refused");
        // As for the routes, this is the machine's clock also in a simulation.
        let now = || Timestamp::from(UNIX_EPOCH.elapsed().unwrap_or_default());
        let weak = Arc::downgrade(&view);
        metrics.pull_many(move || {
            weak.upgrade()
                .map(|it| it.gauges(now()))
                .unwrap_or_default()
        });
        view
    }

    /// Lets the routes serve requests. This scheduler then leads until its process ends.
    pub(super) fn set_leading(&self) {
        self.is_leading.store(true, Ordering::Release);
    }

    pub(super) fn is_leading(&self) -> bool {
        self.is_leading.load(Ordering::Acquire)
    }

    /// Returns whether another scheduler may have taken over, for example during a pause of this process.
    pub(super) fn is_lease_over(&self, now: Instant) -> bool {
        self.lease_end
            .load()
            .as_deref()
            .is_some_and(|end| *end <= now)
    }

    fn gauges(&self, now: Timestamp) -> Vec<(String, f64)> {
        let state = self.snapshot.load();
        let workloads = || state.workloads.values();
        let waiting = workloads().filter_map(|it| it.waiting.as_ref());
        let volumes = state
            .volumes
            .values()
            .filter(|it| !it.name.is_placeholder());
        let members = state.networks.values().map(|it| it.list.members().count());
        let counts = [
            ("elected", usize::from(self.is_leading())),
            ("subscribed", usize::from(self.master_url.load().is_some())),
            ("services", state.services().count()),
            ("jobs", state.jobs().count()),
            ("groups", state.groups.len()),
            ("networks", state.networks.len()),
            ("networks_largest_members", members.max().unwrap_or(0)),
            ("secrets", state.secrets.len()),
            ("deployments", state.deployments.len()),
            (
                "runs_active",
                workloads().map(|it| it.runs.active.len()).sum(),
            ),
            ("tasks", workloads().map(|it| it.tasks().count()).sum()),
            ("tasks_waiting", waiting.map(|it| it.count as usize).sum()),
            ("volumes", volumes.flat_map(|it| it.kept()).count()),
            ("volumes_discarded", state.discarded_volumes.len()),
            ("tasks_given_up", state.given_up.len()),
        ];
        counts
            .map(|(name, count)| (format!("scheduler/{name}"), count as f64))
            .into_iter()
            .chain(super::workload_metrics::collect(&state, now))
            .collect()
    }
}

impl Backend for View {
    fn snapshot(&self) -> Arc<State> {
        self.snapshot.load_full()
    }

    fn teams(&self) -> Arc<UsageTable> {
        self.teams.load_full()
    }

    fn rights(&self, principal: Option<&str>) -> Rights {
        Rights {
            acls: self.authorization.acls(),
            principal: principal.map(str::to_owned),
            scheduler_principal: self.principal.clone(),
            default_user: self.info.user.clone(),
        }
    }

    fn info(&self) -> Info {
        let master_url = self.master_url.load().as_deref().cloned();
        Info {
            master_url,
            ..self.info.clone()
        }
    }
}
