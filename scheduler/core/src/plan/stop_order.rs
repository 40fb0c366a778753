//! The order in which the instances of a service are stopped.

use std::collections::BTreeMap;

use super::members::{Member, Standing};
use crate::spec::{Constraint, KillOrder, Operator};

/// Sorts members so that the rest stay available and spread when the first ones are stopped. `order`
/// decides among equals.
pub(super) fn sort(members: &mut Vec<Member<'_>>, constraints: &[Constraint], order: KillOrder) {
    // Until the last line, those that should stay come first.
    members.sort_by_key(|it| (it.instance.created, &it.instance.id));
    if order == KillOrder::OldestFirst {
        members.reverse();
    }
    members.sort_by_key(|it| std::cmp::Reverse(worth(it)));
    interleave(members, None);
    let groups = constraints.iter().rev();
    for group in groups.filter(|it| matches!(it.operator, Operator::GroupBy(_))) {
        interleave(members, Some(&group.field));
    }
    members.sort_by_key(|it| std::cmp::Reverse(worth(it)));
    members.reverse();
}

/// The number of members on each agent, and in each group of a `GROUP_BY`.
pub(super) struct Spread<'a>(Vec<Sizes<'a>>);

struct Sizes<'a> {
    /// The attribute that makes the groups. `None` for agents.
    field: Option<&'a str>,
    by_group: BTreeMap<Option<&'a str>, usize>,
    largest: usize,
}

impl<'a> Spread<'a> {
    pub(super) fn of(members: &[Member<'a>], constraints: &'a [Constraint]) -> Self {
        let groups = constraints
            .iter()
            .filter(|it| matches!(it.operator, Operator::GroupBy(_)));
        let sizes = |field| {
            let mut by_group = BTreeMap::new();
            for member in members {
                *by_group.entry(group_of(member, field)).or_default() += 1;
            }
            let largest = by_group.values().copied().max().unwrap_or(0);
            Sizes {
                field,
                by_group,
                largest,
            }
        };
        let fields = groups.map(|it| Some(it.field.as_str())).chain([None]);
        Self(fields.map(sizes).collect())
    }

    /// Returns whether a member that may still become available would spread better than one of these.
    pub(super) fn needs(&self, member: &Member<'a>) -> bool {
        let is_sparse = |it: &Sizes<'a>| {
            it.by_group.get(&group_of(member, it.field)).unwrap_or(&0) + 1 < it.largest
        };
        matches!(worth(member), Standing::Unproven | Standing::Failing)
            && self.0.iter().any(is_sparse)
    }
}

fn group_of<'a>(member: &Member<'a>, field: Option<&str>) -> Option<&'a str> {
    let agent = &member.instance.agent;
    field.map_or(Some(agent.id.as_str()), |field| agent.field(field))
}

/// Returns the standing by which a member stays. A restart or a failed check must not decide which
/// data a service goes on with.
fn worth(member: &Member<'_>) -> Standing {
    if member.standing != Standing::Unreachable && member.instance.keeps_volumes() {
        Standing::Available
    } else {
        member.standing
    }
}

/// Reorders members as the first of each group, then the second of each, and so on.
fn interleave<'a>(members: &mut Vec<Member<'a>>, field: Option<&str>) {
    let mut sizes = BTreeMap::<_, usize>::new();
    let with_depth = |member: Member<'a>| {
        let size = sizes.entry(group_of(&member, field)).or_default();
        *size += 1;
        (*size, member)
    };
    let mut all = Vec::from_iter(members.drain(..).map(with_depth));
    all.sort_by_key(|(depth, _)| *depth);
    members.extend(all.into_iter().map(|(_, member)| member));
}
