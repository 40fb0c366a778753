//! A state that was restored from an older export.
//!
//! The cluster then has tasks and volumes that the state doesn't know. They are listed and left alone.
//! A service starts nothing in their place, and stops nothing for their sake, until a user has adopted
//! or ended them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use messages::v1::TaskStatus;
use model::{AgentId, TaskId};

use super::agents::Presence;
use super::updates::has_ended;
use super::{Effect, Scheduler, TaskRef, Turn};
use crate::event::Event;
use crate::plan::Unknown;
use crate::state::{Obstacle, Restored, UnknownVolume, instance_of};
use crate::{Name, Timestamp};

/// Time for which unknown tasks and volumes are looked for, since their agents may be away at first.
const SEARCH_TIME: Duration = Duration::from_secs(24 * 3600);

/// Time after a subscription in which the master reports the tasks. It doesn't say when it is done.
pub(super) const REPORT_TIME: Duration = Duration::from_secs(5);

impl Scheduler {
    /// Asks a new master for all tasks.
    pub(super) fn look_for_unknown(&mut self, turn: &mut Turn<'_, '_>) {
        let Some(restored) = self.state.restored.as_mut().map(Arc::make_mut) else {
            return;
        };
        restored.until.get_or_insert(turn.now + SEARCH_TIME);
        turn.effects.push(Effect::Reconcile(Vec::new()));
        if !restored.tasks.is_empty() {
            let tasks = restored.tasks.iter().map(|(id, agent)| TaskRef {
                task_id: id.clone(),
                agent_id: Some(agent.clone()),
            });
            turn.effects.push(Effect::Reconcile(tasks.collect()));
        }
    }

    /// Records the status of a task that no instance has. Returns whether the task must be left alone.
    pub(super) fn note_unknown_task(
        &mut self,
        status: &TaskStatus,
        turn: &mut Turn<'_, '_>,
    ) -> bool {
        let id = TaskId::from(&status.task_id);
        let Some(restored) = &mut self.state.restored else {
            return false;
        };
        let is_new = restored.is_looking(turn.now) && !restored.given_up.contains(&id);
        match (restored.tasks.contains_key(&id), has_ended(status)) {
            (true, false) => return true,
            (true, true) => {
                self.review_owners(&id, turn.now);
                self.edit_restored(|it| drop(it.tasks.remove(&id)));
            }
            (false, false) if is_new => {
                let agent = status.agent_id.as_ref().map(AgentId::from);
                Arc::make_mut(restored)
                    .tasks
                    .insert(id.clone(), agent.unwrap_or_default());
                self.review_owners(&id, turn.now);
                turn.publish(Event::UnknownTask(id));
            }
            (false, _) => return false,
        }
        true
    }

    /// Has the workloads of an unknown task planned. If it is a later task of a known instance, the next
    /// one gets another ID.
    fn review_owners(&mut self, task: &TaskId, now: Timestamp) {
        let only = Restored {
            tasks: BTreeMap::from([(task.clone(), AgentId::default())]),
            ..Restored::default()
        };
        let names = self.state.workloads.keys();
        let owners = Vec::from_iter(
            names
                .filter(|it| only.tasks_of(it).next().is_some())
                .cloned(),
        );
        for name in owners {
            let Some(workload) = self.edit(&name) else {
                continue;
            };
            workload.restart_rollout_clock(now);
            if let Some((id, launches)) = instance_of(task)
                && let Some(instance) = workload.instances.get_mut(&id).map(Arc::make_mut)
            {
                instance.launches = instance.launches.max(launches);
            }
        }
    }

    /// Records the agents that are away at a restore, and asks for the tasks of those that return.
    pub(super) fn note_absent_agents(&mut self, turn: &mut Turn<'_, '_>) {
        let Some(restored) = self
            .state
            .restored
            .as_ref()
            .filter(|_| self.agents.is_listed.is_some())
        else {
            return;
        };
        let known = &self.agents.known;
        let away = known.values().filter(|it| it.presence == Presence::Away);
        let away = away.map(|it| (it.agent.id.clone(), it.agent.host.clone()));
        let mut absent = restored.absent.clone().unwrap_or_else(|| away.collect());
        let before = absent.len();
        // One that is no longer listed is unreachable, which proves nothing about its tasks.
        absent.retain(|id, _| {
            restored.is_looking(turn.now)
                && known.get(id).is_none_or(|it| it.presence == Presence::Away)
        });
        if restored.absent.as_ref() == Some(&absent) {
            return;
        }
        if absent.len() < before {
            turn.effects.push(Effect::Reconcile(Vec::new()));
            self.await_reports(turn.now);
        }
        self.edit_restored(|it| it.absent = Some(absent));
    }

    /// Has nothing launched until the master has answered a request for all tasks.
    pub(super) fn await_reports(&mut self, now: Timestamp) {
        self.clock.reports_due = Some(now + REPORT_TIME);
        self.has_news = true;
    }

    /// Records the volumes of the listed agents that no instance has. Ends the restore once nothing is
    /// left or expected.
    pub(super) fn note_unknown_volumes(&mut self, now: Timestamp) {
        let Some(restored) = &self.state.restored else {
            return;
        };
        let (known, is_looking) = (self.state.known_volumes(), restored.is_looking(now));
        let present = self.agents.all_active().flat_map(|it| {
            let describe = |one| UnknownVolume::of(one, &it.agent.id, &it.agent.host);
            it.total().filter_map(describe)
        });
        let present = present.filter(|(id, _)| is_looking || restored.volumes.contains_key(id));
        let mut volumes = restored.volumes.clone();
        volumes.retain(|_, it| {
            self.agents
                .active(&it.agent)
                .is_none_or(|it| it.resources.is_none())
        });
        volumes.extend(present.filter(|(id, _)| !known.contains(id)));
        let (has_changed, has_tasks) = (volumes != restored.volumes, !restored.tasks.is_empty());
        if !is_looking && !has_tasks && volumes.is_empty() {
            self.state.restored = None;
        } else if has_changed {
            self.edit_restored(|it| it.volumes = volumes);
        }
    }

    pub(super) fn edit_restored(&mut self, change: impl FnOnce(&mut Restored)) {
        if let Some(restored) = &mut self.state.restored {
            change(Arc::make_mut(restored));
            self.has_news = true;
        }
    }

    fn restored_for(&self, name: &Name) -> Option<&Restored> {
        let restored = self.state.restored.as_deref();
        restored.filter(|it| !it.abandoned.contains(name))
    }

    /// Returns the facts about the unknown tasks and volumes that may be a workload's.
    pub(super) fn unknown_for(&self, name: &Name, now: Timestamp) -> Unknown<'_> {
        let restored = self.restored_for(name);
        let resumed = self.clock.resumed.filter(|_| self.is_subscribed);
        let first_due = resumed.map(|time| time + REPORT_TIME);
        let is_early =
            restored.is_some_and(|it| it.is_looking(now)) && first_due.is_none_or(|it| now < it);
        let due = first_due.filter(|_| is_early).max(self.clock.reports_due);
        Unknown {
            restored,
            is_early,
            reports_due: due.filter(|it| *it > now),
            has_agents: self.agents.is_listed.is_some(),
        }
    }

    /// Lets a service go on beside unknown tasks and volumes. Returns whether it has waited for any.
    pub(super) fn abandon_unknown(&mut self, name: &Name) -> bool {
        let Some((workload, restored)) =
            self.state.workloads.get(name).zip(self.restored_for(name))
        else {
            return false;
        };
        let waits = match &workload.obstacle {
            Some(Obstacle::UnknownTask(_) | Obstacle::UnknownVolume(_)) => true,
            Some(Obstacle::AgentAway(host)) => {
                restored.absent_hosts().any(|it| it == host)
                    && workload.instances.values().all(|it| it.agent.host != *host)
            }
            _ => false,
        };
        if waits {
            self.edit_restored(|it| _ = it.abandoned.insert(name.clone()));
        }
        waits
    }
}
