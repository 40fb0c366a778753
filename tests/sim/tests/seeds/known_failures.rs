//! Reads `tests/sim/known-failures.json`, the list of faults that are not fixed yet. The runtime's seeds share this file.

use std::fs;
use std::path::{Path, PathBuf};

use serde::Deserialize;

const LIST: &str = "tests/sim/known-failures.json";

/// A fault, with the evidence that it still exists.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct KnownFailure {
    cause: String,
    /// Ordinary tests that state the right behaviour and fail, as `FILE::FUNCTION`.
    #[serde(default)]
    tests: Vec<String>,
    #[serde(default)]
    seeds: Vec<FailingSeeds>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct FailingSeeds {
    /// The test that repeats one seed of the family.
    test: String,
    rule: String,
    numbers: Vec<u64>,
}

/// A seed that is known to fail.
pub struct KnownSeed {
    pub number: u64,
    rule: String,
    cause: String,
}

impl KnownSeed {
    /// Returns whether the list has foretold a seed's first violation, whose text begins with its rule.
    pub fn explains(&self, seed: u64, violation: &str) -> bool {
        self.number == seed && violation.starts_with(&self.rule)
    }

    /// Prints the failure of a repetition. Returns a complaint if the seed no longer fails as listed.
    pub fn confirm(&self, violation: Option<&String>) -> Option<String> {
        let Self {
            number,
            rule,
            cause,
        } = self;
        if violation.is_some_and(|text| self.explains(*number, text)) {
            println!("known failure: seed {number} breaks {rule}: {cause}");
            return None;
        }
        Some(format!(
            "seed {number} no longer breaks {rule}, so take it out of {LIST}. \
             Its cause stays there until an ordinary test shows the fix: {cause}"
        ))
    }
}

fn workspace() -> PathBuf {
    let mut folders = Path::new(env!("CARGO_MANIFEST_DIR")).ancestors();
    let top = folders.find(|folder| folder.join(LIST).exists());
    top.expect("the workspace has the list").to_owned()
}

fn read() -> Vec<KnownFailure> {
    let text = fs::read_to_string(workspace().join(LIST)).expect("the list can be read");
    serde_json::from_str(&text).unwrap_or_else(|error| panic!("{LIST}: {error}"))
}

/// Returns the listed seeds of the family that `test` repeats.
pub fn seeds_of(test: &str) -> Vec<KnownSeed> {
    let mut known = Vec::new();
    for failure in read() {
        for seeds in failure.seeds.iter().filter(|seeds| seeds.test == test) {
            known.extend(seeds.numbers.iter().map(|&number| KnownSeed {
                number,
                rule: seeds.rule.clone(),
                cause: failure.cause.clone(),
            }));
        }
    }
    known
}

#[test]
fn each_cause_has_a_seed_or_a_test_that_fails() {
    for KnownFailure {
        cause,
        tests,
        seeds,
    } in read()
    {
        let has_seed = seeds.iter().any(|seeds| !seeds.numbers.is_empty());
        assert!(has_seed || !tests.is_empty(), "nothing shows that {cause}");
        for test in tests {
            let (file, function) = test.split_once("::").expect("a test is FILE::FUNCTION");
            let source = fs::read_to_string(workspace().join(file)).unwrap_or_default();
            let before = source.split_once(&format!("fn {function}("));
            let attributes = before.and_then(|(before, _)| before.rsplit("\n\n").next());
            assert!(
                attributes.is_some_and(|text| text.contains("#[should_panic(")),
                "{test} is not expected to fail. If it shows the fix, take its cause out of {LIST}"
            );
        }
    }
}
