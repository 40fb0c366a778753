//! Seeds that fail because of a fault in the product or in a judge that is not fixed yet. No rule excuses them.

use crate::cluster::Outcome;

struct KnownFailure {
    /// The test that repeats one seed of the family.
    test: &'static str,
    seeds: &'static [u64],
    /// The rule that the seeds break.
    rule: &'static str,
    cause: &'static str,
}

const UNFINISHED_COPY_IS_ADOPTED: &str = "after a restore, the copy of an interrupted move looks like one of release 1.13, so the advice offers it in place of the copy in use";

const RUN_ID_IS_REPEATED: &str = "a leader whose clock was ahead has made a run that a restored state makes again, with the same ID";

const KNOWN_FAILURES: &[KnownFailure] = &[
    KnownFailure {
        test: "one",
        seeds: &[15_820_489, 15_823_474],
        rule: "settled",
        cause: "an agent refuses a launch, or drops it at a kill, in words that the master doesn't take for the end of its executor",
    },
    KnownFailure {
        test: "one",
        seeds: &[15_826_664],
        rule: "offers",
        cause: "a subscription that its driver has given up arrives late, and makes a second framework that nobody answers for",
    },
    KnownFailure {
        test: "one",
        seeds: &[15_826_819],
        rule: "registrations",
        cause: "the judge misses a cause: a failed operation is not in the report of the registration that follows it",
    },
    KnownFailure {
        test: "scheduler::one",
        seeds: &[15_826_723],
        rule: "clocks",
        cause: "a leader whose clock is a day behind stores the time of a retry, and the next leader starts it at once",
    },
    KnownFailure {
        test: "scheduler::one",
        seeds: &[15_826_893],
        rule: "places",
        cause: "a launch leaves just after its service's removal, and the judge takes its destroyed volume for a kept one",
    },
    KnownFailure {
        test: "scheduler::one",
        seeds: &[15_827_567],
        rule: "panics",
        cause: "after a restore, the room that is kept on new agents for a per-agent service is claimed only with a later plan",
    },
    KnownFailure {
        test: "scheduler::batches::one",
        seeds: &[15_820_340],
        rule: "batches",
        cause: "a container dies, and its agent is lost before it resends the reason, so the command counts as failed",
    },
    KnownFailure {
        test: "scheduler::batches::one",
        seeds: &[15_820_393],
        rule: "batches",
        cause: "after a restore, a retry of a lost command starts before an agent has reported its later result",
    },
    KnownFailure {
        test: "scheduler::group_volumes::one",
        seeds: &[15_820_009, 15_820_287, 15_820_705, 15_820_793, 17_460_046],
        rule: "doubt",
        cause: UNFINISHED_COPY_IS_ADOPTED,
    },
    KnownFailure {
        test: "scheduler::group_volumes::one",
        seeds: &[15_820_224],
        rule: "restores",
        cause: UNFINISHED_COPY_IS_ADOPTED,
    },
    KnownFailure {
        test: "scheduler::group_volumes::one",
        seeds: &[15_820_299],
        rule: "restores",
        cause: RUN_ID_IS_REPEATED,
    },
    KnownFailure {
        test: "scheduler::group_volumes::one",
        seeds: &[15_820_416],
        rule: "moves",
        cause: UNFINISHED_COPY_IS_ADOPTED,
    },
    KnownFailure {
        test: "scheduler::images::one",
        seeds: &[15_820_009, 17_560_130],
        rule: "doubt",
        cause: UNFINISHED_COPY_IS_ADOPTED,
    },
    KnownFailure {
        test: "scheduler::images::one",
        seeds: &[15_820_092],
        rule: "moves",
        cause: UNFINISHED_COPY_IS_ADOPTED,
    },
    KnownFailure {
        test: "scheduler::images::one",
        seeds: &[15_820_070],
        rule: "written",
        cause: "the judge counts a launch as a writer, although its container never started",
    },
    KnownFailure {
        test: "scheduler::images::one",
        seeds: &[142, 15_820_136, 17_560_087],
        rule: "images",
        cause: "a scheduler that is cut off from its master unawares gets no list of agents, so a first version runs without a digest",
    },
    KnownFailure {
        test: "scheduler::limits::one",
        seeds: &[17_560_073],
        rule: "limits",
        cause: "a new limit reaches the scheduler only with its next table, up to 30 seconds later",
    },
    KnownFailure {
        test: "scheduler::moving::one",
        seeds: &[15_820_088, 15_820_368, 15_820_411],
        rule: "doubt",
        cause: "the judge doesn't see that a move stops a task whose launch was on its way when the stop was asked for",
    },
    KnownFailure {
        test: "scheduler::moving::one",
        seeds: &[15_820_223],
        rule: "places",
        cause: "a new instance starts before the moved one, and the judge takes the replaced copy for data that it should get",
    },
    KnownFailure {
        test: "scheduler::networks::one",
        seeds: &[15_820_609],
        rule: "panics",
        cause: "a plan lacks a request for the list of agents, probably that of a rollout which a job's success has just begun",
    },
    KnownFailure {
        test: "scheduler::networks::one",
        seeds: &[15_820_759],
        rule: "restores",
        cause: RUN_ID_IS_REPEATED,
    },
    KnownFailure {
        test: "scheduler::order::one",
        seeds: &[15_820_212, 17_460_007],
        rule: "capacity",
        cause: "the crash of a new instance reaches the scheduler seconds late, when it has stopped an old one",
    },
    KnownFailure {
        test: "scheduler::order::one",
        seeds: &[15_820_614],
        rule: "versions",
        cause: "a failed version is deployed again just as its revert succeeds, and the judge probably misses that definition",
    },
    KnownFailure {
        test: "scheduler::project::one",
        seeds: &[850_223],
        rule: "waits",
        cause: "a new service with one volume on a lost machine is refused with the advice to move it, which can't work",
    },
    KnownFailure {
        test: "scheduler::project::one",
        seeds: &[850_294],
        rule: "moves",
        cause: UNFINISHED_COPY_IS_ADOPTED,
    },
    KnownFailure {
        test: "scheduler::project::one",
        seeds: &[850_055],
        rule: "restores",
        cause: UNFINISHED_COPY_IS_ADOPTED,
    },
    KnownFailure {
        test: "scheduler::project::one",
        seeds: &[850_849, 851_118, 15_820_287],
        rule: "doubt",
        cause: UNFINISHED_COPY_IS_ADOPTED,
    },
    KnownFailure {
        test: "scheduler::project::one",
        seeds: &[852_002],
        rule: "names",
        cause: "a new leader sends a list to a machine that has just returned with a new ID, and so has no member any more",
    },
    KnownFailure {
        test: "scheduler::project::one",
        seeds: &[852_261],
        rule: "newest",
        cause: "a job's retry starts during the removal of its group, on a new volume that the removal then destroys",
    },
    KnownFailure {
        test: "scheduler::project::one",
        seeds: &[851_356],
        rule: "preemption",
        cause: "a move whose client has left keeps its reservations on the destination, so a large command fits nowhere",
    },
    KnownFailure {
        test: "scheduler::project::one",
        seeds: &[852_367],
        rule: "preemption",
        cause: "a container dies before its executor has reported the command's success, so the command runs again",
    },
    KnownFailure {
        test: "scheduler::project::one",
        seeds: &[852_483],
        rule: "operator",
        cause: "members that are deployed one by one put their volumes on two agents, and a job that needs both is refused",
    },
    KnownFailure {
        test: "scheduler::project::one",
        seeds: &[852_484],
        rule: "names",
        cause: "a new leader doesn't know which tasks have ended, and takes those of an agent's outdated list for members",
    },
    KnownFailure {
        test: "scheduler::project::one",
        seeds: &[15_820_063],
        rule: "names",
        cause: "after a restore, an instance has no address in its private network, and gets none until a user restarts it",
    },
    KnownFailure {
        test: "scheduler::project::one",
        seeds: &[15_820_116],
        rule: "peers",
        cause: "an agent that has run many tasks registers twice with a new master, and the two messages exceed the judge's limit for a queue",
    },
    KnownFailure {
        test: "scheduler::project::one",
        seeds: &[15_820_390],
        rule: "restores",
        cause: RUN_ID_IS_REPEATED,
    },
    KnownFailure {
        test: "scheduler::shared::one",
        seeds: &[560_115],
        rule: "room",
        cause: "on a full cluster, another waiting service of the same scheduler takes the place of a crashed instance",
    },
    KnownFailure {
        test: "scheduler::shared::one",
        seeds: &[560_313],
        rule: "preemption",
        cause: "its commands fill their quota for 360 seconds, and the judge waits 331",
    },
    KnownFailure {
        test: "scheduler::teams::one",
        seeds: &[
            11, 15_820_053, 15_820_062, 15_820_095, 15_820_103, 15_820_107, 15_820_113, 15_820_116,
            15_820_122, 15_820_146, 15_820_151, 15_820_171,
        ],
        rule: "shares",
        cause: "one offer has all free room of an agent, so a richer team starts several commands with it",
    },
    KnownFailure {
        test: "scheduler::teams::one",
        seeds: &[
            15_820_015, 15_820_043, 15_820_055, 15_820_063, 15_820_099, 15_820_163, 15_820_167,
            15_820_191,
        ],
        rule: "shares",
        cause: "preemption frees the first CPUs four seconds into the judge's window, and leaves an odd one to the richer team",
    },
    KnownFailure {
        test: "scheduler::teams::one",
        seeds: &[7],
        rule: "shares",
        cause: "a CPU that the poorer team frees goes to a long command of the other, and preemption takes 20 seconds to get it back",
    },
    KnownFailure {
        test: "scheduler::teams::one",
        seeds: &[15_820_083, 15_820_143, 15_820_179, 15_820_183],
        rule: "preemption",
        cause: "commands of 80 seconds are preempted and repeated, and still run when the judge stops waiting",
    },
];

/// Returns whether the list has a seed of the family of `test` with this violation.
pub fn is_known(test: &str, seed: u64, violation: &str) -> bool {
    let mut all = KNOWN_FAILURES.iter();
    all.any(|it| it.test == test && it.seeds.contains(&seed) && violation.starts_with(it.rule))
}

/// Runs and prints the known failures of a family. Panics if one of them breaks another rule than the listed one.
pub fn replay(test: &str, simulate: fn(u64) -> Outcome) {
    let of_family = KNOWN_FAILURES.iter().filter(|it| it.test == test);
    for (known, &seed) in of_family.flat_map(|it| it.seeds.iter().map(move |seed| (it, seed))) {
        let KnownFailure { rule, cause, .. } = known;
        println!("known failure: seed {seed} of {test} breaks {rule}: {cause}");
        match simulate(seed).violations.first() {
            Some(violation) => {
                assert!(is_known(test, seed, violation), "seed {seed}: {violation}")
            }
            // Any change of timing draws the seeds anew, so this alone doesn't show a fix.
            None => println!(
                "known failure: seed {seed} passes now. Remove it if the cause is fixed, or find another seed"
            ),
        }
    }
}
