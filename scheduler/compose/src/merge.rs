//! Merges a later file into the earlier ones, or a service into the one that it extends.

use std::collections::BTreeMap;
use std::mem;

use crate::node::{Node, Tag, Value};
use crate::report::Report;

/// Gives one form to the keys of a service that have two, so that any two services can be merged.
pub(crate) fn unify_forms(service: &mut Node, report: &Report) {
    for (key, node) in service.map_mut().into_iter().flatten() {
        let items = match (key.as_str(), &mut node.value) {
            ("env_file" | "tmpfs", Value::Text(_)) => {
                node.value = Value::List(vec![node.with(node.value.clone())]);
                continue;
            }
            ("environment" | "labels" | "depends_on" | "networks", Value::List(items)) => {
                mem::take(items)
            }
            _ => continue,
        };
        let entries = items.iter().filter_map(|item| {
            if item.text().is_none() {
                report.refuse(
                    &item.place,
                    "must be a text: put it in quotes, or remove the '- ' of each item",
                );
            }
            let (name, value) = entry(key, item)?;
            Some((
                name.to_owned(),
                Node {
                    tag: item.tag,
                    ..item.with(value)
                },
            ))
        });
        node.value = Value::Map(entries.collect());
    }
}

/// Returns the key and the value for which an item of a list stands.
fn entry<'a>(list: &str, item: &'a Node) -> Option<(&'a str, Value)> {
    let text = item.text()?;
    Some(match (list, text.split_once('=')) {
        ("depends_on", _) => {
            let defaults = [("condition", "service_started"), ("required", "true")];
            let defaults =
                defaults.map(|(key, it)| (key.to_owned(), item.with(Value::Text(it.to_owned()))));
            (text, Value::Map(BTreeMap::from(defaults)))
        }
        ("networks", _) | (_, None) => (text, Value::Null),
        (_, Some((name, value))) => (name, Value::Text(value.to_owned())),
    })
}

/// Merges two values at a path. Lists are joined: their readers let a later item replace one with the same target.
pub(crate) fn merge(base: Node, later: Node, path: &[&str]) -> Node {
    let is_replaced = matches!(
        path,
        ["services", _, "command" | "entrypoint"]
            | ["services", _, "healthcheck", "test"]
            | ["services", _, "environment" | "labels" | "ulimits", _]
    );
    if is_replaced || later.tag.is_some() || base.tag == Some(Tag::Reset) {
        return later;
    }
    let value = match (base.value, later.value) {
        (value, Value::Null) => value,
        (Value::List(mut items), Value::List(more)) => {
            items.extend(more);
            Value::List(items)
        }
        (Value::Map(mut entries), Value::Map(more)) => {
            for (key, mut node) in more {
                if let Some(earlier) = entries.remove(&key) {
                    node = merge(earlier, node, &[path, &[key.as_str()]].concat());
                }
                entries.insert(key, node);
            }
            Value::Map(entries)
        }
        (_, value) => return Node { value, ..later },
    };
    let mut place = base.place;
    if !later.place.inserted.is_empty() {
        place.inserted = [&place.inserted[..], &later.place.inserted[..]]
            .concat()
            .into();
    }
    Node {
        place,
        tag: None,
        value,
    }
}

/// Removes the values with `!reset`, once all files are merged.
pub(crate) fn remove_resets(node: &mut Node) {
    let stays = |it: &mut Node| {
        remove_resets(it);
        it.tag != Some(Tag::Reset)
    };
    match &mut node.value {
        Value::List(items) => items.retain_mut(stays),
        Value::Map(entries) => entries.retain(|_, it| stays(it)),
        Value::Null | Value::Text(_) | Value::Number(_) => {}
    }
}
