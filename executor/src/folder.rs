//! The folder of a task that shares its executor with others.

use std::fs::{self, File};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, io};

use messages::fetcher::{FetcherInfo, fetcher_info::Item, fetcher_info::item::Action};
use messages::json;
use messages::v1::{CommandInfo, TaskInfo};

use nix::unistd::{Uid, User};
use rustix::process::{Pid, Signal, kill_process_group};
use tokio::sync::Notify;

use crate::children::Children;
use crate::exit::Exit;
use crate::output::{Output, Stream};
use crate::shared_volume;

/// Folder in the executor's sandbox with those of its tasks.
const TASKS: &str = "tasks";
/// File name of the program that downloads files.
const FETCHER: &str = "mesos-fetcher";
/// Variable with the fetcher's work, as JSON.
const FETCHER_INFO: &str = "MESOS_FETCHER_INFO";

/// The folder of a task, with the pipes to its logs.
#[derive(Debug)]
pub(crate) struct Folder {
    pub(crate) path: PathBuf,
    pub(crate) output: Output,
}

impl Folder {
    /// Creates the folder of a task in the executor's sandbox.
    pub(crate) fn create(sandbox: &Path, task: &TaskInfo) -> Result<Self, String> {
        let path = sandbox.join(TASKS).join(&task.task_id.value);
        let create = || {
            fs::create_dir_all(&path)?;
            let open = |name| {
                File::options()
                    .append(true)
                    .create(true)
                    .open(path.join(name))
            };
            Output::new(open("stdout")?.into(), open("stderr")?.into())
        };
        let created =
            create().map_err(|error| format!("cannot create '{}': {error}", path.display()));
        let output = created?;
        for resource in &task.resources {
            shared_volume::link_persistent(resource, sandbox, &path)?;
        }
        for volume in task.container.iter().flat_map(|it| &it.volumes) {
            shared_volume::link(volume, sandbox, &path)?;
        }
        Ok(Self { path, output })
    }

    /// Calls `start` with this folder as the working directory of the whole process. In a static program,
    /// `Command::current_dir` would make the standard library fork.
    pub(crate) fn enter<T>(&self, start: impl FnOnce() -> io::Result<T>) -> io::Result<T> {
        let former = env::current_dir();
        env::set_current_dir(&self.path)?;
        let started = start();
        // The process has started, whether or not the former directory still exists.
        let _ = former.and_then(env::set_current_dir);
        started
    }

    /// Downloads the files of a command.
    pub(crate) async fn fetch(
        &self,
        command: &CommandInfo,
        launcher_dir: &Path,
        children: &Children,
        killed: &Notify,
    ) -> Result<(), String> {
        if command.uris.is_empty() {
            return Ok(());
        }
        let info = FetcherInfo {
            sandbox_directory: self.path.display().to_string(),
            items: command.uris.iter().map(item).collect(),
            ..FetcherInfo::default()
        };
        let info = json::to_json(&info).map_err(|error| error.to_string())?;
        let writer = |stream: &Stream| stream.writer().map_err(|error| error.to_string());
        let mut fetcher = Command::new(launcher_dir.join(FETCHER));
        fetcher
            .process_group(0)
            .env(FETCHER_INFO, String::from_utf8_lossy(&info).as_ref())
            .stdout(writer(&self.output.stdout)?)
            .stderr(writer(&self.output.stderr)?);
        let started = children.spawn(&mut fetcher);
        let (pid, exit) = started.map_err(|error| format!("cannot start {FETCHER}: {error}"))?;
        tokio::select! {
            fetched = exit => match fetched {
                Ok(Exit::Status(0)) => Ok(()),
                _ => Err("Failed to fetch all URIs; the task's stderr has the reason".to_owned()),
            },
            () = killed.notified() => {
                if let Some(pid) = i32::try_from(pid).ok().and_then(Pid::from_raw) {
                    let _ = kill_process_group(pid, Signal::KILL);
                }
                Err("killed while its files were fetched".to_owned())
            }
        }
    }
}

fn item(uri: &messages::v1::command_info::Uri) -> Item {
    Item {
        uri: uri.clone(),
        action: Action::BypassCache.into(),
        cache_filename: None,
    }
}

/// Refuses a task that names another user than the executor's. The agent refuses the other fields that only whole
/// containers can have.
pub(crate) fn check_user(task: &TaskInfo) -> Result<(), String> {
    let user = task.command.as_ref().and_then(|it| it.user.as_deref());
    match user.filter(|user| !is_own_user(user)) {
        Some(user) => Err(format!(
            "'command.user' is '{user}', but all tasks of an executor must have the same user"
        )),
        None => Ok(()),
    }
}

fn is_own_user(name: &str) -> bool {
    let user = User::from_name(name).ok().flatten();
    user.is_some_and(|user| user.uid == Uid::effective())
}
