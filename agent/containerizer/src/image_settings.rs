//! The settings of an image with Docker's rules for which Mesos' protocol has no field. They travel as JSON in a label.
//!
//! Any framework can set that label, so no setting in it may give a task more rights.

use std::collections::BTreeMap;
use std::path::PathBuf;

use launch::{Kept, Tmpfs};
use messages::v1;
use serde::Deserialize;

use crate::containerizer::LaunchError;

const LABEL: &str = "image_settings";

/// The URI with which a task says that it must not run without its settings. Earlier releases ignore the label, but
/// fail to fetch this.
pub(crate) const REQUIREMENT_URI: &str = "/this-task-needs-an-agent-of-mesos-1.13-or-later";

/// Maximum number of folders in memory.
const MAX_TMPFS: usize = 32;

/// Maximum number of uploads in volumes.
const MAX_KEPT: usize = 100;

/// The content of the label.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct ImageSettings {
    /// Whether the task's command is process 1 of the container, in place of the executor.
    pub(crate) is_process_1: bool,
    /// Whether the image keeps its own user beside public files of the host, such as `/etc/localtime`.
    pub(crate) keeps_user: bool,
    /// Whether the task can't change the image's files.
    pub(crate) read_only: bool,
    /// The folders in memory, by their paths.
    pub(crate) tmpfs: BTreeMap<PathBuf, Tmpfs>,
    /// The uploads to put into its persistent volumes.
    pub(crate) kept: Vec<Kept>,
    /// The folder in which the command starts, in place of the image's.
    pub(crate) working_dir: Option<String>,
}

/// Returns the value of the label. Of several, the last one counts.
pub fn label(labels: Option<&v1::Labels>) -> Option<&str> {
    Some(labels?.labels.iter().rfind(|it| it.key == LABEL)?.value())
}

impl ImageSettings {
    /// Parses the value of the label.
    pub(crate) fn parse(text: &str) -> Result<Self, LaunchError> {
        let invalid = |reason| LaunchError::Unsupported(format!("the label '{LABEL}' {reason}"));
        let parsed = serde_json::from_str::<Self>(text);
        let settings = parsed.map_err(|error| invalid(format!("is invalid: {error}")))?;
        let is_below_root = |path: &PathBuf| path.is_absolute() && path.file_name().is_some();
        if settings.tmpfs.len() > MAX_TMPFS || !settings.tmpfs.keys().all(is_below_root) {
            return Err(invalid(format!(
                "may have at most {MAX_TMPFS} 'tmpfs', each at an absolute path below /"
            )));
        }
        if settings.kept.len() > MAX_KEPT {
            return Err(invalid(format!("may have at most {MAX_KEPT} 'kept'")));
        }
        Ok(settings)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unknown_setting_and_a_path_outside_of_the_image_are_refused() {
        let parsed = ImageSettings::parse(r#"{"tmpfs": {"/run": {"exec": true}}}"#).unwrap();
        assert!(parsed.tmpfs.values().all(|it| it.exec));
        for text in [
            "yes",
            r#"{"privileged": true}"#,
            r#"{"tmpfs": {"run": {}}}"#,
            r#"{"tmpfs": {"/": {}}}"#,
            r#"{"tmpfs": {"/run": {"suid": true}}}"#,
        ] {
            let error = ImageSettings::parse(text).unwrap_err().to_string();
            assert!(error.contains(LABEL), "{error}");
        }
    }
}
