//! Reads ACLs from JSON, entry by entry, so that errors tell the place in the file.
//!
//! Apache Mesos ignores unknown keys, so files in use have some. They are collected for a warning.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::de::{DeserializeSeed, Error as _, IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};

use super::{Acls, Action, Entity, Rule, values};

/// Actions of versions before Apache Mesos 1.11, which ignores their rules.
const FORMER_ACTIONS: [&str; 3] = ["remove_quotas", "set_quotas", "shutdown_frameworks"];

impl<'de> Deserialize<'de> for Acls {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(AclsVisitor)
    }
}

struct AclsVisitor;

/// The value of a key that is no action.
#[derive(Deserialize)]
#[serde(untagged)]
enum Other {
    Bool(bool),
    Text(String),
    Rules(Vec<BTreeMap<String, IgnoredAny>>),
    Anything(IgnoredAny),
}

impl<'de> Visitor<'de> for AclsVisitor {
    type Value = Acls;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object with a list of rules for each action")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Acls, A::Error> {
        let mut acls = Acls::default();
        while let Some(key) = map.next_key::<String>()? {
            if let Some(action) = Action::named(&key) {
                let rules = map.next_value_seed(Rules {
                    action,
                    ignored_keys: &mut acls.ignored_keys,
                    doubts: &mut acls.doubts,
                })?;
                if acls.rules.insert(action, rules).is_some() {
                    return Err(A::Error::custom(format!("'{action}' is there twice")));
                }
                continue;
            }
            if key == "acts_as" {
                acls.acts_as = map.next_value()?;
                continue;
            }
            let refusal = match (key.as_str(), map.next_value()?) {
                ("permissive", Other::Bool(value)) => {
                    acls.is_permissive = value;
                    continue;
                }
                ("permissive", Other::Text(text)) if text == "true" || text == "false" => {
                    acls.is_permissive = text == "true";
                    continue;
                }
                ("private_values", Other::Bool(value)) => {
                    acls.has_private_values = value;
                    continue;
                }
                ("private_values", _) => "'private_values' must be true or false".to_owned(),
                ("permissive", _) => "'permissive' must be true or false".to_owned(),
                // Their author relies on these, and they would allow what they are meant to refuse.
                (_, Other::Bool(false)) => {
                    format!("there is no key '{key}'; did you mean 'permissive'?")
                }
                (_, Other::Rules(rules))
                    if !rules.is_empty() && !FORMER_ACTIONS.contains(&key.as_str()) =>
                {
                    format!("there is no action '{key}'; docs/apache/access-control.md lists them")
                }
                _ => {
                    acls.ignored_keys.insert(key);
                    continue;
                }
            };
            return Err(A::Error::custom(refusal));
        }
        Ok(acls)
    }
}

/// Reads the rules of an action.
struct Rules<'a> {
    action: Action,
    ignored_keys: &'a mut BTreeSet<String>,
    doubts: &'a mut BTreeSet<String>,
}

impl<'de> DeserializeSeed<'de> for Rules<'_> {
    type Value = Vec<Rule>;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Vec<Rule>, D::Error> {
        deserializer.deserialize_seq(self)
    }
}

impl<'de> Visitor<'de> for Rules<'_> {
    type Value = Vec<Rule>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a list of rules")
    }

    fn visit_seq<A: SeqAccess<'de>>(mut self, mut list: A) -> Result<Vec<Rule>, A::Error> {
        let mut rules = Vec::new();
        while let Some(fields) = list.next_element()? {
            rules.push(self.rule(fields).map_err(A::Error::custom)?);
        }
        Ok(rules)
    }
}

/// The value of a key in a rule.
#[derive(Deserialize)]
#[serde(untagged)]
enum Field {
    Entity(Object),
    Anything(IgnoredAny),
}

/// The principals or objects of a rule, as they are written.
#[derive(Deserialize)]
struct Object {
    #[serde(default)]
    r#type: Kind,
    values: Option<Values>,
    #[serde(flatten)]
    others: BTreeMap<String, IgnoredAny>,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
enum Kind {
    #[default]
    Some,
    Any,
    None,
}

#[derive(Deserialize)]
#[serde(untagged)]
enum Values {
    One(String),
    Many(BTreeSet<String>),
}

impl Rules<'_> {
    fn rule(&mut self, mut fields: BTreeMap<String, Field>) -> Result<Rule, String> {
        let (action, objects) = (self.action, self.action.objects());
        let (Some(principals), Some(field)) = (fields.remove("principals"), fields.remove(objects))
        else {
            return Err(format!(
                "each rule of '{action}' needs 'principals' and '{objects}'"
            ));
        };
        let ignored = fields.keys().map(|key| format!("{action}.{key}"));
        self.ignored_keys.extend(ignored);
        let rule = Rule {
            principals: self.entity("principals", principals)?,
            objects: self.entity(objects, field)?,
        };
        if !action.has_named_objects() && matches!(rule.objects, Entity::Some(_)) {
            return Err(format!(
                "'{objects}' of '{action}' can only have the type ANY or NONE"
            ));
        }
        Ok(rule)
    }

    fn entity(&mut self, name: &str, field: Field) -> Result<Entity, String> {
        let action = self.action;
        let malformed = || {
            format!(
                "'{name}' of '{action}': expected some 'values', as in {{\"values\": [\"alice\"]}}, \
                 or the 'type' ANY or NONE"
            )
        };
        let Field::Entity(object) = field else {
            return Err(malformed());
        };
        let ignored = object
            .others
            .keys()
            .map(|key| format!("{action}.{name}.{key}"));
        self.ignored_keys.extend(ignored);
        let written = match (object.r#type, object.values) {
            (Kind::Any, _) => return Ok(Entity::Any),
            (Kind::None, _) => return Ok(Entity::None),
            (Kind::Some, Some(Values::One(value))) => [value].into(),
            (Kind::Some, Some(Values::Many(values))) => values,
            (Kind::Some, None) => return Err(malformed()),
        };
        let understand = |value: String| {
            let understood = match name {
                "principals" => values::name(&value),
                _ => values::object(action, &value),
            };
            understood.unwrap_or_else(|remedy| {
                let shown = value.escape_debug();
                self.doubts.insert(format!(
                    "'{shown}' in '{name}' of '{action}' can never match: {remedy}"
                ));
                value
            })
        };
        Ok(Entity::Some(written.into_iter().map(understand).collect()))
    }
}
