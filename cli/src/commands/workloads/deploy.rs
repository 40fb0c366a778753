//! `mesos deploy`.

use std::error::Error;

use clap::Args;
use client::cluster::Cluster;
use http::Method;
use model::release::{RELEASE, sort_key};
use scheduler_formats::Definitions;
use scheduler_formats::status::{Receipt, Status};
use serde_json::{Value, json};

use super::compose::{ComposeArguments, Group};
use super::disk::Disk;
use super::left_files;
use super::rollout::Watch;
use super::sources::{SourceArguments, Sources, refuse};
use crate::commands::own_team;
use crate::output::status::headline;
use crate::output::{keep_output_for_json, note, print_hint, print_pretty, print_text};
use crate::release;
use crate::scheduler::{Scheduler, SchedulerError, Workloads as _, owners, teams};

#[derive(Debug, Args)]
pub(crate) struct Deploy {
    #[command(flatten)]
    sources: SourceArguments,
    /// Shows what would change, and changes nothing.
    #[arg(long)]
    dry_run: bool,
    /// Looks for newer images under the same tags. With a service or job, only under its tag.
    #[arg(long, value_name = "NAME", num_args = 0..=1, require_equals = true, default_missing_value = "")]
    pull: Option<String>,
    /// Also removes the files that a mounted folder no longer has, and replaces those that a program has changed. Saves both.
    #[arg(long)]
    replace_files: bool,
    /// Prints the changes and the resulting state as JSON, and the progress as standard error.
    #[arg(long, conflicts_with = "print")]
    json: bool,
    #[command(flatten)]
    watch: Watch,
    #[command(flatten)]
    compose: ComposeArguments,
}

impl Deploy {
    pub(super) async fn run(&self, cluster: &Cluster) -> Result<(), Box<dyn Error>> {
        if self.json {
            keep_output_for_json();
        }
        let disk = Disk::default();
        if self.sources.are_compose(&disk).map_err(|it| refuse([it]))? {
            return self.run_compose(cluster, &disk).await;
        }
        let mut sources = self.with_flags(self.sources.read(&disk).map_err(refuse)?);
        if self.compose.are_given() {
            return Err("--project-name, --profile, --env-file and --print need a Compose file, with a service below `services`: name one, or a folder with a compose.yaml".into());
        }
        let mut found = sources.check()?;
        if found.workloads.iter().any(|it| it.name.group().is_none())
            && let Some(team) = own_team::only(cluster).await
        {
            let existing = Scheduler::optional(cluster)
                .get::<Vec<Status>>("workloads")
                .await;
            sources.move_below(&team, &existing.unwrap_or_default());
            found = sources.parse()?;
        }
        let names = found.workloads.iter().map(|it| it.name.as_str());
        let scheduler = &owners::for_deployment(cluster, names).await?;
        if !self.dry_run {
            send_uploads(scheduler, &sources, &found).await?;
        }
        let receipt = self
            .submit(scheduler, &sources, &sources.definitions, self.dry_run)
            .await?;
        self.follow(scheduler, &sources, &found, receipt).await
    }

    async fn run_compose(&self, cluster: &Cluster, disk: &Disk) -> Result<(), Box<dyn Error>> {
        if self.sources.has_variables() {
            return Err("A Compose file takes no --var and no --var-file: set its variables in the environment, or use --env-file".into());
        }
        let project = self.compose.read(&self.sources.files, disk)?;
        let mut group = Group::new(&project, cluster).await?;
        if self.compose.print {
            return group.print(cluster).await;
        }
        let scheduler = &group.look_up(cluster).await?;
        let (sources, secrets) = (self.with_flags(group.sources()?), &group.secrets);
        let found = sources.check()?;
        // A dry run comes first, so that a project that is refused leaves no secret and no upload.
        let trial = self
            .submit(
                scheduler,
                &sources,
                &secrets.without_new(&sources.definitions),
                true,
            )
            .await?;
        if self.dry_run {
            return self.follow(scheduler, &sources, &found, trial).await;
        }
        send_uploads(scheduler, &sources, &found).await?;
        secrets.store(scheduler).await?;
        let receipt = self
            .submit(scheduler, &sources, &sources.definitions, false)
            .await?;
        self.follow(scheduler, &sources, &found, receipt).await?;
        secrets.prune(scheduler).await;
        Ok(())
    }

    fn with_flags(&self, mut sources: Sources) -> Sources {
        if self.replace_files {
            left_files::replace_all(&mut sources.definitions);
        }
        sources
    }

    /// Returns the API's parameters `pull`.
    fn pull_parameters(&self, sources: &Sources) -> Result<String, String> {
        let built = sources.built.iter().map(|name| format!("&pull=/{name}"));
        let wanted = match self.pull.as_deref() {
            None => return Ok(built.collect()),
            Some("") => return Ok("&pull=true".to_owned()),
            Some(name) => name,
        };
        let found = sources.parse()?;
        let mut names = found
            .workloads
            .iter()
            .map(|definition| definition.name.as_str());
        let name = names.find(|name| *name == wanted || name.ends_with(&format!("/{wanted}")));
        let unknown =
            || format!("--pull names '{wanted}', which is no service or job of this deployment.");
        let named = format!("&pull=/{}", name.ok_or_else(unknown)?);
        Ok(built.chain([named]).collect())
    }

    /// Posts definitions. A refusal names their places in `sources`.
    async fn submit(
        &self,
        scheduler: &Scheduler<'_>,
        sources: &Sources,
        definitions: &Value,
        is_dry_run: bool,
    ) -> Result<Receipt, Box<dyn Error>> {
        let mut path = format!(
            "workloads?force=true&dryRun={is_dry_run}{}&optionalNetworks={}",
            self.pull_parameters(sources)?,
            sources.has_optional_networks()
        );
        path.extend(
            sources
                .concealed_keys()
                .iter()
                .map(|key| format!("&conceal={key}")),
        );
        let result = scheduler
            .call(Method::POST, &path, definitions.to_string().into())
            .await;
        let Err(
            error @ SchedulerError::Refused {
                status: 400..500,
                body,
            },
        ) = &result
        else {
            return Ok(result?);
        };
        let details = body.details.iter();
        let mut lines: Vec<_> = details
            .map(|it| sources.describe(&it.path, &it.errors.join("; ")))
            .collect();
        lines.extend(
            (body.path.iter()).map(|it| sources.describe(it, &format!("is refused: {error}"))),
        );
        if lines.is_empty() {
            return Err(error.to_string().into());
        }
        let cause = too_old(scheduler)
            .await
            .filter(|_| !body.details.is_empty());
        Err(refuse(cause.into_iter().chain(lines)).into())
    }

    /// Follows an accepted deployment. With `--json`, prints its result, also if it fails.
    async fn follow(
        &self,
        scheduler: &Scheduler<'_>,
        sources: &Sources,
        found: &Definitions,
        receipt: Receipt,
    ) -> Result<(), Box<dyn Error>> {
        let result = self.report(scheduler, sources, found, &receipt).await;
        if self.json {
            let mut workloads: Vec<Status> = scheduler.get("workloads").await?;
            workloads.retain(|status| {
                found
                    .workloads
                    .iter()
                    .any(|own| own.name.as_str() == status.name)
            });
            let warnings = receipt
                .warnings
                .iter()
                .map(|(path, text)| sources.describe(path, text));
            print_pretty(&json!({
                "dry_run": self.dry_run,
                "changes": changes(&receipt).collect::<Vec<_>>(),
                "warnings": warnings.collect::<Vec<_>>(),
                "error": result.as_ref().err().map(ToString::to_string),
                "workloads": workloads,
            }))?;
        }
        result
    }

    /// Prints the accepted changes, and the progress of their deployment.
    async fn report(
        &self,
        scheduler: &Scheduler<'_>,
        sources: &Sources,
        found: &Definitions,
        receipt: &Receipt,
    ) -> Result<(), Box<dyn Error>> {
        if let Some(first) = found.workloads.first() {
            teams::warn(scheduler, Some(first.name.top_group())).await;
        }
        for (path, text) in &receipt.warnings {
            note(&format!("warning: {}", sources.describe(path, text)));
        }
        for line in sources.summary.iter().chain(changes(receipt)) {
            print_text(&format!("{line}\n"))?;
        }
        if self.dry_run {
            left_files::preview_deployment(scheduler, found, receipt, &sources.archives).await?;
            return print_text("That was a dry run: nothing was changed.\n");
        }
        let has_waited = receipt.deployment.is_some() && !self.watch.no_wait;
        let followed = self
            .watch
            .follow(scheduler, receipt.deployment.clone())
            .await;
        let mut applied = Ok(());
        if has_waited {
            applied = left_files::after_deployment(scheduler, found, receipt).await;
        }
        if let (Err(failure), Err(files)) = (&followed, &applied) {
            return Err(format!("{failure}\n{files}").into());
        }
        followed?;
        self.conclude(scheduler, found, has_waited).await?;
        Ok(applied?)
    }

    /// Prints the state of the files' workloads. An unchanged service may still be in an earlier
    /// deployment, or failing, and that is no success.
    async fn conclude(
        &self,
        scheduler: &Scheduler<'_>,
        found: &Definitions,
        has_changes: bool,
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
            for path in status.added_volumes.iter().filter(|_| has_changes) {
                let name = &status.name;
                print_text(&format!(
                    "{name}: has got a volume for its image's VOLUME {path}, and so stays on its agent\n"
                ))?;
            }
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

/// Returns a hint if the scheduler is older than this command, whose own validation has passed.
async fn too_old(scheduler: &Scheduler<'_>) -> Option<String> {
    let client = scheduler.cluster.client_for_strangers();
    let theirs = release::ask(client, &scheduler.address()?).await?;
    (sort_key(&theirs) < sort_key(RELEASE)).then(|| {
        format!(
            "The scheduler has Mesos {theirs}, and may be too old for these files: this command has {RELEASE}. \
             Upgrade the servers. The scheduler says:"
        )
    })
}

async fn send_uploads(
    scheduler: &Scheduler<'_>,
    sources: &Sources,
    found: &Definitions,
) -> Result<(), String> {
    let sent = sources.archives.send(scheduler, found).await;
    sent.map_err(|error| refuse([error.to_string()]))
}

/// Iterates over the changes in a receipt, without the warnings that it repeats for the commands of release 1.15.
fn changes(receipt: &Receipt) -> impl Iterator<Item = &String> {
    receipt.changes.iter().skip(receipt.warnings.len())
}
