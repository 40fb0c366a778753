//! Reads the secrets of an app or pod.

use std::collections::BTreeMap;

use scheduler_core::Name;
use serde_json::json;

use crate::field::Field;

/// The scheduler's secret for each name that an app uses.
pub(crate) type Secrets = BTreeMap<String, Name>;

pub(super) fn secrets(app: &Field<'_>) -> Secrets {
    let secrets = app.get("secrets").gives("secrets");
    let read = |(key, it): (_, Field<'_>)| Some((key, it.get("source").required().name()?));
    let written =
        |(key, it): (String, Field<'_>)| (key, json!({"source": it.get("source").text()}));
    secrets.echo(Some(BTreeMap::from_iter(secrets.entries().map(written))));
    secrets.entries().filter_map(read).collect()
}

/// Reads a reference to one of the app's `secrets`.
pub(super) fn secret(reference: &Field<'_>, secrets: &Secrets) -> Option<Name> {
    reference.echo(reference.text());
    reference.parse("a key of 'secrets'", |key| secrets.get(key).cloned())
}
