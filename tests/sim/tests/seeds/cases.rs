//! Counts the cases that the scheduler's rules judge and excuse, so that no rule goes blind unnoticed.

use std::collections::BTreeMap;

/// Number of standard errors by which a run's excused share may exceed its ceiling by chance.
const MAX_STANDARD_ERRORS: f64 = 4.0;

/// The number of a seed's cases, by rule and excuse. A judged case has no excuse.
pub type Cases = BTreeMap<(&'static str, Option<&'static str>), u64>;

/// A rule, and the percentage of its cases that it may excuse.
pub type Ceiling = (&'static str, f64);

/// Prints a rule's cases. Returns a complaint if the rule has judged none, or has excused too many.
pub fn review(&(rule, ceiling): &Ceiling, seeds: &[Cases]) -> Option<String> {
    let mut excuses = BTreeMap::<_, u64>::new();
    let mut samples = Vec::new();
    for cases in seeds {
        let (mut excused, mut all) = (0, 0);
        for ((_, excuse), count) in cases.iter().filter(|(key, _)| key.0 == rule) {
            all += count;
            if let Some(excuse) = excuse {
                excused += count;
                *excuses.entry(excuse).or_default() += count;
            }
        }
        samples.push((excused, all));
    }
    let excused: u64 = excuses.values().sum();
    let all: u64 = samples.iter().map(|it| it.1).sum();
    let (judged, total) = (all - excused, all.max(1) as f64);
    let share = excused as f64 / total;
    // The cases of a seed depend on each other, so each seed is one sample.
    let square = |&(excused, all): &(u64, u64)| (excused as f64 - share * all as f64).powi(2);
    let error = 100.0 * samples.iter().map(square).sum::<f64>().sqrt() / total;
    let percent = 100.0 * share;
    println!(
        "{rule}: {judged} cases judged, {excused} excused ({percent:.1} ± {error:.1} %, ceiling {ceiling} %)"
    );
    for (excuse, count) in excuses {
        println!("{count:>10} {excuse}");
    }
    if judged == 0 {
        return Some(format!("{rule} has judged no case"));
    }
    (percent > ceiling + MAX_STANDARD_ERRORS * error).then(|| {
        format!("{rule} has excused {percent:.1} % of its cases, and may excuse {ceiling} %")
    })
}

#[test]
fn a_ceiling_allows_for_chance_only() {
    let seeds = |count: u64| -> Vec<Cases> {
        let excuse = |seed: u64| seed.is_multiple_of(4).then_some("doubt");
        (0..count)
            .map(|seed| Cases::from([(("rule", excuse(seed)), 10)]))
            .collect()
    };
    assert_eq!(review(&("rule", 20.0), &seeds(200)), None);
    assert!(review(&("rule", 20.0), &seeds(10_000)).is_some());
    assert!(review(&("idle", 20.0), &seeds(200)).is_some());
}
