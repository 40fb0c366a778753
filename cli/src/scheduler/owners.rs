//! Finds out which of a cluster's schedulers has a service, job or group.

use std::collections::BTreeSet;
use std::error::Error;

use client::cluster::{Cluster, ClusterError};
use futures_util::future::join_all;
use scheduler_core::Name;
use scheduler_formats::status::Status;

use super::{CHOICE, Scheduler, SchedulerError, Selection, Workloads as _};

/// The answers of the schedulers to a name.
#[derive(Default)]
pub(crate) struct Owners<'a> {
    /// The schedulers that have it.
    pub(crate) found: Vec<(Scheduler<'a>, Selection)>,
    /// The error of each scheduler that may have it.
    pub(crate) errors: Vec<String>,
}

/// Returns the scheduler that the user has chosen, or else all that are connected.
pub(crate) async fn candidates(cluster: &Cluster) -> Result<Vec<Scheduler<'_>>, ClusterError> {
    let chosen = Scheduler::optional(cluster);
    let all = match chosen.choice() {
        "" => Scheduler::all(cluster, |it| it.connected).await?,
        _ => Vec::new(),
    };
    Ok(if all.is_empty() { vec![chosen] } else { all })
}

/// Returns the scheduler for a command about `name`. A command that changes something does not guess
/// while another scheduler, which may have the same name, is silent.
pub(crate) async fn owner<'a>(
    cluster: &'a Cluster,
    name: &Name,
    is_change: bool,
) -> Result<Scheduler<'a>, Box<dyn Error>> {
    let candidates = candidates(cluster).await?;
    if candidates.len() < 2 {
        return Ok(Scheduler::new(cluster));
    }
    let Owners { found, errors } = Owners::among(candidates, name).await;
    let titles = Vec::from_iter(found.iter().map(|(it, _)| it.title())).join(", ");
    Err(match (&found[..], errors.first()) {
        ([(only, _)], error) if error.is_none() || !is_change => {
            return Ok(Scheduler::chosen(cluster, only.choice().to_owned()));
        }
        ([], None) => format!("No scheduler has '{name}'. `mesos status` lists what they have."),
        ([], Some(error)) => format!("No scheduler that answers has '{name}'. {error}"),
        ([_], Some(error)) => format!(
            "A scheduler that may also have '{name}' can't be asked. {error}\n\
             Set {CHOICE} to the name or ID of the one that has it: {titles}"
        ),
        _ => format!("Several schedulers have '{name}'. Set {CHOICE} to one name or ID: {titles}"),
    }
    .into())
}

/// Returns the scheduler that has some of these services and jobs, or else their groups.
pub(crate) async fn for_deployment<'a>(
    cluster: &'a Cluster,
    names: impl Iterator<Item = &str> + Clone,
) -> Result<Scheduler<'a>, Box<dyn Error>> {
    let candidates = candidates(cluster).await?;
    if candidates.len() < 2 {
        return Ok(Scheduler::new(cluster));
    }
    let lists = join_all(
        candidates
            .iter()
            .map(|it| it.get::<Vec<Status>>("workloads")),
    )
    .await;
    // A scheduler that is silent may have the same names.
    let lists = lists
        .into_iter()
        .collect::<Result<Vec<_>, _>>()
        .unwrap_or_default();
    let by_name: fn(&str) -> &str = |name| name;
    let by_group: fn(&str) -> &str = |name| name.split('/').next().unwrap_or(name);
    for key in [by_name, by_group] {
        let wanted = BTreeSet::from_iter(names.clone().map(key));
        let has_one = |it: &(_, &Vec<Status>)| it.1.iter().any(|it| wanted.contains(key(&it.name)));
        match Vec::from_iter(candidates.iter().zip(&lists).filter(has_one))[..] {
            [] => {}
            [(only, _)] => return Ok(Scheduler::chosen(cluster, only.choice().to_owned())),
            _ => break,
        }
    }
    // Its first request asks the user to choose.
    Ok(Scheduler::new(cluster))
}

impl<'a> Owners<'a> {
    /// Asks for the service, job or group that a text names, also by one of its instances.
    pub(crate) async fn of(cluster: &'a Cluster, text: &str) -> Self {
        let Ok(name) = workload_of(text) else {
            return Self::default();
        };
        match candidates(cluster).await {
            Ok(candidates) => Self::among(candidates, &name).await,
            Err(error) => Self {
                found: Vec::new(),
                errors: vec![error.to_string()],
            },
        }
    }

    async fn among(candidates: Vec<Scheduler<'a>>, name: &Name) -> Self {
        let answers = join_all(candidates.iter().map(|it| it.select(name))).await;
        let mut owners = Self::default();
        for (scheduler, answer) in candidates.into_iter().zip(answers) {
            match answer {
                Ok(selection) => owners.found.push((scheduler, selection)),
                Err(
                    SchedulerError::Missing
                    | SchedulerError::NotShown
                    | SchedulerError::NotShownToLogin
                    | SchedulerError::Refused { status: 404, .. },
                ) => {}
                Err(error) => owners.errors.push(error.to_string()),
            }
        }
        owners
    }

    /// Iterates over the services and jobs with the name, each with its scheduler.
    pub(crate) fn workloads(&self) -> impl Iterator<Item = (&Scheduler<'a>, &Status)> {
        self.found.iter().filter_map(|(scheduler, it)| match it {
            Selection::One(status) => Some((scheduler, &**status)),
            Selection::Group(_) => None,
        })
    }

    /// Iterates over the members of the groups with the name, each with its scheduler.
    pub(crate) fn members(&self) -> impl Iterator<Item = (&Scheduler<'a>, &Status)> {
        self.found.iter().flat_map(|(scheduler, it)| {
            let members = match it {
                Selection::One(_) => &[][..],
                Selection::Group(members) => &members[..],
            };
            members.iter().map(move |status| (scheduler, status))
        })
    }
}

/// Parses the name of a service, job or group, or takes it from that of an instance.
pub(crate) fn workload_of(text: &str) -> Result<Name, scheduler_core::BadName> {
    text.split('@').next().unwrap_or_default().parse()
}
