//! Calls that launch or kill containers, and the lives of nested containers.
//!
//! A nested container needs only a parent that lives. So executors can run checks and clean up during a drain or a
//! shutdown, and operators can look at a task that doesn't end. Nothing here is checkpointed: after a restart, the
//! containerizer tells which nested containers still run.

use model::ids::ContainerId;
use model::teams;

use crate::agent::Agent;
use crate::effect::{CallId, Effect};
use crate::handle::recovery::Recovery;
use crate::limits::{MAX_CHECK_SESSIONS, MAX_NESTED_PER_EXECUTOR, MAX_SESSIONS};
use crate::nested::{
    ContainerAction, ContainerCall, ContainerRefusal, NestedContainer, NestedKind, NestedLaunch,
};
use crate::rights::Owner;
use crate::state::ExecutorPhase;
use crate::support::{Nesting, remove_ignored};
use crate::turn::Turn;

const SIGKILL: i32 = 9;

impl Agent {
    pub(crate) fn container_call(
        &mut self,
        turn: &mut Turn<'_, '_>,
        call_id: CallId,
        call: ContainerCall,
    ) {
        let decision = match call {
            // Executors would take "not found" for the end of a task.
            _ if self.recovery != Recovery::Done => Err(ContainerRefusal::Recovering),
            ContainerCall::Launch {
                container_id,
                kind,
                command,
                container_info,
            } => {
                let launch = NestedLaunch {
                    container_id,
                    command,
                    container_info,
                    user: None,
                    has_framework_user: false,
                };
                self.admit_nested(kind, launch)
            }
            ContainerCall::Kill {
                container_id,
                signal,
            } => self.admit_kill(container_id, signal.unwrap_or(SIGKILL)),
        };
        turn.push(Effect::AnswerContainerCall { call_id, decision });
    }

    /// Checks and completes a launch. The command runs as the user of the task or executor that it is in, unless it
    /// names another.
    fn admit_nested(
        &mut self,
        kind: NestedKind,
        mut launch: NestedLaunch,
    ) -> Result<ContainerAction, ContainerRefusal> {
        let id = launch.container_id.clone();
        let parent = id.parent().ok_or(ContainerRefusal::Standalone)?;
        let owner = self.owner_of_parent(&parent);
        let owner = owner.ok_or(ContainerRefusal::NotFound(parent))?;
        if self.state.nested.contains_key(&id) {
            return Err(ContainerRefusal::Exists(id));
        }
        if let Some(info) = &launch.container_info {
            owner
                .check_volumes(info)
                .map_err(ContainerRefusal::Volume)?;
        }
        let named = launch.command.user.as_deref();
        let user = named.unwrap_or_else(|| owner.user_of(&id));
        let own_user = (owner.executor.framework_user.as_deref())
            .filter(|_| self.config.switch_user && user == teams::DEFAULT_USER);
        launch.has_framework_user = own_user.is_some();
        launch.user = (self.config.switch_user).then(|| own_user.unwrap_or(user).to_owned());
        let framework_id = owner.executor.framework_id.clone();
        if self.is_at_limit(kind, &id.root()) {
            self.state.counters.nested_containers_refused += 1;
            return Err(ContainerRefusal::Limit(kind));
        }
        if let Some(info) = &mut launch.container_info {
            let nesting = match kind {
                NestedKind::Detached => Nesting::Nested,
                NestedKind::Session | NestedKind::Check => Nesting::Session,
            };
            let ignored = remove_ignored(&self.config, info, nesting);
            self.warnings.log(&framework_id, ignored);
        }
        self.add_nested(id, kind);
        Ok(ContainerAction::Launch(Box::new(launch)))
    }

    /// Returns the executor in which a container is, unless that container has ended or is being killed.
    fn owner_of_parent(&self, parent: &ContainerId) -> Option<Owner<'_>> {
        if parent.parent().is_some() && self.state.nested.get(parent)?.is_killed {
            return None;
        }
        let (framework_id, executor_id) = self.containers.get(&parent.root())?;
        let executor = self.executor(framework_id, executor_id)?;
        let framework = self.framework(framework_id)?;
        Some(Owner::new(&self.config, framework, executor))
    }

    fn is_at_limit(&self, kind: NestedKind, root: &ContainerId) -> bool {
        let state = &self.state;
        match kind {
            NestedKind::Detached => {
                let own = state.nested_in(root).filter(|(_, it)| it.kind == kind);
                own.count() >= MAX_NESTED_PER_EXECUTOR
            }
            NestedKind::Session => state.count_nested(kind) >= MAX_SESSIONS,
            NestedKind::Check => state.count_nested(kind) >= MAX_CHECK_SESSIONS,
        }
    }

    pub(crate) fn add_nested(&mut self, id: ContainerId, kind: NestedKind) {
        let is_killed = false;
        let container = NestedContainer { kind, is_killed };
        self.state.nested.insert(id, container);
    }

    fn admit_kill(
        &mut self,
        id: ContainerId,
        signal: i32,
    ) -> Result<ContainerAction, ContainerRefusal> {
        if !self.containers.contains_key(&id) && !self.state.nested.contains_key(&id) {
            return Err(ContainerRefusal::NotFound(id));
        }
        if signal != SIGKILL {
            return Ok(ContainerAction::Signal(id, signal));
        }
        if let Some(nested) = self.state.nested.get_mut(&id) {
            nested.is_killed = true;
        } else if let Some((framework_id, executor_id)) = self.owner_of(&id)
            && let Some(executor) = self.executor_mut(&framework_id, &executor_id)
        {
            tracing::info!(executor = %executor_id, "Killing an executor: a client asked for it");
            // It must get no further tasks.
            executor.phase = ExecutorPhase::Terminating;
        }
        Ok(ContainerAction::Destroy(id))
    }

    /// Repeats a kill that may have reached the containerizer before the launch.
    pub(crate) fn nested_launched(&self, turn: &mut Turn<'_, '_>, id: ContainerId) {
        if self.state.nested.get(&id).is_none_or(|it| it.is_killed) {
            turn.push(Effect::DestroyContainer(id));
        }
    }

    pub(crate) fn nested_ended(&mut self, turn: &mut Turn<'_, '_>, id: &ContainerId) {
        self.state.nested.remove(id);
        self.kill_nested_in(turn, id);
    }

    /// Kills what is left in a container that has ended.
    pub(crate) fn kill_nested_in(&mut self, turn: &mut Turn<'_, '_>, parent: &ContainerId) {
        let left = Vec::from_iter(self.state.nested_in(parent).map(|(id, _)| id.clone()));
        for id in left {
            self.kill_nested(turn, id);
        }
    }

    /// Kills a nested container. It counts towards its limit until it has ended.
    pub(crate) fn kill_nested(&mut self, turn: &mut Turn<'_, '_>, id: ContainerId) {
        if let Some(nested) = self.state.nested.get_mut(&id).filter(|it| !it.is_killed) {
            nested.is_killed = true;
            turn.push(Effect::DestroyContainer(id));
        }
    }
}

#[cfg(test)]
mod tests;
