//! A project in one typed form, whichever of Compose's short and long forms its files use.

mod environment;
pub(crate) mod files;
mod isolation;
pub(crate) mod lifecycle;
pub(crate) mod mounts;
pub(crate) mod paths;
pub(crate) mod ports;
mod service;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Component, Path, PathBuf};

pub(crate) use service::{Amounts, Service};

use crate::interpolate::Variables;
use crate::load::{Loaded, load};
use crate::node::{Field, Node};
use crate::report::Report;
use crate::{Files, Options, keys};

/// The services of a Compose project that its profiles enable.
#[derive(Debug)]
pub struct Project {
    name: String,
    parent: Option<String>,
    folder: PathBuf,
    pub(crate) services: BTreeMap<String, Service>,
    /// The services of other profiles.
    pub(crate) disabled: BTreeSet<String>,
    /// The mistakes so far. They are returned together with those of the translation.
    pub(crate) report: Report,
    pub(crate) warnings: Vec<String>,
}

/// The surroundings in which a service is read.
struct Context<'a> {
    loaded: &'a Loaded,
    options: &'a Options,
    files: &'a dyn Files,
    root: Field<'a>,
}

impl Project {
    /// Reads a project.
    ///
    /// # Errors
    ///
    /// Returns the mistakes of its files and variables. Those of its keys come from [`Self::translate`], all at once.
    pub fn read(options: &Options, files: &dyn Files) -> Result<Self, Vec<String>> {
        let report = Report::default();
        let loaded = load(options, files, &report).map_err(|it| vec![it])?;
        report.check()?;
        let root = Field::new(&loaded.root, &report);
        let context = Context {
            loaded: &loaded,
            options,
            files,
            root,
        };
        context.check_declarations();

        let profiles = chosen_profiles(options, &loaded.variables);
        let mut unknown = profiles.clone();
        let (mut services, mut disabled) = (BTreeMap::new(), BTreeSet::new());
        for (name, field) in root.get("services").entries() {
            let own: Vec<_> = field
                .get("profiles")
                .items()
                .filter_map(Field::text)
                .collect();
            own.iter().for_each(|it| _ = unknown.remove(it));
            let is_enabled = own.is_empty()
                || profiles.contains("*")
                || own
                    .iter()
                    .any(|it| profiles.contains(it) || (it.is_empty() && profiles.is_empty()));
            context.check_keys("services", name, is_enabled);
            if !is_enabled {
                disabled.insert(name.to_owned());
            } else if services.len() < extensions::networks::MAX_SERVICES {
                services.insert(name.to_owned(), Service::read(name, field, &context));
            } else {
                field.refuse(&format!(
                    "exceeds the limit of {} services",
                    extensions::networks::MAX_SERVICES
                ));
            }
        }
        if services.is_empty() {
            root.get("services")
                .refuse("has no service to deploy. A service with `profiles` needs --profile");
        }
        // An anchor's variables count where it is used.
        report.warn_of_unset(|key| match key.strip_prefix("services.") {
            Some(rest) => !rest
                .match_indices('.')
                .any(|it| disabled.contains(rest.split_at(it.0).0)),
            None => !key.starts_with("x-"),
        });
        let mut warnings = loaded.warnings.clone();
        if unknown.iter().any(|it| *it != "*") {
            warnings.push(
                "--profile or COMPOSE_PROFILES names a profile that no service has".to_owned(),
            );
        }
        let Loaded {
            name,
            parent,
            folder,
            ..
        } = loaded;
        Ok(Self {
            name,
            parent,
            folder,
            services,
            disabled,
            report,
            warnings,
        })
    }

    /// Returns its name, as Compose forms it.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns the group that the user has written before its name, if any.
    pub fn parent(&self) -> Option<&str> {
        self.parent.as_deref()
    }

    /// Returns the folder from which the paths in its translation start.
    pub fn folder(&self) -> &Path {
        &self.folder
    }

    /// Iterates over the names of its services in all profiles.
    pub fn service_names(&self) -> impl Iterator<Item = &str> {
        self.services
            .keys()
            .chain(&self.disabled)
            .map(String::as_str)
    }

    /// Returns whether its translation depends on the volumes or the secrets that its group has already.
    pub fn depends_on_cluster(&self) -> bool {
        let mut mounts = self.services.values().flat_map(|it| &it.mounts);
        mounts.any(|it| matches!(it.value.source, mounts::Source::Path { .. }))
            || !self.secrets().is_empty()
    }

    /// Returns the values of the secrets that its services use, by their keys.
    pub fn secrets(&self) -> BTreeMap<&str, &[u8]> {
        let files = self.services.values().flat_map(|it| &it.files);
        let secrets = files.filter_map(|it| match &it.value.content {
            files::Content::Secret { key, value } => Some((key.as_str(), value.as_slice())),
            _ => None,
        });
        secrets.collect()
    }
}

fn chosen_profiles<'a>(options: &'a Options, variables: &'a Variables) -> BTreeSet<&'a str> {
    let listed = variables
        .get("COMPOSE_PROFILES")
        .filter(|_| options.profiles.is_empty());
    let names = options
        .profiles
        .iter()
        .chain(listed)
        .flat_map(|it| it.split(','));
    names.map(str::trim).filter(|it| !it.is_empty()).collect()
}

impl<'a> Context<'a> {
    /// Checks the top level, and the names and keys of all that it declares.
    fn check_declarations(&self) {
        keys::check(&self.loaded.root, "", true, self.root.report);
        for section in ["services", "networks", "volumes", "secrets", "configs"] {
            for (name, field) in self.root.get(section).entries() {
                if !is_name(name) {
                    field.refuse("needs a name of letters, digits, '-', '_' and '.'");
                }
                self.check_keys(section, name, false);
            }
        }
    }

    fn declaration(&self, section: &str, name: &str) -> Option<&'a Node> {
        self.loaded.root.get(section)?.get(name)
    }

    fn check_keys(&self, section: &str, name: &str, is_used: bool) {
        if let Some(node) = self.declaration(section, name) {
            keys::check(node, &format!("{section}.*"), is_used, self.root.report);
        }
    }

    /// Returns the network, volume, secret or config that `user` names.
    fn declared(&self, section: &str, name: &str, user: Field<'_>) -> Option<Field<'a>> {
        let node = self.declaration(section, name);
        // Each use reads the declaration again.
        user.spend(0)?;
        user.spend(node.map_or(0, Node::bytes))?;
        self.check_keys(section, name, true);
        if node.is_none() && (section, name) != ("networks", "default") {
            user.refuse(&format!(
                "names a {} that the top-level `{section}` doesn't declare",
                section.trim_end_matches('s')
            ));
        }
        Some(Field::new(node?, self.root.report))
    }
}

fn is_name(text: &str) -> bool {
    !matches!(text, "" | "." | "..")
        && text
            .chars()
            .all(|it| it.is_ascii_alphanumeric() || "._-".contains(it))
}

/// Returns `path` as seen from the absolute path `start`, without `.` and `..`. As in Compose, links don't matter.
pub(crate) fn absolute(start: &Path, path: &Path) -> PathBuf {
    let mut result = PathBuf::new();
    for step in start.join(path).components() {
        match step {
            Component::ParentDir => _ = result.pop(),
            Component::CurDir => {}
            step => result.push(step),
        }
    }
    result
}
