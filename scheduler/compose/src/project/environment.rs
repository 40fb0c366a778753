//! Reads the variables of a service from `env_file` and `environment`.

use std::collections::BTreeMap;
use std::path::PathBuf;

use super::Context;
use crate::dotenv;
use crate::interpolate::Variables;
use crate::node::Field;

pub(super) fn read(service: Field<'_>, context: &Context<'_>) -> Variables {
    let (mut own, mut unset) = (Variables::new(), Vec::new());
    for (name, field) in service.get("environment").entries() {
        if name.is_empty() || name.ends_with(' ') || name.contains(['=', '\0']) {
            field.refuse("must be `NAME: VALUE` in a mapping, or `- NAME=VALUE` in a list, without a space before the '='");
        }
        let inherited = context.loaded.variables.get(name).map(String::as_str);
        match field.text().or(inherited) {
            Some(value) => own.extend(field.copy(value).map(|it| (name.to_owned(), it))),
            None => unset.push(name),
        }
    }
    let mut all = Variables::new();
    // A file that is named again keeps its first place, with the options of the last.
    let (mut places, mut items) = (BTreeMap::new(), BTreeMap::new());
    for (index, item) in service.get("env_file").items().enumerate() {
        let place = path_of(item).map_or(index, |path| *places.entry(path).or_insert(index));
        items.insert(place, item);
    }
    for item in items.into_values() {
        add_file(item, &own, &mut all, context);
    }
    // A name without a value also hides the value in a file.
    for name in unset {
        all.remove(name);
    }
    all.extend(own);
    all
}

fn path_of(item: Field<'_>) -> Option<PathBuf> {
    if item.is_map() {
        item.get("path").path()
    } else {
        item.path()
    }
}

fn add_file(
    item: Field<'_>,
    own: &Variables,
    all: &mut Variables,
    context: &Context<'_>,
) -> Option<()> {
    let (path, is_required, is_raw) = if item.is_map() {
        let is_raw = item
            .get("format")
            .parse("raw", |it| (it == "raw").then_some(()))
            .is_some();
        (
            item.required("path"),
            item.get("required").flag().unwrap_or(true),
            is_raw,
        )
    } else {
        (item, true, false)
    };
    let path = context.local_path(path)?.on_disk;
    if !is_required && context.files.kind(&path).is_none() {
        return None;
    }
    let bytes = context.read(&path, item)?;
    let project = &context.loaded.variables;
    let read = if is_raw {
        dotenv::read_raw(&bytes, project, all).map(|()| false)
    } else {
        dotenv::read(&bytes, &[project, own], all, item.report)
    };
    match read {
        Ok(false) => {}
        Ok(true) => item.warn(dotenv::UNSET),
        Err((line, message)) => item.refuse(&format!(
            "has a mistake in {}:{line}: {message}",
            path.display()
        )),
    }
    Some(())
}
