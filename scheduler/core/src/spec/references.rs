//! References to variables, written `${NAME}`, in templates, in the values of `env` and in lists of arguments.

use std::collections::BTreeSet;

use super::publish::variable_prefix;
use super::{Command, EnvValue, Task};
use crate::placement::variable_name;

/// The variables that the scheduler gives to each task, and the beginnings of further ones.
const OWN_VARIABLES: [&str; 3] = ["HOST", "MESOS_TASK_ID", "mesos_task_id"];
const OWN_PREFIXES: [&str; 3] = ["CHRONOS_", "MARATHON_APP_", "MESOS_JOB_"];

/// A part of a text with references.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Piece<'a> {
    /// Any other text.
    Text(&'a str),
    /// The name in `${NAME}`.
    Reference(&'a str),
    /// The name in `$${NAME}`, which stands for the text `${NAME}`.
    Escaped(&'a str),
}

/// Splits a text at its references.
pub fn pieces(mut text: &str) -> Vec<Piece<'_>> {
    let mut pieces = Vec::new();
    while let Some((before, rest)) = text.split_once("${") {
        let is_in_name = |it: char| it.is_ascii_alphanumeric() || it == '_';
        let (name, after) = rest.split_at(rest.find(|it| !is_in_name(it)).unwrap_or(0));
        let after = after.strip_prefix('}').filter(|_| !name.is_empty());
        pieces.extend(match (after, before.strip_suffix('$')) {
            (None, _) => [Piece::Text(before), Piece::Text("${")],
            (Some(_), Some(before)) => [Piece::Text(before), Piece::Escaped(name)],
            (Some(_), None) => [Piece::Text(before), Piece::Reference(name)],
        });
        text = after.unwrap_or(rest);
    }
    pieces.push(Piece::Text(text));
    pieces
}

/// Iterates over the names to which a text refers.
pub fn references(text: &str) -> impl Iterator<Item = &str> {
    pieces(text).into_iter().filter_map(|it| match it {
        Piece::Reference(name) => Some(name),
        Piece::Text(_) | Piece::Escaped(_) => None,
    })
}

/// Replaces the references for which there is a value. All others stay as they are written.
pub(crate) fn expand<'a>(text: &str, value: impl Fn(&str) -> Option<&'a String>) -> String {
    let expanded = pieces(text).into_iter().map(|piece| match piece {
        Piece::Text(text) => text.to_owned(),
        Piece::Reference(name) => value(name)
            .cloned()
            .unwrap_or_else(|| format!("${{{name}}}")),
        Piece::Escaped(name) if value(name).is_some() => format!("${{{name}}}"),
        Piece::Escaped(name) => format!("$${{{name}}}"),
    });
    expanded.collect()
}

/// The variables that a task can have. Indexes `uses` and `ports` for fast lookups.
#[derive(Debug)]
pub struct VariableNames<'a> {
    task: &'a Task,
    /// The beginnings of the variables of used services.
    used: BTreeSet<String>,
    /// The names of ports, as variables spell them.
    ports: BTreeSet<String>,
}

impl VariableNames<'_> {
    /// Returns whether `uses` or `ports` can give a variable. The ports of used services are not known here.
    pub fn is_address(&self, variable: &str) -> bool {
        let is_used = variable.match_indices('_').any(|(at, _)| {
            let (prefix, rest) = variable.split_at(at);
            (matches!(rest, "_HOST" | "_PORT" | "_ADDRESS") || rest.starts_with("_PORT_"))
                && self.used.contains(prefix)
        });
        let count = self.task.ports.len();
        let Some(rest) = variable.strip_prefix("PORT").filter(|_| count > 0) else {
            return is_used;
        };
        let is_port = |name: &str| name.parse::<u16>().is_ok() || self.ports.contains(name);
        is_used
            || matches!(rest, "" | "S")
            || rest.parse().is_ok_and(|index: usize| index < count)
            || rest.strip_prefix('_').is_some_and(is_port)
    }

    /// Returns whether templates can have a variable, apart from those of a job's run.
    pub fn contains(&self, name: &str) -> bool {
        self.task.env.contains_key(name)
            || self.is_address(name)
            || OWN_VARIABLES.contains(&name)
            || OWN_PREFIXES.iter().any(|it| name.starts_with(it))
    }
}

impl Task {
    /// Returns the variables that it can have.
    pub fn variables(&self) -> VariableNames<'_> {
        let names = self.ports.iter().filter_map(|it| it.name.as_deref());
        VariableNames {
            task: self,
            used: self.uses.iter().map(variable_prefix).collect(),
            ports: names.map(variable_name).collect(),
        }
    }

    /// Returns whether its `env` or its list of arguments refers to a variable of `uses` or `ports`.
    pub fn refers_to_addresses(&self) -> bool {
        let values = self.env.values().filter_map(|it| match it {
            EnvValue::Text(text) => Some(text),
            EnvValue::Secret(_) => None,
        });
        let arguments = match &self.command {
            Command::Arguments(words)
            | Command::Program {
                arguments: words, ..
            } => &words[..],
            Command::OfImage | Command::Shell(_) => &[],
        };
        let mut names = values.chain(arguments).flat_map(|it| references(it));
        let variables = self.variables();
        names.any(|it| variables.is_address(it))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::spec::Port;

    #[test]
    fn only_known_names_in_braces_are_replaced() {
        let value = "$(a) ${A}".to_owned();
        let expanded = |text| expand(text, |name| (name == "A").then_some(&value));
        assert_eq!(expanded("ü${A}ü $${A}"), "ü$(a) ${A}ü ${A}");
        let others = "$A ${B} $${B} ${} ${A:-x} $${{ A }} $$ ${ü} ${A";
        assert_eq!(expanded(others), others);
    }

    #[test]
    fn uses_and_ports_give_their_variables() {
        let name = Some("http".to_owned());
        let task = Task {
            uses: vec!["shop/my-db".parse().unwrap()],
            ports: vec![Port {
                name,
                ..Port::default()
            }],
            ..Task::default()
        };
        let given = "MY_DB_HOST MY_DB_ADDRESS MY_DB_PORT_SQL PORT PORT0 PORT_HTTP PORT_80";
        assert!(given.split(' ').all(|it| task.variables().is_address(it)));
        let others = "DB_HOST MY_DB_PASSWORD PORT1 PORT_SQL PORTAL HOME";
        assert!(!others.split(' ').any(|it| task.variables().is_address(it)));
    }
}
