//! Stores the secrets of a Compose project.
//!
//! Each value gets a name of its own, `GROUP/KEY.vN`. So a changed value changes the definitions that use it, and a
//! rollback returns to the former value. The name says nothing about the value.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use http::Method;
use scheduler_compose::Project;
use serde_json::Value;

use crate::commands::workloads::secret::Listed;
use crate::scheduler::{Scheduler, SchedulerError};

/// Number of a secret's latest values that are kept for rollbacks.
const KEPT_VERSIONS: usize = 10;

/// The secrets by their keys.
pub(crate) struct Secrets<'a>(BTreeMap<&'a str, Secret<'a>>);

struct Secret<'a> {
    /// Its name without the version's number.
    prefix: String,
    value: &'a [u8],
    /// The version that has this value, or will have it.
    version: u64,
    stored: BTreeSet<u32>,
}

impl Secret<'_> {
    fn name(&self) -> String {
        format!("{}{}", self.prefix, self.version)
    }

    fn is_new(&self) -> bool {
        self.stored
            .last()
            .is_none_or(|it| u64::from(*it) < self.version)
    }
}

impl<'a> Secrets<'a> {
    pub(super) fn new(group: &str, project: &'a Project) -> Self {
        let secrets = project.secrets().into_iter().map(|(key, value)| {
            let prefix = format!("{group}/{key}.v");
            (
                key,
                Secret {
                    prefix,
                    value,
                    version: 1,
                    stored: BTreeSet::new(),
                },
            )
        });
        Self(secrets.collect())
    }

    /// Finds the version that has each value, or else the next free one.
    pub(super) async fn compare(
        &mut self,
        scheduler: &Scheduler<'_>,
    ) -> Result<(), SchedulerError> {
        if self.0.is_empty() {
            return Ok(());
        }
        let all = scheduler.get::<Vec<Listed>>("secrets").await?;
        for secret in self.0.values_mut() {
            let numbers = all
                .iter()
                .filter_map(|it| it.name.strip_prefix(&secret.prefix)?.parse().ok());
            secret.stored = numbers.collect();
            secret.version = secret.stored.last().map_or(1, |it| u64::from(*it) + 1);
            for version in secret.stored.iter().rev() {
                let path = format!("compare-secret/{}{version}", secret.prefix);
                if scheduler
                    .call::<bool>(Method::POST, &path, Bytes::copy_from_slice(secret.value))
                    .await?
                {
                    secret.version = u64::from(*version);
                    break;
                }
            }
        }
        Ok(())
    }

    pub(super) fn names(&self) -> BTreeMap<String, String> {
        self.0
            .iter()
            .map(|(key, it)| ((*key).to_owned(), it.name()))
            .collect()
    }

    /// Returns the names of the values that the scheduler lacks.
    pub(crate) fn new_names(&self) -> BTreeSet<String> {
        self.0
            .values()
            .filter(|it| it.is_new())
            .map(Secret::name)
            .collect()
    }

    /// Returns definitions for a dry run, with empty files in place of the secrets that the scheduler lacks.
    pub(crate) fn without_new(&self, definitions: &Value) -> Value {
        let (new, mut definitions) = (self.new_names(), definitions.clone());
        let lists = definitions.as_array_mut().into_iter().flatten();
        let files = lists
            .filter_map(|it| it.get_mut("files")?.as_array_mut())
            .flatten();
        for file in files.filter_map(Value::as_object_mut) {
            if file
                .get("secret")
                .and_then(Value::as_str)
                .is_some_and(|it| new.contains(it))
            {
                file.remove("secret");
                file.insert("text".to_owned(), "".into());
            }
        }
        definitions
    }

    pub(crate) async fn store(&self, scheduler: &Scheduler<'_>) -> Result<(), SchedulerError> {
        for secret in self.0.values().filter(|it| it.is_new()) {
            let (path, value) = (
                format!("secrets/{}", secret.name()),
                Bytes::copy_from_slice(secret.value),
            );
            let () = scheduler.call(Method::PUT, &path, value).await?;
        }
        Ok(())
    }

    /// Removes the oldest values. The scheduler keeps one that is still in use, and the next deployment tries again.
    pub(crate) async fn prune(&self, scheduler: &Scheduler<'_>) {
        for secret in self.0.values() {
            let old = secret.stored.iter().rev().skip(KEPT_VERSIONS);
            for version in old.filter(|it| u64::from(**it) != secret.version) {
                let path = format!("secrets/{}{version}", secret.prefix);
                let _ = scheduler
                    .call::<()>(Method::DELETE, &path, Bytes::new())
                    .await;
            }
        }
    }
}
