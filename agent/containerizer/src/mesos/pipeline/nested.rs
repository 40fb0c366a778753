//! The stages for containers that run in another one: nested containers, such as the tasks of a group, and sessions.
//!
//! Such a container can have fewer privileges than its parent, but never more, since a task can ask its agent for one.

use std::path::PathBuf;
use std::sync::Arc;

use model::validation::container::shares_cgroups;

use super::{Pipeline, earlier};
use crate::container::{Container, Kind};
use crate::containerizer::LaunchError;
use crate::isolator::{IsolatorError, linux_info};
use crate::process::ProcessId;
use crate::records::Confinement;
use crate::{isolators, process_table, sandbox, session, user};

impl Pipeline {
    fn parent(&self) -> Result<Arc<Container>, LaunchError> {
        earlier(self.container.parent.clone())
    }

    pub(super) fn check_nested(&mut self) -> Result<(), LaunchError> {
        let (parent, config) = (self.parent()?, &mut self.config);
        let sandbox = config.directory.display().to_string();
        config.environment.push(("MESOS_SANDBOX".into(), sandbox));
        self.links = isolators::take_links(&self.shared.isolators, &parent, config);
        self.check()
    }

    pub(super) fn provision_nested(&mut self) -> Result<(), LaunchError> {
        self.find_parent()?;
        let (container, config) = (&self.container, &self.config);
        // Only the children of a top-level container can have limits, and only if they name resources.
        let has_own_limits = !shares_cgroups(config.container_info.as_ref())
            && container.id.parent() == Some(container.id.root())
            && !config.resources.requests.is_empty();
        // Before the sandbox, so that the next agent removes it if this one dies before the start.
        container.record.change(|record| {
            (record.is_supervised, record.has_own_limits) = (true, has_own_limits);
        })?;
        // Before the mounts of its image are chosen, which show these cgroups.
        if let Some(cgroups) = self.shared.processes.cgroups().filter(|_| has_own_limits) {
            cgroups.separate(&container.id)?;
        }
        let (root, owner) = (&container.root_sandbox, self.owner.as_ref());
        self.output = Some(sandbox::create_nested(root, &container.directory, owner)?);
        let ancestors = std::iter::successors(container.parent.as_ref(), |it| it.parent.as_ref());
        for (ancestor, user) in ancestors.filter_map(|it| Some((it, owner?))) {
            let opened = ancestor.open_sandbox();
            if let Err(error) = opened.and_then(|it| sandbox::allow_traversal(&it, user.uid)) {
                tracing::warn!(container = %container.id, %error, "its user can't follow the path of its sandbox");
            }
        }
        for link in &self.links {
            link.create(container)?;
        }
        let created = self.shared.exits.create(&container.id);
        self.info.status_file = Some(created.map_err(|error| {
            LaunchError::Start(format!(
                "cannot create the file for the exit status: {error}"
            ))
        })?);
        self.find_sandbox()
    }

    pub(super) fn provision_session(&mut self) -> Result<(), LaunchError> {
        let pid = self.find_parent()?.pid;
        // Variables such as LD_PRELOAD must not reach another user. The sandbox's owner is checked, too,
        // since a setuid process keeps the environment of its caller.
        let paths = [
            &PathBuf::from(format!("/proc/{pid}")),
            &self.container.directory,
        ];
        if paths
            .iter()
            .all(|path| user::owns(self.owner.as_ref(), path))
        {
            let inherited = process_table::environment(pid);
            let own = std::mem::replace(&mut self.config.environment, inherited);
            self.config.environment.extend(own);
            self.set_command()?;
        }
        self.info.folder = self.parent()?.task_folder().unwrap_or_default();
        self.find_sandbox()
    }

    /// Finds the process whose namespaces the helper will join. Returns the process of the parent's command.
    fn find_parent(&mut self) -> Result<ProcessId, LaunchError> {
        let parent = self.parent()?;
        let missing = || LaunchError::NoParent(parent.id.clone());
        let process = parent.inner_process().ok_or_else(missing)?;
        let mut joined = process;
        // The task of an image may be process 1 of a namespace below that of its executor.
        if parent.kind == Kind::Plain && parent.record.get().images.inside.is_some() {
            joined = process_table::inner_process(process).map_err(|_| missing())?;
        }
        (self.info.joins, self.info.joined_start) = (Some(joined.pid), Some(joined.start));
        Ok(process)
    }

    pub(super) async fn join_namespaces(&mut self) -> Result<(), LaunchError> {
        let inherited = self.parent()?.record.get().confinement.clone();
        self.inherit(inherited)?;
        session::give_terminal(self.input.as_ref(), &self.info).map_err(|error| {
            LaunchError::Start(format!("cannot change the owner of the terminal: {error}"))
        })?;
        self.start_helper().await
    }

    /// Adds the restrictions of the parent to the container's own, or refuses a request for more than they allow.
    fn inherit(&mut self, parent: Confinement) -> Result<(), IsolatorError> {
        let info = &mut self.info;
        // Their isolator has kept own ones within those of the parent.
        info.capabilities = info.capabilities.or(parent.capabilities);
        info.no_new_privileges |= parent.no_new_privileges;
        let seccomp = linux_info(&self.config).and_then(|it| it.seccomp.as_ref());
        if !parent.system_calls.is_empty() {
            if seccomp.is_some_and(|it| it.unconfined()) {
                return Err(IsolatorError::Nested("linux_info.seccomp.unconfined"));
            }
            let own = std::mem::replace(&mut info.system_calls, parent.system_calls);
            // The kernel allows a call only if all filters do.
            if seccomp.is_some_and(|it| it.profile_name.is_some()) && own != info.system_calls {
                info.system_calls.extend(own);
            }
        }
        let open_files = self.shared.open_files;
        self.rlimits = isolators::nest_rlimits(parent.rlimits, self.rlimits.take(), open_files)?;
        Ok(())
    }

    pub(super) async fn limit(&self) -> Result<(), LaunchError> {
        let resources = self.container.resources();
        for isolator in self.shared.limiting_isolators(&self.container) {
            isolator.update(&self.container, &resources).await?;
        }
        Ok(())
    }

    /// Forgets a nested container whose launch has failed.
    pub(super) fn undo_nested(&self) {
        if self.container.kind == Kind::Nested {
            self.shared.exits.remove(&self.container.id);
        }
    }
}
