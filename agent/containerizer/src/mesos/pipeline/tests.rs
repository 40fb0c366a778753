//! Launches that end before their command starts. These need neither root nor the launch helper.

use std::collections::BTreeSet;
use std::future::pending;
use std::path::{Path, PathBuf};
use std::time::Duration;

use rustix::process::Pid;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};

use super::*;
use crate::isolator::{Isolator, IsolatorError, IsolatorFuture};
use crate::isolators::Isolators;
use crate::launcher::{HELPER, Processes};
use crate::{ContainerResources, Containerizer as _, IsolatorOptions, MesosContainerizer, Options};

/// An isolator that stores the name of its last step, and reports each step with the state that it has found.
#[derive(Debug)]
struct Probe {
    name: &'static str,
    /// The step that never ends.
    hangs_in: &'static str,
    fails_in: &'static str,
    steps: UnboundedSender<String>,
}

impl Probe {
    async fn step(&self, step: &str, container: &Container) -> Result<(), IsolatorError> {
        let found: String = container.state(self.name)?;
        container.store_state(self.name, &step)?;
        let report = format!("{} {step} [{found}]", self.name);
        self.steps.send(report).unwrap();
        if step == self.hangs_in {
            pending::<()>().await;
        }
        match step == self.fails_in {
            true => Err(IsolatorError::Invalid(format!("{step} fails"))),
            false => Ok(()),
        }
    }
}

impl Isolator for Probe {
    fn prepare<'a>(&'a self, new: NewContainer<'a>) -> IsolatorFuture<'a, Additions> {
        Box::pin(async move {
            let mut variables = new.launch.environment.iter();
            let sees_first = variables.any(|(name, _)| name == "first");
            assert_eq!(sees_first, self.name == "second");
            self.step("prepare", new.container).await?;
            Ok(Additions {
                environment: vec![(self.name.to_owned(), String::new())],
                ..Additions::default()
            })
        })
    }

    fn isolate<'a>(
        &'a self,
        container: &'a Container,
        _: &'a ContainerResources,
        _: Pid,
        _: &'a [DeviceAccess],
    ) -> IsolatorFuture<'a> {
        Box::pin(self.step("isolate", container))
    }

    fn recover<'a>(&'a self, container: &'a Container) -> IsolatorFuture<'a> {
        Box::pin(self.step("recover", container))
    }

    fn cleanup<'a>(&'a self, container: &'a Container) -> IsolatorFuture<'a> {
        Box::pin(self.step("cleanup", container))
    }
}

fn options(work: &Path) -> Options {
    Options {
        launcher_dir: work.to_owned(),
        runtime_dir: work.join("run"),
        frameworks_home: None,
        hadoop_home: None,
        fetcher_stall_timeout: Duration::ZERO,
        fetcher_cache_dir: PathBuf::new(),
        fetcher_cache_bytes: 0,
        max_log_bytes: 0,
        logrotate: None,
        open_files: (256, 256),
        isolators: IsolatorOptions::default(),
    }
}

/// Returns a containerizer with two probes, of which the second hangs and fails as told, and their reports.
fn agent(
    work: &Path,
    hangs_in: &'static str,
    fails_in: &'static str,
) -> (MesosContainerizer, UnboundedReceiver<String>) {
    let _ = std::os::unix::fs::symlink("/bin/false", work.join(HELPER));
    let (options, (steps, reports)) = (options(work), unbounded_channel());
    let mut isolators = Isolators::open(&options.isolators, None).unwrap();
    for (name, hangs_in, fails_in) in [("first", "", ""), ("second", hangs_in, fails_in)] {
        let probe = Probe {
            name,
            hangs_in,
            fails_in,
            steps: steps.clone(),
        };
        isolators.push(name, Box::new(probe));
    }
    let containerizer = MesosContainerizer::with(options, None, Processes::BySession, isolators);
    (containerizer.unwrap(), reports)
}

fn config(work: &Path) -> ContainerConfig {
    ContainerConfig {
        looks_up_image: false,
        container_id: "c".into(),
        command: v1::CommandInfo {
            value: Some("true".into()),
            ..v1::CommandInfo::default()
        },
        container_info: None,
        directory: work.join("sandbox"),
        rules: Default::default(),
        image_user: None,
        image_settings: None,
        kept_version: Default::default(),
        has_result: false,
        task_data: Vec::new(),
        needs_personal_user: false,
        has_framework_user: false,
        latest_link: None,
        environment: Vec::new(),
        user: None,
        resources: ContainerResources::default(),
    }
}

fn rest(reports: &mut UnboundedReceiver<String>) -> Vec<String> {
    std::iter::from_fn(|| reports.try_recv().ok()).collect()
}

#[tokio::test]
async fn a_stage_that_waits_is_cancelled_and_the_launch_is_undone_in_reverse() {
    for step in ["prepare", "isolate"] {
        let work = tempfile::tempdir().unwrap();
        let (containerizer, mut reports) = agent(work.path(), step, "");
        let launch = containerizer.launch(config(work.path()));
        let hanging = format!("second {step}");
        while !reports.recv().await.unwrap().starts_with(&hanging) {}
        let ended = containerizer.destroy(&"c".into()).await.unwrap();
        assert_eq!(ended, Some(Termination::default()));
        assert!(matches!(launch.await, Err(LaunchError::Destroyed)));
        let undone = ["second", "first"].map(|name| format!("{name} cleanup [{step}]"));
        assert_eq!(rest(&mut reports), undone);
        assert!(!work.path().join("run/c.json").exists());
    }
}

#[tokio::test]
async fn a_container_that_is_refused_leaves_nothing() {
    let work = tempfile::tempdir().unwrap();
    let (containerizer, _reports) = agent(work.path(), "", "");
    let mut config = config(work.path());
    config.user = Some("no-such-user".to_owned());
    let launched = containerizer.launch(config).await;
    assert!(matches!(launched, Err(LaunchError::User(_))));
    assert!(!work.path().join("sandbox").exists() && !work.path().join("run/c.json").exists());
}

#[tokio::test]
async fn the_next_agent_gets_the_states_and_repeats_a_cleanup_that_has_failed() {
    let work = tempfile::tempdir().unwrap();
    let (first, mut reports) = agent(work.path(), "isolate", "cleanup");
    let launch = first.launch(config(work.path()));
    while !reports.recv().await.unwrap().starts_with("second isolate") {}
    first.destroy(&"c".into()).await.unwrap();
    launch.await.unwrap_err();
    assert_eq!(first.counters().destroy_errors, 1);

    let (next, mut reports) = agent(work.path(), "", "");
    next.recover(BTreeSet::new()).await.unwrap();
    let expected = [
        "first recover [cleanup]",
        "second recover [cleanup]",
        "second cleanup [recover]",
        "first cleanup [recover]",
    ];
    assert_eq!(rest(&mut reports), expected);
    assert!(!work.path().join("run/c.json").exists());
}
