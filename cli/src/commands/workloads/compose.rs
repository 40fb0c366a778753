//! The parts of `mesos deploy` that only a Compose project needs.

mod secrets;

use std::collections::BTreeSet;
use std::env;
use std::error::Error;
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use client::cluster::Cluster;
use scheduler_compose::{Destination, Options, Project};
use scheduler_formats::service_file;
use scheduler_formats::status::Status;
use serde::Deserialize;
use tokio::time::timeout;

use self::secrets::Secrets;
use super::disk::Disk;
use super::sources::{Sources, refuse};
use crate::output::hints::quote;
use crate::output::{note, print};
use crate::scheduler::{Scheduler, SchedulerError, owners};

/// Maximum time for which `--print` waits for the cluster, before it does without.
const PRINT_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Debug, Args)]
#[command(next_help_heading = "Compose files")]
pub(crate) struct ComposeArguments {
    /// The project's name, in place of the file's `name` or its folder's. A member of several teams writes TEAM/NAME.
    #[arg(long, short = 'p', value_name = "NAME")]
    project_name: Option<String>,
    /// Also deploys the services of this profile.
    #[arg(long, value_name = "NAME")]
    profile: Vec<String>,
    /// A file with variables, in place of `.env`. A later file overrides an earlier one.
    #[arg(long, value_name = "FILE")]
    env_file: Vec<PathBuf>,
    /// Prints the project as a service file, and deploys nothing. Save it beside the Compose file.
    #[arg(long, conflicts_with = "dry_run")]
    pub(super) print: bool,
}

impl ComposeArguments {
    pub(super) fn are_given(&self) -> bool {
        self.print
            || self.project_name.is_some()
            || !self.profile.is_empty()
            || !self.env_file.is_empty()
    }

    /// Reads a project, and reports its mistakes before any cluster is asked.
    pub(super) fn read(&self, paths: &[PathBuf], disk: &Disk) -> Result<Project, Box<dyn Error>> {
        let texts = env::vars_os().filter_map(|(name, value)| {
            Some((name.into_string().ok()?, value.into_string().ok()?))
        });
        let options = Options {
            paths: paths.to_vec(),
            current_dir: env::current_dir()?,
            environment: texts.collect(),
            env_files: self.env_file.clone(),
            project_name: self.project_name.clone(),
            profiles: self.profile.clone(),
        };
        let project = Project::read(&options, disk).map_err(refuse)?;
        project.translate(&Destination::default()).map_err(refuse)?;
        Ok(project)
    }
}

/// A project's group, with all that the scheduler has of it.
pub(super) struct Group<'a> {
    project: &'a Project,
    name: String,
    volumes: BTreeSet<String>,
    pub(super) secrets: Secrets<'a>,
    /// The services and jobs that the project no longer has.
    orphans: Vec<String>,
}

#[derive(Deserialize)]
struct ListedVolume {
    /// The full name of a group's volume.
    service: String,
    /// Set only for a group's volume.
    sharers: Option<Vec<String>>,
}

impl<'a> Group<'a> {
    /// Names the group: a member's is below the team.
    pub(super) async fn new(
        project: &'a Project,
        cluster: &Cluster,
    ) -> Result<Self, Box<dyn Error>> {
        let own = project.name();
        let name = match project.parent() {
            Some(parent) => format!("{}/{own}", parent.trim_matches('/')),
            None => match &cluster.own_teams().await?[..] {
                [] => own.to_owned(),
                [team] => format!("{team}/{own}"),
                all @ [first, ..] => {
                    let all = all.join(", ");
                    return Err(format!("You are in several teams: {all}. Choose one, as by --project-name {first}/{own}").into());
                }
            },
        };
        let secrets = Secrets::new(&name, project);
        Ok(Self {
            project,
            name,
            volumes: BTreeSet::new(),
            secrets,
            orphans: Vec::new(),
        })
    }

    /// Finds the group's scheduler, and asks it for the group's volumes, secrets and services.
    pub(super) async fn look_up<'c>(
        &mut self,
        cluster: &'c Cluster,
    ) -> Result<Scheduler<'c>, Box<dyn Error>> {
        let names: Vec<_> = self
            .project
            .service_names()
            .map(|it| format!("{}/{it}", self.name))
            .collect();
        let scheduler = owners::for_deployment(cluster, names.iter().map(String::as_str)).await?;
        self.ask(&scheduler, &names.into_iter().collect()).await?;
        Ok(scheduler)
    }

    async fn ask(
        &mut self,
        scheduler: &Scheduler<'_>,
        own: &BTreeSet<String>,
    ) -> Result<(), SchedulerError> {
        let in_group = |name: &str| {
            let (group, last) = name.rsplit_once('/')?;
            (group == self.name).then(|| last.to_owned())
        };
        let volumes = scheduler.get::<Vec<ListedVolume>>("volumes").await?;
        let shared = volumes.iter().filter(|it| it.sharers.is_some());
        self.volumes = shared.filter_map(|it| in_group(&it.service)).collect();
        let workloads = scheduler.get::<Vec<Status>>("workloads").await?;
        let names = workloads.into_iter().map(|it| it.name);
        self.orphans = names
            .filter(|it| in_group(it).is_some() && !own.contains(it))
            .collect();
        self.secrets.compare(scheduler).await
    }

    fn destination(&self) -> Destination {
        Destination {
            group: self.name.clone(),
            volumes: self.volumes.clone(),
            secrets: self.secrets.names(),
        }
    }

    /// Returns the project's definitions, with the content of their files.
    pub(super) fn sources(&self) -> Result<Sources, String> {
        let mut translation = self
            .project
            .translate(&self.destination())
            .map_err(refuse)?;
        translation.warnings.extend(self.orphans.iter().map(|name| {
            format!(
                "{name} is no longer in the file, and stays. `mesos remove {}` removes it",
                quote(name)
            )
        }));
        Sources::of_compose(translation, self.project.folder()).map_err(refuse)
    }

    /// Prints the project as a service file.
    pub(super) async fn print(mut self, cluster: &Cluster) -> Result<(), Box<dyn Error>> {
        let offline = self
            .project
            .translate(&self.destination())
            .map_err(refuse)?;
        if (!offline.mounts.is_empty() || !self.project.secrets().is_empty())
            && !matches!(
                timeout(PRINT_TIMEOUT, self.look_up(cluster)).await,
                Ok(Ok(_))
            )
        {
            note(
                "warning: no scheduler answers, so volumes and secrets are named as in a first deployment",
            );
        }
        let sources = self.sources()?;
        sources.check()?;
        sources.summary.iter().for_each(|it| note(it));
        for name in self.secrets.new_names() {
            note(&format!(
                "warning: the secret {name} is not stored yet: deploy the Compose file once, or use `mesos secret set`"
            ));
        }
        let translation = self
            .project
            .translate(&self.destination())
            .map_err(refuse)?;
        print(service_file(translation.definitions).as_bytes())
    }
}
