//! Moves volumes as `mesos volumes move` does.

use std::collections::BTreeMap;
use std::time::Duration;

use rand::seq::IndexedRandom as _;
use serde_json::Value;
use tokio::time::sleep;

use super::{Operator, PAUSE, Reply, request};
use crate::scheduler::facts::Fact;
use crate::scheduler::plan::MoveEnd;
use crate::scheduler::rules::Rules;

/// Number of times that the operator asks whether a step has had its effect.
const STEP_ATTEMPTS: u32 = 15;

impl Operator {
    /// Moves one of a service's volumes to some other agent, with those that are connected to it.
    pub(super) async fn move_volume(
        &mut self,
        workload: usize,
        copy_time: Duration,
        end: MoveEnd,
    ) -> Option<()> {
        let list = self.call("GET", "/v1/volumes".to_owned()).await?;
        let name = Value::from(self.site.plan.name(workload));
        let is_shared = |it: &Value| {
            it["sharers"]
                .as_array()
                .is_some_and(|it| it.contains(&name))
        };
        let is_used =
            |it: &&Value| (it["service"] == name || is_shared(it)) && it["is_in_use"] == true;
        let used: Vec<_> = list.as_array()?.iter().filter(is_used).collect();
        let volume = *used.choose(&mut self.rng)?;
        let snapshot = self.scene.visible.leader()?.snapshot;
        let others = snapshot.agents.registered().keys();
        let others: Vec<_> = others
            .filter(|it| volume["agent_id"] != it.as_str())
            .collect();
        let (from, to) = (volume["id"].as_str()?, others.choose(&mut self.rng)?);
        self.move_to(from, to.as_str(), copy_time, end).await
    }

    /// Brings a group's volumes together, if the loss of an agent has left their current copies on several.
    pub(super) async fn join_volumes(&mut self, list: &Value) -> Option<()> {
        let mut current = list
            .as_array()?
            .iter()
            .filter(|it| it["is_current"] == true);
        let first = current.next()?;
        let other = current.find(|it| it["host"] != first["host"])?;
        self.has_lost_an_agent().then_some(())?;
        let (from, to) = (other["id"].as_str()?, first["agent_id"].as_str()?);
        self.move_to(from, to, PAUSE, MoveEnd::Finish).await
    }

    pub(super) fn has_lost_an_agent(&self) -> bool {
        self.scene.observer.with_rules(|Rules { truth, .. }| {
            truth.agent_ids.keys().any(|id| truth.is_former(id))
                || truth.volumes.values().any(|it| it.is_given_up)
        })
    }

    async fn move_to(
        &mut self,
        from: &str,
        to: &str,
        copy_time: Duration,
        end: MoveEnd,
    ) -> Option<()> {
        let path = format!("/v1/volumes/{from}/move");
        let begun = self.call("POST", format!("{path}?to={to}")).await?;
        let id = begun["id"].as_str()?;
        let mut copies = self.stop_for_copy(&path, id, from).await;
        if let Some(pairs) = copies.clone() {
            for (from, to) in &pairs {
                self.note(Fact::Copying(from.clone(), to.clone()));
            }
            sleep(copy_time).await;
            for (from, to) in &pairs {
                if copies.is_some()
                    && matches!(end, MoveEnd::Finish)
                    && self.copy(from, to).await.is_none()
                {
                    copies = None;
                }
            }
        }
        match (copies, end) {
            (Some(_), MoveEnd::Leave) => self.note_success("LeaveMove"),
            (Some(copies), MoveEnd::Finish) => {
                if self.insist("POST", format!("{path}/finish?id={id}")).await == 200 {
                    self.note_each(copies.values(), Fact::Moved);
                    self.note_success("FinishMove");
                }
            }
            _ => {
                self.insist("DELETE", format!("{path}?id={id}")).await;
                self.note_success("CancelMove");
            }
        }
        Some(())
    }

    fn note_each<'a>(&self, ids: impl Iterator<Item = &'a String>, fact: fn(String) -> Fact) {
        ids.for_each(|it| self.note(fact(it.clone())));
    }

    /// Waits for room, and has the instances stopped. Returns the ID of each new volume, by that of its original.
    async fn stop_for_copy(
        &mut self,
        path: &str,
        id: &str,
        from: &str,
    ) -> Option<BTreeMap<String, String>> {
        let status = self
            .await_move(path, |it| it["copies"][from].is_string())
            .await?;
        let copies: BTreeMap<String, String> =
            serde_json::from_value(status["copies"].clone()).ok()?;
        // The command asks the destination's agent.
        let mut attempts = 0..STEP_ATTEMPTS;
        while !self
            .scene
            .observer
            .with_rules(|it| copies.values().all(|id| it.truth.created.contains_key(id)))
        {
            attempts.next()?;
            sleep(PAUSE).await;
        }
        self.note_each(copies.keys(), Fact::StopAsked);
        self.insist("POST", format!("{path}/stop?id={id}")).await;
        self.note_each(copies.keys(), Fact::StopAsked);
        let is_stopped = |it: &Value| it["stage"] == "copying" && it["is_stopped"] == true;
        self.await_move(path, is_stopped).await.map(|_| copies)
    }

    pub(super) async fn await_move(
        &mut self,
        path: &str,
        is_ready: impl Fn(&Value) -> bool,
    ) -> Option<Value> {
        for _ in 0..STEP_ATTEMPTS {
            match self.call("GET", path.to_owned()).await {
                Some(status) if is_ready(&status) => return Some(status),
                _ => sleep(PAUSE).await,
            }
        }
        None
    }

    /// Sends a request until a scheduler answers it, and returns the status.
    pub(super) async fn insist(&mut self, method: &'static str, path: String) -> u16 {
        loop {
            match self.send(request(method, path.clone())).await {
                Reply::Answered(status, _) => return status,
                Reply::NotTaken | Reply::Unknown => sleep(PAUSE).await,
            }
        }
    }
}
