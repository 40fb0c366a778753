//! The result of reading a document.

use std::collections::{BTreeMap, BTreeSet};

use scheduler_core::Name;
use scheduler_core::request::{Change, Expect};
use scheduler_core::spec::{Problem, Spec};
use scheduler_core::state::State;
use serde_json::Value;

use crate::field::{Field, MAX_FINDINGS, Reader};

/// A remark about one field of a document.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Finding {
    /// The field, in Marathon's form: `/healthChecks(0)/port`. Empty for the whole document.
    pub path: String,
    /// The expected value, or why the field has no effect.
    pub message: String,
}

/// The services, jobs and groups of a document.
#[derive(Debug, Default)]
pub struct Definitions {
    /// The services and jobs.
    pub workloads: Vec<Definition>,
    /// Marathon's groups, with their dependencies.
    pub groups: Vec<(Name, Vec<Name>)>,
    /// The fields that have no effect.
    pub warnings: Vec<Finding>,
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

/// The path in the document for each path in the model.
#[derive(Debug, Clone, Default)]
pub struct Origins(pub(crate) BTreeMap<String, String>);

impl Origins {
    /// Translates a problem of the model into the document's terms.
    pub fn locate(&self, problem: &Problem) -> Finding {
        let parts: Vec<_> = problem.path.split('/').collect();
        let known = (0..=parts.len()).rev().find_map(|length| {
            let (head, rest) = parts.split_at(length);
            Some((self.0.get(&head.join("/"))?.clone(), rest))
        });
        let (mut path, mut rest) = known.unwrap_or((String::new(), &parts[..]));
        if let [index, tail @ ..] = rest
            && index.parse::<usize>().is_ok()
        {
            path = format!("{path}({index})");
            rest = tail;
        }
        let message = format!("{} {}", rest.join(" "), problem.message);
        let message = message.trim_start().to_owned();
        Finding { path, message }
    }
}

impl Definitions {
    /// Lets `add` read a document, and validates what it has added.
    pub(crate) fn read(
        value: &Value,
        add: impl FnOnce(&Field<'_>, &mut Self),
    ) -> Result<Self, Vec<Finding>> {
        let (reader, mut found) = (Reader::default(), Self::default());
        add(&reader.root(value), &mut found);
        let (mut mistakes, warnings) = reader.finish();
        // A wrong field was replaced by a default, which could cause misleading problems.
        if mistakes.is_empty() {
            for Definition { spec, origins, .. } in &found.workloads {
                mistakes.extend(spec.problems().iter().map(|it| origins.locate(it)));
            }
        }
        match mistakes.is_empty() {
            true => Ok(Self { warnings, ..found }),
            false => Err(mistakes),
        }
    }

    /// Adds the workload that was read from `field`.
    pub(crate) fn add(&mut self, field: &Field<'_>, name: Option<Name>, spec: Spec) {
        let origins = field.take_origins();
        let definition = name.map(|name| Definition {
            name,
            spec,
            origins,
        });
        self.workloads.extend(definition);
    }

    /// Returns a warning for each dependency of a service that is neither here nor in `state`.
    pub fn unknown_dependencies(&self, state: &State) -> Vec<Finding> {
        let services = self.workloads.iter();
        let services = services.filter_map(|it| Some((it, it.spec.service()?)));
        if services.clone().all(|(_, it)| it.dependencies.is_empty()) {
            return Vec::new();
        }
        let here = services.clone().map(|(it, _)| &it.name);
        let groups = self
            .groups
            .iter()
            .map(|it| &it.0)
            .chain(state.groups.keys());
        let names = here
            .chain(groups)
            .chain(state.services().map(|it| &it.name));
        let known = BTreeSet::from_iter(names.flat_map(|it| it.groups().chain([it.clone()])));
        let mut warnings = Vec::new();
        for (definition, service) in services {
            let unknown = service
                .dependencies
                .iter()
                .filter(|it| !known.contains(*it));
            warnings.extend(unknown.map(|name| {
                definition.origins.locate(&Problem {
                    path: "dependencies".to_owned(),
                    message: format!("names '{name}', which is not a service or group"),
                })
            }));
        }
        warnings.truncate(MAX_FINDINGS);
        warnings
    }

    /// Returns the changes that store all definitions.
    pub fn changes(&self, expect: Expect) -> Vec<Change> {
        let groups = self.groups.iter().cloned();
        let groups = groups.map(|(name, dependencies)| Change::PutGroup(name, dependencies));
        let workloads = self.workloads.iter().map(|it| Change::Put {
            name: it.name.clone(),
            spec: Box::new(it.spec.clone()),
            expect,
        });
        groups.chain(workloads).collect()
    }
}
