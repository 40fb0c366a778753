//! Holds the JSON Schema against the reader of the short form.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use crate::{SCHEMA, read};

/// A key that is like no other, so that the reader lists all that it knows.
const UNKNOWN: &str = "000";

/// A way from a value to one inside it.
#[derive(Debug, Clone)]
enum Step {
    Key(String),
    Item,
}

/// Returns a schema with all that it refers to, and all its alternatives.
fn alternatives<'a>(root: &'a Value, schema: &'a Value) -> Vec<&'a Value> {
    let target = schema["$ref"].as_str();
    let target = target.map(|it| root.pointer(&it[1..]).unwrap());
    let listed = ["anyOf", "allOf"].map(|key| schema[key].as_array().into_iter().flatten());
    let inner = listed.into_iter().flatten().chain(target);
    let inner = inner.flat_map(|it| alternatives(root, it));
    inner.chain([schema]).collect()
}

/// Returns the keys that the reader knows at a place in a service or job.
fn keys_of_reader(kind: &str, place: &[Step]) -> BTreeSet<String> {
    let enclose = |inner: Value, step: &Step| match step {
        Step::Key(key) => json!({key: inner}),
        Step::Item => json!([inner]),
    };
    let mut definition = place.iter().rfold(json!({UNKNOWN: "x"}), enclose);
    let keys = definition.as_object_mut().unwrap();
    keys.entry(kind).or_insert(json!("name"));
    let mistakes = read(&definition).err().unwrap_or_default();
    let lists = mistakes.iter().filter(|it| it.path.ends_with(UNKNOWN));
    let lists = lists.filter_map(|it| it.message.strip_prefix("is not known here: use "));
    lists
        .flat_map(|it| it.split(", "))
        .map(Into::into)
        .collect()
}

/// Compares the keys at a place and at all places below it. Returns their number.
fn compare(root: &Value, schemas: &[&Value], kind: &str, place: &[Step]) -> usize {
    let all = Vec::from_iter(schemas.iter().flat_map(|it| alternatives(root, it)));
    let properties = all.iter().filter_map(|it| it["properties"].as_object());
    let properties = BTreeMap::from_iter(properties.flatten());
    let keys = BTreeSet::from_iter(properties.keys().map(|it| (*it).clone()));
    assert_eq!(keys, keys_of_reader(kind, place), "{kind} {place:?}");

    let below = |schemas: &[&Value], step| compare(root, schemas, kind, &[place, &[step]].concat());
    let inner =
        |key: &str| Vec::from_iter(all.iter().map(|it| &it[key]).filter(|it| it.is_object()));
    let mut count = keys.len();
    for (key, schema) in properties {
        let mut parts = alternatives(root, schema).into_iter();
        assert!(parts.any(|it| it["description"].is_string()), "{key}");
        count += below(&[schema], Step::Key(key.clone()));
    }
    // The reader is also asked for lists and maps that the schema may have missed.
    if matches!(place.last(), Some(Step::Key(_))) {
        count += below(&inner("items"), Step::Item);
    }
    if !schemas.is_empty() && keys.is_empty() {
        count += below(&inner("additionalProperties"), Step::Key("A".into()));
    }
    count
}

#[test]
fn the_schema_and_the_reader_know_the_same_keys() {
    let root: Value = serde_json::from_str(SCHEMA).unwrap();
    for kind in ["service", "job"] {
        let count = compare(&root, &[&root["definitions"][kind]], kind, &[]);
        assert!(count > 50, "{kind} has only {count} keys");
    }
}
