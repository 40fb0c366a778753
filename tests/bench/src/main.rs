//! `bench`: measures what users of a cluster notice, and compares our master with others.
//!
//! See `docs/reference/performance.md`.

mod agents;
mod cases;
mod closed;
mod http;
mod master;
mod process;
mod report;
mod scheduler;

use std::error::Error;
use std::num::NonZeroUsize;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use cases::{CASES, Case};
use master::{Scale, Side};
use report::Report;

/// The allocator of the daemons. The simulated agents and frameworks leave them more of the cores with it.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// A result whose error names the peer or the step that failed.
type Result<T> = std::result::Result<T, Box<dyn Error>>;

const USAGE: &str = "\
Measures a master and an agent of this project, which lie beside this program.

Usage: bench [--rounds=N] [--reference=COMMAND] [--agents=N] [--seconds=N] [--package=FILE] [CASE...]

  --rounds=N           How often to measure each case (default: 3).
  --reference=COMMAND  Measure another master in turns with ours. The shell runs the command,
                       which is to start the master, without agents, at 127.0.0.1:$PORT:
                       --reference='exec mesos-master --ip=127.0.0.1 --port=$PORT --work_dir=.'
  --agents=N           Number of agents in cluster.busy (default: 25000).
  --seconds=N          Time under load in cluster.busy (default: 600).
  --package=FILE       The .deb from packaging/build, which heal installs.

Cases (default: all):
";

struct Options {
    rounds: usize,
    reference: Option<String>,
    scale: Scale,
    package: Option<PathBuf>,
    cases: Vec<&'static Case>,
}

/// Reads the command line. Returns `None` if it asks for help.
fn options(arguments: impl Iterator<Item = String>) -> Result<Option<Options>> {
    let mut options = Options {
        rounds: 3,
        reference: None,
        scale: Scale {
            agents: 25_000,
            time: Duration::from_secs(600),
        },
        package: None,
        cases: Vec::new(),
    };
    for argument in arguments {
        if argument == "--help" {
            return Ok(None);
        } else if let Some(rounds) = argument.strip_prefix("--rounds=") {
            options.rounds = number("--rounds", rounds)?;
        } else if let Some(agents) = argument.strip_prefix("--agents=") {
            options.scale.agents = number("--agents", agents)?;
        } else if let Some(seconds) = argument.strip_prefix("--seconds=") {
            options.scale.time = Duration::from_secs(number("--seconds", seconds)? as u64);
        } else if let Some(command) = argument.strip_prefix("--reference=") {
            options.reference = Some(command.to_owned());
        } else if let Some(file) = argument.strip_prefix("--package=") {
            options.package = Some(file.into());
        } else if let Some(case) = CASES.iter().find(|case| case.name == argument) {
            options.cases.push(case);
        } else {
            return Err(format!("'{argument}' is neither an option nor a case; see --help").into());
        }
    }
    if options.cases.is_empty() {
        options.cases.extend(CASES);
    }
    Ok(Some(options))
}

fn number(option: &str, text: &str) -> Result<usize> {
    let fail = |_| format!("{option}={text} is not a positive number");
    Ok(text.parse::<NonZeroUsize>().map_err(fail)?.get())
}

fn run(options: &Options) -> Result<()> {
    let folder = tempfile::tempdir()?;
    let ours = Side {
        folder: folder.path(),
        reference: None,
        scale: options.scale,
        closed: None,
        wrapper: &[],
        package: options.package.as_deref(),
    };
    for case in &options.cases {
        let measure = |side: Side<'_>| {
            let whose = side.reference.map_or("", |_| " of the reference");
            let fail = |error| format!("{}{whose}: {error}", case.name);
            (case.run)(side).map_err(fail)
        };
        let mut report = Report::default();
        for _ in 0..options.rounds {
            report.ours.push(measure(ours)?);
            if case.has_reference && options.reference.is_some() {
                let reference = options.reference.as_deref();
                report.reference.push(measure(Side { reference, ..ours })?);
            }
        }
        print!("{}", report.lines(case.name));
    }
    Ok(())
}

fn obey(arguments: &[String]) -> Result<()> {
    if let Some(options) = options(arguments.iter().cloned())? {
        return run(&options);
    }
    print!("{USAGE}");
    for case in CASES {
        println!("  {:18} {}", case.name, case.about);
    }
    Ok(())
}

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    match obey(&arguments) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("bench: {error}");
            ExitCode::FAILURE
        }
    }
}
