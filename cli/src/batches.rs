//! Finds the batches of `mesos run` by their names.
//!
//! | kind | it is | module |
//! | --- | --- | --- |
//! | detached | a record of the scheduler that hosts it | [`hosted`], found by [`lookup`] and [`precedence`] |
//! | attached | a framework, whose label has its progress | this one |

pub(crate) mod hosted;
pub(crate) mod lookup;
pub(crate) mod precedence;
pub(crate) mod results;
pub(crate) mod target;
pub(crate) mod unknown;

use std::error::Error;

use client::cluster::Cluster;
use messages::v1::master::Call;
use messages::v1::master::call::{Teardown, Type};
use messages::v1::master::response::GetFrameworks;
use messages::v1::master::response::get_frameworks::Framework;
use model::batch::Progress;

use crate::find::{TaskArguments, all_tasks};
use crate::output::some_of;
use crate::scheduler::by_name::Named;
use crate::scheduler::id;
use crate::scheduler::owners::Owners;

/// An attached batch, which is a framework of its own.
pub(crate) struct Batch {
    pub(crate) name: String,
    framework: Framework,
}

/// Returns the running batches, and then those that have ended, the latest first.
pub(crate) fn list(frameworks: &GetFrameworks) -> Vec<Batch> {
    let ended = frameworks.completed_frameworks.iter().rev();
    (frameworks.frameworks.iter().chain(ended))
        .filter(|framework| Progress::of(&framework.framework_info).is_some())
        .map(|framework| Batch {
            name: framework.framework_info.name.clone(),
            framework: framework.clone(),
        })
        .collect()
}

/// Finds a batch by its name, also without its group, or by its framework's ID. A service, job or group wins.
pub(crate) async fn find(cluster: &Cluster, text: &str) -> Result<Option<Batch>, Box<dyn Error>> {
    // With the scheduler's URL, commands for jobs need no master.
    let mut found = list(&cluster.frameworks().await.unwrap_or_default());
    found.retain(|batch| is_called(&batch.name, text) || batch.framework_id() == text);
    if found.is_empty() {
        return Ok(None);
    }
    let owners = Owners::of(cluster, text).await;
    if owners.workloads().chain(owners.members()).next().is_some() {
        return Ok(None);
    }
    let running: Vec<String> = (found.iter())
        .filter(|batch| !batch.is_over())
        .map(|batch| batch.framework_id().to_owned())
        .collect();
    if running.len() > 1 {
        return Err(several(text, &running).into());
    }
    Ok(found.into_iter().next())
}

/// Returns the batch that a command for tasks was given, unless the name stands for tasks. The name of a single
/// attached command leads to its task.
pub(crate) async fn meant(
    cluster: &Cluster,
    arguments: &TaskArguments,
    named: &Named,
) -> Result<Option<Batch>, Box<dyn Error>> {
    let text = &arguments.task;
    let may_be_batch = match named {
        Named::Workloads(_) => false,
        Named::Other(tasks) => {
            // A batch wins against the command of another batch.
            let is_numbered = lookup::split_command(text).is_some();
            !all_tasks(tasks)
                .any(|it| it.task_id.value == *text || (it.name == *text && !is_numbered))
        }
    };
    if !may_be_batch || arguments.has_framework() || text.contains('@') {
        return Ok(None);
    }
    Ok(find(cluster, text)
        .await?
        .filter(|batch| batch.progress().total() > 1))
}

/// Returns whether the master knows a batch by this name or ID.
pub(crate) fn has_framework(frameworks: &GetFrameworks, text: &str) -> bool {
    let mut all = frameworks
        .frameworks
        .iter()
        .chain(&frameworks.completed_frameworks);
    all.any(|it| {
        (is_called(&it.framework_info.name, text) || id(it) == text)
            && Progress::of(&it.framework_info).is_some()
    })
}

fn is_called(name: &str, text: &str) -> bool {
    name.strip_suffix(text)
        .is_some_and(|it| it.is_empty() || it.ends_with('/'))
}

fn several(text: &str, names: &[String]) -> String {
    format!(
        "Several batches are called '{text}'. Give one of these: {}",
        some_of(names)
    )
}

/// Checks the text by which a user wants to change a batch. Only its team's members may leave the group out.
async fn check_name(cluster: &Cluster, name: &str, text: &str) -> Result<(), Box<dyn Error>> {
    if name == text
        || cluster
            .own_teams()
            .await?
            .iter()
            .any(|team| name == format!("{team}/{text}"))
    {
        return Ok(());
    }
    Err(
        format!("Nothing is called '{text}'. If you mean the batch '{name}', give its whole name")
            .into(),
    )
}

pub(crate) fn label<'a>(framework: &'a Framework, key: &str) -> Option<&'a str> {
    let mut labels = framework
        .framework_info
        .labels
        .iter()
        .flat_map(|it| &it.labels);
    Some(labels.find(|it| it.key == key)?.value())
}

impl Batch {
    pub(crate) fn framework_id(&self) -> &str {
        id(&self.framework)
    }

    /// Returns its framework, unless that has ended.
    pub(crate) fn registered(&self) -> Option<&Framework> {
        (!self.is_over()).then_some(&self.framework)
    }

    /// Returns whether its framework has ended.
    pub(crate) const fn is_over(&self) -> bool {
        self.framework.unregistered_time.is_some()
    }

    /// Returns the progress that the master knows.
    pub(crate) fn progress(&self) -> Progress {
        let published = Progress::of(&self.framework.framework_info).unwrap_or_default();
        if self.is_over() {
            published.after_removal()
        } else {
            published
        }
    }

    /// Describes its progress, and what holds it up.
    pub(crate) fn summary(&self) -> String {
        let progress = self.progress();
        let hindrance = match self.registered() {
            _ if progress.running + progress.waiting == 0 => "",
            Some(framework) if framework.connected => "",
            Some(_) => "; its `mesos run` is not connected",
            None => "; it was stopped",
        };
        format!("{progress}{hindrance}")
    }

    /// Checks the name by which a user wants to change it.
    pub(crate) async fn check_name(
        &self,
        cluster: &Cluster,
        text: &str,
    ) -> Result<(), Box<dyn Error>> {
        if self.framework_id() == text {
            return Ok(());
        }
        check_name(cluster, &self.name, text).await
    }

    /// Reads the state of its framework again.
    pub(crate) async fn refresh(&mut self, cluster: &Cluster) -> Result<(), Box<dyn Error>> {
        let mut all = list(&cluster.frameworks().await?).into_iter();
        *self = all
            .find(|batch| batch.framework_id() == self.framework_id())
            .ok_or_else(|| format!("The master has forgotten '{}'.", self.name))?;
        Ok(())
    }

    /// Kills its commands.
    pub(crate) async fn cancel(&self, cluster: &Cluster) -> Result<(), Box<dyn Error>> {
        let framework_id = self.framework.framework_info.id.clone().unwrap_or_default();
        let call = Call {
            r#type: Some(Type::Teardown.into()),
            teardown: Some(Teardown { framework_id }),
            ..Call::default()
        };
        cluster.call(call).await?;
        Ok(())
    }
}
