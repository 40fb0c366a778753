//! The user of a detached batch. She submits it, watches it, and retries it only for what is lost or cancelled.

use std::time::Duration;

use scheduler_batch::api::{BatchId, BatchStatus, CommandStatus, DEFAULT_KEEP, State, Submission};
use scheduler_batch::definition::{CommandList, Settings, Variables};
use serde_json::json;
use tokio::time::sleep;

use super::{Operator, PAUSE, Reply, STATUS_INTERVAL, request};
use crate::scheduler::facts::{BatchFact, Fact};
use crate::scheduler::plan::DetachedBatch;
use crate::scheduler::rivals::DETACHED_PREFIX;

const UNREACHABLE_TIMEOUT: Duration = Duration::from_secs(10);

fn submission(number: usize, batch: DetachedBatch) -> Submission {
    let needs = format!("mem:{}", batch.megabytes).try_into();
    Submission {
        id: BatchId(number as u64),
        name: format!("{DETACHED_PREFIX}{number}")
            .parse()
            .expect("this is a name"),
        role: "*".to_owned(),
        settings: Settings {
            needs: needs.expect("these are resources"),
            attempts: 1,
            at_most: batch.at_most,
            ..Settings::default()
        },
        local_user: None,
        env: Variables::default(),
        commands: CommandList::Lines(format!("{}\n", batch.seconds).repeat(batch.commands)),
        unreachable_timeout: UNREACHABLE_TIMEOUT,
        keep: DEFAULT_KEEP,
    }
}

impl Operator {
    pub(super) async fn use_batch(mut self, number: usize, mut batch: DetachedBatch) {
        let observer = self.scene.observer.clone();
        sleep(batch.starts.unwrap_or_default()).await;
        while batch.starts.is_none() && !observer.with_rules(|it| it.is_late_work_due) {
            sleep(PAUSE).await;
        }
        while batch.is_lost && observer.with_rules(|rules| rules.truth.exported.is_zero()) {
            sleep(PAUSE).await;
        }
        self.note(Fact::Batch(number, BatchFact::Submitting));
        let mut submit = request("POST", "/v1/batches".to_owned());
        submit.body = json!(submission(number, batch));
        self.demand(submit).await;
        let path = format!("/v1/batches/{}", BatchId(number as u64));
        loop {
            if batch
                .cancelled
                .take_if(|it| *it <= observer.now())
                .is_some()
            {
                self.demand(request("POST", format!("{path}/cancel"))).await;
                self.note_success("CancelBatch");
            }
            self.look_at_batch(number, &path).await;
            sleep(STATUS_INTERVAL).await;
        }
    }

    /// Repeats a request until a scheduler has decided on it, which must be in its favour.
    async fn demand(&mut self, asked: super::Request) {
        loop {
            match self.send(asked.clone()).await {
                Reply::Answered(200..=299, _) => return,
                Reply::Answered(status, body) => {
                    return (self.scene.observer).complain(
                        "batches",
                        format!("{} was refused with {status}: {body}", asked.path),
                    );
                }
                Reply::NotTaken | Reply::Unknown => sleep(PAUSE).await,
            }
        }
    }

    async fn look_at_batch(&mut self, number: usize, path: &str) -> Option<()> {
        let asked = self.scene.observer.now();
        let status: BatchStatus = match self.send(request("GET", path.to_owned())).await {
            Reply::Answered(404, _) => {
                self.note(Fact::Batch(number, BatchFact::Missing(asked)));
                return None;
            }
            Reply::Answered(200, body) => serde_json::from_value(body).expect("this is a status"),
            _ => return None,
        };
        let commands = self.call("GET", format!("{path}/commands")).await?;
        let commands: Vec<CommandStatus> =
            serde_json::from_value(commands).expect("these are commands");
        let seen = commands
            .into_iter()
            .map(|it| (it.name, it.state, it.run.map(|it| it.task)));
        self.note(Fact::Batch(
            number,
            BatchFact::Seen(asked, status.summary(), seen.collect()),
        ));
        if matches!(status.state, State::Lost | State::Cancelled) {
            self.note(Fact::Batch(number, BatchFact::Retrying));
            let retried = self.call("POST", format!("{path}/retry")).await;
            self.note(Fact::Batch(number, BatchFact::Retrying));
            retried.filter(|_| status.state == State::Lost)?;
            self.note_success("RetryLost");
        }
        Some(())
    }
}
