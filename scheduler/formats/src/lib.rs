//! The files and JSON bodies that describe services and jobs. Pure.
//!
//! A text becomes a [`Document`], which [`read`] turns into [`Definitions`] in the model of
//! `scheduler-core`. Each field takes effect, or is reported as a [`Finding`] with its path.
//!
//! - [`marathon`] and [`chronos`] read and write the JSON of these two schedulers.
//! - [`Variables`] are replaced before a file is read, and [`Shown`] writes a definition as a file.
//! - [`status`] has the summaries that `mesos status` and the pages show.

mod budget;
pub mod chronos;
mod constraints;
mod definitions;
mod difference;
mod document;
mod field;
mod finding;
mod hints;
pub mod marathon;
mod replaced_users;
mod scope;
mod short;
mod shown;
pub mod status;
#[cfg(test)]
mod tests;
mod variables;
mod written;

pub use definitions::{Definition, Definitions, GroupKeys, Settings};
pub use difference::{Difference, differences};
pub use document::{Document, MAX_DOCUMENT_BYTES, SyntaxError, tree};
pub use finding::{Finding, Origins};
pub use shown::{Shown, service_file};
pub use variables::{Expanded, Variables};

use field::Field;
use scheduler_core::Name;
use scope::Scope;
use serde_json::Value;

/// The JSON Schema of the short form, with which editors complete and check files.
pub const SCHEMA: &str = include_str!("../schema.json");

/// Reads a file in any of the three formats: one definition, a list of them, or an export of
/// Marathon or Chronos.
///
/// # Errors
///
/// Returns the mistakes.
pub fn read(value: &Value) -> Result<Definitions, Vec<Finding>> {
    Settings::default().read(value)
}

impl Settings {
    /// Reads a file as [`read`] does, with these settings.
    ///
    /// # Errors
    ///
    /// Returns the mistakes.
    pub fn read(&self, value: &Value) -> Result<Definitions, Vec<Finding>> {
        let scope = Scope::new(value, &self.state);
        self.collect(value, |root, found| {
            match value.is_array() {
                true => root
                    .definitions()
                    .for_each(|item| read_one(&item, &scope, found)),
                false => read_one(root, &scope, found),
            }
            if found.workloads.is_empty() && found.groups.is_empty() && !root.has_mistakes() {
                root.refuse("defines no service and no job");
            }
        })
    }
}

/// Returns the name that is most similar to an unknown one, if any is similar.
pub fn similar_name<'a>(unknown: &Name, known: impl Iterator<Item = &'a Name>) -> Option<&'a Name> {
    let rate = |it: &Name| strsim::normalized_damerau_levenshtein(it.as_str(), unknown.as_str());
    let similar = known.map(|it| (rate(it), it)).filter(|it| it.0 >= 0.6);
    Some(similar.max_by(|a, b| a.0.total_cmp(&b.0))?.1)
}

fn read_one(field: &Field<'_>, scope: &Scope<'_>, found: &mut Definitions) {
    let has = |keys: &[&str]| keys.iter().any(|key| field.has(key));
    if has(&["service", "job"]) {
        short::read(field, scope, found);
    } else if variables::is_preamble(field.value) {
        if field.has("vars") {
            field.refuse("has 'vars', which only `mesos deploy` replaces");
        }
    } else if has(&["app"]) {
        marathon::add_app(&field.get("app"), "", found);
    } else if has(&["apps", "groups", "pods"]) {
        marathon::add_group(field, "", found);
    } else if has(&["containers"]) {
        marathon::add_pod(field, "", found);
    } else if has(&["id"]) {
        marathon::add_app(field, "", found);
    } else if has(&["name"]) && has(&["schedule", "parents"]) {
        chronos::add_job(field, found);
    } else if let Some(advice) = hints::foreign::of_value(field.value) {
        field.refuse(advice);
    } else {
        field.refuse(
            "needs 'service: NAME' or 'job: NAME' (or Marathon's 'id', or Chronos' 'name' with \
             'schedule' or 'parents')",
        );
    }
}
