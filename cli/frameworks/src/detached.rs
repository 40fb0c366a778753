//! The detached batches of release 1.13, which still run to their end. The scheduler hosts all later ones.
//!
//! Such a batch is a job of the scheduler. Its task, the *driver*, is an ordinary `mesos-run` with its state on a
//! volume. Each attempt of the job continues that state, and each further run also repeats the failures. The driver
//! writes its log into its sandbox, where commands such as `mesos logs` read it.

use std::error::Error;
use std::process::ExitCode;
use std::{env, fs};

use client::cluster::Cluster;
use daemon::flags::Loaded;
use messages::v1::Task;
use model::uploads::Upload;
use scheduler_formats::status::Status;
use serde::{Deserialize, Serialize};

use crate::commands::{Commands, Setup};
use crate::flags::Common;
use crate::plan::Plan as _;
use crate::program;

/// The label that marks the framework of a detached batch.
pub const LABEL: &str = "mesos.detached";

/// The batch's log in the driver's sandbox.
pub const LOG_FILE: &str = "batch.log";

/// The state on the driver's volume.
const STATE_FILE: &str = "state/batch.state";

/// The uploaded [`Description`], and the file of `--commands` or `--each_line`.
const DESCRIPTION_FILE: &str = "batch/description.json";
const INPUT_FILE: &str = "batch/input";

/// The variable that makes `mesos-run` a driver.
const DRIVER_VARIABLE: &str = "MESOS_BATCH_DRIVER";

/// The driver's secret variable with the values of `--env`, as JSON.
const ENV_VARIABLE: &str = "MESOS_BATCH_ENV";

/// The scheduler's variable with the number of the job's run.
const RUN_VARIABLE: &str = "MESOS_JOB_RUN";

/// Version of the description.
const FORMAT: u32 = 1;

/// The user's request, as it is uploaded for the driver.
#[derive(Debug, Serialize, Deserialize)]
pub struct Description {
    format: u32,
    /// The arguments of `mesos-run`.
    arguments: Vec<String>,
    /// The files of `--file`.
    upload: Option<Upload>,
    /// Whether it has only the rights of a team's member.
    is_confined: bool,
    /// The values of `--collect`.
    pub collect: Vec<String>,
}

/// The size of a detached batch. As JSON, it is the value of its job's [`model::batch::LABEL`].
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub struct BatchSize {
    /// Number of commands.
    pub commands: usize,
    /// Memory of one command, in megabytes.
    command_mem: f64,
    /// Memory of the driver, in megabytes.
    driver_mem: f64,
}

impl BatchSize {
    /// Reads the label of a job. Returns `None` if the job is no batch.
    pub fn of(job: &Status) -> Option<Self> {
        serde_json::from_str(job.batch.as_ref()?).ok()
    }
}

impl Description {
    /// Reads the description from a driver's sandbox.
    ///
    /// # Errors
    ///
    /// If the sandbox can't be read, or a later release has submitted the batch.
    pub async fn download(cluster: &Cluster, driver: &Task) -> Result<Self, Box<dyn Error>> {
        let mut json = Vec::new();
        cluster
            .download(driver, DESCRIPTION_FILE, &mut json)
            .await?;
        Self::parse(&json)
    }

    fn parse(json: &[u8]) -> Result<Self, Box<dyn Error>> {
        #[derive(Deserialize)]
        struct Versioned {
            format: u32,
        }
        let Versioned { format } = serde_json::from_slice(json)?;
        model::release::check_format(format, FORMAT)
            .map_err(|error| format!("Can't read the batch's description: {error}"))?;
        Ok(serde_json::from_slice(json)?)
    }
}

/// Returns the start of the names of a batch's secrets.
pub fn secret_prefix(batch: &str) -> String {
    format!("{batch}.batch-")
}

pub(crate) fn is_driver() -> bool {
    env::var_os(DRIVER_VARIABLE).is_some()
}

/// Runs the batch that is described in this sandbox.
pub(crate) async fn drive() -> Result<ExitCode, Box<dyn Error>> {
    let description = Description::parse(&fs::read(DESCRIPTION_FILE)?)?;
    let arguments = [format!("--state={STATE_FILE}"), format!("--log={LOG_FILE}")]
        .into_iter()
        .chain(env::var(ENV_VARIABLE).map(|it| format!("--env={it}")))
        .chain(description.arguments);
    let Loaded::Run(flags) = Commands::PROGRAM.load(arguments, [])? else {
        return Err("The batch's description has no command".into());
    };
    let common = Common {
        is_detached: true,
        ..Common::read(Commands::PROGRAM.name, &flags)?
    };
    let setup = Setup {
        collect: description.collect,
        user: None,
        upload: description.upload,
        is_confined: description.is_confined,
        input: Some(INPUT_FILE.into()),
        job_run: Some(env::var(RUN_VARIABLE)?.parse()?),
    };
    program::run(&flags, common, |it| setup.apply(it)).await
}
