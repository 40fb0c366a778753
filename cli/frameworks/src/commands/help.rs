//! The text of `mesos run --help`.

use std::fmt::Write as _;

use daemon::flags::Program;

const HEAD: &str = "\
Runs one command or thousands on the cluster, and waits until they have ended.

Usage: mesos run [FLAGS] 'SHELL COMMAND'
  or:  mesos run [FLAGS] -- PROGRAM [ARGUMENT...]
";

/// The titles of the groups, and the names of their flags.
const GROUPS: [(&str, &str); 7] = [
    ("Many commands", "commands each_line array at_most detach"),
    ("Resources of each command", "cpus mem resources role"),
    ("Surroundings", "file env image workdir shell user"),
    (
        "Failures",
        "attempts preemptible timeout max_failures state retry_failed teardown",
    ),
    (
        "Output",
        "only_output output collect keep_order log name quiet",
    ),
    ("The cluster", "master principal secret"),
    (
        "Rarely needed",
        "share_executors checkpoint failover_timeout unreachable_timeout transport content_type ip port help version",
    ),
];

const TAIL: &str = "
Examples:
  mesos run --cpus=2 --mem=1GB 'make test'
  mesos run --only_output 'tar -c /etc/mesos' > settings.tar
  mesos run --each_line=list --workdir=. --output=out --keep_order 'wc -l {}'
  mesos run --array=1-1000 --state=batch.state --attempts=3 'simulate {}'
  mesos run --detach --name=fit --array=1-1000 --file=fit.py --collect=fit.csv './fit.py {}'

The exit status is 0 if all commands have finished, and 2 if one has not.
";

pub(super) fn text(program: &Program) -> String {
    let mut text = HEAD.to_owned();
    for (title, names) in GROUPS {
        let _ = write!(text, "\n{title}:\n{}", program.describe(names.split(' ')));
    }
    text + TAIL
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Plan as _;
    use crate::commands::Commands;

    #[test]
    fn each_flag_is_in_one_group() {
        let (program, count) = (Commands::PROGRAM, |it: &&[_]| it.len());
        let rows = text(&program)
            .lines()
            .filter(|it| it.starts_with("  --"))
            .count();
        // With `help` and `version`.
        assert_eq!(rows, program.flags.iter().map(count).sum::<usize>() + 2);
    }
}
