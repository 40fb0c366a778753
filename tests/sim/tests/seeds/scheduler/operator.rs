//! The operator of the schedulers. It uses their HTTP API, and waits for each answer before it sends
//! the next request.

mod batches;
mod limits;
mod moves;
mod rescues;
mod restores;

use std::time::Duration;

use bytes::Bytes;
use client::http_client::Endpoint;
use client::http_client::fetch::{FetchError, fetch};
use messages::v1::master::call::Type;
use model::ids::AgentId;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use runtime::Node;
use serde_json::{Value, json};
use tokio::task::spawn_local;
use tokio::time::sleep;

use super::facts::{Change, Fact};
use super::host::PORT;
use super::plan::{Action, BACKUP, Lasting, Part};
use super::rules::Report;
use super::site::Site;
use super::store::Disk;
use super::truth::{Task, Truth};
use super::workloads::{self, Flaw, Form, Layout, Program, Service, Settings};
use crate::events::Event;
use crate::faults;
use crate::hosts::Scene;
use crate::observer::Mode;
use crate::operator::{chores, post};
use crate::seams::Seam;

pub const HOST: &str = "console";
/// Time between two attempts.
const PAUSE: Duration = Duration::from_secs(1);
/// Time between two looks at the status.
const STATUS_INTERVAL: Duration = Duration::from_secs(3);
/// Timeout for a response. It is longer than any fault, so a request can't overtake an earlier one.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(100);
/// Number of times that the operator asks whether an agent is empty.
const EVACUATION_ATTEMPTS: u32 = 25;
/// Number of times that the operator asks whether canaries are available.
const CANARY_ATTEMPTS: u32 = 12;
const VOLUME_MEGABYTES: u32 = 10;

/// A request to a scheduler.
#[derive(Debug, Clone)]
pub struct Request {
    pub method: &'static str,
    pub path: String,
    pub body: Value,
}

/// The outcome of a request.
enum Reply {
    Answered(u16, Value),
    /// It had no effect.
    NotTaken,
    /// It may have had its effect.
    Unknown,
}

struct Operator {
    site: Site,
    disk: Disk,
    scene: Scene,
    node: Node,
    rng: StdRng,
    /// The last definition of each workload that should exist, with its latest count.
    wanted: Vec<Option<Settings>>,
    generations: u32,
    /// The largest size that a volume has had.
    volume_megabytes: u32,
}

fn request(method: &'static str, path: String) -> Request {
    let body = Value::Null;
    Request { method, path, body }
}

fn awaits_promotion(status: &Value) -> bool {
    (status["advice"].as_str()).is_some_and(|it| it.contains("`mesos promote "))
}

/// Returns whether an advice names an agent. A master that has never seen the agent knows only its ID.
fn names_agent(advice: &str, agent: usize, truth: &Truth) -> bool {
    let ids = truth.agent_ids.iter().filter(|it| *it.1 == agent);
    let mut names = ids.map(|it| it.0.to_string()).chain([faults::agent(agent)]);
    names.any(|it| advice.contains(&format!("agent on {it} ")))
}

fn names_dead_agent(advice: &str, truth: &Truth) -> bool {
    truth.plan.lasting == Some(Lasting::DeadZone)
        && truth
            .agents
            .iter()
            .enumerate()
            .any(|(number, it)| it.usable_since.is_none() && names_agent(advice, number, truth))
}

/// Returns whether the operator knows that a service waits in vain for the agent that its advice names.
fn may_abandon(workload: usize, advice: &str, truth: &Truth) -> bool {
    // A restored state waits for each agent that was away at the restore, also if the agent has a new ID since.
    let is_replaced = truth.restored.is_some()
        && truth.agent_ids.iter().any(|(id, agent)| {
            truth.is_former(id)
                && names_agent(advice, *agent, truth)
                && truth.agents[*agent]
                    .usable_since
                    .is_some_and(|it| it < truth.horizon())
        });
    match truth.plan.workloads[workload].layout() {
        Some(Layout::Singleton) => {
            truth.is_stranded(workload)
                || (is_replaced && !truth.tasks_of(workload).any(Task::runs))
        }
        _ => {
            let has_way_on = truth.plan.remedy.is_some() || truth.restored.is_some();
            is_replaced || (has_way_on && names_dead_agent(advice, truth))
        }
    }
}

/// Does the plan's work. Then it undoes what keeps services from running, and watches their status.
pub async fn run(site: Site, disk: Disk, scene: Scene) -> turmoil::Result {
    let plan = site.plan.clone();
    spawn_local(chores::run(plan.cluster.clone(), scene.clone()));
    let person = |number: usize| Operator {
        node: Node::offline(scene.world(HOST)),
        rng: StdRng::seed_from_u64(plan.cluster.seed + number as u64),
        wanted: vec![None; plan.workloads.len()],
        generations: 0,
        volume_megabytes: VOLUME_MEGABYTES,
        site: site.clone(),
        disk: disk.clone(),
        scene: scene.clone(),
    };
    let mut operator = person(0);
    for (number, batch) in plan.batches.iter().enumerate() {
        spawn_local(person(number + 1).use_batch(number, *batch));
    }
    // By then all agents have registered, unless a fault keeps them from it.
    sleep(Duration::from_secs(3)).await;
    for (at, action) in &plan.actions {
        sleep(at.saturating_sub(operator.scene.observer.now())).await;
        operator.act(action).await;
    }
    let observer = operator.scene.observer.clone();
    observer.with_rules(|rules| rules.is_work_done = true);
    loop {
        sleep(PAUSE).await;
        if observer.with_rules(|rules| rules.is_late_work_due) {
            for action in &plan.late_actions {
                operator.act(action).await;
            }
            observer.with_rules(|rules| rules.is_late_work_due = false);
        }
        // An agent that returns late may bring more unknown tasks.
        if observer.with_rules(|rules| rules.truth.restored.is_some()) {
            operator.adopt_all().await;
        }
        if observer.mode() != Mode::Working && operator.review().await.is_some() {
            sleep(STATUS_INTERVAL - PAUSE).await;
        }
    }
}

impl Operator {
    fn note(&self, fact: Fact) {
        self.scene.observer.note(Event::Fact(fact));
    }

    fn note_success(&self, action: &'static str) {
        self.note(Fact::Answered {
            action,
            is_accepted: true,
            run: None,
        });
    }

    async fn act(&mut self, action: &Action) -> Option<()> {
        let plan = self.site.plan.clone();
        let path = |verb: &str, workload, more: &str| {
            format!("/v1/{verb}/{}?force=true{more}", plan.name(workload))
        };
        match *action {
            Action::Deploy(ref programs) => {
                let all = Vec::from_iter(
                    programs
                        .iter()
                        .map(|it| self.next_settings(it.0, it.1, it.2)),
                );
                self.define("Deploy", &all).await;
            }
            Action::Fill(workload, count) => {
                let settings = self.next_settings(workload, Flaw::None, count);
                self.define("Fill", &[settings]).await;
            }
            Action::DeployAgain(workload) => {
                self.define("DeployAgain", &[self.wanted[workload]?]).await
            }
            Action::Grow(workload) => {
                self.volume_megabytes += VOLUME_MEGABYTES;
                let settings = self.next_settings(workload, Flaw::None, 1);
                self.define("Grow", &[settings]).await;
            }
            Action::PauseJob(workload) | Action::ResumeJob(workload) => {
                let is_paused = matches!(action, Action::PauseJob(_));
                let settings = Settings {
                    is_paused,
                    ..self.wanted[workload]?
                };
                self.define(
                    if is_paused { "PauseJob" } else { "ResumeJob" },
                    &[settings],
                )
                .await;
            }
            Action::Scale(workload, count) => self.scale(workload, count).await?,
            Action::Rollback(workload) => {
                self.wanted[workload]?;
                let rollback = request("POST", path("rollback", workload, ""));
                self.ask("Rollback", vec![(workload, Change::Rollback)], rollback)
                    .await
                    .ok()?;
            }
            Action::Rebalance(workload) => {
                self.note(Fact::Rebalancing(workload));
                self.call("POST", path("rebalance", workload, "")).await?;
                self.note_success("Rebalance");
            }
            Action::AwaitCanary(workload) => {
                for _ in 0..CANARY_ATTEMPTS {
                    let status = self.call("GET", path("workloads", workload, "")).await;
                    if status.is_some_and(|it| awaits_promotion(&it) || it["deployment"].is_null())
                    {
                        break;
                    }
                    sleep(PAUSE).await;
                }
            }
            Action::Promote(workload) => self.promote(workload).await?,
            Action::Trigger(workload) => {
                self.wanted[workload]?;
                let trigger = request("POST", path("trigger", workload, ""));
                self.ask("Trigger", vec![(workload, Change::Trigger)], trigger)
                    .await
                    .ok()?;
            }
            Action::Remove(workload) => {
                self.wanted[workload]?;
                let remove = request(
                    "DELETE",
                    path("workloads", workload, "&destroy_volumes=true"),
                );
                self.ask("Remove", vec![(workload, Change::Remove)], remove)
                    .await
                    .ok()?;
                self.wanted[workload] = None;
            }
            Action::RemoveGroup => {
                let remove = request(
                    "DELETE",
                    format!(
                        "/v1/groups/{}?force=true&destroy_volumes=true",
                        workloads::group(0)
                    ),
                );
                let changes = (0..=BACKUP).map(|it| (it, Change::Remove)).collect();
                self.ask("RemoveGroup", changes, remove).await.ok()?;
                self.wanted[..=BACKUP].fill(None);
            }
            Action::Retire(workload) => {
                self.wanted[workload]?;
                let group = workloads::group(workload);
                let mut update = request("PUT", format!("/v2/groups/{group}?force=true"));
                update.body = json!({"apps": []});
                self.ask("Retire", vec![(workload, Change::Retire)], update)
                    .await
                    .ok()?;
                self.wanted[workload] = None;
            }
            Action::DestroyLeft(workload) if self.wanted[workload].is_none() => {
                for id in self.scene.observer.with_rules(|it| it.volumes_of(workload)) {
                    let destroy = request("DELETE", format!("/v1/volumes/{id}"));
                    let _ = self
                        .ask(
                            "DestroyLeft",
                            vec![(workload, Change::Destroy(id))],
                            destroy,
                        )
                        .await;
                }
            }
            Action::DestroyLeft(_) => {}
            Action::Move(workload, time, end) => self.move_volume(workload, time, end).await?,
            Action::Drain(agent, lasts) => self.drain(agent, lasts).await?,
            Action::AwaitRest(workload, longer) => self.await_rest(workload, longer).await,
            Action::Overfill => self.overfill().await?,
            Action::Export => self.export(),
            Action::StartFaults(wait) => self.start_faults(wait).await,
            Action::Restore => self.restore("Restore", true).await,
            Action::PutBack => self.restore("PutBack", false).await,
            Action::Recover(workload, after) => self.recover(workload, after).await,
        }
        Some(())
    }

    async fn scale(&mut self, workload: usize, count: u32) -> Option<()> {
        let settings = Settings {
            count,
            ..self.wanted[workload]?
        };
        let scale = request(
            "POST",
            format!(
                "/v1/scale/{}?force=true&instances={count}",
                self.site.plan.name(workload)
            ),
        );
        let changes = vec![(workload, Change::Scale(count))];
        let answer = self.ask("Scale", changes, scale).await;
        if matches!(answer, Err((403, _))) {
            self.note(Fact::LimitReached(count));
        }
        answer.ok()?;
        self.wanted[workload] = Some(settings);
        Some(())
    }

    async fn promote(&mut self, workload: usize) -> Option<()> {
        self.note(Fact::Promoting(workload));
        let promote = request(
            "POST",
            format!("/v1/promote/{}", self.site.plan.name(workload)),
        );
        self.ask("Promote", Vec::new(), promote).await.ok()
    }

    /// Returns the settings of a workload with a new program. Only a new workload gets the count.
    fn next_settings(&mut self, workload: usize, flaw: Flaw, count: u32) -> Settings {
        self.generations += 1;
        let (generation, before) = (self.generations, self.wanted[workload]);
        Settings {
            program: Program {
                workload,
                generation,
                flaw,
            },
            count: before.map_or(count, |it| it.count),
            volume_megabytes: self.volume_megabytes,
            is_paused: before.is_some_and(|it| it.is_paused),
        }
    }

    /// Deploys definitions in one request.
    async fn define(&mut self, action: &'static str, all: &[Settings]) {
        let plan = self.site.plan.clone();
        let workload = |it: &Settings| &plan.workloads[it.program.workload];
        let awaited = |it: &Settings| {
            let after = workload(it).service()?.after?;
            all.iter()
                .map(|it| it.program)
                .find(|it| it.workload == after)
        };
        let changes = all
            .iter()
            .map(|it| (it.program.workload, Change::Define(*it, awaited(it))));
        let definition = |it: &Settings| {
            let mut own = plan.add_group_volumes(it.program, workload(it).definition(it));
            if plan.has_images {
                // A wrong tag would fail the other services of its request, too, and leave no new service.
                let former = self.wanted[it.program.workload].map(|it| it.program);
                let serves = |task: &Task| task.runs() && Some(task.launch.program) == former;
                let is_later = all.len() == 1
                    && (self.scene.observer)
                        .with_rules(|rules| rules.truth.tasks_of(it.program.workload).any(serves));
                let is_mistyped = is_later
                    && it.program.flaw == Flaw::Crashes
                    && it.program.generation.is_multiple_of(2);
                super::images::add_image(&mut own, it.program, is_mistyped);
            }
            plan.add_keys_of_part(it.program.workload, own)
        };
        let mut deploy = request("POST", "/v1/workloads?force=true".to_owned());
        deploy.body = all.iter().map(definition).collect();
        match self.ask(action, changes.collect(), deploy).await {
            Ok(()) => {
                for settings in all {
                    self.wanted[settings.program.workload] = Some(*settings);
                }
            }
            Err((409, _)) => {}
            // The service that it uses was removed, or its first deployment was undone.
            Err((422, body)) if body["details"][0]["path"] == "/(0)/uses" => {}
            // The same can happen to the service whose network it joins.
            Err((422, body)) if body.to_string().contains("which does not exist. A network") => {}
            Err((422, body))
                if body.to_string().contains("`mesos volumes move ")
                    && self.has_lost_an_agent() => {}
            Err((status, body)) => {
                let text = format!("{action} of {all:?} was refused with {status}: {body}");
                self.scene.observer.complain("operator", text);
            }
        }
    }

    /// Sends a change until a scheduler has decided on it. Returns the answer if it is a refusal.
    async fn ask(
        &mut self,
        action: &'static str,
        changes: Vec<(usize, Change)>,
        request: Request,
    ) -> Result<(), (u16, Value)> {
        let can_repeat = !changes
            .iter()
            .any(|it| matches!(it.1, Change::Rollback | Change::Trigger));
        self.note(Fact::Asked(changes));
        let mut may_be_done = false;
        let answer = loop {
            match self.send(request.clone()).await {
                Reply::Answered(200..=299, body) => break Ok(body),
                Reply::Answered(404, _) if may_be_done => break Ok(Value::Null),
                Reply::Answered(status, body) => break Err((status, body)),
                Reply::Unknown if !can_repeat => break Ok(Value::Null),
                Reply::Unknown => {
                    may_be_done = true;
                    self.note(Fact::Repeated);
                }
                Reply::NotTaken => {}
            }
            sleep(PAUSE).await;
        };
        let (is_accepted, run) = (
            answer.is_ok(),
            answer.as_ref().ok().and_then(|it| it["run"].as_u64()),
        );
        self.note(Fact::Answered {
            action,
            is_accepted,
            run,
        });
        answer.map(drop)
    }

    /// Sends a request once, usually to the leader.
    async fn send(&mut self, mut request: Request) -> Reply {
        let leader = self.site.leader().filter(|_| self.rng.random_bool(0.8));
        let scheduler =
            leader.unwrap_or_else(|| self.rng.random_range(0..self.site.plan.schedulers));
        let Some(life) = self.site.life(scheduler) else {
            return Reply::NotTaken;
        };
        self.scene.seams.pass(Seam::Request(&mut request));
        let address = format!("{}:{PORT}", faults::framework(scheduler));
        let endpoint = Endpoint::at(&address, &request.path).expect("this is an address");
        let body = match request.body {
            Value::Null => Bytes::new(),
            body => body.to_string().into(),
        };
        let request = http::Request::builder().method(request.method);
        let request = request
            .header("Content-Type", "application/json")
            .body(body);
        let request = request.expect("this is a request");
        // A machine that loses its power doesn't close its connections.
        let died = async {
            while self.site.life(scheduler) == Some(life) {
                sleep(PAUSE).await;
            }
        };
        let response = tokio::select! {
            biased;
            response = fetch(&self.node, &endpoint, request, RESPONSE_TIMEOUT, 1 << 20) => response,
            () = died => return Reply::Unknown,
        };
        match response.map(|it| (it.status().as_u16(), it.into_body())) {
            Ok((503, _)) | Err(FetchError::Unreachable(_)) => Reply::NotTaken,
            Ok((500.., _)) | Err(_) => Reply::Unknown,
            Ok((status, body)) => {
                Reply::Answered(status, serde_json::from_slice(&body).unwrap_or_default())
            }
        }
    }

    /// Sends a request once, and returns the body of a successful response.
    async fn call(&mut self, method: &'static str, path: String) -> Option<Value> {
        match self.send(request(method, path)).await {
            Reply::Answered(200..=299, body) => Some(body),
            _ => None,
        }
    }

    /// Sends a call about an agent to the leading master once.
    async fn call_master(&self, kind: Type, agent: &AgentId) -> Option<u16> {
        let (name, leader) = (kind.as_str_name(), self.scene.visible.leader()?.number);
        let call = json!({"type": name, name.to_lowercase(): {"agent_id": agent.to_proto()}});
        let status = post(leader, call.to_string()).await;
        self.scene.observer.note(Event::Called(kind, status));
        status
    }

    /// Drains an agent as `mesos drain` does, and reactivates it after a while.
    async fn drain(&mut self, agent: usize, lasts: Duration) -> Option<()> {
        let (snapshot, host) = (self.scene.visible.leader()?.snapshot, faults::agent(agent));
        let id = snapshot
            .agents
            .registered()
            .values()
            .find(|it| it.hostname() == host)?
            .id();
        let path = format!("/v1/evacuate/{id}");
        for _ in 0..EVACUATION_ATTEMPTS {
            self.note(Fact::Draining(agent));
            if self
                .call("POST", path.clone())
                .await
                .is_some_and(|it| it["left"] == 0)
            {
                self.note(Fact::Evacuated(agent));
                self.call_master(Type::DrainAgent, id).await;
                sleep(lasts).await;
                // If the drain has not ended yet, a chore reactivates the agent after the last fault.
                self.call_master(Type::ReactivateAgent, id).await;
                break;
            }
            sleep(PAUSE).await;
        }
        while !matches!(
            self.send(request("DELETE", path.clone())).await,
            Reply::Answered(..)
        ) {
            sleep(PAUSE).await;
        }
        self.note(Fact::Draining(agent));
        Some(())
    }

    /// Reads the status of all workloads, and does what only a human can.
    async fn review(&mut self) -> Option<()> {
        let observer = self.scene.observer.clone();
        let asked = observer.now();
        let list = self.call("GET", "/v1/workloads".to_owned()).await?;
        let find = |workload| {
            let name = self.site.plan.name(workload);
            let mut status = list
                .as_array()?
                .iter()
                .find(|it| it["name"] == *name)?
                .clone();
            self.scene.seams.pass(Seam::Status(&mut status));
            Some(status)
        };
        let statuses = Vec::from_iter((0..self.wanted.len()).map(find));
        for (workload, status) in statuses.iter().enumerate() {
            self.repair(workload, status.as_ref().unwrap_or(&Value::Null))
                .await;
        }
        let plan = self.site.plan.clone();
        let mut volumes = Value::Null;
        if plan
            .workloads
            .iter()
            .any(|it| it.layout() == Some(Layout::Volumes) || it.resumes())
        {
            volumes = self
                .call("GET", "/v1/volumes".to_owned())
                .await
                .unwrap_or_default();
            self.join_volumes(&volumes).await;
        }
        observer.with_rules(|rules| {
            rules.report = Some(Report {
                asked,
                statuses,
                volumes,
            })
        });
        Some(())
    }

    /// Deploys the service that this one uses or whose network it joins again, if it was removed. The scheduler refuses
    /// this one without it.
    async fn restore_used(&mut self, service: &Service) -> Option<()> {
        let mut needed = service
            .after
            .filter(|_| service.uses)
            .into_iter()
            .chain(service.front);
        let used = needed.find(|other| self.wanted[*other].is_none())?;
        let job = self.site.plan.workloads[used].service()?.job;
        let all = [used].into_iter().chain(job);
        let all = Vec::from_iter(all.map(|it| self.next_settings(it, Flaw::None, 1)));
        self.define("Deploy", &all).await;
        Some(())
    }

    /// Removes the filler in the end, replaces flawed programs, repeats a deployment that has failed
    /// before it reached a service, promotes canaries, and adopts volumes, and gives up agents that have a new ID.
    async fn repair(&mut self, workload: usize, status: &Value) -> Option<()> {
        let (plan, observer) = (self.site.plan.clone(), self.scene.observer.clone());
        let name = plan.name(workload);
        let advice = status["advice"].as_str().unwrap_or_default();
        self.adopt_volume(&name, advice).await;
        // A tag that has moved since the export gives a new deployment another version than the running one.
        if plan.has_images && advice.contains(&format!("`mesos state adopt {name}`")) {
            self.adopt_all().await;
        }
        if advice.contains(&format!("`mesos abandon {name}`"))
            && observer.with_rules(|it| may_abandon(workload, advice, &it.truth))
        {
            self.rescue(workload, advice).await?;
        }
        let (service, wanted) = (plan.workloads[workload].service()?, self.wanted[workload]?);
        if service.layout == Layout::Filler {
            if observer.mode() == Mode::Settling {
                Box::pin(self.act(&Action::Remove(workload))).await;
            }
            return None;
        }
        let is_deploying = !status["deployment"].is_null();
        let program = status["command"].as_str().and_then(Program::find);
        let is_flawed = program.is_some_and(|it| it.flaw != Flaw::None);
        // The summary of a service that was undone has no counts.
        let summary = status["summary"].as_str().unwrap_or_default();
        let is_undone = !summary.starts_with(|it: char| it.is_ascii_digit());
        let awaits = |other| summary.contains(&format!("waiting for {}", plan.name(other)));
        let mut awaited = service.after.into_iter().chain(service.job);
        let is_held = !is_deploying && awaited.any(|it| is_undone || awaits(it));
        let stays_sick = plan.part(workload) == Some(Part::Database)
            && summary.contains("unhealthy")
            && !is_deploying;
        // The short form reverts by itself.
        if is_held || stays_sick || (is_flawed && !(is_deploying && service.form == Form::Short)) {
            let all = [workload].into_iter().chain(plan.jobs_before(workload));
            let all =
                Vec::from_iter(all.map(|it| self.next_settings(it, Flaw::None, wanted.count)));
            self.restore_used(service).await;
            self.define("Deploy", &all).await;
        } else if awaits_promotion(status) {
            self.promote(workload).await;
        } else if !is_deploying && program != Some(wanted.program) {
            self.repeat_lost_count(workload, status).await;
        }
        Some(())
    }
}
