//! The text of `mesos run --help`.

use std::fmt::Write as _;

use daemon::flags::Program;

const HEAD: &str = "\
Runs one command or thousands on the cluster, and waits until they have ended.

Usage: mesos run [FLAGS] 'SHELL COMMAND'
  or:  mesos run [FLAGS] [--] PROGRAM [ARGUMENT...]

Write the -- if an argument begins with two hyphens.
";

/// The titles of the groups, and the names of their flags.
const GROUPS: [(&str, &str); 7] = [
    (
        "Many commands",
        "commands each_line array at_most detach keep max_outage",
    ),
    ("Resources of each command", "cpus mem resources role"),
    ("Surroundings", "file env image workdir shell user"),
    (
        "Failures",
        "attempts preemptible grace timeout max_failures state retry_failed teardown",
    ),
    (
        "Output",
        "follow only_output output collect keep_order log name quiet",
    ),
    ("The cluster", "master principal secret"),
    (
        "Rarely needed",
        "script share_executors checkpoint failover_timeout unreachable_timeout transport content_type ip port help version",
    ),
];

const TAIL: &str = "
Examples:
  mesos run --cpus=2 --mem=1GB 'make test'
  mesos run 'tar -c /etc/mesos' > settings.tar
  mesos run --each-line=list --workdir=. --output=out --keep-order 'wc -l {}'
  mesos run --array=1-1000 --state=batch.state --attempts=3 'simulate {}'
  mesos run --detach --name=fit --array=1-1000 --file=fit.py --collect=fit.csv './fit.py {}'

A single command has the input, output and exit status of `mesos run`, as with ssh.
For a list, the exit status is 0 if all commands have finished, and 2 if one has not.
";

const SUBMIT_HEAD: &str = "\
Hands a script to the cluster, and prints its ID. The script is copied, and runs as a detached batch.

Usage: mesos submit [FLAGS] [--] SCRIPT [ARGUMENT...]

With --array, it runs once for each number, which it finds in $MESOS_COMMAND_INPUT.

";

const SUBMIT_FLAGS: &str = "cpus mem resources timeout attempts preemptible grace array at_most \
                            workdir user env file collect image shell name keep max_outage role master";

const SUBMIT_TAIL: &str = "
`mesos wait ID` ends with the script's exit status, and `mesos logs ID` prints its output.
`mesos status --word ID...` says running, success or failed. `mesos kill ID...` cancels.
";

pub(super) fn of_submit(program: &Program) -> String {
    format!(
        "{SUBMIT_HEAD}{}{SUBMIT_TAIL}",
        program.describe(SUBMIT_FLAGS.split(' '))
    )
}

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
    use crate::commands::PROGRAM;

    #[test]
    fn each_flag_is_in_one_group() {
        let program = PROGRAM;
        let count = |group: &&[_]| group.len();
        let rows = text(&program)
            .lines()
            .filter(|it| it.starts_with("  --"))
            .count();
        // With `help` and `version`.
        assert_eq!(rows, program.flags.iter().map(count).sum::<usize>() + 2);
    }
}
