//! `mesos show` and `mesos history`.

use std::error::Error;

use clap::Args;
use scheduler_core::{Name, Version};
use scheduler_formats::Shown;
use scheduler_formats::status::VersionStatus;

use super::scheduler::Scheduler;
use super::subject::whole;
use crate::commands::hints::polish;
use crate::commands::operator::note;
use crate::commands::print_text;

#[derive(Debug, Args)]
pub(crate) struct Show {
    /// The service or job.
    #[arg(value_parser = whole)]
    pub(super) name: Name,
    /// One of the versions that `mesos history NAME` lists. By default the current one.
    #[arg(id = "of", value_name = "VERSION")]
    version: Option<Version>,
}

#[derive(Debug, Args)]
pub(crate) struct History {
    /// The service or job.
    #[arg(value_parser = whole)]
    pub(super) name: Name,
    /// Prints JSON.
    #[arg(long)]
    json: bool,
}

impl Show {
    pub(super) async fn run(&self, scheduler: &Scheduler<'_>) -> Result<(), Box<dyn Error>> {
        let version = self.version.map(|it| it.to_string()).unwrap_or_default();
        let path = format!("definitions/{}?version={version}", self.name);
        let shown: Shown = scheduler.get(&path).await?;
        if !shown.is_complete {
            note(
                "warning: it has settings of two formats, and this one lacks some. \
                 `mesos deploy --dry-run` lists them.",
            );
        }
        print_text(&shown.text)
    }
}

impl History {
    pub(super) async fn run(&self, scheduler: &Scheduler<'_>) -> Result<(), Box<dyn Error>> {
        let all: Vec<VersionStatus> = scheduler.get(&format!("history/{}", self.name)).await?;
        match self.json {
            true => print_text(&format!("{:#}\n", serde_json::json!(all))),
            false => print_text(&String::from_iter(all.into_iter().map(describe))),
        }
    }
}

fn describe(it: VersionStatus) -> String {
    let author = it.author.map(|author| format!(" by {author}"));
    let outcome = it.outcome.map(|outcome| format!(", {}", polish(&outcome)));
    let changes = it.changes.iter().map(|line| format!("\n  {line}"));
    let parts = [it.version].into_iter().chain(author).chain(outcome);
    String::from_iter(parts.chain(changes)) + "\n"
}
