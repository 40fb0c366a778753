//! The end of a batch: plans the workloads that its changes affect, and asks the master for what the plans need.

use std::collections::BTreeSet;
use std::mem;
use std::time::Duration;

use model::Role;
use runtime_core::Env;

use super::handle::claims::Claimer;
use super::handle::{
    claims, deployment_runs, deployments, images, plans, proxies, rebalancing, recall,
    reconciliation, restore, rollouts, runs, used_ports, volumes,
};
use super::needs::Needs;
use super::situation::fit::Fit;
use super::{Changed, Clock, Effect, Input, Scheduler, Timer, Turn, situation};
use crate::plan::{Progress, Wait, plan};
use crate::{Name, Timestamp};

impl Scheduler {
    pub(super) fn end_batch(&mut self, turn: &mut Turn<'_, '_>) {
        if self.session.is_subscribed() {
            self.recovery.send(&self.store, turn);
        }
        self.network_handler().review_unknown();
        self.review_copies(turn);
        self.plan_changed(turn);
        // The plans may have removed a volume that stood in the way of an unknown copy.
        self.review_copies(turn);
        self.review_images(turn);
        self.plan_changed(turn);
        proxies::narrow_inherited_routes(&self.store, &self.session, &mut self.ports, turn.now);
        proxies::update_service(&mut self.store, &self.settings, &self.ports, turn);
        self.plan_changed(turn);
        self.images.send(turn);
        let routing = self.ports.take_routing(&self.store);
        turn.effects.extend(routing.map(Effect::Route));
        if let Some(framework) = &self.store.framework_id {
            let subnet = self.settings.config().network_subnet;
            self.routers.send(framework, subnet, turn);
        }
        let of_moves = claims::for_moves(&self.store, &self.settings);
        self.claims.set_moves(of_moves);
        turn.effects
            .extend(self.claims.take_unsent().map(Effect::Claim));
        if self.session.is_subscribed() {
            if self.needs().agent_list(&self.plan_queue) {
                self.agents.request_list(turn);
            } else {
                if self.agents.end_survey(turn.now) {
                    // Without the list, any agent may answer again.
                    self.descriptions.send(&mut self.store, &self.agents, turn);
                }
                if self.needs().survey() {
                    self.agents.request_survey(turn);
                }
            }
            let (needs_all, idle_roles) = (self.needs().all_offers(), self.idle_roles());
            let call = self.launch_queue.request_offers(needs_all, idle_roles);
            if let Some(Effect::Revive) = call {
                restore::check_before_offers(
                    &self.store,
                    &mut self.session,
                    &self.launch_queue,
                    turn,
                );
            }
            turn.effects.extend(call);
        }
    }

    fn review_copies(&mut self, turn: &mut Turn<'_, '_>) {
        self.description_handler().take_own_copies(turn);
        if self.session.is_subscribed() {
            self.descriptions.send(&mut self.store, &self.agents, turn);
        }
    }

    /// Plans in rounds until nothing changes. Carrying out a plan and ending a deployment are changes, too.
    pub(super) fn plan_changed(&mut self, turn: &mut Turn<'_, '_>) {
        let mut touched = BTreeSet::new();
        self.recovery.publish(&self.store, turn);
        recall::take_over_runs(&mut self.store, &mut self.recovery, turn);
        loop {
            volumes::discard_unused(&mut self.store, &mut self.volumes, turn.now);
            self.propagate_changes();
            let due = self.plan_queue.take_due();
            // A network's list follows the settled plans of all its members.
            if due.is_empty() && self.network_handler().update_stale(turn.now) {
                continue;
            }
            if due.is_empty() && touched.is_empty() {
                return;
            }
            // A deployment may have thousands of services, so it is looked at only when their plans have settled.
            if due.is_empty() {
                for id in mem::take(&mut touched) {
                    deployments::advance(&mut self.store, &id, turn);
                }
            }
            for name in due {
                self.plan_workload(&name, turn);
                let workload = self.store.workloads.get(&name);
                touched.extend(workload.and_then(|it| it.deployment.clone()));
            }
        }
    }

    fn propagate_changes(&mut self) {
        let changes = [
            self.store.take_changes(),
            self.settings.take_changes(),
            self.session.take_changes(),
            self.agents.take_changes(),
            self.failures.take_changes(),
            self.volumes.take_changes(),
            self.descriptions.take_changes(),
            self.recovery.take_changes(),
            self.images.take_changes(),
            self.ports.take_changes(),
            self.routers.take_changes(),
        ];
        for changed in changes.into_iter().flatten() {
            changed.queue_plans(&mut self.plan_queue, &self.store, &self.ports);
            if changed.revives_offers(&self.launch_queue, &self.store, &self.ports) {
                self.launch_queue.revive();
            }
            match changed {
                Changed::Address(address) => self.ports.stop_keeping(address),
                Changed::TaskEnded(name, _, agent) => {
                    self.launch_queue.keep_place(&self.store, name, agent)
                }
                _ => {}
            }
        }
    }

    /// Brings a workload up to date, makes its plan, and gives each part its share of the plan.
    fn plan_workload(&mut self, name: &Name, turn: &mut Turn<'_, '_>) {
        let (store, session) = (&mut self.store, &self.session);
        // These steps change the workload, and so come before its plan, which only reads it.
        runs::advance(store, &self.agents, name, turn);
        deployment_runs::cancel_unwanted(store, name, turn);
        volumes::discard_wiped(store, name, turn.now);
        images::release_files(store, &mut self.images, name);
        // A run that is added before the agents have answered may get the number of a lost one.
        let may_add_runs = !self.recovery.state(store).is_asking();
        let mut wait = rollouts::start_unless_waiting(store, name, may_add_runs, turn.now);
        if let Some(Wait::Image(progress)) = &mut wait {
            self.images.progress(name).clone_into(progress);
        }
        rebalancing::advance(store, &self.settings, &self.agents, name, turn.now);
        used_ports::assign(store, &self.ports, name);
        let Some(workload) = &store.workloads.get(name).cloned() else {
            return;
        };

        let fit = Fit::new(
            workload,
            self.settings.role_of(store, name),
            store,
            &self.agents,
        );
        let facts = situation::gather(
            &fit,
            store,
            (session, &self.recovery),
            &self.settings,
            (&self.ports, &self.routers, &self.descriptions),
            wait,
            turn.now,
        );
        let plan = plan(workload, &facts);
        self.plan_queue.watch(workload, facts.wait.as_ref(), &plan);

        plans::carry_out(store, workload, &plan, turn);
        let list_needed_from = plans::show(store, &fit, &plan, turn.now);
        let claimer = Claimer {
            now: turn.now,
            fit: &fit,
            store,
            ports: &self.ports,
            routers: &self.routers,
            failures: &self.failures,
        };
        let claim_due = claimer.update(&mut self.claims, &plan);
        claims::clear_ended(store, &self.claims, name);
        if let Some(time) = list_needed_from {
            self.agents.require_list_from(time);
        }
        if let Progress::Failed(reason) = &plan.progress {
            self.deployer().fail_version(workload, reason.clone(), turn);
        }
        let next_call = reconciliation::repeat_calls(&mut self.store, &self.session, name, turn);
        let next_record = plans::record_uptime(&mut self.store, &self.session, &plan, turn.now);
        let wake = plan
            .wake
            .into_iter()
            .chain(next_call)
            .chain(claim_due)
            .chain(next_record)
            .min();
        turn.timers.set(Timer::Plan(name.clone()), wake);
        self.launch_queue.set(name, &plan);
        self.routers.set_plan(name, &plan);
        self.ports
            .set_routes(name, plan.routes, &plan.internal_ports);
        self.volumes.index(workload);
        if workload.is_proxy() {
            proxies::record_running(&self.store, &self.agents, &mut self.ports, turn.now);
        }
        plans::drop_if_terminated(&mut self.store, &mut self.plan_queue, name, turn);
    }

    /// Returns the roles that need no offers although others do. The master would otherwise offer
    /// each agent to one idle role after the other.
    pub fn idle_roles(&self) -> BTreeSet<Role> {
        self.needs().idle_roles(&self.launch_queue, &self.settings)
    }

    fn needs(&self) -> Needs<'_> {
        Needs {
            store: &self.store,
            agents: &self.agents,
            volumes: &self.volumes,
            descriptions: &self.descriptions,
            recovery: &self.recovery,
        }
    }

    /// Plans all workloads again on a copy, right after a tick at `now`. Tests use this to find a change that has not
    /// reached a plan that depends on it.
    ///
    /// # Errors
    ///
    /// Describes the first difference that the new plans make.
    pub fn audit_plans(&self, now: Timestamp) -> Result<(), String> {
        let (mut copy, mut effects, mut random) = (self.clone(), Vec::new(), || 0);
        copy.clock = Clock::default();
        copy.plan_queue.add(self.store.workloads.keys());
        let mut env = Env::new(Duration::ZERO, now.since(Timestamp(0)).into(), &mut random);
        copy.handle(Input::Tick, &mut env, &mut effects);
        let (old, new) = (
            (self.state(), &self.launch_queue),
            (copy.state(), &copy.launch_queue),
        );
        if !effects.is_empty() {
            Err(format!("further effects: {effects:?}"))
        } else if old != new {
            let (old, new) = (format!("{old:#?}"), format!("{new:#?}"));
            let pairs = old.split_whitespace().zip(new.split_whitespace());
            let rest = pairs.skip_while(|(old, new)| old == new);
            let (old, new): (String, String) = rest.take(20).unzip();
            Err(format!("another state: {old} became {new}"))
        } else if copy.next_tick() < self.next_tick() {
            Err(format!("an earlier timer: {:?}", copy.timers.first()))
        } else {
            Ok(())
        }
    }
}
