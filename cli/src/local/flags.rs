//! Flags of `mesos-local`. All others are passed to the master or the agents.

use std::path::PathBuf;

use daemon::flags::{Flag, FlagError, Flags, Program};

const FLAGS: &[Flag] = &[
    Flag::integer(
        "agent_port",
        "Port of the first agent. Others use the next ports. 0 selects free ports.\n\
         Defaults to the port after the last master's.",
    ),
    Flag::text("ip", "IP address to listen on.").default("127.0.0.1"),
    Flag::integer(
        "num_agents",
        "Number of agents to start. Each offers all resources of the machine.",
    )
    .default("1")
    .aliases(&["num_slaves"]),
    Flag::integer(
        "num_masters",
        "Number of masters to start. More than one needs ZooKeeper.",
    )
    .default("1"),
    Flag::integer(
        "port",
        "Port of the first master. Others use the next ports. 0 selects free ports.",
    )
    .default("5050"),
    Flag::bool(
        "scheduler",
        "Start mesos-scheduler, which runs services and jobs.",
    )
    .default("true"),
    Flag::integer(
        "scheduler_port",
        "Port of the scheduler. Defaults to 8080, or to a free port if that is taken\n\
         or --port is 0.",
    ),
    Flag::bool("verbose", "Also log to standard error.").default("false"),
    Flag::path(
        "work_dir",
        "Directory of the cluster's files. Defaults to ~/.local/state/mesos/work,\n\
         or for root to /var/lib/mesos-local/work.",
    ),
    Flag::integer(
        "zookeeper_port",
        "Port of the ZooKeeper server for several masters. 0 selects a free port.",
    )
    .default("2181"),
];

/// Description of `mesos-local` and its flags.
pub(crate) const PROGRAM: Program = Program {
    name: "mesos-local",
    version: concat!("mesos ", env!("CARGO_PKG_VERSION")),
    environment_prefix: "MESOS_LOCAL_",
    arguments: "",
    flags: &[FLAGS],
};

const PASSED_FLAGS_HELP: &str = "\
All other flags are passed on to the masters and agents. See
`mesos-master --help` and `mesos-agent --help`. For example:
  mesos-local --num_agents=2 --resources='cpus:8;mem:4096'";

/// Appends a note about the flags of the daemons to the help. Returns other texts unchanged.
pub(crate) fn with_others(text: &str) -> String {
    if text.starts_with("Usage") {
        format!("{text}\n\n{PASSED_FLAGS_HELP}")
    } else {
        text.to_owned()
    }
}

/// Splits the arguments into those for this program and those for the daemons.
pub(crate) fn split(arguments: impl Iterator<Item = String>) -> (Vec<String>, Vec<String>) {
    let daemons = [&master::PROGRAM, &agent::PROGRAM];
    let (mut own, mut others) = (Vec::new(), Vec::new());
    let mut arguments = arguments.peekable();
    while let Some(argument) = arguments.next() {
        let is_own = PROGRAM.takes(&argument) || !daemons.iter().any(|it| it.takes(&argument));
        let needs_value = match is_own {
            true => PROGRAM.needs_value(&argument),
            false => daemons.iter().any(|it| it.needs_value(&argument)),
        };
        let is_value = |next: &String| needs_value && !next.starts_with("--");
        let argument = match arguments.next_if(is_value) {
            Some(value) => format!("{argument}={value}"),
            None => argument,
        };
        let side = if is_own { &mut own } else { &mut others };
        side.push(argument);
    }
    (own, others)
}

/// Values of the flags.
#[derive(Debug)]
pub(crate) struct Local {
    /// Number of agents: `--num_agents`.
    pub(crate) agents: u16,
    /// Port of the first agent: `--agent_port`.
    pub(crate) agent_port: u16,
    /// Address to listen on: `--ip`.
    pub(crate) ip: String,
    /// Number of masters: `--num_masters`.
    pub(crate) masters: u16,
    /// Port of the first master: `--port`.
    pub(crate) port: u16,
    /// Whether to start the scheduler: `--scheduler`.
    pub(crate) has_scheduler: bool,
    /// Port of the scheduler: `--scheduler_port`.
    pub(crate) scheduler_port: Option<u16>,
    /// Whether to print the daemons' logs: `--verbose`.
    pub(crate) verbose: bool,
    /// Folder for all files: `--work_dir`.
    pub(crate) work_dir: PathBuf,
    /// Port of the ZooKeeper server: `--zookeeper_port`.
    pub(crate) zookeeper_port: u16,
}

impl Local {
    /// Reads the flags. `work_dir` is the prepared folder.
    pub(crate) fn read(flags: &Flags, work_dir: PathBuf) -> Result<Self, FlagError> {
        let masters = flags.get::<u16>("num_masters")?.max(1);
        let port: u16 = flags.get("port")?;
        let after_masters = match port {
            0 => 0,
            first => first.saturating_add(masters),
        };
        Ok(Self {
            agents: flags.get("num_agents")?,
            agent_port: flags
                .get::<Option<u16>>("agent_port")?
                .unwrap_or(after_masters),
            ip: flags.get("ip")?,
            masters,
            port,
            has_scheduler: flags.get("scheduler")?,
            scheduler_port: flags.get("scheduler_port")?,
            verbose: flags.get("verbose")?,
            work_dir,
            zookeeper_port: flags.get("zookeeper_port")?,
        })
    }
}
