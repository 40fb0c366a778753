//! The job in which `mesos exec --new` runs a command, as `docker compose run` does.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use extensions::task::{EXECUTOR_IN_IMAGE, IDLE_ARGUMENT};

use super::{Command, Engine, FileChanges, Job, Kind, Spec, Task, VolumeSource};

/// Time after which its task ends, in case the client has not removed the job.
const TIME_LIMIT: Duration = Duration::from_secs(12 * 3600);

impl Spec {
    /// Returns a job whose task only waits. It has this definition's image, variables, networks and volumes, except for
    /// the volumes of an instance, which no second task can have.
    pub fn one_off(&self) -> Self {
        let mut task = self.as_written().task.clone();
        (task.command, task.kill_grace) = (
            Command::Shell(format!("sleep {}", TIME_LIMIT.as_secs())),
            None,
        );
        task.ports.clear();
        // They are in their volumes already, and a full disk has no room for a copy.
        task.files.retain(|it| it.changes != FileChanges::Kept);
        remove_own_volumes(&mut task);
        if let Some(network) = &mut task.private_network {
            network.aliases.clear();
        }
        if let Some(container) = task.container.as_mut().filter(|it| it.image.is_some()) {
            let pinned = self.task.resolved_image().map(|it| it.image.name.clone());
            container.image = pinned.or(container.image.take());
            (container.engine, container.force_pull) = (Engine::Mesos, false);
            task.command = Command::Program {
                program: EXECUTOR_IN_IMAGE.to_owned(),
                arguments: [EXECUTOR_IN_IMAGE, IDLE_ARGUMENT].map(str::to_owned).into(),
            };
        }
        if task.image_like_docker().is_some() {
            // Its host name would be a second name of the service, and process 1 would ignore the kill.
            (task.image_settings.hostname, task.image_settings.init) = (None, Some(true));
        }
        let job = Job {
            time_limit: Some(TIME_LIMIT),
            is_one_off: true,
            ..Job::default()
        };
        Self {
            task,
            kind: Kind::Job(job),
            notes: BTreeMap::new(),
            concealed: self.concealed.clone(),
        }
    }
}

fn remove_own_volumes(task: &mut Task) {
    let folders: BTreeSet<_> = task.own_volumes().map(|(it, _)| it.path.clone()).collect();
    task.disks.clear();
    task.volumes.retain(|it| match &it.source {
        VolumeSource::Persistent { .. } => false,
        VolumeSource::Host(path) => path
            .split('/')
            .next()
            .is_none_or(|it| !folders.contains(it)),
        _ => true,
    });
}
