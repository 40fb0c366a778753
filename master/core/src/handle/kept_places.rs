//! The first refusal: keeps the place of a task that has ended, and room on an agent that joins, until the framework has
//! had the time to launch there or to make a claim.

use std::mem;
use std::time::Duration;

use model::claims::is_claimable;
use model::{AgentId, FrameworkId, Resources, Role, TaskId};

use crate::allocator::Earmark;
use crate::claims::{Hold, Purpose, keeps_places};
use crate::input::Timer;
use crate::master::Master;
use crate::turn::Turn;

/// Time for which a task's place is kept after its framework has acknowledged the end.
const PLACE_TIME: Duration = Duration::from_secs(4);

/// Maximum time to wait for that acknowledgement. It covers a failover of the framework.
const ACKNOWLEDGEMENT_TIMEOUT: Duration = Duration::from_secs(60);

/// Maximum time for which room waits for a framework that has not subscribed with a new master yet.
const SUBSCRIPTION_TIMEOUT: Duration = Duration::from_secs(10);

/// Time for which room is kept on an agent that has joined.
const NEW_AGENT_TIME: Duration = Duration::from_secs(15);

const SWEEP_INTERVAL: Duration = Duration::from_secs(1);

impl Master {
    /// Keeps the resources of a task, if its framework asks for that. Call it before they are freed.
    pub(super) fn keep_place(
        &mut self,
        turn: &mut Turn<'_, '_>,
        (id, task): (&FrameworkId, &TaskId),
        agent: &AgentId,
        resources: &Resources,
    ) {
        if let Some(framework) = self.frameworks.get(id)
            && keeps_places(framework.info())
            && let Some(role) = resources.iter().find_map(|it| it.allocation())
            && self.may_claim(framework, role).is_ok()
            && self.agents.get(agent).is_some()
        {
            let amounts = resources.filter(|it| is_claimable(it, role)).quantities();
            let earmark = Earmark {
                framework_id: id.clone(),
                role: role.clone(),
                amounts,
                is_urgent: true,
                is_quota_only: false,
            };
            self.keep(turn, agent, earmark, Some(task.clone()), PLACE_TIME);
        }
    }

    /// Keeps what frameworks need on each agent, unless they run there already. Call it before the agent is offered.
    pub(super) fn keep_room_on_new_agent(&mut self, turn: &mut Turn<'_, '_>, id: &AgentId) {
        let Some(agent) = self.agents.get(id).filter(|it| it.is_active()) else {
            return;
        };
        let is_served = |framework| {
            agent.used().contains_key(framework)
                || self
                    .holds
                    .on(id)
                    .iter()
                    .any(|it| it.earmark.framework_id == *framework)
        };
        let earmarks: Vec<_> = (self.claimants.iter())
            .filter(|(framework, it)| !it.per_new_agent.is_empty() && !is_served(*framework))
            .map(|(framework, it)| Earmark {
                framework_id: framework.clone(),
                role: Role::any(),
                amounts: it.per_new_agent.clone(),
                is_urgent: true,
                is_quota_only: false,
            })
            .collect();
        for earmark in earmarks {
            self.keep(turn, id, earmark, None, NEW_AGENT_TIME);
        }
    }

    /// Keeps the free room of an agent that returns after a failover. The earlier master may have held it for a task.
    pub(super) fn keep_room_after_failover(&mut self, turn: &mut Turn<'_, '_>, id: &AgentId) {
        let mut claimants = self
            .claimants
            .keys()
            .filter_map(|it| self.frameworks.get(it));
        let keeper = claimants.find(|it| {
            keeps_places(it.info())
                && it
                    .roles()
                    .iter()
                    .any(|role| self.may_claim(it, role).is_ok())
        });
        if let Some((framework, agent)) = keeper.zip(self.agents.get(id)) {
            let (role, free) = (
                Role::any(),
                agent.total() - &agent.total_used().unallocated(),
            );
            let earmark = Earmark {
                framework_id: framework.id().clone(),
                amounts: free.filter(|it| is_claimable(it, &role)).quantities(),
                role,
                is_urgent: true,
                is_quota_only: false,
            };
            self.keep(turn, id, earmark, None, PLACE_TIME);
        }
    }

    fn keep(
        &mut self,
        turn: &mut Turn<'_, '_>,
        agent: &AgentId,
        earmark: Earmark,
        task: Option<TaskId>,
        time: Duration,
    ) {
        let (since, until) = (turn.env.now, turn.env.now + time);
        let purpose = Purpose::Place { task, until };
        self.holds.add(
            turn,
            agent,
            Hold {
                earmark,
                purpose,
                since,
            },
        );
        if !mem::replace(&mut self.sweeps.of_places, true) {
            turn.set_timer(Timer::KeptPlaces, SWEEP_INTERVAL);
        }
    }

    /// Frees the places whose time is up.
    pub(crate) fn sweep_places(&mut self, turn: &mut Turn<'_, '_>) {
        let (now, mut has_more) = (turn.env.now, false);
        self.holds.retain(turn, |hold| {
            let Purpose::Place { task, until } = &mut hold.purpose else {
                return true;
            };
            let framework = self.frameworks.get(&hold.earmark.framework_id);
            let is_unacknowledged = framework
                .zip(task.as_ref())
                .is_some_and(|(it, task)| it.task(task).is_some());
            let is_expected = framework.is_some_and(|it| it.is_recovered())
                && now < hold.since + SUBSCRIPTION_TIMEOUT;
            if is_expected || (is_unacknowledged && now < hold.since + ACKNOWLEDGEMENT_TIMEOUT) {
                *until = now + SWEEP_INTERVAL + PLACE_TIME;
            }
            has_more |= now < *until;
            now < *until
        });
        self.sweeps.of_places = has_more;
        if has_more {
            turn.set_timer(Timer::KeptPlaces, SWEEP_INTERVAL);
        }
    }
}
