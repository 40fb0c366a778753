//! ACCEPT: uses offered resources, to launch tasks, make reservations and change volumes.

use extensions::team_usage::TeamUsage;
use messages::v1::TaskState;
use messages::v1::offer::Operation;
use messages::v1::offer::operation::Type;
use messages::v1::scheduler::call::Accept;
use messages::v1::task_status::Reason;
use messages::{MAX_DECODED_BYTES, binary, v1};
use model::ids::{AgentId, FrameworkId, OfferId};
use model::operation::Conversion;
use model::validation::offer::{self, KnownOffer, OfferError};
use model::{Resources, Role};
use std::borrow::Cow;
use thiserror::Error;

use super::decline::refusal;
use crate::allocator::messages::{self as allocator, RecoverResources, UpdateAllocation};
use crate::checks::{LaunchError, Sharing};
use crate::master::Master;
use crate::status::Verdict;
use crate::turn::Turn;

/// The reason for refusing an entire ACCEPT call.
#[derive(Debug, Error)]
pub(crate) enum AcceptError {
    #[error("No offers specified")]
    NoOffers,
    #[error(transparent)]
    Offer(#[from] OfferError),
}

/// The state of an ACCEPT call while its operations are applied.
#[derive(Debug)]
pub(crate) struct Acceptance {
    pub(crate) framework: FrameworkId,
    pub(crate) agent: AgentId,
    pub(crate) sharing: Sharing,
    pub(crate) role: Role,
    pub(crate) pool: Pool,
    pub(crate) copies: Copies,
    /// The first reservation or other operation that the rules have refused, with the reason.
    pub(crate) forbidden: Option<String>,
    /// The usage of the role's team, once a task needs it.
    pub(crate) team_usage: Option<Box<TeamUsage>>,
}

impl Acceptance {
    /// Adds the refusal of an earlier operation to the error of a launch, which then lacks that operation's result.
    pub(super) fn explain(&self, error: LaunchError) -> LaunchError {
        match (error, &self.forbidden) {
            (LaunchError::Invalid(why), Some(cause)) => {
                LaunchError::Invalid(format!("{cause}. Therefore the launch failed: {why}"))
            }
            (error, _) => error,
        }
    }
}

/// The resources of the accepted offers, as the operations use and convert them.
#[derive(Debug)]
pub(crate) struct Pool {
    offered: Resources,
    /// Resources that the next operation can use.
    remaining: Resources,
    /// Shared volumes, which remain for further tasks when one uses them.
    shared: Resources,
    /// Results of resizing. As in Apache Mesos, they can't be used until they are offered again.
    resized: Resources,
    conversions: Vec<allocator::Conversion>,
}

impl Pool {
    fn new(offered: Resources) -> Self {
        Self {
            remaining: offered.clone(),
            shared: offered.shared(),
            offered,
            resized: Resources::new(),
            conversions: Vec::new(),
        }
    }

    /// Returns the resources that an operation can convert.
    pub(super) const fn remaining(&self) -> &Resources {
        &self.remaining
    }

    /// Returns the resources that a task can use.
    pub(super) fn available(&self) -> Cow<'_, Resources> {
        match self.shared.is_empty() {
            true => Cow::Borrowed(&self.remaining),
            false => Cow::Owned(self.remaining.non_shared() + &self.shared),
        }
    }

    /// Takes available resources for a task or an executor.
    pub(super) fn take(&mut self, resources: &Resources) {
        if !self.shared.is_empty() {
            // The allocator counts one copy of a shared volume for each user.
            let converted = resources.shared() - &self.remaining;
            if !converted.is_empty() {
                let consumed = Resources::new();
                self.conversions.push(allocator::Conversion {
                    consumed,
                    converted,
                });
            }
        }
        self.remaining -= resources;
    }

    /// Applies the conversion of an operation, which must fit into the remaining resources.
    pub(super) fn convert(&mut self, kind: Type, conversion: Conversion) {
        let Conversion {
            consumed,
            converted,
        } = conversion;
        self.remaining -= &consumed;
        self.shared -= &consumed;
        self.shared += converted.shared();
        match kind {
            Type::GrowVolume | Type::ShrinkVolume => self.resized += &converted,
            _ => self.remaining += &converted,
        }
        self.conversions.push(allocator::Conversion {
            consumed,
            converted,
        });
    }
}

/// The remaining memory for copies of `FrameworkInfo` and `ExecutorInfo`. Agents get a copy of the
/// framework's description with each task, and of the executor's with each task of a group.
#[derive(Debug)]
pub(crate) struct Copies {
    left: usize,
    /// Size of the `FrameworkInfo` in bytes.
    framework: usize,
}

impl Copies {
    /// Reserves memory for the framework's description and `others` more bytes.
    pub(super) fn take(&mut self, others: usize) -> Result<(), String> {
        let left = self.left.checked_sub(self.framework.saturating_add(others));
        self.left = left.ok_or_else(|| {
            format!(
                "Too many tasks at once for such a large FrameworkInfo or ExecutorInfo: their \
                 copies take more than {MAX_DECODED_BYTES} bytes"
            )
        })?;
        Ok(())
    }
}

impl Master {
    pub(crate) fn accept(
        &mut self,
        turn: &mut Turn<'_, '_>,
        framework: &FrameworkId,
        call: Accept,
    ) {
        for operation in call
            .operations
            .iter()
            .filter(|it| it.r#type() == Type::Launch)
        {
            if operation
                .launch
                .as_ref()
                .is_some_and(|launch| !launch.task_infos.is_empty())
            {
                self.metrics_mut().messages_launch_tasks += 1;
            } else {
                self.metrics_mut().messages_decline_offers += 1;
            }
        }
        let offers: Vec<OfferId> = call.offer_ids.iter().map(OfferId::from).collect();
        match self.check_offers(framework, &call.offer_ids) {
            Err(error) => {
                self.refuse_accept(turn, framework, &offers, &call.operations, &error);
            }
            Ok((agent, role)) => {
                let mut offered = Resources::default();
                for offer in offers.iter().filter_map(|id| self.remove_offer(id)) {
                    offered += offer.resources();
                }
                let mut copies = Copies {
                    left: MAX_DECODED_BYTES,
                    framework: 0,
                };
                if let Some(framework) = self.frameworks.get_mut(framework) {
                    framework.metrics_mut().accepted(offers.len());
                    copies.framework = binary::size_in_memory(framework.info());
                }
                let mut acceptance = Acceptance {
                    framework: framework.clone(),
                    agent,
                    sharing: Sharing::default(),
                    role,
                    pool: Pool::new(offered),
                    copies,
                    forbidden: None,
                    team_usage: None,
                };
                for operation in call.operations {
                    self.operate(turn, &mut acceptance, operation);
                }
                self.return_rest(turn, acceptance, call.filters.as_ref());
            }
        }
    }

    /// Returns the agent and role that all these offers share.
    fn check_offers(
        &self,
        framework: &FrameworkId,
        ids: &[v1::OfferId],
    ) -> Result<(AgentId, Role), AcceptError> {
        offer::validate(ids, framework.as_str(), |id| {
            self.offers.get(id).map(|offer| KnownOffer {
                framework: offer.framework().as_str(),
                agent: offer.agent().as_str(),
                role: offer.role().as_str(),
            })
        })?;
        let first = ids.first().and_then(|id| self.offers.get(&id.value));
        let first = first.ok_or(AcceptError::NoOffers)?;
        Ok((first.agent().clone(), first.role().clone()))
    }

    /// Refuses all operations of the call: its tasks are reported as lost or dropped. Offers that
    /// are still valid and belong to the framework are freed.
    fn refuse_accept(
        &mut self,
        turn: &mut Turn<'_, '_>,
        framework: &FrameworkId,
        offers: &[OfferId],
        operations: &[Operation],
        error: &AcceptError,
    ) {
        tracing::warn!(%framework, %error, "ACCEPT used invalid offers");
        for id in offers {
            if self
                .offers
                .get(id.as_str())
                .is_some_and(|offer| offer.framework() == framework)
            {
                self.discard_offer(turn, id);
            }
        }
        let aware = self.is_partition_aware(framework);
        let message = format!("Task launched with invalid offers: {error}");
        let verdict = Verdict {
            state: if aware {
                TaskState::TaskDropped
            } else {
                TaskState::TaskLost
            },
            reason: Reason::InvalidOffers,
            message: &message,
        };
        for operation in operations {
            match operation.r#type() {
                Type::Launch | Type::LaunchGroup => {
                    for task in tasks_of(operation) {
                        let ids = (&task.task_id, &task.agent_id);
                        self.refuse_task(turn, framework, ids, verdict);
                    }
                }
                _ => {
                    let why = format!("Operation attempted with invalid offers: {error}");
                    self.drop_operation(turn, framework, operation, &why);
                }
            }
        }
    }

    pub(super) fn is_partition_aware(&self, framework: &FrameworkId) -> bool {
        let framework = self.frameworks.get(framework);
        framework.is_some_and(|it| it.capabilities().partition_aware())
    }

    fn operate(
        &mut self,
        turn: &mut Turn<'_, '_>,
        acceptance: &mut Acceptance,
        operation: Operation,
    ) {
        match operation.r#type() {
            Type::Launch => self.launch(turn, acceptance, operation),
            Type::LaunchGroup => self.launch_group(turn, acceptance, operation),
            _ => self.convert_offered(turn, acceptance, operation),
        }
    }

    /// Tells the allocator what the operations have converted, and returns the unused resources. The
    /// filter is not for the results of operations, which the framework wants to be offered.
    fn return_rest(
        &self,
        turn: &mut Turn<'_, '_>,
        acceptance: Acceptance,
        filters: Option<&v1::Filters>,
    ) {
        let Acceptance {
            framework,
            agent,
            pool,
            ..
        } = acceptance;
        let mut declined = pool.remaining;
        let mut results = Resources::new();
        if !pool.conversions.is_empty() {
            declined += pool.resized;
            results = &declined - &pool.offered;
            declined -= &results;
            turn.allocator(UpdateAllocation {
                framework_id: framework.clone(),
                agent_id: agent.clone(),
                offered: pool.offered,
                conversions: pool.conversions,
            });
        }
        if !declined.is_empty() {
            turn.allocator(RecoverResources {
                framework_id: framework.clone(),
                agent_id: agent.clone(),
                resources: declined,
                // With a refusal of zero seconds, the resources can be offered to the framework
                // again at once.
                refuse: Some(refusal(filters)).filter(|refuse| !refuse.is_zero()),
            });
        }
        self.free(turn, &framework, &agent, &results);
    }
}

/// Returns the tasks that an operation launches.
pub(super) fn tasks_of(operation: &Operation) -> &[v1::TaskInfo] {
    if let Some(launch) = &operation.launch {
        &launch.task_infos
    } else if let Some(group) = &operation.launch_group {
        &group.task_group.tasks
    } else {
        &[]
    }
}

#[cfg(test)]
mod tests;
