//! `mesos completions`.

use std::collections::BTreeSet;
use std::error::Error;
use std::time::Duration;

use clap::{Arg, ArgAction, Command};
use clap_complete::Shell;
use client::cluster::Cluster;
use daemon::flags::{Flag, Kind};
use extensions::machine_names;
use scheduler_formats::status::Status;
use tokio::time::timeout;

use super::help::PROGRAMS;
use super::own_team;
use crate::batches::hosted;
use crate::output::print_text;
use crate::scheduler::Scheduler;

/// Maximum time for which a key press waits for the cluster.
const NAMES_TIMEOUT: Duration = Duration::from_secs(2);

#[rustfmt::skip]
const VERBS_FOR_WORK: &[&str] = &[
    "abandon", "addresses", "attach", "exec", "history", "inspect", "kill", "logs", "promote", "ps", "rebalance", "remove",
    "restart", "rollback", "scale", "show", "start", "status", "stop", "trigger", "wait", "why",
];

const VERBS_FOR_MACHINES: &[&str] = &["agents", "deactivate", "drain", "machines", "reactivate"];

/// The additions to the generated scripts. They read names line by line, so that no shell expands one.
const BASH_NAMES: &str = r#"
_mesos_with_names() {
    _mesos "$@"
    local name typed=${COMP_WORDS[COMP_CWORD]}
    [[ $COMP_CWORD -ge 2 && $typed != -* ]] || return 0
    while IFS= read -r name; do
        [[ $name != "$typed"* ]] || COMPREPLY+=("$(printf %q "$name")")
    done < <(mesos complete-names -- "${COMP_WORDS[1]}" 2> /dev/null)
}
complete -F _mesos_with_names -o bashdefault -o default mesos
"#;
const ZSH_NAMES: &str = r#"
_mesos_with_names() {
    (( CURRENT > 2 )) && compadd -- ${(f)"$(mesos complete-names -- "$words[2]" 2> /dev/null)"}
    _mesos "$@"
}
compdef _mesos_with_names mesos
"#;
const FISH_NAMES: &str = r#"
complete -c mesos -n 'not __fish_mesos_needs_command' -a '(mesos complete-names -- (commandline -opc)[2] 2> /dev/null)'
"#;

/// Returns the script for a shell. It also knows the separate programs, and the flags of those in today's use.
pub(super) fn script(shell: Shell, mut mesos: Command) -> Vec<u8> {
    for (name, description) in PROGRAMS {
        let program = match name {
            "run" | "submit" => Some(run::commands::PROGRAM),
            "execute" => Some(crate::execute::PROGRAM),
            _ => None,
        };
        let flags = program.iter().flat_map(|it| it.implemented());
        // All commands inherit `--master`.
        let own = flags.filter(|it| it.name() != "master").map(argument);
        mesos = mesos.subcommand(Command::new(name).about(description).args(own));
    }
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut mesos, "mesos", &mut script);
    script.extend(match shell {
        Shell::Bash => BASH_NAMES.bytes(),
        Shell::Zsh => ZSH_NAMES.bytes(),
        Shell::Fish => FISH_NAMES.bytes(),
        _ => "".bytes(),
    });
    script
}

/// Prints the names that can follow a verb, one on each line.
pub(super) async fn print_names(cluster: &Cluster, verb: &str) -> Result<(), Box<dyn Error>> {
    let names = if VERBS_FOR_WORK.contains(&verb) {
        timeout(NAMES_TIMEOUT, names_of_work(cluster)).await??
    } else if VERBS_FOR_MACHINES.contains(&verb) {
        let agents = timeout(NAMES_TIMEOUT, cluster.agents()).await??.agents;
        let infos = agents.iter().map(|agent| &agent.agent_info);
        infos
            .map(|info| {
                machine_names::name(&info.attributes)
                    .unwrap_or(&info.hostname)
                    .to_owned()
            })
            .collect()
    } else {
        BTreeSet::new()
    };
    names
        .iter()
        .try_for_each(|name| print_text(&format!("{name}\n")))
}

/// Returns the names of services, jobs, batches and groups. Those of the user's team also come without the team.
async fn names_of_work(cluster: &Cluster) -> Result<BTreeSet<String>, Box<dyn Error>> {
    let scheduler = Scheduler::optional(cluster);
    let workloads: Vec<Status> = scheduler.get("workloads").await?;
    let batches = hosted::list(&scheduler).await?;
    let team = own_team::only(cluster).await.unwrap_or_default() + "/";
    let all = (workloads.iter().map(|status| status.name.as_str()))
        .chain(batches.iter().map(|batch| batch.name.as_str()));
    let both_forms = all.flat_map(|name| [name, name.strip_prefix(&team).unwrap_or(name)]);
    let with_groups =
        both_forms.flat_map(|name| [name, name.rsplit_once('/').map_or(name, |(group, _)| group)]);
    Ok(with_groups.map(str::to_owned).collect())
}

fn argument(flag: &Flag) -> Arg {
    let action = match flag.kind() {
        Kind::Bool => ArgAction::SetTrue,
        _ => ArgAction::Set,
    };
    // `clap` takes only static names, and the process ends after this command.
    let long: &str = flag.name().replace('_', "-").leak();
    Arg::new(flag.name())
        .long(long)
        .help(flag.description().replace('\n', " "))
        .action(action)
}
