//! The parts of `mesos deploy` that only a Compose project needs.

mod secrets;

use std::collections::BTreeSet;
use std::error::Error;
use std::path::PathBuf;
use std::time::Duration;
use std::{env, io};

use clap::Args;
use client::cluster::Cluster;
use scheduler_compose::{Destination, Options, Project, Translation};
use scheduler_formats::service_file;
use scheduler_formats::status::{Status, VolumeStatus};
use tokio::time::timeout;

use self::secrets::Secrets;
use super::disk::Disk;
use super::sources::{Sources, refuse};
use crate::output::hints::quote;
use crate::output::{note, print};
use crate::scheduler::{Scheduler, owners};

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
            current_dir: current_dir()?,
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

/// Returns the current folder by the name in `$PWD`, as Compose does. Below a link, `${PWD}/data` is then in the project.
fn current_dir() -> io::Result<PathBuf> {
    let real = env::current_dir()?;
    let named = env::var_os("PWD").map(PathBuf::from);
    let is_same = |it: &PathBuf| it.is_absolute() && it.canonicalize().is_ok_and(|it| it == real);
    Ok(named.filter(is_same).unwrap_or(real))
}

/// A project's group, with all that the scheduler has of it.
pub(super) struct Group<'a> {
    project: &'a Project,
    destination: Destination,
    pub(super) secrets: Secrets<'a>,
    /// The services and jobs that the project no longer has.
    orphans: Vec<String>,
    /// The services that are scaled to 0.
    stopped: BTreeSet<String>,
    /// The jobs that `mesos stop` has disabled. They come from other files, so this deployment doesn't start them.
    stopped_jobs: Vec<String>,
}

impl<'a> Group<'a> {
    /// Names the group: a member's is below the team.
    pub(super) async fn new(
        project: &'a Project,
        cluster: &Cluster,
    ) -> Result<Self, Box<dyn Error>> {
        let own = project.name();
        let group = match project.parent() {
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
        let secrets = Secrets::new(&group, project);
        let destination = Destination {
            group,
            secrets: secrets.names(),
            ..Destination::default()
        };
        Ok(Self {
            project,
            destination,
            secrets,
            orphans: Vec::new(),
            stopped: BTreeSet::new(),
            stopped_jobs: Vec::new(),
        })
    }

    /// Finds the group's scheduler, and asks it for the group's services, volumes and secrets.
    pub(super) async fn look_up<'c>(
        &mut self,
        cluster: &'c Cluster,
    ) -> Result<Scheduler<'c>, Box<dyn Error>> {
        let Destination {
            group,
            volumes,
            services,
            held_volumes,
            foreign_volumes,
            secrets,
        } = &mut self.destination;
        let own: BTreeSet<_> = self
            .project
            .service_names()
            .map(|it| format!("{group}/{it}"))
            .collect();
        let scheduler = owners::for_deployment(cluster, own.iter().map(String::as_str)).await?;
        let in_group = |name: &str| {
            let (parent, last) = name.rsplit_once('/')?;
            (parent == group.as_str()).then(|| last.to_owned())
        };

        let mut members = scheduler.get::<Vec<Status>>("workloads").await?;
        members.retain(|it| in_group(&it.name).is_some() && !it.is_volume);
        *services = members.iter().map(|it| it.name.clone()).collect();
        let others = members.iter().filter(|member| !own.contains(&member.name));
        // The jobs of a Compose file run only in deployments, and so don't stop with their group.
        let (foreign, orphans): (Vec<_>, Vec<_>) =
            others.partition(|member| member.is_job && member.stops_with_group);
        self.orphans = orphans.iter().map(|member| member.name.clone()).collect();
        let stopped_jobs = foreign.iter().filter(|job| job.is_stopped_job);
        self.stopped_jobs = stopped_jobs.map(|job| job.name.clone()).collect();
        let stopped = members
            .iter()
            .filter(|it| it.is_stopped && !it.remembers_count);
        self.stopped = stopped.map(|it| it.name.clone()).collect();
        let dropped = members
            .iter()
            .filter(|it| !it.is_job && !own.contains(&it.name));
        let dropped: BTreeSet<_> = dropped.map(|it| &it.name).collect();

        let (all, volumes) = (
            scheduler.get::<Vec<VolumeStatus>>("volumes").await?,
            volumes.insert(BTreeSet::new()),
        );
        for (name, consumers) in all
            .into_iter()
            .filter_map(|it| in_group(&it.service).zip(it.consumers))
        {
            if consumers
                .iter()
                .any(|consumer| foreign.iter().any(|job| job.name == *consumer))
            {
                foreign_volumes.insert(name.clone());
            }
            let holder = consumers.into_iter().find(|it| dropped.contains(it));
            held_volumes.extend(holder.map(|it| (name.clone(), it)));
            volumes.insert(name);
        }

        self.secrets.compare(&scheduler).await?;
        *secrets = self.secrets.names();
        Ok(scheduler)
    }

    fn translate(&self) -> Result<Translation, String> {
        self.project.translate(&self.destination).map_err(refuse)
    }

    /// Returns the project's definitions, with the content of their files.
    pub(super) fn sources(&self) -> Result<Sources, String> {
        let mut translation = self.translate()?;
        translation.warnings.extend(self.orphans.iter().map(|name| {
            format!(
                "{name} is no longer in the file, and stays. `mesos remove {}` removes it",
                quote(name)
            )
        }));
        let stopped_jobs = self.stopped_jobs.iter().map(|name| {
            format!(
                "the job {name} is stopped, and stays so. `mesos start {}` starts it",
                quote(name)
            )
        });
        translation.warnings.extend(stopped_jobs);
        let uncounted = translation
            .definitions
            .iter()
            .filter(|it| it.get("instances").is_none());
        let names = uncounted.filter_map(|it| it.get("service")?.as_str());
        translation
            .warnings
            .extend(names.filter(|it| self.stopped.contains(*it)).map(|name| {
                format!(
                    "{name} is scaled to 0, and nothing waits for it. `mesos scale {} 1` starts it",
                    quote(name)
                )
            }));
        let new = self.secrets.new_names().into_iter();
        translation
            .summary
            .extend(new.map(|name| format!("secret {name}: a new value")));
        Sources::of_compose(translation, self.project.folder()).map_err(refuse)
    }

    /// Prints the project as a service file.
    pub(super) async fn print(mut self, cluster: &Cluster) -> Result<(), Box<dyn Error>> {
        if self.project.depends_on_cluster()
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
        if !self.secrets.new_names().is_empty() {
            note(
                "warning: a new value is not stored yet: deploy the Compose file once, or use `mesos secrets set`",
            );
        }
        if !sources.built.is_empty() {
            note(
                "warning: a service file has no `build`, so deploy it with --pull to get a pushed image",
            );
        }
        print(service_file(self.translate()?.definitions).as_bytes())
    }
}
