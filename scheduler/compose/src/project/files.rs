//! Reads `secrets` and `configs` of a service.

use std::collections::BTreeMap;
use std::path::Path;

use super::paths::LocalPath;
use super::service::mode;
use super::{Context, absolute};
use crate::node::{At, Field};

/// Maximum size of a secret. The scheduler stores no more.
const MAX_SECRET_BYTES: usize = 64 << 10;

/// The permission for all users to read a file.
const READABLE: u32 = 0o444;

#[derive(Debug)]
pub(crate) struct FileMount {
    pub(crate) target: String,
    pub(crate) mode: Option<u32>,
    pub(crate) content: Content,
}

#[derive(Debug)]
pub(crate) enum Content {
    Secret {
        key: String,
        value: Vec<u8>,
    },
    /// A secret with this name, which the user stores.
    ExternalSecret(String),
    Text(String),
    Path(LocalPath),
}

/// Returns the files in the order of their targets. A later item replaces one with the same target.
pub(super) fn read(service: Field<'_>, context: &Context<'_>) -> Vec<At<FileMount>> {
    let mut files = BTreeMap::new();
    for section in ["configs", "secrets"] {
        let items = service.get(section).items();
        let found = items.filter_map(|it| Some(it.at(file(section, it, context)?)));
        files.extend(found.map(|it| (it.value.target.clone(), it)));
    }
    files.into_values().collect()
}

fn file(section: &str, item: Field<'_>, context: &Context<'_>) -> Option<FileMount> {
    let (key, target, mode) = if item.is_map() {
        // The owner can't be set, so a mode for that owner alone would lock it out.
        let has_owner = item.get("uid").is_set() || item.get("gid").is_set();
        let mode = mode(item.get("mode")).map(|it| if has_owner { it | READABLE } else { it });
        (
            item.required("source").text()?,
            item.get("target").filled(),
            mode,
        )
    } else {
        (item.text()?, None, None)
    };
    let declared = context.declared(section, key, item)?;
    let (folder, content) = if section == "secrets" {
        ("/run/secrets", secret(key, declared, context)?)
    } else {
        ("/", config(declared, context)?)
    };
    let target = absolute(Path::new(folder), Path::new(target.unwrap_or(key)));
    Some(FileMount {
        target: target.display().to_string(),
        mode,
        content,
    })
}

fn secret(key: &str, declared: Field<'_>, context: &Context<'_>) -> Option<Content> {
    let (external, file) = (declared.get("external"), declared.get("file"));
    if external.is_map() || external.is_on() {
        let named = if external.is_map() {
            external
        } else {
            declared
        };
        return Some(Content::ExternalSecret(
            named.get("name").filled().unwrap_or(key).to_owned(),
        ));
    }
    let value = if file.is_set() {
        context.read(&context.local_path(file)?.on_disk, file)?
    } else {
        variable(
            declared,
            "needs `file`, `environment` or `external: true`",
            context,
        )?
        .into_bytes()
    };
    if value.len() > MAX_SECRET_BYTES {
        declared.refuse(&format!(
            "is larger than {} kB: mount it as a file",
            MAX_SECRET_BYTES >> 10
        ));
        return None;
    }
    Some(Content::Secret {
        key: key.to_owned(),
        value,
    })
}

fn config(declared: Field<'_>, context: &Context<'_>) -> Option<Content> {
    if declared.get("file").is_set() {
        return context.local_path(declared.get("file")).map(Content::Path);
    }
    let text = match declared.get("content").text() {
        Some(text) => text.to_owned(),
        None => variable(
            declared,
            "needs `file`, `content` or `environment`",
            context,
        )?,
    };
    Some(Content::Text(text))
}

/// Returns the value of the variable in `environment`. `otherwise` is the mistake if there is no such key.
fn variable(declared: Field<'_>, otherwise: &str, context: &Context<'_>) -> Option<String> {
    let field = declared.get("environment");
    let value = field.text().and_then(|it| context.loaded.variables.get(it));
    if value.is_none() {
        field.refuse(if field.is_set() {
            "names a variable that is not set"
        } else {
            otherwise
        });
    }
    field.copy(value?)
}
