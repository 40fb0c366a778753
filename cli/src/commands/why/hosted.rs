//! Explains why a hosted batch, or one of its commands, fails or waits.

use std::error::Error;

use client::cluster::Cluster;
use run::missing_file;
use scheduler_batch::api::{BatchStatus, State, Wait};
use scheduler_formats::status::Demand;

use super::offers::explain_offers;
use super::task::explain_task;
use crate::batches::target::Target;
use crate::output::hints::polish;
use crate::output::hosted::{command_details, details};
use crate::scheduler::id;

pub(super) async fn explain(
    cluster: &Cluster,
    Target { batch, command, .. }: Target<'_>,
) -> Result<String, Box<dyn Error>> {
    let is_waiting = command.as_ref().is_none_or(|it| it.state == State::Waiting);
    let (mut text, explained) = match command {
        Some(command) => (command_details(&batch.status, &command), Some(command)),
        None => (
            details(&batch).await?.to_string(),
            batch.commands(Some(State::Failed), 1, 1).await?.pop(),
        ),
    };
    if let Some(command) = explained {
        if command.state == State::Lost {
            text += &polish(&format!(
                "\n`mesos trigger {}` makes lost results again.\n",
                batch.quoted_name()
            ));
        } else if let Some(task) = batch.task_of(&command).await? {
            text += &format!("\n{}", explain_task(cluster, &task).await?);
            if command.state == State::Failed {
                text.extend(missing_file::hint(cluster, &task).await);
            }
        }
    }
    if is_waiting {
        text += &explain_room(cluster, &batch.status).await?;
    }
    Ok(text)
}

/// Explains the offers to the team's framework, if the batch waits for room. Its summary has any other reason.
async fn explain_room(cluster: &Cluster, status: &BatchStatus) -> Result<String, Box<dyn Error>> {
    if !matches!(status.wait, Some(Wait::Room { .. })) {
        return Ok(String::new());
    }
    let all = cluster.frameworks().await?;
    let mut frameworks = all.frameworks.iter();
    let Some(framework) = frameworks.find(|other| Some(id(other)) == status.framework.as_deref())
    else {
        return Ok(String::new());
    };
    // The framework serves all of the team's batches, so the master doesn't know what this one needs.
    let demand = Demand {
        role: framework.framework_info.role().to_owned(),
        resources: status.resources.text().to_owned(),
    };
    explain_offers(cluster, framework, &all, Some(&demand)).await
}
