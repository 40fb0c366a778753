//! The constraints of a workload, and the instances that they have to consider.

use std::collections::{BTreeMap, BTreeSet};

use model::AgentId;
use regex::Regex;

use super::attributes::is_equal;
use crate::spec::{Constraint, Operator, Task};
use crate::state::{Agent, Shortage};

/// Compiles a regular expression that must match a whole value. Returns `None` if it is invalid.
pub(crate) fn whole_match(pattern: &str) -> Option<Regex> {
    // Checked alone first, since `a)(b` would be valid in the parentheses.
    Regex::new(pattern).ok()?;
    Regex::new(&format!("^(?:{pattern})$")).ok()
}

/// Decides which agents may get the next instance.
pub(crate) struct Constraints<'a> {
    task: &'a Task,
    rules: Vec<Rule<'a>>,
    /// The only agents that suit the volumes of the task's group.
    only: Option<BTreeSet<AgentId>>,
}

struct Rule<'a> {
    constraint: &'a Constraint,
    pattern: Option<Regex>,
    /// Number of instances by the value of the field.
    counts: BTreeMap<String, u32>,
    /// For `GROUP_BY`, the values that must not fall behind, if the cluster's agents are known.
    groups: Option<BTreeSet<String>>,
}

impl<'a> Constraints<'a> {
    /// Creates the rules for a workload without instances.
    pub(crate) fn of(task: &'a Task) -> Self {
        let rule = |constraint: &'a Constraint| Rule {
            constraint,
            pattern: match &constraint.operator {
                Operator::Like(pattern) | Operator::Unlike(pattern) => whole_match(pattern),
                _ => None,
            },
            counts: BTreeMap::new(),
            groups: None,
        };
        let rules = task.constraints.iter().map(rule).collect();
        Self {
            task,
            rules,
            only: None,
        }
    }

    /// Allows no other agents than these.
    pub(crate) fn confine(&mut self, agents: Option<BTreeSet<AgentId>>) {
        self.only = agents;
    }

    fn is_outside(&self, agent: &Agent) -> bool {
        self.only.as_ref().is_some_and(|it| !it.contains(&agent.id))
    }

    /// Records an instance on this agent.
    pub(crate) fn add(&mut self, agent: &Agent) {
        for rule in &mut self.rules {
            if let Some(value) = agent.field(&rule.constraint.field) {
                *rule.counts.entry(value.to_owned()).or_default() += 1;
            }
        }
    }

    /// Returns whether instances are spread over the values of a field.
    pub(crate) fn has_groups(&self) -> bool {
        self.rules.iter().any(Rule::is_group)
    }

    /// Limits `GROUP_BY` to the values that these agents have, so that a zone which is down holds up
    /// no other. Each agent comes with whether it has room. Unless `may_wait`, a value without
    /// instances holds up others only while fewer than the N of `GROUP_BY N` have instances.
    pub(crate) fn limit_groups<'b>(
        &mut self,
        agents: impl Iterator<Item = (&'b Agent, bool)>,
        may_wait: bool,
    ) {
        let is_suitable = |(agent, _): &(&Agent, bool)| {
            let mut others = self.rules.iter().filter(|rule| !rule.is_group());
            others.all(|rule| rule.allows(agent))
                && agent.lack(self.task).is_none()
                && !self.is_outside(agent)
        };
        let agents = Vec::from_iter(agents.filter(is_suitable));
        for rule in &mut self.rules {
            let Operator::GroupBy(number) = rule.constraint.operator else {
                continue;
            };
            let counts = &rule.counts;
            let value = |(agent, has_room): &(&Agent, bool)| {
                let value = agent.field(&rule.constraint.field)?;
                let is_used = counts.contains_key(value);
                // With a number, a full zone is waited for, as in Marathon.
                let is_required = number.is_some_and(|it| is_used || counts.len() < it as usize);
                (is_required || (*has_room && (is_used || may_wait))).then(|| value.to_owned())
            };
            rule.groups = Some(agents.iter().filter_map(value).collect());
        }
    }

    /// Returns whether the agent may get one more instance.
    pub(crate) fn allow(&self, agent: &Agent) -> bool {
        self.refusal(agent).is_none()
    }

    /// Returns whether a rule other than `GROUP_BY` forbids one more instance on the agent.
    pub(crate) fn rule_out(&self, agent: &Agent) -> bool {
        (self.rules.iter()).any(|rule| !rule.is_group() && !rule.allows(agent))
    }

    /// Returns why the agent may not get one more instance.
    pub(crate) fn refusal(&self, agent: &Agent) -> Option<Shortage> {
        match self.rules.iter().all(|rule| rule.allows(agent)) {
            true if self.is_outside(agent) => Some(Shortage::Volume),
            true => agent.lack(self.task),
            false => Some(Shortage::Constraint),
        }
    }
}

impl Rule<'_> {
    fn is_group(&self) -> bool {
        matches!(self.constraint.operator, Operator::GroupBy(_))
    }

    fn count(&self, value: &str) -> u32 {
        self.counts.get(value).copied().unwrap_or(0)
    }

    fn allows(&self, agent: &Agent) -> bool {
        let operator = &self.constraint.operator;
        let Some(value) = agent.field(&self.constraint.field) else {
            return matches!(operator, Operator::Unlike(_));
        };
        let count = self.count(value);
        let is_match = || self.pattern.as_ref().is_some_and(|it| it.is_match(value));
        match operator {
            Operator::Unique => count == 0,
            Operator::MaxPer(most) => count < *most,
            Operator::Is(wanted) => is_equal(value, wanted),
            Operator::Cluster(Some(wanted)) => value == wanted,
            Operator::Cluster(None) => count > 0 || self.counts.is_empty(),
            Operator::Like(_) => is_match(),
            Operator::Unlike(_) => !is_match(),
            Operator::GroupBy(_) if count == 0 => true,
            Operator::GroupBy(number) => match &self.groups {
                Some(groups) => groups.iter().all(|other| count <= self.count(other)),
                None => {
                    let has_all = self.counts.len() >= number.unwrap_or(0) as usize;
                    has_all && self.counts.values().all(|other| count <= *other)
                }
            },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Offers agents in these racks in turn, and returns the racks of those that get an instance.
    /// `-` is an agent without a rack.
    fn placed(operator: Operator, racks: &str) -> String {
        let mut task = Task::default();
        let field = "rack".to_owned();
        task.constraints.push(Constraint { field, operator });
        let mut constraints = Constraints::of(&task);
        let mut takes = |rack: &char| {
            let mut agent = Agent::default();
            if *rack != '-' {
                agent
                    .attributes
                    .insert("rack".to_owned(), format!("r{rack}"));
            }
            let is_allowed = constraints.allow(&agent);
            if is_allowed {
                constraints.add(&agent);
            }
            is_allowed
        };
        racks.chars().filter(|rack| takes(rack)).collect()
    }

    #[test]
    fn operators_select_agents_as_marathons_do() {
        for (operator, expected) in [
            (Operator::Unique, "abc"),
            (Operator::MaxPer(2), "aabbc"),
            (Operator::Cluster(None), "aaa"),
            (Operator::Cluster(Some("rb".to_owned())), "bb"),
            (Operator::Is("rc".to_owned()), "c"),
            (Operator::Like("ra|rc".to_owned()), "aaac"),
            (Operator::Like("r".to_owned()), ""),
            (Operator::Unlike("r[ab]".to_owned()), "-c"),
            (Operator::GroupBy(Some(2)), "ababc"),
            (Operator::GroupBy(Some(3)), "abc"),
        ] {
            assert_eq!(
                placed(operator.clone(), "-aababc"),
                expected,
                "{operator:?}"
            );
        }
    }
}
