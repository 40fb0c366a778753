//! The requests of users, except changes of definitions.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use super::deploy::invalid;
use super::drains::DrainCause;
use super::{Scheduler, Turn};
use crate::Name;
use crate::plan::runs::MAX_ACTIVE_RUNS;
use crate::request::{Accepted, AfterKill, Answer, Change, Refusal, Request};
use crate::state::{Goal, Instance, Phase, RunResult, Secret, SecretValue, Workload};

/// Maximum size of a secret, and of the arguments or the variables of a run. Linux limits a variable to 128 kB.
const MAX_VALUE_BYTES: usize = 64 << 10;

/// Maximum number of secrets.
const MAX_SECRETS: usize = 10_000;

impl Scheduler {
    pub(super) fn request(&mut self, request: Request, turn: &mut Turn<'_, '_>) -> Answer {
        let mut run = None;
        match request {
            Request::Deploy {
                changes,
                force,
                dry_run,
            } => return self.deploy(changes, force, dry_run, turn),
            Request::CancelDeployment { id, revert } => {
                return self.cancel_deployment(&id, revert, turn);
            }
            Request::Kill { ids, then, force } => return self.kill(&ids, then, force, turn),
            Request::Evacuate(agent) => self.evacuate(&agent, turn.now),
            Request::EndEvacuation(agent) => self.end_drain(&agent, DrainCause::Request),
            Request::Adopt(name, adoption) => self.adopt_unknown(&name, adoption, turn)?,
            Request::Abandon(name) if self.abandon_unknown(&name) => {}
            Request::Abandon(name) => self.abandon_waiting(&name, turn)?,
            Request::DestroyVolume(id) => self.destroy_volume(&id, turn)?,
            Request::Promote(name) => return self.promote(&name, turn),
            Request::ResetDelay(name) => self.reset_delay(&name)?,
            Request::Trigger {
                name,
                arguments,
                env,
            } => run = Some(self.trigger(&name, arguments, env, turn)?),
            Request::MarkSuccess(name) => {
                let number = self.trigger(&name, None, BTreeMap::new(), turn)?;
                self.end_run(&name, number, RunResult::Succeeded, turn);
            }
            Request::KillRuns(name) => self.kill_runs(&name, turn)?,
            Request::PutSecret(name, value) => self.put_secret(name, value, turn)?,
            Request::RemoveSecret(name) => self.remove_secret(name)?,
        }
        Ok(Accepted {
            version: self.state.version,
            deployment: None,
            run,
        })
    }

    fn kill(
        &mut self,
        ids: &[String],
        then: AfterKill,
        force: bool,
        turn: &mut Turn<'_, '_>,
    ) -> Answer {
        let mut victims = BTreeMap::new();
        for id in ids {
            let (workload, instance) = self
                .find_instance(id)
                .ok_or_else(|| Refusal::UnknownTask(id.clone()))?;
            victims.insert(instance.id.clone(), (workload, instance));
        }
        let mut accepted = Accepted {
            version: self.state.version,
            ..Accepted::default()
        };
        if then == AfterKill::Scale {
            let mut counts = BTreeMap::new();
            for (workload, instance) in victims.values() {
                let count = counts
                    .entry(workload.name.clone())
                    .or_insert_with(|| workload.count());
                *count = count.saturating_sub(u32::from(instance.goal == Goal::Run));
            }
            let changes = counts
                .into_iter()
                .map(|(name, count)| Change::Scale(name, count));
            accepted = self.deploy(changes.collect(), force, false, turn)?;
        }
        for (workload, instance) in victims.into_values() {
            if then == AfterKill::Scale
                && instance.keeps_volumes()
                && let Some(edited) = self.edit(&workload.name)
                && !edited.spares.contains(&instance.id)
            {
                edited.spares.push(instance.id.clone());
            }
            let goal = if then == AfterKill::Wipe {
                Goal::Wipe
            } else {
                Goal::Stop
            };
            if then == AfterKill::Wipe && instance.phase == Phase::Unreachable {
                // This is how Marathon's users give up an instance whose agent will not return.
                let wiped = Instance {
                    goal,
                    ..Instance::clone(&instance)
                };
                self.give_up(&workload, &wiped, turn);
            } else {
                self.stop(&workload, &instance, goal, Duration::ZERO, turn);
            }
        }
        Ok(accepted)
    }

    /// Finds an instance by its own ID or by that of its latest task.
    pub(crate) fn find_instance(&self, id: &str) -> Option<(Arc<Workload>, Arc<Instance>)> {
        let own = id.rsplit_once("._app.").map_or(id, |(own, _)| own);
        let within = |workload: &Arc<Workload>| {
            let instance = workload
                .instances
                .get(own)
                .filter(|it| own == id || it.task_id.as_str() == id)?;
            Some((Arc::clone(workload), Arc::clone(instance)))
        };
        self.find_task(&id.into())
            .or_else(|| self.state.workloads.values().find_map(within))
    }

    fn reset_delay(&mut self, name: &Name) -> Result<(), Refusal> {
        self.service(name)?;
        if let Some(workload) = self.edit(name) {
            workload.delay = None;
        }
        Ok(())
    }

    pub(super) fn job(&mut self, name: &Name) -> Result<&mut Workload, Refusal> {
        let unknown = || Refusal::UnknownWorkload(name.clone());
        self.existing(name)?.spec().job().ok_or_else(unknown)?;
        self.edit(name).ok_or_else(unknown)
    }

    fn trigger(
        &mut self,
        name: &Name,
        arguments: Option<String>,
        env: BTreeMap<String, String>,
        turn: &Turn<'_, '_>,
    ) -> Result<u64, Refusal> {
        if arguments
            .as_ref()
            .is_some_and(|it| it.len() > MAX_VALUE_BYTES)
        {
            return Err(invalid(
                name,
                "arguments",
                format!("must be at most {MAX_VALUE_BYTES} bytes"),
            ));
        }
        check_variables(name, &env)?;
        let runs = &mut self.job(name)?.runs;
        if runs.active.len() >= MAX_ACTIVE_RUNS {
            return Err(Refusal::Limit(format!(
                "'{name}' has {MAX_ACTIVE_RUNS} unfinished runs already"
            )));
        }
        let number = runs.add(turn.now, arguments.filter(|it| !it.is_empty()));
        if let Some(run) = runs.active.last_mut() {
            run.env = env;
        }
        Ok(number)
    }

    fn kill_runs(&mut self, name: &Name, turn: &mut Turn<'_, '_>) -> Result<(), Refusal> {
        let workload = self.job(name)?.clone();
        for run in &workload.runs.active {
            match workload.tasks().find(|it| it.run == Some(run.number)) {
                Some(attempt) => self.stop(&workload, attempt, Goal::Stop, Duration::ZERO, turn),
                None => self.end_run(name, run.number, RunResult::Killed, turn),
            }
        }
        Ok(())
    }

    /// Ends a run that has no attempt in progress.
    fn end_run(&mut self, name: &Name, number: u64, result: RunResult, turn: &mut Turn<'_, '_>) {
        if let Some(run) = self
            .edit(name)
            .and_then(|it| it.runs.finish(number, None, result, turn.now))
        {
            self.run_ended(name, run, turn);
        }
    }

    fn put_secret(
        &mut self,
        name: Name,
        value: SecretValue,
        turn: &Turn<'_, '_>,
    ) -> Result<(), Refusal> {
        self.protect_proxy(&name)?;
        let secrets = &mut self.state.secrets;
        if let Some(reason) = &self.config.refuse_secrets {
            return Err(Refusal::Limit(reason.clone()));
        }
        if value.0.len() > MAX_VALUE_BYTES {
            return Err(invalid(
                &name,
                "value",
                format!("must be at most {MAX_VALUE_BYTES} bytes"),
            ));
        }
        if secrets.len() >= MAX_SECRETS && !secrets.contains_key(&name) {
            return Err(Refusal::Limit(format!(
                "a scheduler holds at most {MAX_SECRETS} secrets"
            )));
        }
        secrets.insert(
            name,
            Secret {
                value,
                changed: turn.now,
            },
        );
        Ok(())
    }

    fn remove_secret(&mut self, secret: Name) -> Result<(), Refusal> {
        // A deployment may still launch an earlier version, or return to it.
        let uses = |workload: &&Arc<Workload>| {
            let all = workload.revisions.values().filter(|it| {
                let is_wanted = **it == workload.current || Some(*it) == workload.target();
                workload.deployment.is_some() || is_wanted
            });
            !workload.is_removed
                && all
                    .flat_map(|it| it.spec.task.secrets())
                    .any(|it| *it == secret)
        };
        if let Some(user) = self
            .state
            .workloads
            .values()
            .find(uses)
            .map(|it| it.name.clone())
        {
            return Err(Refusal::SecretInUse { secret, user });
        }
        self.state
            .secrets
            .remove(&secret)
            .map(drop)
            .ok_or(Refusal::UnknownSecret(secret))
    }
}

/// Checks the variables of a run.
fn check_variables(job: &Name, env: &BTreeMap<String, String>) -> Result<(), Refusal> {
    let mut bytes = 0;
    for (name, value) in env {
        if name.is_empty() || name.contains(['=', '\0']) || value.contains('\0') {
            let message = format!("{name:?} needs a name without '=', and no zero byte");
            return Err(invalid(job, "env", message));
        }
        bytes += name.len() + value.len();
    }
    match bytes > MAX_VALUE_BYTES {
        true => Err(invalid(
            job,
            "env",
            format!("must be at most {MAX_VALUE_BYTES} bytes"),
        )),
        false => Ok(()),
    }
}
