//! `mesos deploy`.

use std::error::Error;

use clap::Args;
use http::Method;
use scheduler_formats::Definitions;
use scheduler_formats::status::{Receipt, Status};

use super::rollout::Watch;
use super::sources::SourceArguments;
use crate::output::status::headline;
use crate::output::{note, print_hint, print_text};
use crate::scheduler::{Scheduler, SchedulerError, Workloads as _, owners};

#[derive(Debug, Args)]
pub(crate) struct Deploy {
    #[command(flatten)]
    sources: SourceArguments,
    /// Shows what would change, and changes nothing.
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    watch: Watch,
}

impl Deploy {
    pub(super) async fn run(&self, scheduler: &Scheduler<'_>) -> Result<(), Box<dyn Error>> {
        let sources = self.sources.read().map_err(refuse)?;
        for warning in &sources.warnings {
            note(&format!("warning: {warning}"));
        }
        let found = scheduler_formats::read(&sources.definitions)
            .map_err(|all| refuse(all.iter().map(|it| sources.describe(&it.path, &it.message))))?;

        let scheduler = &owners::for_deployment(scheduler.cluster, &found).await?;
        if !self.dry_run {
            let sent = sources.archives.send(scheduler, &found).await;
            sent.map_err(|error| refuse([error.to_string()]))?;
        }
        let path = format!("workloads?force=true&dryRun={}", self.dry_run);
        let body = sources.definitions.to_string().into();
        let receipt: Receipt = match scheduler.call(Method::POST, &path, body).await {
            Err(SchedulerError::Refused { body, .. }) if !body.details.is_empty() => {
                let details = body.details.iter();
                let mistakes = details.map(|it| sources.describe(&it.path, &it.errors.join("; ")));
                return Err(refuse(mistakes).into());
            }
            result => result?,
        };
        for (path, text) in &receipt.warnings {
            note(&format!("warning: {}", sources.describe(path, text)));
        }
        for line in receipt.changes.iter().skip(receipt.warnings.len()) {
            print_text(&format!("{line}\n"))?;
        }
        if self.dry_run {
            return print_text("That was a dry run: nothing was changed.\n");
        }
        self.watch.follow(scheduler, receipt.deployment).await?;
        self.conclude(scheduler, &found).await
    }

    /// Prints the state of the files' workloads. An unchanged service may still be in an earlier
    /// deployment, or failing, and that is no success.
    async fn conclude(
        &self,
        scheduler: &Scheduler<'_>,
        found: &Definitions,
    ) -> Result<(), Box<dyn Error>> {
        let (mut troubled, mut advice) = (None, String::new());
        for definition in found.workloads.iter().filter(|_| !self.watch.no_wait) {
            let mut status: Status = scheduler.status(&definition.name).await?;
            if status.deployment.is_some() {
                self.watch.follow(scheduler, status.deployment).await?;
                status = scheduler.status(&definition.name).await?;
            }
            if status.is_troubled && !status.is_job {
                troubled.get_or_insert(&definition.name);
            }
            self.watch.warnings.print(&status);
            print_text(&headline(&status))?;
            advice.extend(status.advice.map(|it| format!("{it}\n")));
        }
        print_hint(&advice)?;
        match troubled {
            Some(name) => {
                Err(format!("A service is not well. `mesos why {name}` explains it.").into())
            }
            None => Ok(()),
        }
    }
}

fn refuse(mistakes: impl IntoIterator<Item = String>) -> String {
    let lines = mistakes.into_iter().map(|it| it + "\n");
    String::from_iter(lines) + "Nothing was changed."
}
