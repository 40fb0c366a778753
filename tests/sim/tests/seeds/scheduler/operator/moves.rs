//! Moves volumes as `mesos volumes move` does. Simulated volumes have no files, so a copy only takes time.

use std::time::Duration;

use rand::seq::IndexedRandom as _;
use serde_json::Value;
use tokio::time::sleep;

use super::{Operator, PAUSE, Reply, request};
use crate::scheduler::facts::Fact;
use crate::scheduler::plan::MoveEnd;
use crate::scheduler::workloads;

/// Number of times that the operator asks whether a step has had its effect.
const STEP_ATTEMPTS: u32 = 15;

impl Operator {
    /// Moves one of a service's volumes to some other agent.
    pub(super) async fn move_volume(
        &mut self,
        workload: usize,
        copy_time: Duration,
        end: MoveEnd,
    ) -> Option<()> {
        let list = self.call("GET", "/v1/volumes".to_owned()).await?;
        let is_used =
            |it: &&Value| it["service"] == *workloads::name(workload) && it["is_in_use"] == true;
        let used: Vec<_> = list.as_array()?.iter().filter(is_used).collect();
        let volume = *used.choose(&mut self.rng)?;
        let snapshot = self.scene.visible.leader()?.snapshot;
        let others = snapshot.agents.registered().keys();
        let others: Vec<_> = others
            .filter(|it| volume["agent_id"] != it.as_str())
            .collect();
        let (from, to) = (volume["id"].as_str()?, others.choose(&mut self.rng)?);
        let path = format!("/v1/volumes/{from}/move");
        let begun = self.call("POST", format!("{path}?to={to}")).await?;
        let id = begun["id"].as_str()?;
        let copy = self.stop_for_copy(&path, id, from).await;
        if let Some(copy) = &copy {
            self.note(Fact::Copying(from.to_owned(), copy.clone()));
            sleep(copy_time).await;
        }
        match (copy, end) {
            (Some(_), MoveEnd::Leave) => self.note_success("LeaveMove"),
            (Some(copy), MoveEnd::Finish) => {
                self.note(Fact::Copied(copy.clone()));
                if self.insist("POST", format!("{path}/finish?id={id}")).await == 200 {
                    self.note(Fact::Moved(copy));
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

    /// Waits for room, and has the instance stopped. Returns the ID of the new volume.
    async fn stop_for_copy(&mut self, path: &str, id: &str, from: &str) -> Option<String> {
        let status = self
            .await_move(path, |it| it["copies"][from].is_string())
            .await?;
        let copy = status["copies"][from].as_str()?.to_owned();
        // The command asks the destination's agent.
        let mut attempts = 0..STEP_ATTEMPTS;
        while !self
            .scene
            .observer
            .with_rules(|it| it.truth.created.contains(&copy))
        {
            attempts.next()?;
            sleep(PAUSE).await;
        }
        self.note(Fact::StopAsked(from.to_owned()));
        self.insist("POST", format!("{path}/stop?id={id}")).await;
        self.note(Fact::StopAsked(from.to_owned()));
        let is_stopped = |it: &Value| it["stage"] == "copying" && it["is_stopped"] == true;
        self.await_move(path, is_stopped).await.map(|_| copy)
    }

    async fn await_move(&mut self, path: &str, is_ready: impl Fn(&Value) -> bool) -> Option<Value> {
        for _ in 0..STEP_ATTEMPTS {
            match self.call("GET", path.to_owned()).await {
                Some(status) if is_ready(&status) => return Some(status),
                _ => sleep(PAUSE).await,
            }
        }
        None
    }

    /// Sends a request until a scheduler answers it, and returns the status.
    async fn insist(&mut self, method: &'static str, path: String) -> u16 {
        loop {
            match self.send(request(method, path.clone())).await {
                Reply::Answered(status, _) => return status,
                Reply::NotTaken | Reply::Unknown => sleep(PAUSE).await,
            }
        }
    }
}
