//! Passes a definition's files to the fetcher of the agent.
//!
//! They travel in `TaskInfo.data`, which no endpoint shows, and the master does not keep. A URI tells
//! the fetcher to write them. Other fetchers fail at that URI, so no task starts without its files.
//! An upload has a URI of its own.

use std::borrow::Cow;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use extensions::image_settings::Kept;
use imbl::OrdMap;
use messages::v1::environment::{Variable, variable};
use messages::v1::volume::Mode;
use messages::v1::{TaskInfo, Volume, command_info};
use model::sandbox::TASK_FILES_URI;
use model::secrets::value_of;
use serde::Serialize;

use crate::Name;
use crate::spec::references::{Piece, pieces};
use crate::spec::{File, FileChanges, FileContent, MAX_FILES_BYTES};
use crate::state::Secret;

/// Maximum size of a task's files together, with the values of their variables and secrets.
const MAX_FILLED_BYTES: usize = 2 * MAX_FILES_BYTES;

/// The task's data, as the fetcher reads it.
#[derive(Serialize)]
#[serde(rename_all = "snake_case")]
enum Delivery<'a> {
    Files(Vec<DeliveredFile<'a>>),
    /// The reason why the files can't be made. The task fails with it.
    Error(String),
}

#[derive(Serialize)]
struct DeliveredFile<'a> {
    path: Cow<'a, str>,
    mode: u32,
    base64: String,
    has_secret: bool,
}

/// Adds the files to a task that has all its variables.
pub(super) fn attach(
    workload: &Name,
    files: &[File],
    secrets: &OrdMap<Name, Secret>,
    info: &mut TaskInfo,
) {
    let Some(command) = info.command.as_mut().filter(|_| !files.is_empty()) else {
        return;
    };
    let environment = command.environment.as_ref();
    let variables = environment.map_or(&[][..], |it| &it.variables);
    let mut room = MAX_FILLED_BYTES;
    let delivered = files.iter().filter(|it| !it.is_upload()).map(|file| {
        let mut content = Content::new(room);
        let filled = content.fill(file, secrets, variables);
        filled.map_err(|reason| format!("the file '{}' {reason}", file.path))?;
        room -= content.bytes.len();
        Ok(DeliveredFile {
            path: file.sandbox_path(files),
            mode: file.mode,
            base64: BASE64_STANDARD.encode(content.bytes),
            has_secret: content.has_secret,
        })
    });
    let delivered: Result<Vec<_>, String> = delivered.collect();
    let delivery = delivered.map_or_else(Delivery::Error, Delivery::Files);
    // Only maps with keys that are not texts fail.
    info.data = Some(serde_json::to_vec(&delivery).unwrap_or_default().into());
    command.uris.extend(files.iter().filter_map(|file| {
        Some(command_info::Uri {
            output_file: Some(file.sandbox_path(files).into_owned()).filter(|it| it != "."),
            ..file.upload(workload)?.uri()
        })
    }));
    // It is the last one, so a file replaces one from an archive.
    command.uris.push(command_info::Uri {
        value: TASK_FILES_URI.to_owned(),
        ..command_info::Uri::default()
    });
}

/// Returns the files with `keep`, as the Mesos containerizer reads them.
pub(super) fn kept(files: &[File]) -> Vec<Kept> {
    let kept = files
        .iter()
        .filter_map(|file| match (&file.content, file.changes) {
            (FileContent::Upload(upload), FileChanges::Kept) => Some(Kept {
                upload: upload.to_string(),
                source: file.sandbox_path(files).into_owned().into(),
                target: file.path.clone().into(),
                replaces: file.replaces,
            }),
            _ => None,
        });
    kept.collect()
}

/// Iterates over the mounts of the other files with an absolute path.
pub(super) fn mounts(files: &[File], is_image_read_only: bool) -> impl Iterator<Item = Volume> {
    let mounted = files.iter().filter(|it| it.is_mounted());
    mounted.filter_map(move |file| {
        let mode = match file.changes {
            FileChanges::Kept => return None,
            FileChanges::Lost if !is_image_read_only => Mode::Rw,
            FileChanges::Lost | FileChanges::Refused => Mode::Ro,
        };
        Some(Volume {
            mode: mode.into(),
            container_path: file.path.clone(),
            host_path: Some(file.sandbox_path(files).into_owned()),
            ..Volume::default()
        })
    })
}

/// The content of a file while it is put together.
struct Content {
    bytes: Vec<u8>,
    max_bytes: usize,
    has_secret: bool,
}

impl Content {
    fn new(max_bytes: usize) -> Self {
        Self {
            bytes: Vec::new(),
            max_bytes,
            has_secret: false,
        }
    }

    fn fill(
        &mut self,
        file: &File,
        secrets: &OrdMap<Name, Secret>,
        variables: &[Variable],
    ) -> Result<(), String> {
        match &file.content {
            FileContent::Text(text) => self.push(text.as_bytes()),
            FileContent::Binary(bytes) => self.push(bytes),
            FileContent::Template(text) => self.push_template(text, variables),
            FileContent::Upload(_) => Ok(()),
            FileContent::Secret(name) => {
                let missing = || format!("needs the secret '{name}', which does not exist");
                self.has_secret = true;
                self.push(&secrets.get(name).ok_or_else(missing)?.value.0)
            }
        }
    }

    /// Replaces each `${NAME}` by its value, and each `$${NAME}` by `${NAME}`.
    fn push_template(&mut self, text: &str, variables: &[Variable]) -> Result<(), String> {
        pieces(text).into_iter().try_for_each(|piece| match piece {
            Piece::Text(text) => self.push(text.as_bytes()),
            Piece::Reference(name) => self.push_variable(name, variables),
            Piece::Escaped(name) => self.push(format!("${{{name}}}").as_bytes()),
        })
    }

    fn push_variable(&mut self, name: &str, variables: &[Variable]) -> Result<(), String> {
        let missing = || {
            format!("needs the variable {name}: add it to 'env', or write $${{{name}}} to keep it")
        };
        let found = variables.iter().rfind(|it| it.name == name);
        let found = found.ok_or_else(missing)?;
        self.has_secret |= found.r#type() == variable::Type::Secret;
        self.push(value_of(found).map_err(|_| missing())?)
    }

    fn push(&mut self, bytes: &[u8]) -> Result<(), String> {
        if self.bytes.len() + bytes.len() > self.max_bytes {
            return Err(format!(
                "makes the files larger than {MAX_FILLED_BYTES} bytes, with their variables and secrets"
            ));
        }
        self.bytes.extend_from_slice(bytes);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn filled(template: &str) -> Result<String, String> {
        let variables = [Variable {
            name: "A".to_owned(),
            value: Some("$(a) ${B}".to_owned()),
            ..Variable::default()
        }];
        let mut content = Content::new(50);
        content.push_template(template, &variables)?;
        Ok(String::from_utf8(content.bytes).unwrap())
    }

    #[test]
    fn only_names_in_braces_are_replaced_and_values_stay_text() {
        assert_eq!(filled("ü${A}ü $${A}").unwrap(), "ü$(a) ${B}ü ${A}");
        let others = "$A ${} ${A:-x} $${{ A }} $$ ${ü} ${A";
        assert_eq!(filled(others).unwrap(), others);
    }

    #[test]
    fn an_unknown_variable_and_too_much_text_are_errors() {
        assert!(filled("${B}").unwrap_err().contains("write $${B}"));
        assert!(filled(&"${A}".repeat(6)).unwrap_err().contains("larger"));
    }
}
