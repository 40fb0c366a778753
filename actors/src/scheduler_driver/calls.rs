//! Methods for a framework's calls.

use bytes::Bytes;
use messages::v1::command_info::Uri;
use messages::v1::scheduler::{Call, call};
use messages::v1::{
    AgentId, ExecutorId, Filters, KillPolicy, OfferId, OperationId, OperationStatus, TaskId,
    TaskInfo, TaskStatus, offer,
};
use runtime::Message;

use super::call_result::{CallError, CallId, CallResult, Caller};
use super::driver::SchedulerDriver;
use crate::payload::Payload;

fn of(kind: call::Type) -> Call {
    Call {
        r#type: Some(kind.into()),
        ..Call::default()
    }
}

/// Creates the call that acknowledges an update.
pub(super) fn acknowledgement(status: &TaskStatus) -> Result<Call, CallError> {
    let (Some(agent_id), Some(uuid)) = (&status.agent_id, &status.uuid) else {
        return Err(CallError::NotAcknowledgeable);
    };
    let acknowledge = Some(call::Acknowledge {
        agent_id: agent_id.clone(),
        task_id: status.task_id.clone(),
        uuid: uuid.clone(),
    });
    Ok(Call {
        acknowledge,
        ..of(call::Type::Acknowledge)
    })
}

/// Creates the call that acknowledges the status of an operation.
pub(super) fn operation_acknowledgement(status: &OperationStatus) -> Result<Call, CallError> {
    let (Some(operation_id), Some(uuid)) = (&status.operation_id, &status.uuid) else {
        return Err(CallError::NotAcknowledgeable);
    };
    let acknowledge_operation_status = Some(call::AcknowledgeOperationStatus {
        agent_id: status.agent_id.clone(),
        resource_provider_id: status.resource_provider_id.clone(),
        uuid: uuid.value.clone(),
        operation_id: operation_id.clone(),
    });
    Ok(Call {
        acknowledge_operation_status,
        ..of(call::Type::AcknowledgeOperationStatus)
    })
}

/// Makes the tasks of an operation fetch an upload. A task with an executor of its own shares that one's sandbox.
fn add_upload(operation: &mut offer::Operation, upload: &Uri) {
    let single = operation
        .launch
        .iter_mut()
        .flat_map(|it| &mut it.task_infos);
    let grouped = operation.launch_group.iter_mut();
    for task in single.chain(grouped.flat_map(|it| &mut it.task_group.tasks)) {
        let of_executor = task.executor.as_mut().and_then(|it| it.command.as_mut());
        if let Some(command) = task.command.as_mut().or(of_executor) {
            command.uris.push(upload.clone());
        }
    }
}

impl SchedulerDriver {
    /// Sends any call. The driver sets the framework's id. The methods below send the usual calls.
    ///
    /// # Errors
    ///
    /// If the framework is not subscribed, or too many calls wait.
    pub fn call(&mut self, call: Call) -> CallResult {
        self.send_call(Caller::Framework, call)
    }

    /// Accepts offers of one agent and applies operations to them. The master treats the remaining
    /// resources as declined with `filters`.
    ///
    /// # Errors
    ///
    /// [`CallError::NoOffer`] if one of the offers is void. Then none of them is used.
    pub fn accept(
        &mut self,
        offer_ids: Vec<OfferId>,
        mut operations: Vec<offer::Operation>,
        filters: Option<Filters>,
    ) -> CallResult {
        if let Some(upload) = &self.upload {
            for operation in &mut operations {
                add_upload(operation, upload);
            }
        }
        let accept = call::Accept {
            offer_ids: offer_ids.clone(),
            operations,
            filters,
        };
        let accept = Call {
            accept: Some(accept),
            ..of(call::Type::Accept)
        };
        self.answer_offers(&offer_ids, accept)
    }

    /// Launches tasks on the agent that made the offers.
    pub fn launch(
        &mut self,
        offer_ids: Vec<OfferId>,
        task_infos: Vec<TaskInfo>,
        filters: Option<Filters>,
    ) -> CallResult {
        let operation = offer::Operation {
            r#type: Some(offer::operation::Type::Launch.into()),
            launch: Some(offer::operation::Launch { task_infos }),
            ..offer::Operation::default()
        };
        self.accept(offer_ids, vec![operation], filters)
    }

    /// Declines offers.
    pub fn decline(&mut self, offer_ids: Vec<OfferId>, filters: Option<Filters>) -> CallResult {
        let decline = Call {
            decline: Some(call::Decline {
                offer_ids: offer_ids.clone(),
                filters,
            }),
            ..of(call::Type::Decline)
        };
        self.answer_offers(&offer_ids, decline)
    }

    /// Declines all offers that the framework holds. Sends no call if there are none.
    ///
    /// # Errors
    ///
    /// The same as for [`Self::call`].
    pub fn decline_held(&mut self, filters: Option<Filters>) -> Result<Option<CallId>, CallError> {
        let held = self.held.all();
        if held.is_empty() {
            return Ok(None);
        }
        self.decline(held, filters).map(Some)
    }

    /// Sends a call that uses offers.
    fn answer_offers(&mut self, offers: &[OfferId], call: Call) -> CallResult {
        if let Some(offer) = self.held.missing(offers) {
            return Err(CallError::NoOffer(offer.value.clone()));
        }
        let id = self.call(call)?;
        for offer in offers {
            self.held.remove(offer);
        }
        Ok(id)
    }

    /// Tells the master that the framework can give up the resources of inverse offers in time.
    pub fn accept_inverse_offers(
        &mut self,
        inverse_offer_ids: Vec<OfferId>,
        filters: Option<Filters>,
    ) -> CallResult {
        self.call(Call {
            accept_inverse_offers: Some(call::AcceptInverseOffers {
                inverse_offer_ids,
                filters,
            }),
            ..of(call::Type::AcceptInverseOffers)
        })
    }

    /// Tells the master that the framework can't give up the resources of inverse offers in time.
    pub fn decline_inverse_offers(
        &mut self,
        inverse_offer_ids: Vec<OfferId>,
        filters: Option<Filters>,
    ) -> CallResult {
        self.call(Call {
            decline_inverse_offers: Some(call::DeclineInverseOffers {
                inverse_offer_ids,
                filters,
            }),
            ..of(call::Type::DeclineInverseOffers)
        })
    }

    /// Requests offers again for these roles, or for all if `roles` is empty. Without a connection, the next
    /// subscription does it.
    pub fn revive(&mut self, roles: Vec<String>) -> CallResult {
        self.core.revive(&roles);
        self.call(Call {
            revive: Some(call::Revive { roles }),
            ..of(call::Type::Revive)
        })
    }

    /// Stops offers for these roles, or for all if `roles` is empty, also after later subscriptions.
    pub fn suppress(&mut self, roles: Vec<String>) -> CallResult {
        let suppress = call::Suppress {
            roles: roles.clone(),
        };
        let id = self.call(Call {
            suppress: Some(suppress),
            ..of(call::Type::Suppress)
        })?;
        self.core.suppress(&roles);
        Ok(id)
    }

    /// Kills a task.
    pub fn kill(
        &mut self,
        task_id: TaskId,
        agent_id: Option<AgentId>,
        kill_policy: Option<KillPolicy>,
    ) -> CallResult {
        let kill = Some(call::Kill {
            task_id,
            agent_id,
            kill_policy,
        });
        self.call(Call {
            kill,
            ..of(call::Type::Kill)
        })
    }

    /// Acknowledges an update, so that the agent sends the next one. Only for frameworks with
    /// [explicit](super::Acknowledgements::Explicit) acknowledgements.
    ///
    /// # Errors
    ///
    /// [`CallError::NotAcknowledgeable`] for updates that the master itself created.
    pub fn acknowledge(&mut self, status: &TaskStatus) -> CallResult {
        self.call(acknowledgement(status)?)
    }

    /// Requests the current status of these tasks, or of all if `tasks` is empty. The results
    /// arrive as updates. The driver does the same after each subscription.
    pub fn reconcile(&mut self, tasks: Vec<(TaskId, Option<AgentId>)>) -> CallResult {
        self.reconcile_by(Caller::Framework, tasks)
    }

    pub(super) fn reconcile_by(
        &mut self,
        caller: Caller,
        tasks: Vec<(TaskId, Option<AgentId>)>,
    ) -> CallResult {
        let tasks = tasks
            .into_iter()
            .map(|(task_id, agent_id)| call::reconcile::Task { task_id, agent_id })
            .collect();
        let reconcile = Call {
            reconcile: Some(call::Reconcile { tasks }),
            ..of(call::Type::Reconcile)
        };
        self.send_call(caller, reconcile)
    }

    /// Acknowledges the status of an operation. Only for frameworks with
    /// [explicit](super::Acknowledgements::Explicit) acknowledgements.
    ///
    /// # Errors
    ///
    /// [`CallError::NotAcknowledgeable`] for statuses that the master itself created.
    pub fn acknowledge_operation(&mut self, status: &OperationStatus) -> CallResult {
        self.call(operation_acknowledgement(status)?)
    }

    /// Requests the current status of these operations, or of all if `operations` is empty. The
    /// results arrive as operation updates. The driver doesn't request them by itself.
    pub fn reconcile_operations(
        &mut self,
        operations: Vec<(OperationId, Option<AgentId>)>,
    ) -> CallResult {
        let operation = |(operation_id, agent_id)| call::reconcile_operations::Operation {
            operation_id,
            agent_id,
            resource_provider_id: None,
        };
        let operations = operations.into_iter().map(operation).collect();
        self.call(Call {
            reconcile_operations: Some(call::ReconcileOperations { operations }),
            ..of(call::Type::ReconcileOperations)
        })
    }

    /// Sends a message to an executor at most once. The executor decodes it with [`Payload`].
    ///
    /// # Errors
    ///
    /// If the message can't be encoded, and the same as for [`Self::call`].
    pub fn send<M: Message>(
        &mut self,
        agent_id: AgentId,
        executor_id: ExecutorId,
        message: &M,
    ) -> CallResult {
        self.message(agent_id, executor_id, Payload::write(message)?)
    }

    /// Sends data to an executor at most once.
    pub fn message(
        &mut self,
        agent_id: AgentId,
        executor_id: ExecutorId,
        data: Bytes,
    ) -> CallResult {
        let message = Some(call::Message {
            agent_id,
            executor_id,
            data,
        });
        self.call(Call {
            message,
            ..of(call::Type::Message)
        })
    }

    /// Shuts down an executor and all its tasks.
    pub fn shutdown_executor(&mut self, executor_id: ExecutorId, agent_id: AgentId) -> CallResult {
        let shutdown = Some(call::Shutdown {
            executor_id,
            agent_id,
        });
        self.call(Call {
            shutdown,
            ..of(call::Type::Shutdown)
        })
    }

    /// Changes the framework's description, now and for later subscriptions. The id stays the same.
    pub fn update_framework(&mut self, mut update: call::UpdateFramework) -> CallResult {
        update.framework_info.id = self.framework_info().id.clone();
        let id = self.call(Call {
            update_framework: Some(update.clone()),
            ..of(call::Type::UpdateFramework)
        })?;
        self.core.describe(update);
        Ok(id)
    }

    /// Asks for no more offers, and gives back those that the framework holds. It stays subscribed.
    pub fn deactivate(&mut self) {
        if !self.deactivate_by_message() {
            // Without a connection there are no offers.
            let _ = self.decline_held(None);
            let _ = self.suppress(Vec::new());
        }
    }

    /// Ends the framework with all its executors and tasks. Afterwards, [`leave`](Self::leave) waits for the response.
    /// An actor of [`Runner::serve`](crate::framework::Runner::serve) may also just stop.
    pub fn teardown(&mut self) -> CallResult {
        self.call(of(call::Type::Teardown))
    }
}
