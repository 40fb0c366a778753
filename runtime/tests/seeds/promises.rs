//! The tests, which run seeds as those of `tests/sim` do.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::thread;
use std::time::Instant;

use crate::bugs::BUGS;
use crate::known_failures;
use crate::plan::Plan;
use crate::rules::{Case, Cases, Rule, judge};
use crate::simulation::simulate;

/// The name of this family in the list of known failures.
const REPEATING_TEST: &str = "promises::one";
/// With `SIM_SEEDS`, the number of seeds is that variable divided by this.
const DIVISOR: u64 = 4;
/// Default number of failures at which a run stops. `SIM_MAX_FAILURES` overrides it.
const MAX_FAILURES: u64 = 10;
/// Default number of seeds. These must judge each of [`CASES`], and find each planted bug.
const FULL_RUN: u64 = 200;
/// Maximum share of a rule's cases that a full run may excuse.
const MAX_EXCUSED: f64 = 0.5;
const CASES: [(Rule, &str); 26] = [
    (Rule::Order, "notes"),
    (Rule::ResponseOrder, "responses and notes"),
    (Rule::ResponseOrder, "responses and exits"),
    (Rule::NoGapFromLinker, "links with a loss"),
    (Rule::NoGapToLinker, "links with a loss"),
    (Rule::LinkEnds, "crashes"),
    (Rule::LinkEnds, "power cuts"),
    (Rule::LinkEnds, "cuts in both directions"),
    (Rule::LinkEnds, "cuts towards the linker"),
    (Rule::LinkEnds, "cuts away from the linker"),
    (Rule::LinkEnds, "filters away from the linker"),
    (Rule::LinkEnds, "ended actors"),
    (Rule::LinkStands, "links that outlast a held mailbox"),
    (Rule::LinkSurvives, "short losses of packets"),
    (Rule::NoWaitBehindMailbox, "requests beside a held mailbox"),
    (Rule::RequestEnds, "requests"),
    (Rule::RequestSucceeds, "large responses"),
    (Rule::RequestSucceeds, "panics"),
    (Rule::RequestSucceeds, "refusals"),
    (Rule::RequestSucceeds, "one-way connections"),
    (Rule::RequestSucceeds, "askers that have rebooted"),
    (Rule::RequestSucceeds, "servers that restart"),
    (Rule::RequestSucceeds, "askers without a port"),
    (Rule::RequestSucceeds, "askers with a misleading address"),
    (Rule::NoImpostor, "notes to a claimed address"),
    (Rule::NoImpostor, "notes to a node without a port"),
];

fn variable(name: &str) -> Option<u64> {
    std::env::var(name).ok()?.parse().ok()
}

fn seed_count() -> u64 {
    variable("SIM_SEEDS").map_or(FULL_RUN, |it| it.div_ceil(DIVISOR))
}

/// The sum of several seeds.
#[derive(Default)]
struct Totals {
    started: u64,
    cases: Cases,
    failures: Vec<String>,
}

#[test]
fn seeds() {
    let (began, first) = (Instant::now(), variable("SIM_FIRST").unwrap_or(0));
    let count = seed_count();
    let max_failures = variable("SIM_MAX_FAILURES").unwrap_or(MAX_FAILURES);
    let totals = Mutex::new(Totals::default());
    let next = || {
        let mut totals = totals.lock().unwrap();
        let goes_on = totals.started < count && (totals.failures.len() as u64) < max_failures;
        totals.started += u64::from(goes_on);
        goes_on.then(|| first + totals.started - 1)
    };
    thread::scope(|scope| {
        for _ in 0..thread::available_parallelism().map_or(1, usize::from) {
            scope.spawn(|| std::iter::from_fn(next).for_each(|seed| run(seed, &totals)));
        }
    });
    let totals = totals.into_inner().unwrap();
    println!("{} seeds in {:.1?}", totals.started, began.elapsed());
    for ((rule, case), count) in &totals.cases {
        println!("{count:9} {rule:?} {case:?}");
    }
    assert!(totals.failures.is_empty(), "{}", totals.failures.join("\n"));
    if count >= FULL_RUN && variable("SIM_FIRST").is_none() {
        replay_known_failures();
        review(&totals.cases);
    }
}

/// Runs a seed, and adds it to the totals.
fn run(seed: u64, totals: &Mutex<Totals>) {
    let plan = Plan::new(seed);
    let mut verdict = judge(&plan, &simulate(&plan, false));
    let mut totals = totals.lock().unwrap();
    for (case, count) in verdict.cases {
        *totals.cases.entry(case).or_default() += count;
    }
    let known = known_failures::seeds_of(REPEATING_TEST);
    let is_known = |rule: Rule| {
        known
            .iter()
            .any(|known| known.explains(seed, &format!("{rule:?}")))
    };
    verdict.violations.retain(|(rule, _)| !is_known(*rule));
    // The first violation of each rule says enough.
    verdict.violations.sort_by_key(|(rule, _)| *rule);
    verdict.violations.dedup_by_key(|(rule, _)| *rule);
    if !verdict.violations.is_empty() {
        let line = |(rule, text): &(Rule, String)| format!("seed {seed}: {rule:?}, {text}\n");
        let lines: String = verdict.violations.iter().map(line).collect();
        let command = "cargo test -p runtime --test seeds -- --exact promises::one --nocapture";
        (totals.failures).push(format!("{lines}    SIM_SEED={seed} {command}"));
    }
}

/// Checks that the known failures still fail.
fn replay_known_failures() {
    for known in known_failures::seeds_of(REPEATING_TEST) {
        let plan = Plan::new(known.number);
        let violations = judge(&plan, &simulate(&plan, false)).violations;
        let first = violations.first().map(|(rule, _)| format!("{rule:?}"));
        assert_eq!(known.confirm(first.as_ref()), None);
    }
}

/// Checks that the rules have had something to judge.
fn review(cases: &Cases) {
    for (rule, case) in CASES {
        let has_occurred = cases.contains_key(&(rule, Case::Judged(case)));
        assert!(has_occurred, "{rule:?} has judged no {case}");
    }
    let mut shares = BTreeMap::<Rule, (f64, f64)>::new();
    for (&(rule, case), &count) in cases {
        let (excused, all) = shares.entry(rule).or_default();
        *all += count as f64;
        if let Case::Excused(_) = case {
            *excused += count as f64;
        }
    }
    for (rule, (excused, all)) in shares {
        assert!(excused <= all * MAX_EXCUSED, "{rule:?} excuses too much");
    }
}

#[test]
fn one() {
    let Some(seed) = variable("SIM_SEED") else {
        return println!("SIM_SEED says which");
    };
    if let Ok(level) = std::env::var("SIM_LOG") {
        daemon_logging::to_stderr(level.parse().unwrap()).unwrap();
    }
    let plan = Plan::new(seed);
    println!("{plan:?}");
    let violations = judge(&plan, &simulate(&plan, true)).violations;
    assert!(violations.is_empty(), "{violations:#?}");
}

#[test]
fn the_same_seed_gives_the_same_run() {
    let first = variable("SIM_FIRST").unwrap_or(0);
    for seed in first..first + seed_count().div_ceil(20).max(3) {
        let plan = Plan::new(seed);
        let is_same = simulate(&plan, false) == simulate(&plan, false);
        assert!(is_same, "seed {seed}");
    }
}

#[test]
fn planted_bugs_are_found() {
    for (bug, rule) in BUGS {
        let finds = |seed: &u64| {
            let mut plan = Plan::new(*seed);
            plan.bug = Some(bug);
            let violations = judge(&plan, &simulate(&plan, false)).violations;
            violations.iter().any(|it| it.0 == rule)
        };
        let seed = (0..FULL_RUN).find(finds);
        assert!(seed.is_some(), "{rule:?} doesn't find {bug:?}");
        println!("{rule:?} finds {bug:?} in seed {seed:?}");
    }
}
