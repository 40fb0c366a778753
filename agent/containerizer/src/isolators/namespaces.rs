//! `namespaces/pid` and `namespaces/ipc`.

mod ipc_objects;

use std::collections::BTreeMap;
use std::future::ready;
use std::sync::{Mutex, MutexGuard, PoisonError};

use launch::Namespaces;
use messages::v1::ContainerInfo;
use messages::v1::linux_info::IpcMode;
use model::ids::ContainerId;

use self::ipc_objects::IpcObjects;
use super::IsolatorOptions;
use crate::container::{Container, Kind};
use crate::isolator::{
    Additions, Isolator, IsolatorError, IsolatorFuture, NewContainer, linux_info,
};

fn invalid<'a>(text: &str) -> IsolatorFuture<'a, Additions> {
    Box::pin(ready(Err(IsolatorError::Invalid(text.to_owned()))))
}

fn create<'a>(namespaces: Namespaces) -> IsolatorFuture<'a, Additions> {
    Box::pin(ready(Ok(Additions {
        namespaces,
        ..Additions::default()
    })))
}

/// `namespaces/pid`: a container sees only its own processes.
#[derive(Debug)]
pub(super) struct Pid {
    allows_sharing: bool,
}

impl Pid {
    pub(super) const fn new(options: &IsolatorOptions) -> Self {
        Self {
            allows_sharing: !options.disallow_sharing_agent_pid_namespace,
        }
    }
}

impl Isolator for Pid {
    fn prepare<'a>(&'a self, new: NewContainer<'a>) -> IsolatorFuture<'a, Additions> {
        let shares = linux_info(new.config).and_then(|linux| linux.share_pid_namespace);
        match (shares, new.container.kind) {
            (Some(false), Kind::Session) => invalid(
                "a session shares the PID namespace of its parent; remove linux_info.share_pid_namespace",
            ),
            (_, Kind::Session) => create(Namespaces::default()),
            (Some(true), Kind::Plain) if !self.allows_sharing => invalid(
                "linux_info.share_pid_namespace is not allowed on an agent with \
                 --disallow_sharing_agent_pid_namespace",
            ),
            _ => create(Namespaces {
                pid: shares != Some(true),
                ..Namespaces::default()
            }),
        }
    }
}

/// `namespaces/ipc`: a container has its own shared memory, semaphores and message queues.
#[derive(Debug)]
pub(super) struct Ipc {
    allows_sharing: bool,
    default_shm_bytes: Option<u64>,
    /// The objects of each shared executor's container, from the end of its first task on.
    objects: Mutex<BTreeMap<ContainerId, Option<IpcObjects>>>,
}

impl Ipc {
    pub(super) const fn new(options: &IsolatorOptions) -> Self {
        Self {
            allows_sharing: !options.disallow_sharing_agent_ipc_namespace,
            default_shm_bytes: options.default_shm_bytes,
            objects: Mutex::new(BTreeMap::new()),
        }
    }

    fn objects(&self) -> MutexGuard<'_, BTreeMap<ContainerId, Option<IpcObjects>>> {
        self.objects.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Returns whether a container asks for shared memory of its own.
pub(super) fn requests_own_ipc(info: &ContainerInfo) -> bool {
    let linux = info.linux_info.as_ref();
    linux.is_some_and(|it| it.ipc_mode() == IpcMode::Private || it.shm_size.is_some())
}

impl Isolator for Ipc {
    fn prepare<'a>(&'a self, new: NewContainer<'a>) -> IsolatorFuture<'a, Additions> {
        let linux = linux_info(new.config);
        let mode = linux.and_then(|linux| linux.ipc_mode.map(|_| linux.ipc_mode()));
        let megabytes = linux.and_then(|linux| linux.shm_size);
        if megabytes.is_some() && mode != Some(IpcMode::Private) {
            return invalid("linux_info.shm_size needs the ipc_mode PRIVATE");
        }
        match mode {
            None if new.container.kind != Kind::Plain => create(Namespaces::default()),
            Some(IpcMode::Private) if new.container.kind == Kind::Session => invalid(
                "a session shares the IPC namespace of its parent; remove linux_info.ipc_mode",
            ),
            None | Some(IpcMode::Private) => {
                let bytes = megabytes.map(|megabytes| u64::from(megabytes) << 20);
                create(Namespaces {
                    ipc: true,
                    shm_bytes: bytes.or(self.default_shm_bytes),
                    ..Namespaces::default()
                })
            }
            Some(IpcMode::ShareParent)
                if self.allows_sharing || new.container.kind != Kind::Plain =>
            {
                create(Namespaces::default())
            }
            Some(IpcMode::ShareParent) => invalid(
                "linux_info.ipc_mode SHARE_PARENT is not allowed on an agent with \
                 --disallow_sharing_agent_ipc_namespace",
            ),
            Some(IpcMode::Unknown) => {
                invalid("linux_info.ipc_mode must be PRIVATE or SHARE_PARENT")
            }
        }
    }

    fn is_vacant(&self, container: &Container) -> bool {
        let mut all = self.objects();
        // Checked with the lock held, so that no entry appears after the cleanup.
        let Some(executor) = container.executor.get().filter(|_| container.is_running()) else {
            return false;
        };
        let open = || IpcObjects::open(executor.pid).ok();
        let objects = all.entry(container.id.clone()).or_insert_with(open);
        objects.as_ref().is_some_and(IpcObjects::is_empty)
    }

    fn cleanup<'a>(&'a self, container: &'a Container) -> IsolatorFuture<'a> {
        self.objects().remove(&container.id);
        Box::pin(ready(Ok(())))
    }
}
