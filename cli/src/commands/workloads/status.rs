//! `mesos status`.

use std::error::Error;

use clap::Args;
use scheduler_core::Name;
use scheduler_formats::status::Status;

use crate::output::status::{details, overview, row};
use crate::output::{note, print_hint, print_text};
use crate::scheduler::owners::{candidates, workload_of};
use crate::scheduler::volumes::resolve_folders;
use crate::scheduler::{Scheduler, Selection};
use crate::table::table;

#[derive(Debug, Args)]
pub(crate) struct Show {
    /// A service, a job, an instance of one, or a group. Without one, lists all.
    #[arg(value_parser = workload_of)]
    name: Option<Name>,
    /// Prints JSON.
    #[arg(long)]
    json: bool,
}

impl Show {
    pub(super) async fn run(&self, scheduler: &Scheduler<'_>) -> Result<(), Box<dyn Error>> {
        match &candidates(scheduler.cluster).await?[..] {
            [] | [_] => self.show(scheduler).await,
            several => self.show_all(several).await,
        }
    }

    /// Lists the workloads of several schedulers, or shows the only one with the name.
    async fn show_all(&self, schedulers: &[Scheduler<'_>]) -> Result<(), Box<dyn Error>> {
        let (mut all, mut is_complete) = (Vec::new(), true);
        for scheduler in schedulers {
            match scheduler.get::<Vec<Status>>("workloads").await {
                Ok(own) => all.extend(own.into_iter().map(|it| (scheduler, it))),
                Err(error) => {
                    note(&format!("{}: {error}", scheduler.title()));
                    is_complete = false;
                }
            }
        }
        if let Some(name) = &self.name {
            all.retain(|(_, it)| it.name.parse().is_ok_and(|it: Name| it.is_within(name)));
            let exact = Vec::from_iter(all.iter().filter(|(_, it)| it.name == name.as_str()));
            match exact[..] {
                [(scheduler, _)] => return self.show(scheduler).await,
                _ if all.is_empty() => return Err(format!("No scheduler has '{name}'.").into()),
                _ => {}
            }
        }
        all.sort_by(|a, b| a.1.name.cmp(&b.1.name));
        if self.json {
            let all = Vec::from_iter(all.iter().map(|(_, it)| it));
            print_text(&format!("{:#}\n", serde_json::json!(all)))?;
        } else {
            let rows = Vec::from_iter(all.into_iter().map(|(scheduler, status)| {
                let [name, kind, state] = row(status);
                [name, kind, scheduler.name().to_owned(), state]
            }));
            print_text(&table(["NAME", "KIND", "SCHEDULER", "STATE"], &rows))?;
        }
        match is_complete {
            true => Ok(()),
            false => Err("The list is incomplete.".into()),
        }
    }

    async fn show(&self, scheduler: &Scheduler<'_>) -> Result<(), Box<dyn Error>> {
        let all = match &self.name {
            None => scheduler.get("workloads").await?,
            Some(name) => match scheduler.select(name).await? {
                Selection::Group(members) => members,
                Selection::One(mut status) => {
                    resolve_folders(scheduler.cluster, &mut status.volumes).await;
                    return print_text(&match self.json {
                        true => format!("{:#}\n", serde_json::json!(status)),
                        false => details(&status),
                    });
                }
            },
        };
        print_text(&match all {
            all if self.json => format!("{:#}\n", serde_json::json!(all)),
            all if all.is_empty() => {
                return print_hint(
                    "There are no services or jobs. `mesos deploy FILE` creates them.\n",
                );
            }
            all => overview(all),
        })
    }
}
