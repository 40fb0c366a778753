//! The registrar. It stores the registry as a log of operations and occasional snapshots, so that
//! the cost of a write depends on the change and not on the size of the registry.

mod apache;
mod entry;
mod export;
pub mod messages;
#[cfg(test)]
mod tests;
mod writes;

use std::sync::Arc;
use std::time::Duration;

use ::messages::v1::MasterInfo;
use master_core::registry::{Operation, Registry};
use runtime::http::{Request, Responder, Response};
use runtime::metrics::{Gauge, Metrics, Timer as Timing};
use runtime::units::DurationText;
use runtime::{Context, Pid, actor};
use tracing::{error, info};

pub use export::Export;
pub use journal::{Log, LogError, MemoryLog, Pending, Position};

use messages::{Applied, Apply, Failed, Recover, Recovered};
use writes::Writes;

/// The registry of a single master, in `<work_dir>/replicated_log/registry.redb`.
pub type RedbLog = journal::RedbLog<Export>;
/// The registry of several masters, in ZooKeeper.
pub type ZooKeeperLog = journal::ZooKeeperLog<Export>;
/// The registry of a master with `--zk` and `--registry=in_memory`.
pub type LeasedLog = journal::LeasedLog<Export>;
/// A master's copy of the registry in ZooKeeper.
pub type RegistryCopy = journal::LocalCopy<Export>;
/// The actor that keeps that copy up to date.
pub type RegistryCopier = journal::Copier<Export>;

/// Time limits for reading and writing the registry.
#[derive(Debug, Clone, Copy)]
pub struct Timeouts {
    /// The value of `--registry_fetch_timeout`.
    pub fetch: Duration,
    /// The value of `--registry_store_timeout`.
    pub store: Duration,
}

/// The only actor that reads and writes the registry.
pub struct Registrar {
    log: Arc<dyn Log>,
    timeouts: Timeouts,
    /// The master that asked for the registry.
    master: Option<Pid>,
    stage: Stage,
    /// Operations that wait until the current write has finished.
    queue: Vec<Apply>,
    writes: Writes,
    figures: Option<Figures>,
}

enum Stage {
    Idle,
    Ready(Box<Registry>),
    /// The registrar has given up, and has told the master.
    Failed,
}

struct Figures {
    queued: Gauge,
    size: Gauge,
    fetch: Gauge,
    store: Timing,
}

impl Figures {
    fn new(metrics: &Metrics) -> Self {
        metrics.gauge("registrar/log/recovered").set(1.0);
        metrics.gauge("registrar/log/ensemble_size").set(1.0);
        Self {
            queued: metrics.gauge("registrar/queued_operations"),
            size: metrics.gauge("registrar/registry_size_bytes"),
            fetch: metrics.gauge("registrar/state_fetch_ms"),
            store: metrics.timer("registrar/state_store"),
        }
    }
}

#[actor]
impl Registrar {
    /// Creates a registrar that stores the registry in `log`.
    pub fn new(log: Arc<dyn Log>, timeouts: Timeouts) -> Self {
        Self {
            log,
            timeouts,
            master: None,
            stage: Stage::Idle,
            queue: Vec::new(),
            writes: Writes::default(),
            figures: None,
        }
    }

    fn initialize(&mut self, context: &Context<'_, Self>) {
        self.figures = Some(Figures::new(context.metrics()));
    }

    /// Reads the registry for a new leader.
    #[on_local]
    fn recover(
        &mut self,
        from: &Pid,
        Recover { master }: Recover,
        context: &mut Context<'_, Self>,
    ) {
        self.master = Some(from.clone());
        let started = context.now();
        let entries = tokio::time::timeout(self.timeouts.fetch, self.log.take_over(&master));
        context.run(entries, move |registrar, entries, context| {
            let entries = match entries {
                Ok(Ok(entries)) => entries,
                Ok(Err(error)) => return registrar.fail(&error.to_string(), context),
                Err(_) => {
                    return registrar.fail_late("fetch", registrar.timeouts.fetch, context);
                }
            };
            if let Some(figures) = &registrar.figures {
                figures
                    .fetch
                    .set((context.now() - started).as_secs_f64() * 1e3);
            }
            match entry::replay(&entries) {
                Ok(registry) => registrar.lead(master, registry, context),
                Err(error) => registrar.fail(&error.to_string(), context),
            }
        });
    }

    /// Records the new leader in the recovered registry.
    fn lead(
        &mut self,
        master: Box<MasterInfo>,
        mut registry: Registry,
        context: &mut Context<'_, Self>,
    ) {
        let operation = Operation::Recover { master };
        let _ = registry.apply(&operation);
        info!(
            agents = registry.admitted().len(),
            unreachable = registry.unreachable().len(),
            "recovered the registry"
        );
        self.stage = Stage::Ready(Box::new(registry));
        self.write_election(operation, context);
    }

    /// Tells the master the registry, in which it is now recorded as the leader.
    fn recovered(&self, context: &Context<'_, Self>) {
        if let (Stage::Ready(registry), Some(master)) = (&self.stage, &self.master) {
            let registry = Box::new(registry.to_proto());
            context.send_local(master, Recovered { registry });
        }
    }

    /// Changes the registry, durably.
    #[on_local]
    fn apply(&mut self, apply: Apply, context: &mut Context<'_, Self>) {
        self.queue.push(apply);
        self.count_queue();
        self.write_waiting(context);
    }

    fn answer(&self, results: Vec<Applied>, context: &Context<'_, Self>) {
        if let Some(master) = &self.master {
            for result in results {
                context.send_local(master, result);
            }
        }
    }

    /// Fails because an operation took longer than `limit`.
    fn fail_late(&mut self, operation: &str, limit: Duration, context: &mut Context<'_, Self>) {
        let (limit, advice) = (DurationText(limit), self.log.advice());
        let reason = format!("Failed to perform {operation} within {limit}. {advice}");
        self.fail(&reason, context);
    }

    /// Stops for good. Nothing is acknowledged from now on, although it may have been stored.
    fn fail(&mut self, reason: &str, context: &mut Context<'_, Self>) {
        if matches!(self.stage, Stage::Failed) {
            return;
        }
        error!(reason, "the registrar can't continue");
        self.stage = Stage::Failed;
        if let Some(master) = &self.master {
            let reason = reason.to_owned();
            context.send_local(master, Failed { reason });
        }
    }

    fn count_queue(&self) {
        if let Some(figures) = &self.figures {
            figures.queued.set(self.queue.len() as f64);
        }
    }

    /// The registry.
    ///
    /// Its JSON, as the leading master knows it.
    #[endpoint("registry")]
    fn show(&self, _: Request, responder: Responder) {
        responder.answer(match &self.stage {
            Stage::Ready(registry) => Response::json(&registry.to_proto()),
            _ => Response::text(503, "The registry has not been recovered."),
        });
    }
}
