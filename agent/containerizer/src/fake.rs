//! A containerizer without processes, for tests and simulations.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fmt;
use std::fs::File;
use std::os::unix::process::ExitStatusExt as _;
use std::process::ExitStatus;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use extensions::images::{FilesId, Outcome, Resolve};
use messages::v1;
use model::ids::ContainerId;
use tokio::sync::Notify;
use tokio::sync::futures::OwnedNotified;

use crate::containerizer::{
    Answer, ContainerConfig, Containerizer, Counters, DestroyError, LaunchError, Launched,
    Limitation, RecoverError, ReportProgress, Termination, UsageError, Usages,
};
use crate::isolator::IsolatorError;
use crate::remove_tree::RemoveError;
use crate::resources::ContainerResources;
use crate::session::{Session, WindowSize};

/// Callback for changes of containers. Called in the order in which they occur.
pub type Observer = Box<dyn Fn(&FakeContainerizer, &ContainerEvent) + Send + Sync>;

/// The images and the lasting files of a simulated machine.
pub trait FakeImages: Send + Sync {
    /// Does the work of [`Containerizer::resolve_image`].
    fn resolve(&self, request: Resolve) -> Answer<Outcome>;

    /// Does the work of [`Containerizer::release_files`].
    fn release(&self, ids: BTreeSet<FilesId>);
}

/// A change of a fake container.
#[derive(Debug, Clone, PartialEq)]
pub enum ContainerEvent {
    /// It was launched, and runs.
    Launched(Box<ContainerConfig>),
    /// Its resources have changed.
    Updated(ContainerId, ContainerResources),
    /// It was destroyed.
    Destroyed(ContainerId),
}

/// A containerizer without processes. Containers run until they are destroyed, or until
/// [`exit`](Self::exit) is called for them. Clones share them, so they can outlive an agent.
#[derive(Clone, Default)]
pub struct FakeContainerizer {
    state: Arc<Mutex<State>>,
    changed: Arc<Notify>,
    observer: Option<Arc<Observer>>,
    images: Option<Arc<dyn FakeImages>>,
}

#[derive(Debug, Default)]
struct State {
    launches: u64,
    failures: VecDeque<String>,
    held: bool,
    running: BTreeMap<ContainerId, ContainerConfig>,
    launching: BTreeSet<ContainerId>,
    ended: BTreeMap<ContainerId, Termination>,
    events: Vec<ContainerEvent>,
    usages: Usages,
}

impl fmt::Debug for FakeContainerizer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("FakeContainerizer")
            .field("state", &self.state)
            .finish_non_exhaustive()
    }
}

impl FakeContainerizer {
    /// Creates a containerizer with a callback. Simulations start and stop their executors in it.
    pub fn observed(
        observer: impl Fn(&FakeContainerizer, &ContainerEvent) + Send + Sync + 'static,
    ) -> Self {
        FakeContainerizer {
            observer: Some(Arc::new(Box::new(observer))),
            ..Self::default()
        }
    }

    /// Gives it a store of images.
    #[must_use]
    pub fn with_images(mut self, images: Arc<dyn FakeImages>) -> Self {
        self.images = Some(images);
        self
    }

    /// Lets the next launch fail with this error. Several calls let as many launches fail.
    pub fn fail_next_launch(&self, text: &str) {
        self.state().failures.push_back(text.to_owned());
    }

    /// Holds launches until called with `false`.
    pub fn hold_launches(&self, hold: bool) {
        self.state().held = hold;
        self.change();
    }

    /// Ends a container as if its first process had exited. Returns whether it ran.
    pub fn exit(&self, container: &ContainerId, status: ExitStatus) -> bool {
        let ran = {
            let mut state = self.state();
            let ran = state.running.remove(container).is_some();
            if ran {
                state.ended.insert(
                    container.clone(),
                    Termination {
                        status: Some(status),
                        limitation: None,
                    },
                );
            }
            ran
        };
        self.change();
        ran
    }

    /// Sets the measurements of a container.
    pub fn set_usage(&self, container: &ContainerId, usage: v1::ResourceStatistics) {
        self.state().usages.insert(container.clone(), usage);
    }

    /// Returns the running containers.
    pub fn running(&self) -> Vec<ContainerConfig> {
        self.state().running.values().cloned().collect()
    }

    /// Returns all events.
    pub fn events(&self) -> Vec<ContainerEvent> {
        self.state().events.clone()
    }

    /// Waits until there are `count` events, and returns all.
    pub async fn wait_for_events(&self, count: usize) -> Vec<ContainerEvent> {
        loop {
            let change = self.next_change();
            let events = self.events();
            if events.len() >= count {
                return events;
            }
            change.await;
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn change(&self) {
        self.changed.notify_waiters();
    }

    /// Waits for the next change. Callers are woken in the order of their calls, so that simulations are
    /// deterministic.
    fn next_change(&self) -> OwnedNotified {
        Arc::clone(&self.changed).notified_owned()
    }

    fn note(&self, event: ContainerEvent) {
        self.state().events.push(event.clone());
        if let Some(observer) = &self.observer {
            observer(self, &event);
        }
        self.change();
    }

    /// Completes a launch, unless launches are held.
    fn complete(&self, config: &ContainerConfig) -> Option<Result<Launched, LaunchError>> {
        let id = &config.container_id;
        let mut state = self.state();
        if !state.launching.contains(id) {
            return Some(Err(LaunchError::Destroyed));
        }
        if state.held {
            return None;
        }
        state.launching.remove(id);
        if let Some(text) = state.failures.pop_front() {
            state.ended.insert(id.clone(), Termination::default());
            return Some(Err(LaunchError::Start(text)));
        }
        state.launches += 1;
        let pid = i32::try_from(state.launches).unwrap_or(i32::MAX);
        state.running.insert(id.clone(), config.clone());
        Some(Ok(Launched { pid }))
    }
}

impl Containerizer for FakeContainerizer {
    fn recover(
        &self,
        known: BTreeSet<ContainerId>,
    ) -> Answer<Result<BTreeSet<ContainerId>, RecoverError>> {
        let orphans: Vec<_> = {
            let mut state = self.state();
            state.launching.clear();
            let running = state.running.keys();
            running.filter(|id| !known.contains(*id)).cloned().collect()
        };
        for id in orphans {
            drop(self.destroy(&id));
        }
        let running = self.state().running.keys().cloned().collect();
        Box::pin(async { Ok(running) })
    }

    fn resolve_image(&self, request: Resolve, _: ReportProgress) -> Answer<Outcome> {
        match &self.images {
            Some(images) => images.resolve(request),
            None => Box::pin(async { Outcome::NoStore }),
        }
    }

    fn release_files(&self, ids: BTreeSet<FilesId>) -> Answer<bool> {
        if let Some(images) = &self.images {
            images.release(ids);
        }
        Box::pin(async { true })
    }

    fn launch(&self, config: ContainerConfig) -> Answer<Result<Launched, LaunchError>> {
        let id = config.container_id.clone();
        {
            let mut state = self.state();
            if state.running.contains_key(&id)
                || state.ended.contains_key(&id)
                || !state.launching.insert(id.clone())
            {
                return Box::pin(async { Err(LaunchError::Exists(id)) });
            }
        }
        let fake = self.clone();
        Box::pin(async move {
            loop {
                let change = fake.next_change();
                if let Some(answer) = fake.complete(&config) {
                    match &answer {
                        Ok(_) => fake.note(ContainerEvent::Launched(Box::new(config))),
                        Err(_) => fake.change(),
                    }
                    return answer;
                }
                change.await;
            }
        })
    }

    fn wait(&self, container: &ContainerId) -> Answer<Option<Termination>> {
        let (fake, id) = (self.clone(), container.clone());
        Box::pin(async move {
            loop {
                let change = fake.next_change();
                {
                    let state = fake.state();
                    if let Some(termination) = state.ended.get(&id) {
                        return Some(termination.clone());
                    }
                    if !state.running.contains_key(&id) && !state.launching.contains(&id) {
                        return None;
                    }
                }
                change.await;
            }
        })
    }

    fn destroy(
        &self,
        container: &ContainerId,
    ) -> Answer<Result<Option<Termination>, DestroyError>> {
        const SIGKILL: i32 = 9;
        let (termination, destroyed) = {
            let mut state = self.state();
            let killed = Termination {
                status: Some(ExitStatus::from_raw(SIGKILL)),
                limitation: None,
            };
            let ended = if state.running.remove(container).is_some() {
                Some(killed)
            } else if state.launching.remove(container) {
                Some(Termination::default())
            } else {
                None
            };
            let is_destroyed = ended.is_some();
            if let Some(termination) = ended {
                state.ended.insert(container.clone(), termination);
            }
            (state.ended.get(container).cloned(), is_destroyed)
        };
        if destroyed {
            self.note(ContainerEvent::Destroyed(container.clone()));
        }
        Box::pin(async move { Ok(termination) })
    }

    fn update(
        &self,
        container: &ContainerId,
        resources: ContainerResources,
    ) -> Answer<Result<(), IsolatorError>> {
        let updated = match self.state().running.get_mut(container) {
            Some(config) => {
                config.resources = resources.clone();
                true
            }
            None => false,
        };
        if updated {
            self.note(ContainerEvent::Updated(container.clone(), resources));
        }
        Box::pin(async { Ok(()) })
    }

    fn limitation(&self, _: &ContainerId) -> Option<Limitation> {
        None
    }

    fn usage(&self, containers: &[ContainerId]) -> Answer<Result<Usages, UsageError>> {
        let state = self.state();
        let usage = |id: &ContainerId| Some((id.clone(), state.usages.get(id)?.clone()));
        let usages = containers
            .iter()
            .filter(|id| state.running.contains_key(*id))
            .filter_map(usage)
            .collect();
        Box::pin(async move { Ok(usages) })
    }

    fn open_session(
        &self,
        _config: ContainerConfig,
        _terminal: Option<WindowSize>,
    ) -> Answer<Result<Session, LaunchError>> {
        let error = LaunchError::Unsupported("there are no processes".to_owned());
        Box::pin(async { Err(error) })
    }

    fn limit_memory(&self, _container: &ContainerId, _bytes: u64) -> Answer<Result<(), String>> {
        Box::pin(async { Ok(()) })
    }

    fn signal(&self, _container: &ContainerId, _signal: i32) -> bool {
        false
    }

    fn remove_sandbox(&self, _container: &ContainerId) -> Answer<Result<(), RemoveError>> {
        Box::pin(async { Ok(()) })
    }

    fn runs(&self, _container: &ContainerId) -> bool {
        false
    }

    fn logs(&self, _container: &ContainerId) -> Answer<Option<[Option<File>; 2]>> {
        Box::pin(async { None })
    }

    fn status(&self, container: &ContainerId) -> Option<v1::ContainerStatus> {
        self.state()
            .running
            .contains_key(container)
            .then(|| v1::ContainerStatus {
                container_id: Some(container.to_proto()),
                ..v1::ContainerStatus::default()
            })
    }

    fn counters(&self) -> Counters {
        Counters::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn config(id: &str) -> ContainerConfig {
        ContainerConfig {
            container_id: id.into(),
            command: v1::CommandInfo::default(),
            container_info: None,
            directory: "/sandbox".into(),
            rules: Default::default(),
            image_user: None,
            image_settings: None,
            kept_version: Default::default(),
            looks_up_image: false,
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

    #[tokio::test]
    async fn containers_live_until_they_are_told_to_end() {
        let fake = FakeContainerizer::default();
        let id = ContainerId::from("a");
        fake.launch(config("a")).await.unwrap();
        assert!(matches!(
            fake.launch(config("a")).await,
            Err(LaunchError::Exists(_))
        ));
        let end = tokio::spawn(fake.wait(&id));
        assert!(fake.exit(&id, ExitStatus::from_raw(256)));
        let termination = end.await.unwrap().unwrap();
        assert_eq!(termination.status.and_then(|status| status.code()), Some(1));
        assert!(!fake.exit(&id, ExitStatus::from_raw(0)));
        assert_eq!(fake.wait(&"b".into()).await, None);
    }

    #[tokio::test]
    async fn containers_outlive_the_agent_if_the_next_one_knows_them() {
        let fake = FakeContainerizer::default();
        for id in ["a", "b"] {
            fake.launch(config(id)).await.unwrap();
        }
        let known = BTreeSet::from(["a".into(), "c".into()]);
        assert_eq!(fake.recover(known).await.unwrap(), ["a".into()].into());
        assert_eq!(fake.running(), [config("a")]);
    }

    #[tokio::test]
    async fn a_launch_can_be_held_and_destroyed() {
        let fake = FakeContainerizer::default();
        fake.hold_launches(true);
        let launch = tokio::spawn(fake.launch(config("a")));
        fake.destroy(&"a".into()).await.unwrap();
        assert!(matches!(launch.await.unwrap(), Err(LaunchError::Destroyed)));
        assert_eq!(
            fake.wait_for_events(1).await,
            [ContainerEvent::Destroyed("a".into())]
        );
    }

    #[tokio::test]
    async fn failures_go_to_the_next_launches() {
        let fake = FakeContainerizer::default();
        fake.fail_next_launch("no");
        assert_eq!(
            fake.launch(config("a")).await.unwrap_err().to_string(),
            "no"
        );
        assert!(fake.launch(config("b")).await.is_ok());
        assert_eq!(fake.running(), [config("b")]);
    }

    #[tokio::test]
    async fn the_observer_hears_of_everything_in_order() {
        let (sender, heard) = std::sync::mpsc::channel();
        let fake = FakeContainerizer::observed(move |_, event| {
            sender.send(event.clone()).unwrap();
        });
        fake.launch(config("a")).await.unwrap();
        fake.update(&"a".into(), ContainerResources::default())
            .await
            .unwrap();
        fake.destroy(&"a".into()).await.unwrap();
        fake.destroy(&"a".into()).await.unwrap();
        assert_eq!(heard.try_iter().collect::<Vec<_>>(), fake.events());
        assert_eq!(fake.events().len(), 3);
    }
}
