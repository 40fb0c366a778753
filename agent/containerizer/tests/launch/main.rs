//! Containers of real processes, through the real launch helper.

#![allow(
    clippy::unwrap_used,
    clippy::indexing_slicing,
    reason = "a test fails by panicking"
)]

mod attacks;
mod ending;
mod fetching;
mod isolators;
mod limits;
mod linux_info;
mod nested;
mod persistent_volumes;
mod recovery;
mod root;
mod starting;
mod tools;
mod users;

use std::fs;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};
use std::os::unix::process::ExitStatusExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use containerizer::{
    ContainerConfig, ContainerResources, Containerizer as _, CreateError, DEFAULT_PATH,
    IsolatorOptions, LaunchError, Launcher, LimitedResource, MesosContainerizer, Options,
};
use messages::v1;
use model::resources::Resources;
use nix::sys::signal::{SigHandler, Signal, signal};
use tempfile::TempDir;

const MEGABYTE: u64 = 1 << 20;

/// Start of the names of temporary folders with helper programs.
const PROGRAMS_PREFIX: &str = "mesos-test-programs";

struct Fixture {
    work: TempDir,
    options: Options,
    containerizer: MesosContainerizer,
}

/// Returns the settings of these isolators.
fn isolators(isolation: &str) -> IsolatorOptions {
    IsolatorOptions {
        isolation: isolation.parse().unwrap(),
        work_dir: PathBuf::new(),
        launcher: None,
        cgroups_hierarchy: "/sys/fs/cgroup".into(),
        cgroups_root: String::new(),
        cgroups_enable_cfs: false,
        cgroups_limit_swap: false,
        cgroups_pids_limit: Some(10),
        revocable_cpu_low_priority: true,
        allowed_devices: None,
        enforce_disk_quota: true,
        disk_watch_interval: Duration::from_millis(10),
        effective_capabilities: None,
        bounding_capabilities: None,
        seccomp_config_dir: PathBuf::new(),
        seccomp_profile_name: None,
        disallow_sharing_agent_pid_namespace: false,
        disallow_sharing_agent_ipc_namespace: false,
        default_shm_bytes: None,
        host_path_creation: Vec::new(),
        networks: containerizer::NetworkOptions::default(),
        gpus: containerizer::Gpus::default(),
        docker_volumes: containerizer::DockerVolumeOptions {
            plugin_dirs: Vec::new(),
            changes_owner: false,
        },
    }
}

/// Returns the folder with the launch helper.
fn launcher_dir() -> PathBuf {
    let helper = tests::process::program("mesos-containerizer");
    helper.parent().unwrap().to_path_buf()
}

/// Returns a folder of helper programs with `script` in the place of the fetcher, run in the sandbox.
fn with_fetcher(script: &str) -> PathBuf {
    const ENTER_SANDBOX: &str = r#"cd "$(echo "$MESOS_FETCHER_INFO" |
            sed 's/.*"sandbox_directory":"\([^"]*\)".*/\1/')""#;
    let bin = TempDir::with_prefix(PROGRAMS_PREFIX).unwrap().keep();
    let source = bin.join("script");
    fs::write(&source, format!("#!/bin/sh\n{ENTER_SANDBOX}\n{script}\n")).unwrap();
    let helper = tests::process::program("mesos-containerizer");
    // If this process wrote a program, another test's fork could inherit the open file, and Linux
    // would refuse to run it.
    for (from, name) in [(helper, "mesos-containerizer"), (source, "mesos-fetcher")] {
        let to = bin.join(name);
        let mut copy = std::process::Command::new("/bin/sh");
        copy.args(["-c", r#"cat "$0" > "$1""#]).arg(from).arg(&to);
        assert!(copy.status().unwrap().success());
        fs::set_permissions(&to, fs::Permissions::from_mode(0o755)).unwrap();
    }
    bin
}

impl Fixture {
    fn new() -> Self {
        Self::isolated("posix/cpu,posix/mem")
    }

    fn isolated(isolation: &str) -> Self {
        Self::with(launcher_dir(), isolators(isolation))
    }

    fn with(launcher_dir: PathBuf, mut isolators: IsolatorOptions) -> Self {
        let work = tempfile::tempdir().unwrap();
        // Tests use the same container IDs.
        let name = work.path().file_name().unwrap().to_string_lossy();
        isolators.cgroups_root = format!("mesos-test{name}");
        isolators.work_dir = work.path().to_owned();
        let options = Options {
            launcher_dir,
            runtime_dir: work.path().join("run"),
            frameworks_home: Some("/frameworks".into()),
            hadoop_home: None,
            fetcher_stall_timeout: Duration::from_secs(60),
            fetcher_cache_dir: work.path().join("fetch"),
            fetcher_cache_bytes: MEGABYTE,
            max_log_bytes: MEGABYTE,
            logrotate: None,
            open_files: (1024, 1024),
            isolators,
        };
        Self {
            containerizer: MesosContainerizer::new(options.clone()).unwrap(),
            work,
            options,
        }
    }

    /// With `script` in the place of the fetcher, run in the sandbox.
    fn fetching_by(script: &str) -> Self {
        Self::with(with_fetcher(script), isolators("posix/cpu,posix/mem"))
    }

    fn path(&self, name: &str) -> PathBuf {
        self.work.path().join(name)
    }

    fn sandbox(&self, id: &str) -> PathBuf {
        self.path("runs").join(id)
    }

    fn config(&self, id: &str, command: &str) -> ContainerConfig {
        ContainerConfig {
            container_id: id.into(),
            command: v1::CommandInfo {
                value: Some(command.into()),
                ..Default::default()
            },
            container_info: None,
            directory: self.sandbox(id),
            rules: Default::default(),
            image_user: None,
            image_settings: None,
            kept_version: Default::default(),
            looks_up_image: false,
            has_result: false,
            task_data: Vec::new(),
            needs_personal_user: false,
            has_framework_user: false,
            latest_link: Some(self.path("runs/latest")),
            environment: Vec::new(),
            user: None,
            resources: resources("cpus:1.5;mem:64;disk:1"),
        }
    }

    /// Returns a container of type MESOS with these further fields, given as JSON.
    fn with_container(
        &self,
        id: &str,
        command: &str,
        mut fields: serde_json::Value,
    ) -> ContainerConfig {
        fields["type"] = "MESOS".into();
        ContainerConfig {
            container_info: Some(messages::json::from_value_strictly(&fields).unwrap()),
            latest_link: None,
            ..self.config(id, command)
        }
    }

    /// Asserts that a launch fails with an error that contains `expected`.
    async fn assert_refused(&self, config: ContainerConfig, expected: &str) {
        let error = self.containerizer.launch(config).await.unwrap_err();
        assert!(error.to_string().contains(expected), "{expected}: {error}");
    }

    /// Runs a container to its end; its exit code and its output.
    async fn run(&self, config: ContainerConfig) -> (Option<i32>, String) {
        let id = config.container_id.clone();
        let stdout = config.directory.join("stdout");
        self.containerizer.launch(config).await.unwrap();
        let termination = self.containerizer.wait(&id).await.unwrap();
        (
            termination.status.unwrap().code(),
            fs::read_to_string(stdout).unwrap(),
        )
    }

    fn fifo(&self, name: &str) -> PathBuf {
        let path = self.path(name);
        assert!(
            Command::new("mkfifo")
                .arg(&path)
                .status()
                .unwrap()
                .success()
        );
        path
    }
}

impl Drop for Fixture {
    /// Removes the test's cgroup, and the folder of [`with_fetcher`].
    fn drop(&mut self) {
        let programs = &self.options.launcher_dir;
        let name = programs.file_name().unwrap_or_default().to_string_lossy();
        if name.starts_with(PROGRAMS_PREFIX) {
            let _ = fs::remove_dir_all(programs);
        }
        let root = &self.options.isolators.cgroups_root;
        let controllers = fs::read_dir("/sys/fs/cgroup").into_iter().flatten();
        for controller in controllers.flatten() {
            let _ = fs::remove_dir(controller.path().join(root));
        }
        let _ = fs::remove_dir(Path::new("/sys/fs/cgroup").join(root));
    }
}

fn is_root() -> bool {
    nix::unistd::Uid::effective().is_root()
}

/// Parses resources such as `cpus:1;mem:64`.
fn resources(text: &str) -> ContainerResources {
    Resources::parse(text, &model::Role::any()).unwrap().into()
}

/// Waits until a writer of the pipe has come, and then until the last one is gone.
async fn until_closed(fifo: PathBuf) -> String {
    tokio::task::spawn_blocking(move || fs::read_to_string(fifo).unwrap())
        .await
        .unwrap()
}
