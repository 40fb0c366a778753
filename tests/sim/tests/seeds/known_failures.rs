//! Seeds that fail because of a fault in the product that is understood, and not fixed yet. No rule excuses them.

use crate::cluster::Outcome;

struct KnownFailure {
    /// The test that repeats one seed of the family.
    test: &'static str,
    seed: u64,
    /// The rule that the seed breaks.
    rule: &'static str,
    cause: &'static str,
}

const KNOWN_FAILURES: &[KnownFailure] = &[
    KnownFailure {
        test: "scheduler::shared::one",
        seed: 560_115,
        rule: "room",
        cause: "on a full cluster, another waiting service of the same scheduler takes the place of a crashed instance",
    },
    KnownFailure {
        test: "scheduler::shared::one",
        seed: 560_313,
        rule: "preemption",
        cause: "its commands fill their quota for 360 seconds, and the judge waits 331",
    },
    KnownFailure {
        test: "scheduler::teams::one",
        seed: 7,
        rule: "shares",
        cause: "a CPU that the poorer team frees goes to a long command of the other, probably by a hold that has lost its scope",
    },
    KnownFailure {
        test: "scheduler::teams::one",
        seed: 11,
        rule: "shares",
        cause: "one offer has all free room of an agent, and the preemption of the long commands on it takes 20 seconds",
    },
    KnownFailure {
        test: "scheduler::project::one",
        seed: 850_223,
        rule: "waits",
        cause: "a new service with one volume on a lost machine is refused with the advice to move it, which can't work",
    },
    KnownFailure {
        test: "scheduler::project::one",
        seed: 850_294,
        rule: "moves",
        cause: "after a restore, the copy of an interrupted move looks like one of release 1.13, and a user may adopt it",
    },
    KnownFailure {
        test: "scheduler::project::one",
        seed: 850_055,
        rule: "restores",
        cause: "adopting a copy stops the tasks on the volume's other copy, and the advice doesn't say so",
    },
    KnownFailure {
        test: "scheduler::project::one",
        seed: 850_849,
        rule: "doubt",
        cause: "as in seed 850055",
    },
    KnownFailure {
        test: "scheduler::project::one",
        seed: 851_118,
        rule: "doubt",
        cause: "as in seed 850055",
    },
    KnownFailure {
        test: "scheduler::project::one",
        seed: 852_002,
        rule: "names",
        cause: "a new leader sends a list to a machine that has just returned with a new ID, and so has no member any more",
    },
    KnownFailure {
        test: "scheduler::project::one",
        seed: 852_261,
        rule: "newest",
        cause: "a job's retry starts during the removal of its group, on a new volume that the removal then destroys",
    },
    KnownFailure {
        test: "scheduler::project::one",
        seed: 851_356,
        rule: "preemption",
        cause: "a move whose client has left keeps its reservations on the destination, so a large command fits nowhere",
    },
    KnownFailure {
        test: "scheduler::project::one",
        seed: 852_367,
        rule: "preemption",
        cause: "a container dies before its executor has reported the command's success, so the command runs again",
    },
    KnownFailure {
        test: "scheduler::project::one",
        seed: 852_483,
        rule: "operator",
        cause: "members that are deployed one by one put their volumes on two agents, and a job that needs both is refused",
    },
    KnownFailure {
        test: "scheduler::project::one",
        seed: 852_484,
        rule: "names",
        cause: "a new leader doesn't know which tasks have ended, and takes those of an agent's outdated list for members",
    },
    KnownFailure {
        test: "scheduler::group_volumes::one",
        seed: 17_460_046,
        rule: "doubt",
        cause: "as in seed 850055",
    },
    KnownFailure {
        test: "scheduler::group_volumes::one",
        seed: 17_460_018,
        rule: "waits",
        cause: "the destination of a move is marked gone and returns with a new ID, and an instance probably still waits for the former ID",
    },
    KnownFailure {
        test: "scheduler::images::one",
        seed: 17_460_018,
        rule: "waits",
        cause: "as in the same seed of group_volumes",
    },
    KnownFailure {
        test: "scheduler::order::one",
        seed: 17_460_007,
        rule: "capacity",
        cause: "the crashes of two new instances reach the scheduler 8 seconds late, when it has stopped the old ones",
    },
    KnownFailure {
        test: "scheduler::limits::one",
        seed: 17_460_001,
        rule: "changes",
        cause: "a database is started after its user has made room, and is stopped again, probably by its agent's last measurement",
    },
    KnownFailure {
        test: "scheduler::limits::one",
        seed: 17_460_006,
        rule: "limits",
        cause: "a failed instance that is still listed probably counts as held, so one more than the limit is no increase",
    },
    KnownFailure {
        test: "scheduler::teams::one",
        seed: 17_460_006,
        rule: "shares",
        cause: "the team with the double weight gets too little. The cause is not found yet",
    },
    KnownFailure {
        test: "scheduler::teams::one",
        seed: 17_460_015,
        rule: "shares",
        cause: "one of two equal teams gets a third of what the other gets. The cause is not found yet",
    },
    without_digest(50),
    without_digest(85),
    without_digest(105),
    without_digest(112),
    without_digest(128),
    without_digest(142),
    without_digest(144),
    without_digest(169),
    above_limit(0),
    above_limit(2),
    above_limit(10),
    above_limit(15),
    above_limit(17),
    above_limit(17_460_008),
    above_limit(17_460_017),
];

const fn above_limit(seed: u64) -> KnownFailure {
    KnownFailure {
        test: "scheduler::limits::one",
        seed,
        rule: "limits",
        cause: "a scheduler that has not read the teams' limits yet accepts a request beyond them",
    }
}

const fn without_digest(seed: u64) -> KnownFailure {
    KnownFailure {
        test: "scheduler::images::one",
        seed,
        rule: "images",
        cause: "if a fault keeps the lookup from an answer, a first version runs without a digest instead of waiting",
    }
}

/// Returns whether the list has a seed of the family of `test` with this violation.
pub fn is_known(test: &str, seed: u64, violation: &str) -> bool {
    let mut all = KNOWN_FAILURES.iter();
    all.any(|it| (it.test, it.seed) == (test, seed) && violation.starts_with(it.rule))
}

/// Runs and prints the known failures of a family. Panics if one of them breaks another rule than the listed one.
pub fn replay(test: &str, simulate: fn(u64) -> Outcome) {
    for known in KNOWN_FAILURES.iter().filter(|it| it.test == test) {
        let KnownFailure {
            seed, rule, cause, ..
        } = known;
        println!("known failure: seed {seed} of {test} breaks {rule}: {cause}");
        match simulate(*seed).violations.first() {
            Some(violation) => {
                assert!(is_known(test, *seed, violation), "seed {seed}: {violation}")
            }
            // Any change of timing draws the seeds anew, so this alone doesn't show a fix.
            None => println!(
                "known failure: seed {seed} passes now. Remove it if the cause is fixed, or find another seed"
            ),
        }
    }
}
