//! The actor. In a secured cluster, only a server's certificate may send it lists.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::error::Error;
use std::mem;
use std::sync::Arc;
use std::time::Duration;

use extensions::networks::{ACTOR, GroupName, Obstacle, Report, Update};
use model::ids::ContainerId;
use runtime::metrics::Gauge;
use runtime::{Actor, Context, Declaration, Node, Pid, Placement};
use tokio::sync::oneshot;
use tracing::warn;

use crate::admission::Denial;
use crate::handle::{Admit, Work};
use crate::jobs::{Job, Jobs, Reply, outcome};
use crate::lists::Lists;
use crate::{Call, Handle, Member, Names, NetworkId, Routers, Stored, Survey};

/// Maximum number of updates that wait or are being applied. A scheduler repeats one that gets no report.
const MAX_UPDATES: usize = 16;

/// Maximum time for which a launch waits for the lists that name it.
const LIST_WAIT: Duration = Duration::from_secs(20);

/// Pause between two rounds in which failures are retried, helper programs are checked, and handshakes are read.
const REPAIR_PAUSE: Duration = Duration::from_secs(5);

const METRICS: &str = "containerizer/mesos/group_networks";
const GAUGES: [&str; 4] = ["lists", "routers", "failed", "silent_peers"];

struct Networks {
    routers: Arc<dyn Routers>,
    /// The state of an earlier agent, until the actor has begun.
    stored: Stored,
    lists: Lists,
    /// This agent's containers in each network that has any.
    members: BTreeMap<NetworkId, BTreeMap<ContainerId, Member>>,
    applicants: BTreeMap<ContainerId, Admit>,
    /// The first is being applied. One at a time, so that a report never shows a list that is not in effect yet.
    updates: VecDeque<(Pid, Update)>,
    jobs: Jobs,
    /// In the order of [`GAUGES`].
    gauges: [Gauge; 4],
}

/// Starts the actor with the state of an earlier agent.
///
/// # Errors
///
/// If that state can't be read, or the node has such an actor.
pub fn start(
    routers: Arc<dyn Routers>,
    node: &Node,
) -> Result<Handle, Box<dyn Error + Send + Sync>> {
    let actor = Networks {
        stored: routers.restore()?,
        routers,
        lists: Lists::new(0),
        members: BTreeMap::new(),
        applicants: BTreeMap::new(),
        updates: VecDeque::new(),
        jobs: Jobs::default(),
        gauges: GAUGES.map(|it| node.metrics().gauge(&format!("{METRICS}/{it}"))),
    };
    node.spawn(ACTOR, actor, Placement::Here)?;
    Ok(Handle(node.clone()))
}

impl Networks {
    // === updates ===

    fn update(&mut self, from: &Pid, update: Update, context: &mut Context<'_, Self>) {
        if self.updates.len() >= MAX_UPDATES {
            return warn!(%from, "dropping an update of groups' networks: {MAX_UPDATES} others wait");
        }
        self.updates.push_back((from.clone(), update));
        if self.updates.len() == 1 {
            self.apply_update(context);
        }
    }

    /// Takes the changes of the first update, and reports once they are in effect.
    fn apply_update(&mut self, context: &mut Context<'_, Self>) {
        let Some((_, update)) = self.updates.front_mut() else {
            return;
        };
        let survey = self.routers.survey(update.subnet);
        let accepted = self.lists.accept(update, context.now());
        let (changed, refused) = accepted.map(|it| (it.changed, it.refused)).unzip();
        let changed = BTreeSet::from_iter(changed.unwrap_or_default());
        // A refresh gives names only to the members of its own group.
        let members = changed.iter().flat_map(|it| self.members_of(it));
        let guests = members.filter(|it| !changed.contains(&it.network));
        let names: Vec<_> = guests.map(|it| Job::Name(it.clone())).collect();
        let jobs = changed.into_iter().map(Job::Refresh).chain(names);
        let jobs: Vec<_> = jobs.map(|it| self.request(it, context)).collect();
        self.admit_waiting();
        let applying = async move {
            for job in jobs {
                // The list keeps a failure for the report, and the next repair tries again.
                let _ = job.await;
            }
            survey.await
        };
        context.run(applying, |actor, survey, context| {
            actor.report(survey, refused, context);
            actor.apply_update(context);
        });
    }

    /// Answers the first update. `refused` is `None` if the update was not accepted.
    fn report(
        &mut self,
        survey: Result<Survey, String>,
        refused: Option<Vec<(GroupName, String)>>,
        context: &mut Context<'_, Self>,
    ) {
        let Some((from, update)) = self.updates.pop_front() else {
            return;
        };
        let Survey { obstacle, key } = survey.unwrap_or_else(|reason| Survey {
            obstacle: Some(Obstacle::Failed(reason.clone())),
            key: Err(Obstacle::Failed(reason)),
        });
        let mut report = Report {
            id: update.id,
            is_accepted: refused.is_some(),
            version: self.lists.version(&update.framework),
            obstacle,
            key,
            groups: (self.lists).reports(&update.framework, update.wants_lists, context.now()),
        };
        for (group, reason) in refused.unwrap_or_default() {
            warn!(%group, "refusing the list of a group's network: {reason}");
            report.groups.entry(group).or_default().failure = Some(reason);
        }
        self.publish_metrics(context);
        context.send(&from, report);
    }

    // === members ===

    fn members_of(&self, id: &NetworkId) -> impl Iterator<Item = &Member> + use<'_> {
        self.members.get(id).into_iter().flat_map(BTreeMap::values)
    }

    fn has_member(&self, member: &Member) -> bool {
        let members = self.members.get(&member.network);
        members.is_some_and(|it| it.contains_key(&member.container))
    }

    fn add_member(&mut self, id: &NetworkId, member: &Member) {
        let members = self.members.entry(id.clone()).or_default();
        members.insert(member.container.clone(), member.clone());
    }

    fn remove_member(&mut self, id: &NetworkId, member: &Member) {
        if let Some(members) = self.members.get_mut(id) {
            members.remove(&member.container);
            if members.is_empty() {
                self.members.remove(id);
            }
        }
    }

    fn admit(&mut self, _: &Pid, request: Admit, context: &mut Context<'_, Self>) {
        let container = request.0.container.clone();
        self.try_admission(request);
        if self.applicants.contains_key(&container) {
            context.after(LIST_WAIT, move |actor, _| actor.give_up(&container));
        }
    }

    fn admit_waiting(&mut self) {
        for request in mem::take(&mut self.applicants).into_values() {
            self.try_admission(request);
        }
    }

    fn try_admission(&mut self, Admit(applicant, reply): Admit) {
        let result = match applicant.admit(&self.lists) {
            Ok(admitted) => Ok(admitted),
            Err(Denial::Refused(reason)) => Err(reason),
            Err(Denial::Unlisted(_)) => {
                (self.applicants).insert(applicant.container.clone(), Admit(applicant, reply));
                return;
            }
        };
        let _ = reply.send(result);
    }

    fn give_up(&mut self, container: &ContainerId) {
        if let Some(Admit(applicant, reply)) = self.applicants.remove(container)
            && let Err(Denial::Unlisted(group)) = applicant.admit(&self.lists)
        {
            let _ = reply.send(Err(format!(
                "the task's framework has not listed it in the group '{group}' within {} seconds; only a scheduler \
                 that sends the agent the group's addresses can put tasks there",
                LIST_WAIT.as_secs()
            )));
        }
    }

    // === jobs ===

    fn request(&mut self, job: Job, context: &mut Context<'_, Self>) -> Call {
        let (reply, answer) = oneshot::channel();
        self.add_job(job, reply, context);
        Box::pin(outcome(answer))
    }

    fn add_job(&mut self, job: Job, reply: Reply, context: &mut Context<'_, Self>) {
        if let Some(job) = self.jobs.push(job, reply) {
            self.begin(job, context);
        }
    }

    fn begin(&mut self, job: Job, context: &mut Context<'_, Self>) {
        let (id, routers) = (job.network().clone(), Arc::clone(&self.routers));
        let withdrawn = || -> Call {
            Box::pin(async { Err("the scheduler has withdrawn the group's list".to_owned()) })
        };
        let call = match (job, self.lists.get(&id)) {
            (Job::Refresh(_), Some(_)) => return self.begin_refresh(id, context),
            (Job::Refresh(_), None) => routers.store(&id, None),
            (Job::Link(_, member), Some(list)) => {
                self.add_member(&id, &member);
                routers.link(&id, &member, list)
            }
            (Job::Link(..), None) => withdrawn(),
            (Job::Name(member), _) if !self.has_member(&member) => Box::pin(async { Ok(()) }),
            (Job::Name(member), _) => Names::of(&member, &self.lists)
                .map_or_else(withdrawn, |it| routers.name(&member, it)),
            (Job::Unlink(_, member), _) => {
                self.remove_member(&id, &member);
                routers.unlink(&id, &member)
            }
        };
        context.run(call, move |actor, result, context| {
            actor.finish(&id, result, context)
        });
    }

    /// Stores a list and gives its members their names, unless that is done. Then puts it into effect in the router.
    fn begin_refresh(&mut self, id: NetworkId, context: &mut Context<'_, Self>) {
        let (list, mut records) = (self.lists.get(&id), Vec::new());
        if !self.lists.is_recorded(&id) {
            // Set now, so that a list which arrives meanwhile is recorded, too.
            self.lists.set_recorded(&id, true);
            records.push(self.routers.store(&id, list.clone()));
            for member in self.members_of(&id).filter(|it| it.network == id) {
                records
                    .extend(Names::of(member, &self.lists).map(|it| self.routers.name(member, it)));
            }
        }
        let used = list.filter(|_| self.members.contains_key(&id));
        let route = used.map(|it| self.routers.route(&id, it));
        let refreshing = async move {
            let mut recorded = Ok(());
            for record in records {
                recorded = recorded.and(record.await);
            }
            match route {
                Some(route) => (recorded, route.await),
                None => (recorded, Ok(BTreeSet::new())),
            }
        };
        context.run(refreshing, move |actor, (recorded, routed), context| {
            if recorded.is_err() {
                actor.lists.set_recorded(&id, false);
            }
            if let Some(failure) = actor.lists.note(&id, recorded.and(routed), context.now()) {
                warn!(group = %id.group, "the group's network has a fault: {failure}");
            }
            actor.finish(&id, Ok(()), context);
        });
    }

    fn finish(
        &mut self,
        id: &NetworkId,
        result: Result<(), String>,
        context: &mut Context<'_, Self>,
    ) {
        if result.is_err() {
            // A member may lack its names.
            self.lists.set_recorded(id, false);
        }
        if let Some(next) = self.jobs.finish(id, result) {
            self.begin(next, context);
        }
    }

    // === repairs ===

    /// Refreshes these networks one after the other, and then all of them again after a pause.
    fn repair(&mut self, mut ids: Vec<NetworkId>, context: &mut Context<'_, Self>) {
        let Some(id) = ids.pop() else {
            self.publish_metrics(context);
            context.after(REPAIR_PAUSE, |actor, context| {
                actor.repair(actor.lists.ids(), context)
            });
            return;
        };
        (self.lists).expire(&id, self.members.contains_key(&id), context.now());
        let refreshing = self.request(Job::Refresh(id), context);
        context.run(refreshing, |actor, _, context| actor.repair(ids, context));
    }

    fn publish_metrics(&self, context: &Context<'_, Self>) {
        let (failed, silent_peers) = self.lists.faults(context.now());
        let counts = [self.lists.len(), self.members.len(), failed, silent_peers];
        for (gauge, count) in self.gauges.iter().zip(counts) {
            gauge.set(count as f64);
        }
    }
}

impl Actor for Networks {
    const KIND: &'static str = ACTOR;

    fn declare(declaration: &mut Declaration<Self>) {
        declaration
            .on("A scheduler's lists of groups' networks.", Self::update)
            .on_local("A container waits for its lists.", Self::admit)
            .on_local(
                "A container joins or leaves a network.",
                |actor, _, Work(job, reply), context| actor.add_job(job, reply, context),
            );
    }

    fn initialize(&mut self, context: &mut Context<'_, Self>) {
        // Versions start at the current time, so that they differ from those before a restart.
        self.lists = Lists::new(context.wall_time().as_micros() as u64);
        let Stored { lists, members } = mem::take(&mut self.stored);
        for (id, list) in lists {
            self.lists.set(id, list, context.now());
        }
        for member in &members {
            member
                .links()
                .for_each(|(id, _)| self.add_member(id, member));
        }
        let probes = self.routers.answer_probes(context.node().address().ip());
        context.run(probes, |_, result, _| {
            if let Err(error) = result {
                warn!("{error}");
            }
        });
        self.repair(self.lists.ids(), context);
    }
}
