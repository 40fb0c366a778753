//! The limit on what agents' reports make the master hold.
//!
//! A master must believe its agents, above all after a failover. So it takes twice as much from them as frameworks may
//! launch, which true reports don't reach. An ignored agent keeps its tasks, and tries again.

use messages::binary::encoded_size;
use messages::v1;
use model::ids::{AgentId, FrameworkId};

use super::room::may_grow;
use crate::agents::Held;
use crate::frameworks::{Client, Share, description_bytes};
use crate::limits::{FREE_REPORT_BYTES, MIN_REPORTED_BYTES, MIN_REPORTED_FRAMEWORKS, RECORD_BYTES};
use crate::master::Master;
use crate::report::Report;

impl Master {
    /// Returns the limits for frameworks and memory, with all that agents have reported.
    fn report_limits(&self) -> Share {
        let twice = |limit: usize| limit.saturating_mul(2);
        Share {
            frameworks: twice(self.config.max_frameworks).max(MIN_REPORTED_FRAMEWORKS),
            bytes: twice(self.config.max_framework_bytes).max(MIN_REPORTED_BYTES),
        }
    }

    fn reported_total(&self) -> Share {
        let mut total = self.frameworks.shares().total();
        total.bytes += self.agents.origins.held_bytes();
        total
    }

    /// Decides whether a client's report may add this much, and counts it towards the client's share if so.
    pub(crate) fn admit_growth(&mut self, client: Client, added: Share) -> bool {
        if added == Share::default() {
            return true;
        }
        let (own, total) = (
            self.agents.origins.reported_by(client),
            self.reported_total(),
        );
        let limits = self.report_limits();
        let fits = |of: fn(Share) -> usize| {
            of(added) == 0 || may_grow(of(own) + of(added), of(total) + of(added), of(limits))
        };
        if fits(|it| it.frameworks) && fits(|it| it.bytes) {
            self.agents.origins.add_reported(client, added);
            return true;
        }
        self.metrics_mut().reports_over_limit += 1;
        tracing::warn!(
            client = client.map(|it| it.to_string()),
            frameworks = total.frameworks,
            megabytes = total.bytes >> 20,
            "not keeping what an agent reports: the master is near twice its --max_frameworks or \
             --max_framework_memory. Raise these if the agent is one of yours"
        );
        false
    }

    /// Decides whether a known agent may add to the master's memory.
    pub(crate) fn admit_bytes(&mut self, id: &AgentId, bytes: usize) -> bool {
        self.admit_growth(self.agents.origins.client(id), Share::of_bytes(bytes))
    }

    /// Decides whether a part of what the master holds for a known agent may have a new size, and records it if so.
    pub(crate) fn try_hold(&mut self, id: &AgentId, part: Held, bytes: usize) -> bool {
        let is_admitted = self.admit_bytes(id, self.agents.origins.growth(id, part, bytes));
        if is_admitted {
            self.agents.origins.hold(id, part, bytes);
        }
        is_admitted
    }

    /// Decides whether a reregistration is taken. Only what the master doesn't have yet counts. The history of
    /// completed tasks is dropped long before anything is refused.
    pub(crate) fn admit_report(
        &mut self,
        client: Client,
        id: &AgentId,
        report: &mut Report,
    ) -> bool {
        if self.reported_total().bytes + report.history_bytes() > self.report_limits().bytes / 2 {
            report.completed.clear();
        }
        let origins = &self.agents.origins;
        let mut added =
            Share::of_bytes(origins.growth(id, Held::Description, report.description_bytes));
        for info in &report.frameworks {
            let framework = info.id.as_ref().map(FrameworkId::from);
            let frameworks = &self.frameworks;
            if framework
                .is_some_and(|it| frameworks.get(&it).is_none() && !frameworks.is_removed(&it))
            {
                added.frameworks += 1;
                added.bytes += description_bytes(info, None);
            }
        }
        added.bytes += match self.agents.get(id) {
            None => report
                .work_bytes()
                .saturating_sub(origins.held(id, Held::Tasks)),
            // Its tasks are only compared with the master's.
            Some(agent) if agent.is_connected() => 0,
            Some(agent) => {
                let tasks = report.tasks.iter();
                let tasks = tasks.filter(|it| {
                    !agent
                        .tasks()
                        .contains(&(it.framework().clone(), it.id().clone()))
                });
                let executors = report.executors.iter();
                let executors = executors.filter(|(framework, it)| {
                    !agent
                        .executors()
                        .contains(&(framework.clone(), it.id().clone()))
                });
                tasks
                    .map(|it| it.bytes())
                    .chain(executors.map(|it| it.1.bytes()))
                    .sum()
            }
        };
        self.admit_growth(client, added)
    }

    /// Counts the tasks of an agent that becomes unreachable. Their frameworks keep them, but no longer count them.
    pub(crate) fn hold_unreachable_tasks(&mut self, id: &AgentId) {
        let keys = self.agents.get(id).into_iter().flat_map(|it| it.tasks());
        let tasks = keys.filter_map(|(framework, task)| self.frameworks.get(framework)?.task(task));
        let bytes = tasks.map(|it| it.bytes()).sum();
        self.agents.origins.hold(id, Held::Tasks, bytes);
    }

    /// Decides whether the operations of an agent may grow by `added` bytes.
    pub(crate) fn admit_operations(&mut self, id: &AgentId, added: usize) -> bool {
        let known = self
            .operations
            .on(id)
            .map(|it| operation_bytes(&it.to_proto()));
        let bytes = known.sum::<usize>() + added;
        self.try_hold(id, Held::Operations, bytes)
    }

    /// Reduces the status of an operation to its state and IDs if it is large and there is no room for it.
    pub(crate) fn fit_operation_status(
        &mut self,
        id: &AgentId,
        status: v1::OperationStatus,
    ) -> v1::OperationStatus {
        let bytes = encoded_size(&status);
        if bytes <= FREE_REPORT_BYTES / 16 || self.admit_operations(id, bytes) {
            return status;
        }
        v1::OperationStatus {
            state: status.state,
            uuid: status
                .uuid
                .filter(|it| it.value.len() == size_of::<uuid::Uuid>()),
            agent_id: Some(id.to_proto()),
            ..Default::default()
        }
    }
}

/// Returns the approximate memory of an operation.
pub(crate) fn operation_bytes(operation: &v1::Operation) -> usize {
    RECORD_BYTES + encoded_size(operation)
}

#[cfg(test)]
mod tests;
