//! Says what a name means. The first row that matches wins:
//!
//! | the name is that of | decided in |
//! | --- | --- |
//! | a task, by its whole ID | [`by_name`] |
//! | a service or job, or one of its instances or runs | [`by_name`] |
//! | a detached batch, with its team | [`precedence`] |
//! | a group | [`by_name`] |
//! | a batch without its team. Two such batches are an error | [`precedence`], [`batches`] |
//! | another framework's task | [`by_name`] |
//! | a batch's command, such as `sim:2` | [`precedence`] |

use std::error::Error;

use client::cluster::Cluster;

use crate::batches::target::Target;
use crate::batches::{self, Batch, precedence};
use crate::find::{self, TaskArguments};
use crate::output::hints::quote;
use crate::scheduler::by_name::{self, Named};

/// The work that a name stands for.
pub(crate) enum Meaning<'a> {
    /// A detached batch, or one of its commands.
    Hosted(Box<Target<'a>>),
    /// A batch that is a framework of its own, and the tasks with its name.
    Batch(Box<Batch>, Named),
    /// The tasks of a service, job or group, or any other task.
    Tasks(Named),
}

pub(crate) async fn resolve<'a>(
    cluster: &'a Cluster,
    arguments: &TaskArguments,
) -> Result<Meaning<'a>, Box<dyn Error>> {
    let named = by_name::resolve(cluster, arguments).await?;
    if let Some(target) = precedence::meant(cluster, arguments, &named).await? {
        return Ok(Meaning::Hosted(target.into()));
    }
    Ok(match batches::meant(cluster, arguments, &named).await? {
        Some(batch) => Meaning::Batch(batch.into(), named),
        None => Meaning::Tasks(named),
    })
}

/// Says which verbs take a name, for a verb that is only for services and jobs. Returns `None` unless it is other work.
pub(crate) async fn other_work(cluster: &Cluster, text: &str) -> Option<String> {
    let name = quote(text);
    let what = match resolve(cluster, &TaskArguments::named(text.to_owned()))
        .await
        .ok()?
    {
        Meaning::Hosted(_) => format!(
            "a detached batch. `mesos kill {name}` stops it, `mesos trigger {name}` starts it again, and `mesos status {name}` shows it"
        ),
        Meaning::Batch(..) => format!(
            "a batch that its `mesos run` controls. `mesos kill {name}` ends it, and `mesos logs --follow {name}` waits for it"
        ),
        Meaning::Tasks(Named::Workloads(_)) => return None,
        Meaning::Tasks(Named::Other(tasks)) => {
            find::all_tasks(&tasks).find(|task| task.name == text || task.task_id.value == text)?;
            format!(
                "a task that its framework controls. `mesos kill {name}` ends it, and `mesos inspect {name}` shows it"
            )
        }
    };
    Some(format!(
        "This command doesn't take '{text}', which is {what}."
    ))
}
