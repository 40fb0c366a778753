//! `mesos deploy`.

use std::error::Error;
use std::fs::File;
use std::io::{self, Read};
use std::path::PathBuf;

use clap::Args;
use http::Method;
use scheduler_formats::status::{Receipt, Status};
use scheduler_formats::{Definitions, Document, MAX_DOCUMENT_BYTES};

use super::rollout::Watch;
use super::scheduler::{Scheduler, SchedulerError};
use crate::commands::operator::note;
use crate::commands::print_text;

#[derive(Debug, Args)]
pub(crate) struct Deploy {
    /// A file in the short form (YAML or JSON), or with Marathon's or Chronos' JSON. `-` is standard
    /// input.
    file: PathBuf,
    /// Shows what would change, and changes nothing.
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    watch: Watch,
}

impl Deploy {
    pub(super) async fn run(&self, scheduler: &Scheduler<'_>) -> Result<(), Box<dyn Error>> {
        let file = self.file.display();
        let bytes = self
            .read()
            .map_err(|error| format!("Can't read {file}: {error}"))?;
        let document =
            Document::parse(&bytes).map_err(|it| format!("{file}:{}: {}", it.line, it.message))?;
        let describe = |path: &str, message: &str| {
            // In a list, the scheduler's paths have a slash before the index.
            let path = path
                .strip_prefix('/')
                .filter(|it| it.starts_with('('))
                .unwrap_or(path);
            let line = document
                .line(path)
                .map(|it| format!(":{it}"))
                .unwrap_or_default();
            format!(
                "{file}{line}: {}",
                format!("{path} {message}").trim_start_matches(['/', ' '])
            )
        };
        let refuse =
            |mistakes: Vec<String>| format!("{}\nNothing was changed.", mistakes.join("\n"));
        let found = scheduler_formats::read(&document.value).map_err(|all| {
            refuse(
                all.iter()
                    .map(|it| describe(&it.path, &it.message))
                    .collect(),
            )
        })?;
        for warning in document.warnings.iter().chain(&found.warnings) {
            note(&format!(
                "warning: {}",
                describe(&warning.path, &warning.message)
            ));
        }

        let path = format!("workloads?force=true&dryRun={}", self.dry_run);
        let receipt: Receipt = match scheduler.call(Method::POST, &path, bytes.into()).await {
            Err(SchedulerError::Refused { body, .. }) if !body.details.is_empty() => {
                let mistakes = body
                    .details
                    .iter()
                    .map(|it| describe(&it.path, &it.errors.join("; ")));
                return Err(refuse(mistakes.collect()).into());
            }
            result => result?,
        };
        receipt
            .changes
            .iter()
            .try_for_each(|line| print_text(&format!("{line}\n")))?;
        if self.dry_run {
            return print_text("That was a dry run: nothing was changed.\n");
        }
        self.watch.follow(scheduler, receipt.deployment).await?;
        self.conclude(scheduler, &found).await
    }

    fn read(&self) -> io::Result<Vec<u8>> {
        let input: Box<dyn Read> = match self.file.to_str() {
            Some("-") => Box::new(io::stdin()),
            _ => Box::new(File::open(&self.file)?),
        };
        let mut bytes = Vec::new();
        input
            .take(MAX_DOCUMENT_BYTES as u64 + 1)
            .read_to_end(&mut bytes)?;
        Ok(bytes)
    }

    /// Prints the state of the file's workloads. An unchanged service may still be in an earlier
    /// deployment, or failing, and that is no success.
    async fn conclude(
        &self,
        scheduler: &Scheduler<'_>,
        found: &Definitions,
    ) -> Result<(), Box<dyn Error>> {
        let mut is_troubled = false;
        for definition in found.workloads.iter().filter(|_| !self.watch.no_wait) {
            let mut status: Status = scheduler.status(&definition.name).await?;
            if status.deployment.is_some() {
                self.watch.follow(scheduler, status.deployment).await?;
                status = scheduler.status(&definition.name).await?;
            }
            is_troubled |= status.is_troubled && !status.is_job;
            print_text(&super::status::headline(&status))?;
        }
        match is_troubled {
            true => Err("A service is not well. `mesos why NAME` explains it.".into()),
            false => Ok(()),
        }
    }
}
