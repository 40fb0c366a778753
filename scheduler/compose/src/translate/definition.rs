//! A definition in the short form that records the origin of each part.

use std::collections::BTreeMap;

use serde_json::{Map, Value};

use crate::node::{At, Place};
use crate::origins::ServiceOrigins;

pub(super) struct Definition {
    name: String,
    keys: Map<String, Value>,
    origins: ServiceOrigins,
}

impl Definition {
    pub(super) fn new(group: &str, service: &str, is_job: bool, place: &Place) -> Self {
        let (name, kind) = (
            format!("{group}/{service}"),
            if is_job { "job" } else { "service" },
        );
        let keys = Map::from_iter([(kind.to_owned(), name.clone().into())]);
        let origins = ServiceOrigins {
            place: place.clone(),
            parts: BTreeMap::new(),
        };
        let mut definition = Self {
            name,
            keys,
            origins,
        };
        definition.locate(&format!("/{kind}"), place);
        definition
    }

    /// Returns the full name.
    pub(super) fn name(&self) -> &str {
        &self.name
    }

    /// Returns the place of the service.
    pub(super) fn place(&self) -> Place {
        self.origins.place.clone()
    }

    /// Records the origin of a path in the definition.
    pub(super) fn locate(&mut self, path: &str, place: &Place) {
        self.origins.parts.insert(path.to_owned(), place.clone());
    }

    pub(super) fn set(&mut self, key: &str, place: &Place, value: impl Into<Value>) {
        self.keys
            .insert(key.to_owned(), without_nulls(value.into()));
        self.locate(&format!("/{key}"), place);
    }

    /// Sets a key if Compose's has a value.
    pub(super) fn copy(&mut self, key: &str, value: Option<&At<impl Clone + Into<Value>>>) {
        if let Some(At { place, value }) = value {
            self.set(key, place, value.clone());
        }
    }

    /// Adds an item to a list. A remark about the whole list is about the service.
    pub(super) fn push(&mut self, key: &str, place: &Place, item: impl Into<Value>) {
        if let Value::Array(items) = self.keys.entry(key).or_insert(Value::Array(Vec::new())) {
            let path = format!("/{key}({})", items.len());
            items.push(without_nulls(item.into()));
            self.locate(&path, place);
        }
    }

    pub(super) fn finish(self) -> (Value, ServiceOrigins) {
        (self.keys.into(), self.origins)
    }
}

fn without_nulls(mut value: Value) -> Value {
    if let Some(keys) = value.as_object_mut() {
        keys.retain(|_, it| !it.is_null());
    }
    value
}
