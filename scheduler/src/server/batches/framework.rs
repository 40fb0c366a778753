//! The framework that runs the detached batches of one role. It decides nothing: an actor can have only one driver.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use actors::scheduler_driver::{
    Acknowledgements, CallError, Refusal, SchedulerActor, SchedulerConfig, SchedulerDriver,
    Transport,
};
use client::detector::Detector;
use client::http_client::{Authorization, ContentType};
use client::login::Login;
use extensions::hosted;
use messages::v1::framework_info::{Capability, capability::Type};
use messages::v1::{self, Filters, FrameworkInfo, Offer, OfferId, TaskInfo, TaskState, TaskStatus};
use model::claims::ClaimReport;
use model::task_state::TaskStateExt as _;
use model::{AgentId, FrameworkId, TaskId, teams};
use runtime::{Actor, Context, Declaration, Node, Pid, local_message};
use scheduler_batch::host::{Call, FrameworkEvent, PoolKey, Rest};
use scheduler_batch::refuse_offers_without_cpus;
use scheduler_core::backend::Backend as _;
use tracing::debug;

use crate::server::Options;
use crate::server::options::{authority, url};
use crate::server::view::View;

/// Time for which the master holds back what was declined.
const REFUSE_SECONDS: f64 = 5.0;

/// A call for the framework to make.
pub(super) struct PoolCall(pub(super) Call);

/// An event of a pool's framework.
pub(super) struct PoolEvent {
    pub(super) pool: PoolKey,
    pub(super) event: FrameworkEvent,
    /// The `host:port` of its master, when it has subscribed.
    pub(super) master: Option<String>,
}

local_message!(
    PoolCall = "scheduler.PoolCall",
    PoolEvent = "scheduler.PoolEvent"
);

/// The settings that the frameworks of all pools share.
pub(super) struct Settings {
    detector: Arc<dyn Detector>,
    login: Login,
    user: String,
    hostname: String,
    /// The address of the page with all batches.
    page: String,
    failover_timeout: Duration,
}

pub(super) struct PoolFramework {
    driver: SchedulerDriver,
    pool: PoolKey,
    /// The actor that gets its events.
    host: Pid,
    /// The tasks that it has not launched itself, until they end.
    inherited: BTreeMap<TaskId, AgentId>,
}

impl Settings {
    pub(super) fn new(options: &Options, view: &View, node: &Node) -> Self {
        let root = options.public_url.clone();
        Self {
            detector: options.detector(),
            login: options.login.clone(),
            user: options.user.clone(),
            hostname: options.common.address.hostname.clone(),
            page: root.unwrap_or_else(|| url(&view.info().leader, node) + "/") + "batches",
            failover_timeout: options.failover_timeout,
        }
    }

    pub(super) fn authorization(&self) -> Option<Authorization> {
        self.login.authorization.clone()
    }

    fn info(&self, pool: &PoolKey, id: Option<FrameworkId>) -> FrameworkInfo {
        let team = teams::of_role(pool.role.as_str());
        let capabilities = [Type::PartitionAware, Type::ReservationRefinement];
        let mut info = FrameworkInfo {
            id: id.as_ref().map(FrameworkId::to_proto),
            name: team.map_or_else(|| "batches".to_owned(), |it| format!("{it}/batches")),
            user: self.user.clone(),
            role: Some(pool.role.to_string()),
            principal: self.login.principal.clone(),
            hostname: Some(self.hostname.clone()),
            webui_url: Some(self.page.clone()),
            failover_timeout: Some(self.failover_timeout.as_secs_f64()),
            checkpoint: Some(true),
            capabilities: (capabilities.map(|it| Capability {
                r#type: Some(it.into()),
            }))
            .to_vec(),
            ..FrameworkInfo::default()
        };
        hosted::mark_hosted(&mut info.labels);
        // Only a team's commands must have CPUs.
        if team.is_some() {
            refuse_offers_without_cpus(&mut info, &pool.role);
        }
        if pool.is_confined {
            info.user = team.map_or_else(|| teams::DEFAULT_USER.to_owned(), teams::user);
            hosted::ask_for_confinement(&mut info.labels);
        } else {
            info.labels
                .get_or_insert_default()
                .labels
                .push(messages::v1::Label {
                    key: model::validation::framework::CHANGES_USER_LABEL.to_owned(),
                    value: Some("true".to_owned()),
                });
        }
        info
    }
}

impl PoolFramework {
    pub(super) fn new(
        settings: &Settings,
        pool: PoolKey,
        id: Option<FrameworkId>,
        tasks: Vec<(TaskId, AgentId)>,
        host: Pid,
    ) -> Self {
        let config = SchedulerConfig {
            transport: Transport::Http {
                content_type: ContentType::Protobuf,
                authorization: settings.authorization(),
            },
            // An end is acknowledged once it is stored.
            acknowledgements: Acknowledgements::Explicit,
            ..SchedulerConfig::new(Arc::clone(&settings.detector), settings.info(&pool, id))
        };
        Self {
            driver: SchedulerDriver::new(config),
            pool,
            host,
            inherited: tasks.into_iter().collect(),
        }
    }

    fn tell(&self, event: FrameworkEvent, context: &Context<'_, Self>) {
        let is_subscription = matches!(event, FrameworkEvent::Subscribed(_));
        let address =
            (self.driver.master().filter(|_| is_subscription)).and_then(|it| it.address.as_ref());
        let master = address
            .and_then(|it| Some(authority(it.ip.as_ref().or(it.hostname.as_ref())?, it.port)));
        let pool = self.pool.clone();
        context.send_local(
            &self.host,
            PoolEvent {
                pool,
                event,
                master,
            },
        );
    }

    fn call(&mut self, call: Call, context: &mut Context<'_, Self>) -> Result<(), CallError> {
        match call {
            Call::Launch(offer, tasks, rest) => self.launch(offer, tasks, rest, context),
            Call::Decline(offers) => self.decline(offers),
            Call::Revive => _ = self.driver.revive(Vec::new())?,
            Call::Suppress => _ = self.driver.suppress(Vec::new())?,
            Call::Claim(claims) => self.driver.set_claims(claims),
            Call::Kill(task, agent) => {
                _ = self
                    .driver
                    .kill(task.to_proto(), Some(agent.to_proto()), None)?
            }
            Call::Adopt(task, agent) => {
                let asked = vec![(task.to_proto(), Some(agent.to_proto()))];
                self.inherited.insert(task, agent);
                self.driver.reconcile(asked)?;
            }
            Call::Acknowledge(status) => _ = self.driver.acknowledge(&status)?,
            Call::Teardown => {
                let sent = self.driver.teardown();
                self.driver.leave(context);
                sent?;
            }
            Call::Subscribe(..) => {}
        }
        Ok(())
    }

    fn launch(
        &mut self,
        offer: OfferId,
        tasks: Vec<TaskInfo>,
        rest: Rest,
        context: &Context<'_, Self>,
    ) {
        let ids: Vec<_> = tasks.iter().map(|it| it.task_id.clone()).collect();
        let filters = match rest {
            Rest::Refused => filters(),
            Rest::Shared => Some(Filters {
                refuse_seconds: Some(0.0),
            }),
        };
        // The offer may have been rescinded while its tasks were stored.
        let Err(error) = self.driver.launch(vec![offer.clone()], tasks, filters) else {
            return;
        };
        self.decline(vec![offer]);
        for task_id in ids {
            let (state, message) = (TaskState::TaskDropped.into(), Some(error.to_string()));
            let status = TaskStatus {
                task_id,
                state,
                message,
                ..TaskStatus::default()
            };
            self.tell(FrameworkEvent::Update(Box::new(status)), context);
        }
    }

    fn decline(&mut self, offers: Vec<OfferId>) {
        // One rescinded offer fails the whole call.
        if self.driver.decline(offers.clone(), filters()).is_err() {
            for offer in offers {
                let _ = self.driver.decline(vec![offer], filters());
            }
        }
    }
}

fn filters() -> Option<Filters> {
    Some(Filters {
        refuse_seconds: Some(REFUSE_SECONDS),
    })
}

impl Actor for PoolFramework {
    const KIND: &'static str = "batch-framework";

    fn declare(declaration: &mut Declaration<Self>) {
        declaration.on_local(
            "A call to the master.",
            |framework, _, PoolCall(call), context| {
                if let Err(error) = framework.call(call, context) {
                    // The core repeats kills, and each subscription reconciles and revives.
                    debug!(%error, "a call was not sent");
                }
            },
        );
    }

    fn initialize(&mut self, context: &mut Context<'_, Self>) {
        self.driver.start(context);
    }
}

impl SchedulerActor for PoolFramework {
    fn driver(&mut self) -> &mut SchedulerDriver {
        &mut self.driver
    }

    fn subscribed(&mut self, id: &v1::FrameworkId, context: &mut Context<'_, Self>) {
        self.tell(FrameworkEvent::Subscribed(id.into()), context);
    }

    fn tasks(&self) -> Vec<(v1::TaskId, Option<v1::AgentId>)> {
        let all = self.inherited.iter();
        all.map(|(task, agent)| (task.to_proto(), Some(agent.to_proto())))
            .collect()
    }

    fn disconnected(&mut self, _: &str, context: &mut Context<'_, Self>) {
        self.tell(FrameworkEvent::Disconnected, context);
    }

    fn offers(&mut self, offers: Vec<Offer>, context: &mut Context<'_, Self>) {
        self.tell(FrameworkEvent::Offers(offers), context);
    }

    fn update(&mut self, status: TaskStatus, context: &mut Context<'_, Self>) {
        if status.state().is_terminal() || status.state() == TaskState::TaskUnknown {
            self.inherited.remove(&TaskId::from(&status.task_id));
        }
        self.tell(FrameworkEvent::Update(Box::new(status)), context);
    }

    fn claims_reported(&mut self, report: ClaimReport, context: &mut Context<'_, Self>) {
        self.tell(FrameworkEvent::Claims(report), context);
    }

    fn refused(&mut self, refusal: &Refusal, context: &mut Context<'_, Self>) {
        let event = if refusal.is_removed() {
            FrameworkEvent::Removed
        } else {
            FrameworkEvent::Refused(refusal.to_string())
        };
        self.tell(event, context);
        context.stop();
    }
}
