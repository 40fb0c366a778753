//! Start of the fetcher, which downloads the files of a command.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::fs::{self, DirBuilder, File};
use std::io::{self, Write as _};
use std::os::fd::{AsFd as _, AsRawFd as _};
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::{DirBuilderExt as _, FileExt as _, lchown};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use launch::Credentials;
use messages::fetcher::{FetcherInfo, fetcher_info::Item, fetcher_info::item::Action};
use messages::v1::DurationInfo;
use model::uploads::Upload;
use rustix::process::{Gid, Uid, getegid, geteuid};

use crate::container::Container;
use crate::containerizer::{ContainerConfig, UploadSource};
use crate::process::Process;
use crate::sandbox::Output;

/// File name of the fetcher.
pub(crate) const FETCHER: &str = "mesos-fetcher";
/// Variable with the fetcher's task, as JSON.
const INFO_VARIABLE: &str = "MESOS_FETCHER_INFO";
/// Variable with the folder in which Hadoop is installed.
pub(crate) const HADOOP_HOME: &str = "HADOOP_HOME";
/// Mode of a user's cache.
const CACHE_MODE: u32 = 0o700;
/// Part of the fetcher's log that is searched for an error, in bytes from the end.
const LOG_TAIL_BYTES: usize = 4096;
/// Maximum number of a command's uploads. Each takes an open file.
const MAX_UPLOADS: usize = 100;

/// The archives of a command's uploads. They must stay open until the fetcher has ended.
pub(crate) type Archives = BTreeMap<Upload, Arc<File>>;

/// The reason why files were not fetched.
#[derive(Debug, thiserror::Error)]
pub enum FetchError {
    /// The fetcher's task can't be encoded.
    #[error("cannot encode the fetcher's task: {0}")]
    Encoding(String),
    /// An upload can't be brought to this machine.
    #[error("{0}")]
    Upload(String),
    /// The fetcher can't be started.
    #[error("Failed to execute '{}': {reason}", program.display())]
    Execute {
        /// The fetcher's path.
        program: PathBuf,
        /// The cause.
        reason: io::Error,
    },
    /// The fetcher has failed.
    #[error("{}: {reason}", status.map_or("killed".to_owned(), |status| status.to_string()))]
    Failed {
        /// Its exit status.
        status: Option<ExitStatus>,
        /// The last line of its log.
        reason: String,
    },
}

/// Starts fetchers.
#[derive(Debug)]
pub(crate) struct Fetcher {
    /// The folder with the program.
    pub(crate) launcher_dir: PathBuf,
    /// The folder with which relative paths start.
    pub(crate) frameworks_home: Option<String>,
    /// The folder in which Hadoop is installed, if the variable must not decide.
    pub(crate) hadoop_home: Option<PathBuf>,
    /// The time after which a download without progress fails.
    pub(crate) stall_timeout: Duration,
    /// The folder with a cache for each user.
    pub(crate) cache_dir: PathBuf,
    /// Maximum size of each cache in bytes.
    pub(crate) cache_bytes: u64,
    /// Set once the agent has a node.
    pub(crate) uploads: OnceLock<Box<dyn UploadSource>>,
}

impl Fetcher {
    /// Opens the uploads of a container's command. The role is that of the outermost container, which the master
    /// has checked. An executor can claim any for a nested one.
    pub(crate) async fn open_uploads(
        &self,
        config: &ContainerConfig,
        mut container: &Container,
    ) -> Result<Archives, FetchError> {
        let uploads: BTreeSet<_> = config
            .command
            .uris
            .iter()
            .filter_map(Upload::of_uri)
            .collect();
        if uploads.len() > MAX_UPLOADS {
            return Err(FetchError::Upload(format!(
                "a command may have {MAX_UPLOADS} uploads"
            )));
        }
        while let Some(parent) = &container.parent {
            container = parent;
        }
        let mut archives = Archives::new();
        for upload in uploads {
            let failed = |reason: &str| {
                FetchError::Upload(format!("Can't get the upload {upload}: {reason}"))
            };
            let source = self
                .uploads
                .get()
                .ok_or_else(|| failed("this agent fetches no uploads"))?;
            let roles: Vec<_> = container
                .resources()
                .requests
                .allocations()
                .into_keys()
                .collect();
            let [role] = &roles[..] else {
                return Err(failed("the container's resources have no single role"));
            };
            let archive = source
                .open(upload.clone(), role.clone())
                .await
                .map_err(|it| failed(&it))?;
            archives.insert(upload, archive);
        }
        Ok(archives)
    }

    /// Starts the fetcher for the files of a container. The path of its `sandbox` must contain no links. Blocks for
    /// as long as posix_spawn(3) does.
    ///
    /// The fetcher begins when somebody waits for its end. By then it is in the container's cgroups, so that
    /// the programs that it starts are killed with it.
    pub(crate) fn start(
        &self,
        config: &ContainerConfig,
        sandbox: &Path,
        owner: Option<&Credentials>,
        output: &Output,
        archives: &Archives,
    ) -> Result<Process, FetchError> {
        let info = messages::json::to_json(&self.info(config, sandbox, owner, archives))
            .map_err(|error| FetchError::Encoding(error.to_string()))?;
        let info =
            String::from_utf8(info).map_err(|error| FetchError::Encoding(error.to_string()))?;
        let program = self.launcher_dir.join(FETCHER);
        let spawn = || {
            let child = Command::new(&program)
                .arg("--wait")
                .env_clear()
                .envs(inherited(std::env::vars_os()))
                .env(INFO_VARIABLE, info)
                .envs(self.hadoop_home.iter().map(|home| (HADOOP_HOME, home)))
                .stdin(Stdio::piped())
                .stdout(output.stdout.try_clone()?)
                .stderr(output.stderr.try_clone()?)
                .spawn()?;
            send_data(&child, &config.task_data)?;
            Process::adopt_with_input(child)
        };
        spawn().map_err(|reason| FetchError::Execute { program, reason })
    }

    fn info(
        &self,
        config: &ContainerConfig,
        sandbox: &Path,
        owner: Option<&Credentials>,
        archives: &Archives,
    ) -> FetcherInfo {
        // This path stays valid if the cache evicts the file.
        let path =
            |file: &Arc<File>| format!("/proc/{}/fd/{}", std::process::id(), file.as_raw_fd());
        let item = |uri: &messages::v1::command_info::Uri| Item {
            uri: uri.clone(),
            // The fetcher itself finds out whether there is an entry.
            action: match uri.cache() {
                true => Action::DownloadAndCache as i32,
                false => Action::BypassCache as i32,
            },
            cache_filename: Upload::of_uri(uri)
                .and_then(|it| archives.get(&it))
                .map(path),
        };
        let nanoseconds = i64::try_from(self.stall_timeout.as_nanos()).unwrap_or(i64::MAX);
        FetcherInfo {
            sandbox_directory: sandbox.display().to_string(),
            items: config.command.uris.iter().map(item).collect(),
            user: owner.and(config.user.clone()),
            frameworks_home: self.frameworks_home.clone(),
            stall_timeout: Some(DurationInfo { nanoseconds }),
            cache_directory: self.cache(config, owner).map(|it| it.display().to_string()),
            cache_size: Some(self.cache_bytes),
        }
    }

    /// Returns the cache of a container's user, if the container needs it.
    fn cache(&self, config: &ContainerConfig, owner: Option<&Credentials>) -> Option<PathBuf> {
        if !config
            .command
            .uris
            .iter()
            .any(messages::v1::command_info::Uri::cache)
        {
            return None;
        }
        let (uid, gid) = owner.map_or((geteuid(), getegid()), |owner| {
            (Uid::from_raw(owner.uid), Gid::from_raw(owner.gid))
        });
        let folder = self.cache_dir.join(uid.as_raw().to_string());
        let create = || {
            fs::create_dir_all(&self.cache_dir)?;
            match DirBuilder::new().mode(CACHE_MODE).create(&folder) {
                Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
                created => created?,
            }
            // Also if it exists: an agent may have been killed between these steps.
            lchown(&folder, Some(uid.as_raw()), Some(gid.as_raw()))
        };
        if let Err(error) = create() {
            tracing::warn!(folder = %folder.display(), %error, "cannot create a fetcher cache");
            return None;
        }
        Some(folder)
    }
}

/// Writes a task's data to the fetcher's input, in the background: it may be more than a pipe holds.
fn send_data(fetcher: &Child, data: &[u8]) -> io::Result<()> {
    if let Some(input) = fetcher.stdin.as_ref().filter(|_| !data.is_empty()) {
        let (mut input, data) = (
            File::from(input.as_fd().try_clone_to_owned()?),
            data.to_vec(),
        );
        // This fails only if the fetcher has ended, and its exit status reports that.
        tokio::task::spawn_blocking(move || input.write_all(&data));
    }
    Ok(())
}

/// Returns the variables of the agent that the fetcher inherits, such as proxies and the folder of CA
/// certificates, but not the agent's own settings.
fn inherited(
    variables: impl Iterator<Item = (OsString, OsString)>,
) -> impl Iterator<Item = (OsString, OsString)> {
    variables.filter(|(name, _)| {
        let name = name.as_bytes();
        !name.starts_with(b"MESOS_") && !name.starts_with(b"LIBPROCESS_")
    })
}

/// Returns an error if a fetcher that ended with `status` has failed. The end of `log` contains the reason.
pub(crate) fn outcome(status: Option<ExitStatus>, log: &File) -> Result<(), FetchError> {
    if status.is_some_and(|status| status.success()) {
        return Ok(());
    }
    Err(FetchError::Failed {
        status,
        reason: last_line(log),
    })
}

fn last_line(log: &File) -> String {
    let read = || {
        let length = log.metadata()?.len();
        let mut tail = vec![0; LOG_TAIL_BYTES];
        let read = log.read_at(&mut tail, length.saturating_sub(LOG_TAIL_BYTES as u64))?;
        tail.truncate(read);
        Ok::<_, io::Error>(tail)
    };
    let tail = read().unwrap_or_default();
    let tail = String::from_utf8_lossy(&tail);
    match tail.lines().rfind(|line| !line.trim().is_empty()) {
        Some(line) => line.trim().to_owned(),
        None => "it left no reason in the sandbox's 'stderr'".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_agents_own_settings_stay_with_the_agent() {
        let variables = ["MESOS_MASTER", "LIBPROCESS_IP", "HTTP_PROXY", "PATH"]
            .map(|name| (OsString::from(name), OsString::from("x")));
        let kept: Vec<_> = inherited(variables.into_iter())
            .map(|(name, _)| name)
            .collect();
        assert_eq!(kept, ["HTTP_PROXY", "PATH"]);
    }

    #[test]
    fn the_reason_is_the_last_line_that_says_anything() {
        let mut log = tempfile::tempfile().unwrap();
        assert!(last_line(&log).starts_with("it left no reason in "));
        write!(log, "{}\nthe reason \n\n", "x".repeat(5000)).unwrap();
        assert_eq!(last_line(&log), "the reason");
    }
}
