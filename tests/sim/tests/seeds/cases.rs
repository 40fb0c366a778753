//! Counts the cases that the scheduler's rules judge and forgive, so that no rule goes blind unnoticed.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// Number of standard errors by which a run's share may exceed its ceiling by chance.
const MAX_STANDARD_ERRORS: f64 = 4.0;

/// Percentage of a rule's cases that an excuse without a ceiling of its own may forgive.
const RARE_PERCENT: f64 = 0.1;

/// The way in which a rule has treated a case.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Case {
    /// A broken promise would have failed the seed.
    Judged,
    /// The rule promises nothing in these circumstances, and has seen nothing to forgive.
    NotApplicable,
    /// The promise was broken, and this excuse has let the seed pass.
    Forgiven(&'static str),
}

/// The number of a seed's cases, by rule.
pub type Cases = BTreeMap<(&'static str, Case), u64>;

/// A rule, and the percentage of its cases that it may leave unjudged.
pub type Ceiling = (&'static str, f64);

/// A rule, one of its excuses, and the percentage of the rule's cases that this excuse may forgive.
pub type ExcuseCeiling = (&'static str, &'static str, f64);

/// Some of a rule's cases, in all seeds of a run.
struct Share {
    count: u64,
    percent: f64,
    standard_error: f64,
}

impl Share {
    fn of(rule: &str, seeds: &[Cases], is_counted: impl Fn(Case) -> bool) -> Self {
        let sum = |cases: &Cases, is_counted: &dyn Fn(Case) -> bool| -> f64 {
            let own = cases
                .iter()
                .filter(|(key, _)| key.0 == rule && is_counted(key.1));
            own.map(|(_, count)| count).sum::<u64>() as f64
        };
        // The cases of a seed depend on each other, so each seed is one sample.
        let samples: Vec<_> = seeds
            .iter()
            .map(|it| (sum(it, &is_counted), sum(it, &|_| true)))
            .collect();
        let count: f64 = samples.iter().map(|it| it.0).sum();
        let total = samples.iter().map(|it| it.1).sum::<f64>().max(1.0);
        let squares = samples
            .iter()
            .map(|(own, all)| (own - count / total * all).powi(2));
        Self {
            count: count as u64,
            percent: 100.0 * count / total,
            standard_error: 100.0 * squares.sum::<f64>().sqrt() / total,
        }
    }

    fn exceeds(&self, ceiling: f64) -> bool {
        self.percent > ceiling + MAX_STANDARD_ERRORS * self.standard_error
    }
}

impl fmt::Display for Share {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} ({:.2} ± {:.2} %)",
            self.count, self.percent, self.standard_error
        )
    }
}

/// Prints a rule's cases. Returns complaints if the rule has judged too few, or if an excuse has forgiven too many.
pub fn review(
    &(rule, ceiling): &Ceiling,
    ceilings: &[ExcuseCeiling],
    seeds: &[Cases],
) -> Vec<String> {
    let mut complaints = Vec::new();
    let judged = Share::of(rule, seeds, |it| it == Case::Judged);
    let not_applicable = Share::of(rule, seeds, |it| it == Case::NotApplicable);
    println!("{rule}: judged {judged}, doesn't apply to {not_applicable}");
    let unjudged = Share::of(rule, seeds, |it| it != Case::Judged);
    if judged.count == 0 {
        complaints.push(format!("{rule} has judged no case"));
    } else if unjudged.exceeds(ceiling) {
        complaints.push(format!(
            "{rule} has left {unjudged} unjudged, and may leave {ceiling} %"
        ));
    }

    let keys = seeds.iter().flat_map(Cases::keys).filter(|it| it.0 == rule);
    for case in keys.map(|it| it.1).collect::<BTreeSet<_>>() {
        let Case::Forgiven(excuse) = case else {
            continue;
        };
        let listed = ceilings.iter().find(|it| (it.0, it.1) == (rule, excuse));
        let ceiling = listed.map_or(RARE_PERCENT, |it| it.2);
        let forgiven = Share::of(rule, seeds, |it| it == case);
        println!("    forgiven {forgiven}, ceiling {ceiling} %: {excuse}");
        if forgiven.exceeds(ceiling) {
            complaints.push(format!(
                "{rule} has forgiven {forgiven} with '{excuse}', and may forgive {ceiling} %"
            ));
        }
    }
    complaints
}

/// Returns seeds of which every fourth has this case, while the others are judged.
fn a_quarter_with(case: Case, count: u64) -> Vec<Cases> {
    let case_of = |seed: u64| {
        if seed.is_multiple_of(4) {
            case
        } else {
            Case::Judged
        }
    };
    (0..count)
        .map(|seed| Cases::from([(("rule", case_of(seed)), 10)]))
        .collect()
}

#[test]
fn a_ceiling_allows_for_chance_only() {
    let seeds = |count| a_quarter_with(Case::NotApplicable, count);
    assert!(review(&("rule", 20.0), &[], &seeds(200)).is_empty());
    assert_eq!(review(&("rule", 20.0), &[], &seeds(10_000)).len(), 1);
    assert_eq!(review(&("idle", 20.0), &[], &seeds(200)).len(), 1);
}

#[test]
fn an_excuse_cannot_hide_below_the_ceiling_of_its_rule() {
    let seeds = a_quarter_with(Case::Forgiven("doubt"), 10_000);
    let complaints = |ceilings: &[ExcuseCeiling]| review(&("rule", 69.0), ceilings, &seeds).len();
    assert_eq!(complaints(&[("rule", "doubt", 25.0)]), 0);
    assert_eq!(complaints(&[("rule", "doubt", 20.0)]), 1);
    assert_eq!(complaints(&[("rule", "another", 25.0)]), 1);
}
