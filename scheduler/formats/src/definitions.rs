//! The result of reading a document.

use std::collections::{BTreeMap, BTreeSet};

use scheduler_core::request::{Change, Expect};
use scheduler_core::spec::{Kind, Network, Problem, Spec};
use scheduler_core::state::{Runs, State};
use scheduler_core::{Name, Timestamp, shell_word};
use serde_json::Value;

use crate::field::{Field, MAX_DEFINITIONS, MAX_FINDINGS, Reader};
use crate::status::volume_moves::contradiction;
use crate::status::warnings::unkept_volumes;
use crate::{Finding, Origins, written};

const NOT_PLAIN: &str = "must have no space and no '#': only the names of jobs may";

/// The settings of a scheduler that complete definitions.
#[derive(Debug, Clone, Default)]
pub struct Settings {
    /// The name of the network for tasks that ask for one without naming it. `None` if it is not known
    /// here, and empty if the scheduler has none.
    pub default_network: Option<String>,
    /// Its workloads, to which definitions may refer, and whose numbers of instances they may keep.
    pub state: State,
}

/// The services, jobs and groups of a document.
#[derive(Debug, Default)]
pub struct Definitions {
    /// The services and jobs.
    pub workloads: Vec<Definition>,
    /// Marathon's groups, with their dependencies.
    pub groups: Vec<(Name, Vec<Name>)>,
    /// The keys that each of Marathon's groups has, by its path. The root's is empty.
    pub group_keys: BTreeMap<String, GroupKeys>,
    /// The numbers of instances that services have taken over from their present definitions.
    pub(crate) kept_counts: BTreeMap<Name, u32>,
    /// The fields that have no effect.
    pub warnings: Vec<Finding>,
}

/// The lists that a group has in a document. An update leaves the others as they are.
#[derive(Debug, Clone, Default)]
pub struct GroupKeys {
    /// Whether it has `apps`.
    pub apps: bool,
    /// Whether it has `groups`.
    pub groups: bool,
    /// The place of its `dependencies` in the document, if it has them.
    pub dependencies: Option<String>,
}

/// A service or job.
#[derive(Debug)]
pub struct Definition {
    /// Its name.
    pub name: Name,
    /// Its settings.
    pub spec: Spec,
    /// Their places in the document.
    pub origins: Origins,
}

impl Settings {
    /// Lets `add` read a document, and completes and validates what it has added.
    pub(crate) fn collect(
        &self,
        value: &Value,
        add: impl FnOnce(&Field<'_>, &mut Definitions),
    ) -> Result<Definitions, Vec<Finding>> {
        let has_default_network = self
            .default_network
            .as_ref()
            .is_some_and(|it| !it.is_empty());
        let (reader, mut found) = (Reader::new(has_default_network), Definitions::default());
        add(&reader.root(value), &mut found);
        let (mut mistakes, warnings) = reader.finish();
        // A wrong field was replaced by a default, which could cause misleading problems.
        if mistakes.is_empty() {
            for Definition {
                name,
                spec,
                origins,
            } in &mut found.workloads
            {
                let mut problems = Vec::from_iter(self.name_networks(spec));
                problems.extend(spec.problems());
                if spec.job().is_none() && !name.is_plain() {
                    problems.push(problem("name", NOT_PLAIN));
                }
                let problems = problems.iter().take(MAX_FINDINGS - mistakes.len());
                mistakes.extend(problems.map(|it| origins.locate(it)));
            }
        }
        match mistakes.is_empty() {
            true => Ok(Definitions { warnings, ..found }),
            false => Err(mistakes),
        }
    }

    /// Gives the default network's name to the networks without one.
    fn name_networks(&self, spec: &mut Spec) -> Option<Problem> {
        let (default, task) = (self.default_network.as_ref()?, &mut spec.task);
        let Network::Named(first) = &mut task.network else {
            return None;
        };
        let names = task.more_networks.iter_mut().map(|it| &mut it.name);
        for name in names.chain([first]).filter(|it| it.is_empty()) {
            name.clone_from(default);
        }
        let is_unnamed = task.named_networks().any(|it| it.0.is_empty());
        let message = "needs the name of a network, or a scheduler with --default_network_name";
        is_unnamed.then(|| problem("network", message))
    }
}

fn problem(path: &str, message: &str) -> Problem {
    let (path, message) = (path.to_owned(), message.to_owned());
    Problem { path, message }
}

impl Definitions {
    /// Adds the workload that was read from `field`. `write` is the writer of its format.
    pub(crate) fn add(
        &mut self,
        field: &Field<'_>,
        name: Option<Name>,
        mut spec: Spec,
        write: fn(&Spec) -> Value,
    ) {
        written::note(&mut spec, field.take_echoes(), write);
        let origins = field.take_origins();
        if self.workloads.len() >= MAX_DEFINITIONS {
            field.skip_all();
            if !field.has_mistakes() {
                field.refuse(format!(
                    "exceeds the limit of {MAX_DEFINITIONS} services and jobs"
                ));
            }
            return field.end_definition();
        }
        field.end_definition();
        let definition = name.map(|name| Definition {
            name,
            spec,
            origins,
        });
        self.workloads.extend(definition);
    }

    /// Adds the group whose ID is in the field `id`.
    pub(crate) fn add_group(&mut self, id: &Field<'_>, name: Name, dependencies: Vec<Name>) {
        match name.is_plain() {
            true => self.groups.push((name, dependencies)),
            false => id.refuse(NOT_PLAIN),
        }
    }

    /// Leaves the jobs stopped that a user has stopped, with a warning for each.
    pub fn keep_jobs_stopped(&mut self, state: &State) {
        for Definition {
            name,
            spec,
            origins,
        } in &mut self.workloads
        {
            let present = state
                .workload(name)
                .and_then(|workload| workload.spec().job());
            if present.is_some_and(|job| job.stopped)
                && spec.stops_with_group()
                && let Kind::Job(job) = &mut spec.kind
            {
                job.stop();
                let message = format!(
                    "is stopped, and stays so. `mesos start {}` starts it",
                    shell_word(name.as_str())
                );
                self.warnings.extend(
                    job.stopped
                        .then(|| origins.locate(&problem("name", &message))),
                );
            }
        }
    }

    /// Returns a warning for each definition whose constraints rule out the place of a volume in `state`.
    pub fn misplaced_volumes(&self, state: &State) -> Vec<Finding> {
        let warning = |it: &Definition| {
            let message = contradiction(state.workloads.get(&it.name)?, &it.spec.task)?;
            Some(it.origins.locate(&problem("constraints", &message)))
        };
        self.workloads.iter().filter_map(warning).collect()
    }

    /// Returns a warning for each service whose running tasks have data in a `VOLUME` without a volume, if they are
    /// going to be replaced. A deployment that `pulls` may replace any.
    pub fn endangered_data(
        &self,
        state: &State,
        pulls: impl Fn(&Definition) -> bool,
    ) -> Vec<Finding> {
        let warning = |it: &Definition| {
            let old = state.workload(&it.name)?;
            let may_pull = pulls(it) || it.spec.task.container.iter().any(|it| it.force_pull);
            let paths = unkept_volumes(old).join(", ");
            let is_replaced = may_pull || !old.spec().as_written().has_same_instances(&it.spec);
            let message = format!(
                "has data in {paths}, which ends with the running tasks. To save it, first run `mesos exec {} -- tar -c PATH`",
                shell_word(it.name.as_str())
            );
            (is_replaced && !paths.is_empty())
                .then(|| it.origins.locate(&problem("container/image", &message)))
        };
        self.workloads.iter().filter_map(warning).collect()
    }

    /// Returns a warning for each dependency that is neither here nor in `state`.
    pub fn unknown_dependencies(&self, state: &State) -> Vec<Finding> {
        let deployed = self.workloads.iter().filter(|it| it.spec.is_deployed());
        let of_groups = self.groups.iter().any(|it| !it.1.is_empty());
        if !of_groups && deployed.clone().all(|it| it.spec.dependencies().is_empty()) {
            return Vec::new();
        }
        let here = deployed.clone().map(|it| &it.name);
        let groups = self
            .groups
            .iter()
            .map(|it| &it.0)
            .chain(state.groups.keys());
        let stored = state.services().chain(state.jobs());
        let stored = stored.filter(|it| it.spec().is_deployed());
        let names = here.chain(groups).chain(stored.map(|it| &it.name));
        let jobs = self.workloads.iter().map(|it| &it.name);
        let jobs: BTreeSet<_> = jobs.chain(state.jobs().map(|it| &it.name)).collect();
        let known = BTreeSet::from_iter(names.flat_map(|it| it.groups().chain([it.clone()])));
        let unknown = |names: &[Name]| {
            let unknown = names.iter().filter(|it| !known.contains(*it));
            let describe = |it: &Name| {
                if jobs.contains(it) {
                    format!("names '{it}', a job without 'on_deploy': it doesn't wait for that")
                } else {
                    format!("names '{it}', which is not a service, job or group")
                }
            };
            unknown.map(describe).collect::<Vec<_>>()
        };
        let mut warnings = Vec::new();
        for definition in deployed {
            let locate = |message: String| {
                definition
                    .origins
                    .locate(&problem("dependencies", &message))
            };
            warnings.extend(
                unknown(definition.spec.dependencies())
                    .into_iter()
                    .map(locate),
            );
        }
        for (name, dependencies) in &self.groups {
            let keys = self.group_keys.get(name.as_str());
            let path = keys
                .and_then(|it| it.dependencies.clone())
                .unwrap_or_default();
            let locate = |message| Finding {
                path: path.clone(),
                message,
            };
            warnings.extend(unknown(dependencies).into_iter().map(locate));
        }
        warnings.truncate(MAX_FINDINGS);
        warnings
    }

    /// Returns a warning for each job whose repeat has ended before `now`, and so never runs.
    pub fn ended_schedules(&self, now: Timestamp) -> Vec<Finding> {
        let has_ended = |it: &&Definition| {
            let job = it.spec.job().filter(|job| !job.disabled);
            job.is_some_and(|job| {
                let mut runs = Runs::default();
                runs.set_trigger(job, now);
                runs.remaining == Some(0)
            })
        };
        let message = "has no time left, so the job runs only on request";
        let ended = self.workloads.iter().filter(has_ended).take(MAX_FINDINGS);
        ended
            .map(|it| it.origins.locate(&problem("trigger", message)))
            .collect()
    }

    /// Returns the changes that store all definitions.
    pub fn changes(&self, expect: Expect) -> Vec<Change> {
        let groups = self.groups.iter().cloned();
        let groups = groups.map(|(name, dependencies)| Change::PutGroup(name, dependencies));
        let workloads = self.workloads.iter().map(|it| Change::Put {
            name: it.name.clone(),
            spec: Box::new(it.spec.clone()),
            expect: self
                .kept_counts
                .get(&it.name)
                .filter(|_| expect != Expect::Absent)
                .map_or(expect, |it| Expect::Count(*it)),
        });
        groups.chain(workloads).collect()
    }
}
