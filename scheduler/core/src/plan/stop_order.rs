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
    interleave(members, |it| Some(it.instance.agent.id.as_str()));
    let groups = constraints.iter().rev();
    for group in groups.filter(|it| matches!(it.operator, Operator::GroupBy(_))) {
        interleave(members, |it| it.instance.agent.field(&group.field));
    }
    members.sort_by_key(|it| std::cmp::Reverse(worth(it)));
    members.reverse();
}

/// Returns the standing by which a member stays. A restart or a failed check must not decide which
/// data a service goes on with.
fn worth(member: &Member<'_>) -> Standing {
    match member.standing != Standing::Unreachable && member.instance.keeps_volumes() {
        true => Standing::Available,
        false => member.standing,
    }
}

/// Reorders members as the first of each group, then the second of each, and so on.
fn interleave<'a>(members: &mut Vec<Member<'a>>, group: impl Fn(&Member<'a>) -> Option<&'a str>) {
    let mut sizes = BTreeMap::<_, usize>::new();
    let with_depth = |member: Member<'a>| {
        let size = sizes.entry(group(&member)).or_default();
        *size += 1;
        (*size, member)
    };
    let mut all = Vec::from_iter(members.drain(..).map(with_depth));
    all.sort_by_key(|(depth, _)| *depth);
    members.extend(all.into_iter().map(|(_, member)| member));
}
