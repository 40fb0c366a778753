//! Persistent volumes at `/files/`. A volume is readable at its path in a sandbox while the executor
//! has it. It must be attached there, because `/files/` follows no link out of a sandbox.

use std::collections::BTreeMap;
use std::path::{Component, Path, PathBuf};

use messages::v1;
use model::ids::{ExecutorId, FrameworkId};
use model::resources::Resource;

use crate::agent::Agent;
use crate::effect::Effect;
use crate::operation;
use crate::state::{Executor, ExecutorPhase};
use crate::turn::Turn;

/// The folders of volumes, by their paths in a sandbox.
pub(crate) type VolumeFiles = BTreeMap<PathBuf, PathBuf>;

impl Agent {
    /// Attaches the volumes that an executor has got, and detaches those that it no longer has.
    pub(crate) fn attach_volumes(
        &mut self,
        turn: &mut Turn<'_, '_>,
        framework_id: &FrameworkId,
        executor_id: &ExecutorId,
    ) {
        let Some(framework) = self.state.frameworks.get(framework_id) else {
            return;
        };
        let Some(executor) = framework.executors.get(executor_id) else {
            return;
        };
        let old = self.volume_files.remove(&executor.container_id);
        let (old, new) = (
            old.unwrap_or_default(),
            files(&self.config.work_dir, executor),
        );
        if old != new {
            let owner = executor.owner(&framework.info.user);
            for sandbox in self.sandbox_names(executor) {
                let name = |path: &Path| format!("{sandbox}/{}", path.display());
                for path in old.keys().filter(|path| !new.contains_key(*path)) {
                    let virtual_path = name(path);
                    turn.push(Effect::DetachFile { virtual_path });
                }
                for (path, folder) in new.iter().filter(|(it, to)| old.get(*it) != Some(to)) {
                    turn.push(Effect::AttachFile {
                        path: folder.clone(),
                        virtual_path: name(path),
                        user: Some(owner.user.to_owned()),
                        role: owner.role.map(str::to_owned),
                    });
                }
            }
        }
        if !new.is_empty() {
            self.volume_files.insert(executor.container_id.clone(), new);
        }
    }
}

/// Returns the volumes of an executor and of its tasks.
fn files(work_dir: &Path, executor: &Executor) -> VolumeFiles {
    let has_volumes = operation::volumes(&executor.allocated).next().is_some();
    if !has_volumes || executor.phase == ExecutorPhase::Terminated {
        return VolumeFiles::new();
    }
    let own = volumes(work_dir, &executor.info.resources);
    let mut files = own.clone();
    let queued = executor.queued_tasks();
    let queued = queued.map(|it| (&it.task_id, &it.resources, &it.container));
    let launched = executor.launched.values();
    let launched = launched.map(|it| (&it.task_id, &it.resources, &it.container));
    for (task, resources, container) in queued.chain(launched) {
        let of_task = volumes(work_dir, resources);
        files.extend(of_task.clone());
        // Each task of a group has a folder of its own in the sandbox.
        if executor.info.r#type() == v1::executor_info::Type::Default {
            let mounts = container.iter().flat_map(|it| &it.volumes);
            let shared = mounts.filter_map(|mount| shared_by_executor(&own, mount));
            let folder = Path::new("tasks").join(&task.value);
            let all = of_task.into_iter().chain(shared);
            files.extend(all.map(|(path, volume)| (folder.join(path), volume)));
        }
    }
    files
}

fn volumes(work_dir: &Path, resources: &[v1::Resource]) -> VolumeFiles {
    let volume = |proto| {
        let volume = Resource::from_proto(proto).ok()?;
        let path = in_sandbox(operation::container_path(&volume))?;
        Some((path, volume.volume_path(work_dir)?))
    };
    resources.iter().filter_map(volume).collect()
}

/// Returns the path and the folder of a task's mount, if that shows a volume of its executor.
fn shared_by_executor(own: &VolumeFiles, mount: &v1::Volume) -> Option<(PathBuf, PathBuf)> {
    let source = mount.source.as_ref()?.sandbox_path.as_ref()?;
    let is_parent = source.r#type() == v1::volume::source::sandbox_path::Type::Parent;
    let folder = own.get(&in_sandbox(&source.path)?).filter(|_| is_parent)?;
    Some((in_sandbox(&mount.container_path)?, folder.clone()))
}

/// Returns a path in its plain form, or `None` if it is not below the sandbox.
fn in_sandbox(path: &str) -> Option<PathBuf> {
    let parts = Path::new(path).components();
    let plain: PathBuf = parts.filter(|part| *part != Component::CurDir).collect();
    let is_below = plain
        .components()
        .all(|part| matches!(part, Component::Normal(_)));
    (is_below && !plain.as_os_str().is_empty()).then_some(plain)
}
