//! Counts the cases that the scheduler's rules judge, and those that lie beyond a limit of their promise.

use std::collections::BTreeMap;

/// A limit of the scheduler's promises. The manual states each, so nothing else lets a case pass.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Limit {
    /// The scheduler can't have heard of an event yet.
    Delay,
    /// A daemon or a link has a fault, or is recovering from one.
    Outage,
    /// The master has lost the task's agent, or the machine stands still.
    Unreachable,
    /// The user has declared a machine or a volume lost.
    GivenUp,
    /// A request got no answer, or a success no report.
    Unconfirmed,
    /// The user has asked for something else since.
    LaterRequest,
    /// The cluster or the quota is full, or agents are drained or fail their launches.
    NoRoom,
    /// The wall clock has stepped.
    ClockStep,
    /// An older state was put back without a mark, and the agents that know of later launches are silent.
    PutBack,
}

impl Limit {
    const ALL: [Self; 9] = [
        Self::Delay,
        Self::Outage,
        Self::Unreachable,
        Self::GivenUp,
        Self::Unconfirmed,
        Self::LaterRequest,
        Self::NoRoom,
        Self::ClockStep,
        Self::PutBack,
    ];

    /// Returns its name in the manual.
    const fn name(self) -> &'static str {
        match self {
            Self::Delay => "delay",
            Self::Outage => "outage",
            Self::Unreachable => "unreachable agent",
            Self::GivenUp => "given up",
            Self::Unconfirmed => "unconfirmed",
            Self::LaterRequest => "later request",
            Self::NoRoom => "no room",
            Self::ClockStep => "clock step",
            Self::PutBack => "unmarked put-back",
        }
    }
}

/// The way in which a rule has treated a case.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Case {
    /// The promise was kept, or the seed has failed.
    Judged,
    /// The rule promises nothing here.
    Beyond(Limit),
}

/// The number of a seed's cases, by rule.
pub type Cases = BTreeMap<(&'static str, Case), u64>;

/// Prints a rule's cases in these seeds. Returns whether it has judged any.
pub fn review(rule: &'static str, seeds: &[Cases]) -> bool {
    let count = |case: Case| -> u64 {
        seeds
            .iter()
            .filter_map(|seed| seed.get(&(rule, case)))
            .sum()
    };
    let judged = count(Case::Judged);
    print!("{rule}: {judged} judged");
    for limit in Limit::ALL {
        let beyond = count(Case::Beyond(limit));
        if beyond > 0 {
            print!(", {beyond} beyond '{}'", limit.name());
        }
    }
    println!();
    judged > 0
}

#[test]
fn the_manual_states_each_limit() {
    let manual = include_str!("../../../../docs/reference/scheduler.md");
    for name in Limit::ALL.map(Limit::name) {
        assert!(manual.contains(&format!("\n| {name} | ")), "{name}");
    }
}

#[test]
fn a_rule_that_judges_nothing_is_noticed() {
    let seeds = [Cases::from([
        (("blind", Case::Beyond(Limit::Outage)), 10),
        (("seeing", Case::Judged), 1),
    ])];
    assert!(!review("blind", &seeds));
    assert!(review("seeing", &seeds));
}
