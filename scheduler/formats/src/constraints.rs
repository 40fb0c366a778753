//! Constraints, which all formats write as a field, an operator and perhaps a value.

use scheduler_core::spec::{Constraint, Operator};
use serde_json::{Value, json};

use crate::field::Field;

/// Reads a list whose items are `["rack", "MAX_PER", "2"]`, `rack MAX_PER 2`, or a pod's objects.
pub(crate) fn read(workload: &Field<'_>) -> Vec<Constraint> {
    read_list(&workload.get("constraints").gives("constraints"))
}

pub(crate) fn read_list(list: &Field<'_>) -> Vec<Constraint> {
    let words = |it: Field<'_>| it.value.is_array().then(|| it.texts());
    let is_of_pod = list.path.ends_with("/placement/constraints");
    let lists = list.items().map(words).collect::<Option<Vec<_>>>();
    list.echo(lists.filter(|_| list.is_set() && !is_of_pod));
    list.items().filter_map(|it| read_one(&it)).collect()
}

fn read_one(item: &Field<'_>) -> Option<Constraint> {
    let words = match item.value.as_str() {
        Some(text) => text.trim().splitn(3, ' ').map(str::to_owned).collect(),
        None if item.value.is_object() => {
            let words = ["fieldName", "operator", "value"].map(|key| item.get(key).text());
            words.into_iter().flatten().collect()
        }
        None => item.texts(),
    };
    let constraint = match &words[..] {
        [field, operator] => parse(field, operator, None),
        [field, operator, value] => parse(field, operator, Some(value.clone())),
        _ => None,
    };
    if constraint.is_none() {
        item.refuse(
            "must be a field and then UNIQUE, CLUSTER [value], GROUP_BY [number], MAX_PER number, \
             IS value, LIKE pattern or UNLIKE pattern",
        );
    }
    constraint
}

fn parse(field: &str, operator: &str, value: Option<String>) -> Option<Constraint> {
    let value = value.filter(|it| !it.is_empty());
    let operator = match (&*operator.to_uppercase(), value) {
        ("UNIQUE", None) => Operator::Unique,
        ("CLUSTER", value) => Operator::Cluster(value),
        ("GROUP_BY", value) => Operator::GroupBy(value.map(|it| it.parse()).transpose().ok()?),
        ("MAX_PER", Some(value)) => Operator::MaxPer(value.parse().ok()?),
        ("IS" | "EQUALS", Some(value)) => Operator::Is(value),
        ("LIKE", Some(value)) => Operator::Like(value),
        ("UNLIKE", Some(value)) => Operator::Unlike(value),
        _ => return None,
    };
    let field = field.to_owned();
    Some(Constraint { field, operator })
}

/// Writes constraints. `equals` is the format's word for [`Operator::Is`].
pub(crate) fn write(constraints: &[Constraint], equals: &str) -> Value {
    let write = |Constraint { field, operator }: &Constraint| match operator {
        Operator::Unique => json!([field, "UNIQUE"]),
        Operator::Cluster(None) => json!([field, "CLUSTER"]),
        Operator::Cluster(Some(value)) => json!([field, "CLUSTER", value]),
        Operator::GroupBy(None) => json!([field, "GROUP_BY"]),
        Operator::GroupBy(Some(count)) => json!([field, "GROUP_BY", count.to_string()]),
        Operator::MaxPer(count) => json!([field, "MAX_PER", count.to_string()]),
        Operator::Is(value) => json!([field, equals, value]),
        Operator::Like(pattern) => json!([field, "LIKE", pattern]),
        Operator::Unlike(pattern) => json!([field, "UNLIKE", pattern]),
    };
    constraints.iter().map(write).collect()
}

/// Writes constraints in the form of pods.
pub(crate) fn write_objects(constraints: &[Constraint]) -> Value {
    let lists = write(constraints, "IS");
    let lists = lists.as_array().into_iter().flatten();
    let object = |words: &Vec<Value>| {
        let keys = ["fieldName", "operator", "value"].into_iter();
        Value::from_iter(keys.zip(words.iter().cloned()))
    };
    lists.filter_map(Value::as_array).map(object).collect()
}
