//! Corrects the state by the launches that agents remember, and follows the agents that have not told.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use extensions::launches::{Launch, Recalled, Writer};
use messages::v1::{TaskState, TaskStatus};
use model::AgentId;

use super::ends::TaskEnd;
use super::{restore, rollouts, runs};
use crate::scheduler::parts::{Agents, ListState, Presence, Recovery, Session, Store};
use crate::scheduler::update::Update;
use crate::scheduler::{ClockStep, Effect, MissingAgents, Turn};
use crate::state::{Agent, Doubt, Goal, Instance, RunDoubt, UnheardAgent, Workload};
use crate::{Name, Timestamp, earlier_releases};

/// Records an agent's answer, and begins a restore if the agent is ahead of the state.
pub(crate) fn answered(
    store: &mut Store,
    session: &mut Session,
    recovery: &mut Recovery,
    agent: SocketAddr,
    mut answer: Recalled,
    turn: &mut Turn<'_, '_>,
) {
    let Some(request) = recovery.request(agent, store) else {
        return;
    };
    answer.launches.retain(|launch| request.wants(launch));
    for Launch { note, task, .. } in &answer.launches {
        if store.lineage.contains(note) {
            continue;
        }
        // A state that was restored before may have been put back once more.
        let known = store.doubt().map(|doubt| doubt.lost.last_of(note.leader));
        if known.is_none_or(|last| last.is_none() && !store.term.has_begun_restore) {
            restore::begin_again(store, session, format!("task {task}"), turn);
        }
        if known.flatten() < Some(note.number)
            && let Some(doubt) = store
                .restored_mut()
                .and_then(|restored| restored.doubt.as_mut())
        {
            doubt.lost.add(note.leader, note.number);
        }
    }
    for writer in answer
        .launches
        .iter()
        .filter_map(|launch| launch.note.writer.as_ref())
    {
        note_writer(store, writer);
    }
    let is_known = |launch: &Launch| store.find_task(&launch.task).is_some();
    recovery.record(agent, answer, is_known, turn.env.now);
    if store.doubt().is_some_and(Doubt::is_open) && !recovery.awaits_answers() {
        turn.effects.push(Effect::ListMissingAgents);
    }
}

/// Records that a lost version has run another program on a service's volumes than the restored one would.
fn note_writer(store: &mut Store, writer: &Writer) -> Option<()> {
    let name = writer.workload.parse::<Name>().ok()?;
    let config = Timestamp(writer.config);
    let service = store.workload(&name)?;
    let doubt = store.doubt()?;
    let restored = service.target()?;
    let is_own = config > doubt.version
        && service
            .revisions
            .values()
            .any(|version| version.config == config);
    let is_at_stake = restored.spec.service().is_some() && restored.spec.task.writes_to_volumes();
    if is_at_stake
        && !is_own
        && config > restored.config
        && writer.program != restored.spec.task.program_hash()
    {
        let restored = store.restored_mut()?;
        if restored.newer_data.get(&name) <= Some(&config) {
            restored.newer_programs.insert(name.clone(), writer.program);
            restored.newer_data.insert(name, config);
        }
    }
    Some(())
}

/// Returns an update as it counts, or `None` if the master must be asked again later.
///
/// The master knows little of an attempt whose end a lost state has acknowledged. So its agent's memory decides.
pub(crate) fn correct(store: &Store, recovery: &mut Recovery, update: &Update) -> Option<Update> {
    let is_inferred =
        update.has_ended() && update.uuid.is_none() && store.is_unconfirmed(&update.task_id);
    let found = store.find_task(&update.task_id).filter(|_| is_inferred);
    let Some((_, attempt)) = found.filter(|(_, instance)| instance.run.is_some()) else {
        return Some(update.clone());
    };
    if let Some(end) = recovery.end_of(&update.task_id) {
        return Some(from_memory(&attempt, end.clone()));
    }
    (!recovery.await_machine(&attempt.agent)).then(|| update.clone())
}

fn from_memory(attempt: &Instance, end: TaskStatus) -> Update {
    Update::parse(&TaskStatus {
        task_id: attempt.task_id.to_proto(),
        agent_id: Some(attempt.agent.id.to_proto()),
        // Like any update of an agent, it confirms the end.
        uuid: Some(Default::default()),
        ..end
    })
}

/// Takes over the attempts that agents have told, and that the state doesn't know.
pub(crate) fn take_over_runs(store: &mut Store, recovery: &mut Recovery, turn: &mut Turn<'_, '_>) {
    if recovery.state(store).is_asking() {
        return;
    }
    let news = recovery.take_news();
    if news.is_empty() || store.doubt().is_none() {
        return;
    }
    for (launch, host) in news {
        take_over(store, &launch, host, turn);
    }
    // The lost state's clock may have been ahead.
    store.shift_records(ClockStep::zero(turn.now));
}

fn take_over(
    store: &mut Store,
    launch: &Launch,
    host: String,
    turn: &mut Turn<'_, '_>,
) -> Option<()> {
    let note = launch.note.run.as_ref()?;
    let began = store.doubt()?.began;
    let name: Name = note.job.parse().ok()?;
    let workload = store.workload(&name)?.clone();
    let job = workload.spec().job()?;
    let index = store.edit(&name)?.runs.take_over(job, note);
    let launched = Timestamp(launch.arrived).min(turn.now);
    rollouts::follow_runs(store, &workload);
    let runs = &mut store.edit(&name)?.runs;
    let is_latest = !runs.has_later_launch(note.number);
    let run = runs.active.get_mut(index?)?;
    // The state knows better about a later attempt, and about one that it has launched itself.
    if run.launches > note.launches || (run.launches == note.launches && run.doubt.is_none()) {
        return None;
    }
    (run.launches, run.failures) = (note.launches, note.failures);
    let Some(end) = launch.end.as_ref().map(|end| end.status()) else {
        run.doubt = Some(RunDoubt::Running(launch.task.clone(), launch.agent.clone()));
        return None;
    };
    run.doubt = Some(if is_latest {
        RunDoubt::MayHaveRun
    } else {
        RunDoubt::Over
    });
    let ended = end
        .timestamp
        .and_then(|seconds| Duration::try_from_secs_f64(seconds).ok());
    let ended = ended.map_or(launched, Timestamp::from).min(turn.now);
    let is_killed = end.state() == TaskState::TaskKilled && end.reason.is_none();
    let attempt = Instance {
        task_id: launch.task.clone(),
        agent: Arc::new(Agent {
            id: launch.agent.clone(),
            host,
            ..Agent::default()
        }),
        goal: if is_killed && !job.resume {
            Goal::Stop
        } else {
            Goal::Run
        },
        staged: launched,
        run: Some(run.number),
        version: workload.current.version,
        ..Instance::default()
    };
    let end = TaskEnd::new(&workload, &attempt, from_memory(&attempt, end).terminal());
    let finished = end.count_for_job(runs, job, ended)?;
    runs.history.make_contiguous().sort_by_key(|run| run.ended);
    runs::announce_end(store, &name, finished, ended < began, turn);
    Some(())
}

/// Brings the list of the unheard agents up to date, and ends the time for their answers when none is expected.
pub(crate) fn review_unheard(
    store: &mut Store,
    (session, agents, recovery): (&mut Session, &Agents, &mut Recovery),
    missing: &MissingAgents,
    turn: &mut Turn<'_, '_>,
) {
    let Some(mut doubt) = store.doubt().cloned() else {
        return;
    };
    let is_looking = (store.restored.iter()).any(|restored| restored.is_looking(turn.now));
    let (mut has_returned, mut expects_answer) = (false, recovery.awaits_answers());
    let unheard = doubt
        .unheard
        .get_or_insert_with(|| all_agents(agents, missing));
    unheard.retain(|id, agent| {
        let known = agents.get(id);
        // An agent that is no longer listed is unreachable, which proves nothing about its tasks.
        let is_there = known.is_some_and(|known| known.presence != Presence::Away);
        let is_gone = missing.gone.contains_key(id) || agents.has_successor(id);
        if agent.is_absent && (is_there || is_gone || !is_looking) {
            (agent.is_absent, has_returned) = (false, true);
        }
        doubt.has_lost_agent |= is_gone;
        expects_answer |= known.is_some_and(|known| recovery.expects(known, turn.env.now));
        let has_told = known.is_some_and(|known| recovery.has_heard(&known.agent));
        !is_gone && (agent.is_absent || !has_told)
    });
    if has_returned {
        turn.reconcile_all();
        session.await_reports(turn.now);
    }
    if !doubt.has_asked && !expects_answer {
        doubt.has_asked = true;
        // Nothing else tells whether a gone agent was still there at the time of the state.
        let was_there = |gone: &Timestamp| *gone > doubt.launched;
        doubt.has_lost_agent |= recovery.is_refused() || missing.gone.values().any(was_there);
        if doubt.lacks_notes || agents.all().any(|known| recovery.has_gap(&known.agent)) {
            skip_lost_numbers(store);
        }
    }
    set_doubt(store, doubt);
    // The next input may ask for the number of a run.
    take_over_runs(store, recovery, turn);
}

fn all_agents(agents: &Agents, missing: &MissingAgents) -> BTreeMap<AgentId, UnheardAgent> {
    let entry = |id: &AgentId, host: &String, is_absent| {
        let host = host.clone();
        (id.clone(), UnheardAgent { host, is_absent })
    };
    let listed = (agents.all()).filter(|_| agents.list_state() == ListState::Available);
    let listed = listed.map(|known| {
        entry(
            &known.agent.id,
            &known.agent.host,
            known.presence == Presence::Away,
        )
    });
    let unreachable = (missing.unreachable.iter()).map(|(id, host)| entry(id, host, true));
    listed.chain(unreachable).collect()
}

fn skip_lost_numbers(store: &mut Store) {
    let skipped = |job: &Workload| {
        Some((
            job.name.clone(),
            earlier_releases::skipped_runs(job.spec().job()?),
        ))
    };
    for (name, count) in store.jobs().filter_map(skipped).collect::<Vec<_>>() {
        if let Some(job) = store.edit(&name) {
            job.runs.total += count;
        }
    }
}

/// Gives up the doubt's agents, since the lost state may have gone on as another framework.
pub(crate) fn framework_removed(store: &mut Store) {
    if let Some(mut doubt) = store.doubt().filter(|doubt| !doubt.has_asked).cloned() {
        doubt.has_lost_agent = true;
        set_doubt(store, doubt);
    }
}

fn set_doubt(store: &mut Store, doubt: Doubt) {
    if store.doubt() != Some(&doubt)
        && let Some(mut restored) = store.restored.as_deref().cloned()
    {
        restored.doubt = Some(doubt);
        store.set_restored(Some(restored));
    }
}
