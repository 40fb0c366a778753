//! `mesos show` and `mesos history`.

use std::collections::BTreeMap;
use std::error::Error;

use clap::Args;
use scheduler_core::{Name, Version};
use scheduler_formats::status::VersionStatus;
use scheduler_formats::{Document, Shown};
use serde_json::Value;

use super::subject::whole;
use crate::output::hints::polish;
use crate::output::{note, print_pretty, print_text};
use crate::scheduler::{Scheduler, Selection, Workloads as _};
use crate::terminal;

#[derive(Debug, Args)]
pub(crate) struct Show {
    /// The service, job or group.
    #[arg(value_parser = whole)]
    pub(super) name: Name,
    /// The number or the time of a version that `mesos history NAME` lists. By default the current one.
    #[arg(id = "of", value_name = "VERSION", value_parser = parse_version)]
    version: Option<String>,
    /// Prints JSON: a list of definitions, which `mesos deploy` also takes.
    #[arg(long)]
    json: bool,
}

#[derive(Debug, Args)]
pub(crate) struct History {
    /// The service, job or group.
    #[arg(value_parser = whole)]
    pub(super) name: Name,
    /// Prints JSON.
    #[arg(long)]
    json: bool,
}

/// Checks the number or time of a version, and returns it as a parameter for the scheduler.
pub(super) fn parse_version(text: &str) -> Result<String, &'static str> {
    let number = text
        .trim_start_matches('v')
        .parse::<u32>()
        .map(|it| it.to_string());
    let parsed = number.or_else(|_| text.parse::<Version>().map(|it| it.to_string()));
    parsed.map_err(|_| "write a number such as 3, or a time such as 2026-01-01T03:00:00Z")
}

impl Show {
    pub(super) async fn run(&self, scheduler: &Scheduler<'_>) -> Result<(), Box<dyn Error>> {
        let names = match members(scheduler, &self.name).await? {
            Some(_) if self.version.is_some() => {
                let name = &self.name;
                return Err(
                    format!("'{name}' is a group: name a member to choose its version").into(),
                );
            }
            Some(names) => names,
            None => vec![self.name.to_string()],
        };
        let version = self.version.as_deref().unwrap_or_default();
        let mut texts = Vec::new();
        for name in names {
            let path = format!("definitions/{name}?version={version}");
            let shown: Shown = scheduler.get(&path).await?;
            if !shown.is_complete {
                note(&format!(
                    "warning: {name} has settings of two formats, and this one lacks some. \
                     `mesos deploy --dry-run` lists them."
                ));
            }
            texts.push(shown.text);
        }
        if !self.json {
            return print_text(&texts.join("---\n"));
        }
        let mut all = Vec::new();
        for text in texts {
            match Document::parse(text.as_bytes())
                .map_err(|it| it.to_string())?
                .value
            {
                Value::Array(documents) => all.extend(documents),
                document => all.push(document),
            }
        }
        print_pretty(&all)
    }
}

impl History {
    pub(super) async fn run(&self, scheduler: &Scheduler<'_>) -> Result<(), Box<dyn Error>> {
        let Some(names) = members(scheduler, &self.name).await? else {
            let all: Vec<VersionStatus> = scheduler.get(&format!("history/{}", self.name)).await?;
            return match self.json {
                true => print_pretty(&all),
                false => print_text(&String::from_iter(all.into_iter().map(describe))),
            };
        };
        let mut all = BTreeMap::<String, Vec<VersionStatus>>::new();
        for name in names {
            let versions = scheduler.get(&format!("history/{name}")).await?;
            all.insert(name, versions);
        }
        if self.json {
            return print_pretty(&all);
        }
        let named = all.into_iter().flat_map(|(name, versions)| {
            let line =
                move |it: VersionStatus| (it.version.clone(), format!("{name} {}", describe(it)));
            versions.into_iter().map(line)
        });
        let mut lines = Vec::from_iter(named);
        lines.sort_by(|one, other| other.0.cmp(&one.0));
        print_text(&String::from_iter(lines.into_iter().map(|(_, line)| line)))
    }
}

/// Returns the names of a group's members, or `None` for a service or job.
async fn members(
    scheduler: &Scheduler<'_>,
    name: &Name,
) -> Result<Option<Vec<String>>, Box<dyn Error>> {
    let Selection::Group(all) = scheduler.select(name).await? else {
        return Ok(None);
    };
    // A removed service is listed for its volumes. Deploying it would bring it back.
    let present = all
        .into_iter()
        .filter(|it| it.is_job || it.availability.is_some());
    Ok(Some(present.map(|it| it.name).collect()))
}

fn describe(it: VersionStatus) -> String {
    let author = it.author.map(|author| format!(" by {author}"));
    let outcome = it.outcome.map(|outcome| format!(", {}", polish(&outcome)));
    let changes = it.changes.iter().map(|line| format!("\n  {line}"));
    // Scripts expect the time at the start of a line.
    let number = it.number.filter(|_| terminal::size().is_some());
    let number = number.map(|number| format!("{number:<3} "));
    let parts = number
        .into_iter()
        .chain([it.version])
        .chain(author)
        .chain(outcome);
    String::from_iter(parts.chain(changes)) + "\n"
}
