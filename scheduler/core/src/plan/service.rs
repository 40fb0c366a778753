//! The plan of a service: scaling, rollouts, drains, health and unreachable agents.
//!
//! The planner first finds the *members*, the instances that are meant to run. Then it stops
//! members for one of three reasons, each with a rule of its own:
//!
//! | reason | rule |
//! | --- | --- |
//! | surplus | the user has asked for fewer |
//! | unhealthy | it has reached its check's limit. One at a time if most instances fail |
//! | outdated | enough others stay available, and its successor can fit |
//!
//! An instance that has finished is no member, and one instance less is wanted for it.
//!
//! A surplus or outdated member also stays while it is the last one that some proxy or router knows.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use super::members::{Member, Standing};
use super::routes::Routes;
use super::{Launch, Plan, Progress, REBOOT_TIMEOUT, Situation, StopReason, Successor, stop_order};
use crate::spec::{Count, HostPort, Restart, Service};
use crate::state::{Goal, Instance, Obstacle, Phase, Revision, Workload};
use crate::{InstanceId, Timestamp};

/// Time for which the replacement of an unhealthy instance may wait for room before the next
/// unhealthy one is stopped.
const REPLACEMENT_TIMEOUT: Duration = Duration::from_secs(300);

/// Time for which scaling down waits for an unavailable instance without which the rest would be badly spread.
const DOUBT_TIMEOUT: Duration = Duration::from_secs(20);

/// `rollout_started` is the time when a deployment began to roll the target out, while it does.
pub(super) fn plan(
    workload: &Workload,
    target: &Arc<Revision>,
    service: &Service,
    rollout_started: Option<Timestamp>,
    situation: &Situation<'_>,
    routes: &mut Routes<'_>,
) -> Plan {
    let wanted = match service.count {
        Count::Fixed(count) => Some(count),
        Count::PerAgent => situation.agents,
    };
    let mut plan = Plan {
        wanted: wanted.unwrap_or(0),
        revision: Some(Arc::clone(target)),
        watches_cluster: service.count == Count::PerAgent,
        ..Plan::default()
    };
    let Some(wanted) = wanted else {
        // The routes still change when an instance becomes available.
        for proven in workload.tasks().filter_map(|it| workload.proven_at(it)) {
            plan.has_come(proven, situation.now);
        }
        return plan;
    };
    let mut planner = Planner {
        workload,
        target,
        service,
        situation,
        wanted: wanted as usize,
        knows_all_tasks: !situation.unknown.concerns(workload),
        members: Vec::new(),
        ending: Vec::new(),
        routes,
        held_by: None,
        plan,
    };
    let min_available = if target.spec.task.has_persistent_volumes() {
        planner.fill_in_place()
    } else {
        planner.fill_side_by_side()
    };
    planner.plan.has_started = planner.has_started();
    planner.stop_unhealthy();
    if planner.is_confirmed() {
        // An instance that has failed for good lowers the wanted number, but must not end the one that it should replace.
        let awaits_revert = target.spec.starts_first()
            && rollout_started.is_some()
            && workload.has_failed_instance(target.config);
        if !awaits_revert {
            planner.stop_outdated(min_available);
        }
        planner.plan.progress = planner.progress(rollout_started);
    }
    if let Some(obstacle) = planner.obstacle() {
        planner.plan.obstacle = Some(obstacle);
    }
    planner.await_reboot();
    planner.plan
}

struct Planner<'a, 'r> {
    workload: &'a Workload,
    target: &'a Revision,
    service: &'a Service,
    situation: &'a Situation<'a>,
    /// The number of instances that should run. It leaves out the finished ones, once those are counted.
    wanted: usize,
    /// Whether no unknown task may have replaced an instance.
    knows_all_tasks: bool,
    members: Vec<Member<'a>>,
    /// The instances whose tasks are meant to end.
    ending: Vec<&'a Instance>,
    routes: &'a mut Routes<'r>,
    /// The reason why an instance stays that should go, such as a proxy that still needs it.
    held_by: Option<Obstacle>,
    plan: Plan,
}

impl<'a> Planner<'a, '_> {
    /// Finds the members, surplus and launches of a service without persistent volumes, whose new
    /// instances can start beside the old. Returns how many must stay available.
    fn fill_side_by_side(&mut self) -> usize {
        let mut served = BTreeSet::new();
        for instance in self.workload.tasks() {
            if is_ending(instance) {
                self.await_end(instance);
            } else if !self.is_written_off(instance) {
                // An adoption can leave two instances on one agent.
                let must_leave = self.reason_to_replace(instance).is_some()
                    || (self.service.count == Count::PerAgent
                        && !served.insert(&instance.agent.id));
                let member = self.member(instance, must_leave);
                self.members.push(member);
            }
        }
        // A finished instance may be the replacement of an unreachable one, which a new leader has yet to write off.
        let displaces =
            |member: &&Member<'_>| member.is_current && member.instance.phase != Phase::Unreachable;
        let current = self.members.iter().filter(displaces).count();
        self.count_finished(|_| true, self.wanted.saturating_sub(current));
        let is_rollout = |instance: &Instance| instance.config != self.target.config;
        let (min_available, max_total) =
            if self.service.is_singleton() || self.workload.tasks().any(is_rollout) {
                self.capacity()
            } else {
                (self.wanted, usize::MAX)
            };
        let (mut current, outdated): (Vec<_>, _) =
            self.members.drain(..).partition(|it| it.is_current);
        self.members = outdated;
        let room = max_total.saturating_sub(self.members.len() + current.len() + self.ending.len());
        let missing = self.wanted.saturating_sub(current.len());
        self.plan.launch = vec![Launch::New; missing.min(room)];
        for member in self.take_surplus(&mut current) {
            self.retire(member.instance, StopReason::Surplus);
        }
        self.members.extend(current);
        min_available
    }

    /// Does the same for a service with persistent volumes, whose instances must stop before they
    /// start anew, unless the service starts first.
    fn fill_in_place(&mut self) -> usize {
        let overlaps = self.workload.overlaps_on_volumes(self.target);
        let placed = self.choose_placed(overlaps);
        let ids = BTreeSet::from_iter(placed.iter().map(|it| &it.instance.id));
        for instance in self.workload.tasks() {
            if is_ending(instance) {
                self.await_end(instance);
            } else if instance.volumes.is_empty() {
                // It is of a version from before the service has got a volume of its group.
                if !self.is_written_off(instance) {
                    let member = self.member(instance, true);
                    self.members.push(member);
                }
            } else if overlaps && self.is_outdated_placeholder(instance) {
                let member = self.member(instance, true);
                self.members.push(member);
            } else if !ids.contains(&instance.id) {
                self.retire(instance, StopReason::Surplus);
            }
        }
        let mut missing = self.wanted.saturating_sub(placed.len());
        let idle = placed.iter().filter(|it| it.instance.phase == Phase::Idle);
        let idle: BTreeSet<_> = idle.map(|it| &it.instance.id).collect();
        let finished = self.count_finished(|id| idle.contains(id), self.wanted);
        let earlier = self.members.len();
        for member in &placed {
            let instance = member.instance;
            match instance.phase {
                Phase::Idle if finished.contains(&instance.id) => {}
                Phase::Idle => self.plan.launch.push(Launch::Again(instance.id.clone())),
                _ if is_ending(instance) => {}
                _ => self.members.push(*member),
            }
        }
        let (min_available, max_total) = self.capacity();
        if earlier > 0 || overlaps {
            let tasks = self.members.len() + self.ending.len() + self.plan.launch.len();
            missing = missing.min(max_total.saturating_sub(tasks));
        }
        self.plan.launch.extend(vec![Launch::New; missing]);
        if self.service.is_singleton() {
            let tasks = self.members.len() + self.ending.len();
            self.plan.launch.truncate(self.wanted.saturating_sub(tasks));
        }
        // Instances without volumes need not stop before their successors start, unless they hold their ports.
        let mut ports = self.target.spec.task.ports.iter();
        if earlier > 0 && !ports.any(|it| matches!(it.host, HostPort::Fixed(_))) {
            return min_available;
        }
        min_available.min(self.wanted.saturating_sub(1))
    }

    /// Lets up to `most` finished instances of the target take the place of running ones, and returns them.
    ///
    /// Only those beyond the service's count are forgotten. One that a running instance displaces counts again if that
    /// instance is lost, since the work has been done.
    fn count_finished(
        &mut self,
        may_count: impl Fn(&InstanceId) -> bool,
        most: usize,
    ) -> BTreeSet<&'a InstanceId> {
        let mut kept = Vec::new();
        for (id, _) in self.workload.finished_with(self.target.config) {
            if self.service.restart != Restart::Always && kept.len() < self.wanted && may_count(id)
            {
                kept.push(id);
            } else {
                self.plan.forget_finished.push(id.clone());
            }
        }
        let counted: BTreeSet<_> = kept.into_iter().take(most).collect();
        self.wanted -= counted.len();
        counted
    }

    /// Returns whether the target has instances, and all that can be launched by now have begun to run. Only the
    /// first step counts: later steps wait for health, which may depend on a workload that waits for this start.
    fn has_started(&self) -> bool {
        let mut current = self.members.iter().filter(|it| it.is_current);
        self.plan.launch.is_empty()
            && current.clone().next().is_some()
            && current.all(|it| it.instance.started.is_some())
    }

    /// Returns the instances with volumes that should run, and makes the others spares. A spare stays
    /// one until more instances are wanted, so that the same data is served.
    fn choose_placed(&mut self, overlaps: bool) -> Vec<Member<'a>> {
        let workload = self.workload;
        let mut spares = workload.spares.clone();
        spares.retain(|id| {
            workload
                .instances
                .get(id)
                .is_some_and(|it| it.keeps_volumes())
        });
        let mut holders = workload.volume_holders().collect::<Vec<_>>();
        if overlaps {
            self.leave_outdated(&mut holders);
        }
        spares.truncate(holders.len().saturating_sub(self.wanted));
        let resting = BTreeSet::from_iter(spares.iter().cloned());
        let placed = holders.into_iter().filter(|it| !resting.contains(&it.id));
        let mut placed = Vec::from_iter(placed.map(|it| self.member(it, false)));
        let surplus = self.take_surplus(&mut placed);
        spares.extend(surplus.iter().map(|it| it.instance.id.clone()));
        self.plan.spares = (spares != workload.spares).then_some(spares);
        placed
    }

    fn is_outdated_placeholder(&self, instance: &Instance) -> bool {
        instance.config != self.target.config && instance.has_only_placeholder()
    }

    /// Takes out the instances whose successors start beside them. A missing instance takes the place of one that has
    /// ended, and the other ended ones give their reservations back.
    fn leave_outdated(&mut self, holders: &mut Vec<&'a Instance>) {
        let outdated = holders.extract_if(.., |holder| self.is_outdated_placeholder(holder));
        let ended: Vec<_> = outdated
            .filter(|holder| holder.phase == Phase::Idle)
            .collect();
        for instance in ended {
            if holders.len() < self.wanted {
                holders.push(instance);
            } else {
                self.plan
                    .stop
                    .push((instance.id.clone(), StopReason::Wiped));
            }
        }
    }

    fn reason_to_replace(&self, instance: &Instance) -> Option<StopReason> {
        // A drain lowers the count of a per-agent service instead.
        let must_leave_agent =
            self.service.count != Count::PerAgent && self.situation.draining.contains(&instance.id);
        StopReason::for_replacing(self.workload, instance, self.target, must_leave_agent)
    }

    fn member(&mut self, instance: &'a Instance, must_leave: bool) -> Member<'a> {
        let is_current = instance.config == self.target.config && !must_leave;
        let (workload, now) = (self.workload, self.situation.now);
        Member::new(instance, workload, is_current, now, &mut self.plan)
    }

    /// Returns whether an instance has been unreachable for so long that another takes its place.
    fn is_written_off(&mut self, instance: &Instance) -> bool {
        let Some((since, timeouts)) = instance.unreachable_since.zip(self.service.unreachable)
        else {
            return false;
        };
        let (plan, situation) = (&mut self.plan, self.situation);
        if instance.group_volumes.is_empty()
            && plan.has_timed_out(since, timeouts.forget_after, situation)
        {
            plan.give_up.push(instance.id.clone());
        }
        let awaits_reboot = self.wanted == 1
            && instance.config == self.target.config
            && self.target.spec.task.keeps_files()
            && !situation.draining.contains(&instance.id);
        let least = if awaits_reboot {
            REBOOT_TIMEOUT
        } else {
            Duration::ZERO
        };
        plan.has_timed_out(since, timeouts.replace_after.max(least), situation)
    }

    /// Holds the launch back while the machine that has the container's files may be rebooting.
    fn await_reboot(&mut self) {
        if let Some(end) = self.situation.shutdown
            && !self.plan.launch.is_empty()
            && !self
                .plan
                .has_come(end.time + REBOOT_TIMEOUT, self.situation.now)
        {
            self.plan.launch.clear();
            self.plan.obstacle = Some(Obstacle::AgentAway(end.host.clone()));
        }
    }

    /// Returns whether the state of all tasks is known.
    fn is_confirmed(&self) -> bool {
        self.knows_all_tasks && self.situation.unconfirmed.is_empty()
    }

    /// Counts an instance as ending, or gives it up if its agent is unreachable. Returns whether it counts.
    fn await_end(&mut self, instance: &'a Instance) -> bool {
        let workload = self.workload;
        if instance.phase == Phase::Unreachable
            && (!workload.needs_proof_of_end(instance)
                || self.situation.unknown.has_later_task(workload, instance))
        {
            self.plan.give_up.push(instance.id.clone());
            return false;
        }
        self.ending.push(instance);
        true
    }

    /// Ends an instance that may serve, unless a proxy or router still needs it. Returns whether it ends.
    fn retire(&mut self, instance: &'a Instance, reason: StopReason) -> bool {
        if self.wanted > 0
            && instance.phase != Phase::Unreachable
            && let Err(obstacle) = self.routes.release(instance)
        {
            (self.held_by, self.plan.watches_cluster) = (Some(obstacle), true);
            return false;
        }
        if self.await_end(instance) {
            self.plan.stop.push((instance.id.clone(), reason));
        }
        true
    }

    /// Returns whether an outdated instance can be replaced once it has ended.
    fn has_successor(&mut self, instance: &Instance) -> bool {
        if self.wanted == 0 || instance.phase == Phase::Unreachable {
            return true;
        }
        let restored = self.situation.unknown.restored;
        if let Some(writer) = restored.and_then(|restored| restored.newer_writer(self.workload)) {
            self.held_by = Some(Obstacle::NewerData(writer));
            return false;
        }
        match self.situation.successors.get(&instance.id) {
            None | Some(Successor::Fits) => return true,
            Some(Successor::Uncertain) => {}
            Some(Successor::Misfit(reason)) => _ = self.plan.misfit.get_or_insert(reason.clone()),
        }
        self.plan.watches_cluster = true;
        false
    }

    /// Removes and returns the members beyond the wanted number. The choice waits until their state
    /// is known.
    fn take_surplus(&mut self, members: &mut Vec<Member<'a>>) -> Vec<Member<'a>> {
        let surplus = members.len().saturating_sub(self.wanted);
        if surplus == 0 || (!self.is_confirmed() && self.wanted > 0) {
            return Vec::new();
        }
        self.sort_for_stopping(members);
        let (mut surplus, kept) = (members.drain(..surplus).collect::<Vec<_>>(), members);
        let spread = stop_order::Spread::of(kept, &self.target.spec.task.constraints);
        if surplus.iter().any(|it| spread.needs(it))
            && !(self.plan).has_timed_out(self.target.version, DOUBT_TIMEOUT, self.situation)
        {
            kept.extend(surplus.extract_if(.., |it| spread.needs(it)));
        }
        surplus
    }

    /// Stops the members that have failed too many health checks. If most fail at once, the cause is
    /// probably elsewhere, so only one is stopped until its replacement is available.
    fn stop_unhealthy(&mut self) {
        let fatal = |it: &Member<'a>| Some((*it, it.fatal_failure(self.workload)?));
        // Doubt about other instances is no reason to keep one that is known to be dead.
        let is_reported = |id| self.knows_all_tasks && !self.situation.unconfirmed.contains(id);
        let reported = self
            .members
            .iter()
            .filter(|it| is_reported(&it.instance.id));
        let is_available = |it: &&Member<'_>| it.standing == Standing::Available;
        let available = reported.clone().filter(is_available).count();
        let (mut proven, unproven): (Vec<_>, Vec<_>) = (reported.filter_map(fatal))
            .partition(|(member, _)| member.standing == Standing::Failing);
        let are_most_failing = self.count(Standing::Failing) > available;
        if are_most_failing && !proven.is_empty() {
            let allowed = usize::from(!self.is_replacing());
            if proven.len() > allowed {
                self.plan.obstacle = Some(Obstacle::MostFailing);
            }
            proven.truncate(allowed);
        }
        let mut failed = BTreeSet::new();
        for (Member { instance, .. }, cause) in proven.into_iter().chain(unproven) {
            let reason = StopReason::Unhealthy(cause);
            self.plan.stop.push((instance.id.clone(), reason));
            self.ending.push(instance);
            failed.insert(&instance.id);
        }
        self.members.retain(|it| !failed.contains(&it.instance.id));
    }

    /// Returns whether an instance is on its way to take the place of another.
    fn is_replacing(&mut self) -> bool {
        let mut ending = self.ending.iter();
        if self.count(Standing::Unproven) > 0 || ending.any(|it| it.phase != Phase::Unreachable) {
            return true;
        }
        let failed = self.workload.last_failure.as_ref().map(|it| it.time);
        let due = failed.max(self.workload.delay.map(|it| it.until));
        self.members.len() < self.wanted
            && due.is_some_and(|due| {
                !(self.plan).has_timed_out(due, REPLACEMENT_TIMEOUT, self.situation)
            })
    }

    /// Stops outdated members. An available one stops only if `min_available` available ones remain.
    /// A doubtful one stops only if that many remain, counting the others like it.
    fn stop_outdated(&mut self, min_available: usize) {
        let mut available = self.count(Standing::Available);
        let (current, mut outdated): (Vec<_>, Vec<_>) =
            self.members.iter().copied().partition(|it| it.is_current);
        // The volumes of an unreachable instance can't be used for its next version.
        outdated.retain(|it| it.standing != Standing::Unreachable || !it.instance.keeps_volumes());
        let mut doubtful = outdated.iter().filter(|it| it.is_doubtful).count();

        // Where a successor serves on the same agent, stopping changes nothing about the spread.
        let successors = current
            .iter()
            .filter(|it| it.standing == Standing::Available);
        let served = BTreeSet::from_iter(successors.map(|it| &it.instance.agent.id));
        self.sort_for_stopping(&mut outdated);
        outdated.sort_by_key(|it| {
            // Of those that fail, the one with the most failures is the least likely to recover.
            let checks = it
                .instance
                .health
                .iter()
                .filter(|_| it.standing == Standing::Failing);
            let failures = Reverse(checks.map(|check| check.failures).max());
            (
                it.standing,
                failures,
                !served.contains(&it.instance.agent.id),
            )
        });

        for member in outdated {
            let is_needed = match member.standing {
                Standing::Unproven if !member.is_doubtful => false,
                Standing::Available => available <= min_available,
                _ if member.is_unchecked(self.situation.resumed) => available < min_available,
                _ => available + doubtful <= min_available,
            };
            let instance = member.instance;
            let reason = self
                .reason_to_replace(instance)
                .unwrap_or(StopReason::Surplus);
            if is_needed {
                continue;
            }
            // Even if it has to stay, it is too doubtful to justify the stop of a better one.
            doubtful -= usize::from(member.is_doubtful);
            if self.has_successor(instance) && self.retire(instance, reason) {
                available -= usize::from(member.standing == Standing::Available);
            }
        }
    }

    fn sort_for_stopping(&self, members: &mut Vec<Member<'_>>) {
        let constraints = &self.target.spec.task.constraints;
        stop_order::sort(members, constraints, self.service.kill_order);
    }

    fn count(&self, standing: Standing) -> usize {
        let members = self.members.iter();
        members.filter(|it| it.standing == standing).count()
    }

    /// Returns the least number of available instances and the largest number of all during a
    /// rollout. They differ, since otherwise nothing could be replaced.
    fn capacity(&self) -> (usize, usize) {
        if self.workload.restarts_in_place(self.target) {
            return (self.wanted.saturating_sub(1), self.wanted.max(1));
        }
        let (rollout, wanted) = (self.service.rollout, self.wanted as f64);
        // Without the tolerance, 100 × 0.07 would be rounded up to 8.
        let least = (wanted * rollout.min_healthy - 1e-9).ceil() as usize;
        let most = (wanted * (1.0 + rollout.max_over) + 1e-9).floor() as usize;
        (least, most.max(least + 1))
    }

    fn progress(&mut self, started: Option<Timestamp>) -> Progress {
        if self.workload.has_failed_instance(self.target.config) {
            let last = self.workload.last_failure.as_ref();
            let message = last.map_or("", |failure| &failure.message);
            let reason = format!("it has failed, and is not restarted: {message}");
            return started.map_or(Progress::Ongoing, |_| Progress::Failed(reason));
        }
        let is_good = |it: &Member<'_>| it.is_current && it.standing == Standing::Available;
        // As in Marathon, scaling waits only for the instances that it adds.
        let stable = self.workload.stable;
        let stable = stable.and_then(|version| self.workload.revisions.get(&version));
        let is_scaling = stable.is_some_and(|it| it.config == self.target.config);
        let is_kept = |it: &Member<'_>| it.is_current && it.instance.version != self.target.version;
        if self.members.len() == self.wanted
            && self.held_by.is_none()
            && (self.members.iter()).all(|it| is_good(it) || (is_scaling && is_kept(it)))
            && self.ending.iter().all(|it| it.phase == Phase::Unreachable)
        {
            return Progress::Done;
        }
        let Some(started) = started else {
            return Progress::Ongoing;
        };
        let (rollout, failures) = (self.service.rollout, self.workload.rollout_failures);
        let early = rollout
            .early_failures
            .filter(|_| self.situation.has_started_early);
        if early
            .or(rollout.max_failures)
            .is_some_and(|most| failures >= most)
        {
            let last = self.workload.last_failure.as_ref();
            let message = last.map_or("", |failure| &failure.message);
            return Progress::Failed(format!("{failures} new instances have failed: {message}"));
        }
        let mut new = self
            .members
            .iter()
            .filter(|it| it.is_current && !(is_scaling && is_kept(it)));
        if let Some(reason) = new.find_map(|it| it.gating_failure(self.workload)) {
            return Progress::Failed(reason);
        }
        let good = self.members.iter().filter(|it| is_good(it));
        let proven = good.filter_map(|it| self.workload.proven_at(it.instance));
        // A wait for a proxy, a router, a move or an import is no failure of this version.
        let is_held = self.held_by.is_some()
            || !self.situation.moving.is_empty()
            || matches!(
                self.situation.pinning.hold,
                Some(Obstacle::VolumesMoving(_) | Obstacle::AwaitingImport(_))
            );
        let advanced = (proven.chain(self.routes.recovered())).fold(started, Timestamp::max);
        match rollout.progress_timeout.filter(|_| !is_held) {
            Some(timeout) if self.plan.has_timed_out(advanced, timeout, self.situation) => {
                let seconds = timeout.as_secs();
                let waiting = self
                    .workload
                    .waiting
                    .as_ref()
                    .filter(|_| self.workload.delay.is_none());
                let claim = waiting.and_then(|it| it.claim.as_ref());
                let detail = claim
                    .map(|it| format!(": {}", it.message))
                    .unwrap_or_default();
                let cause = waiting
                    .map(|_| format!(", for lack of room{detail}"))
                    .unwrap_or_default();
                Progress::Failed(format!(
                    "no new instance became available for {seconds} seconds{cause}"
                ))
            }
            _ => Progress::Ongoing,
        }
    }

    /// Returns the reason why a missing instance is not launched.
    fn obstacle(&self) -> Option<Obstacle> {
        let members = self.members.iter().map(|it| it.instance);
        let is_short = self.members.len() + self.plan.launch.len() < self.wanted;
        let ending = self.ending.iter().copied().filter(|_| is_short);
        let mut all = members.chain(ending.clone());
        if let Some(away) = all.find(|it| it.phase == Phase::Unreachable) {
            return Some(Obstacle::AgentAway(away.agent.host.clone()));
        }
        if let Some(ending) = ending
            .clone()
            .next()
            .filter(|_| self.service.is_singleton())
        {
            return Some(Obstacle::Ending(ending.agent.host.clone()));
        }
        if self.is_confirmed() {
            self.held_by.clone()
        } else {
            Some(Obstacle::Unconfirmed)
        }
    }
}

fn is_ending(instance: &Instance) -> bool {
    instance.goal != Goal::Run || instance.phase == Phase::Killing
}
