//! Execution of the effects that guard the disk reserve.

use std::sync::Arc;

use agent_core::results::SandboxId;
use agent_core::{DiskAmount, Footprint, Input};
use containerizer::FolderSize;
use model::ids::ContainerId;
use runtime::Context;
use tracing::warn;

use crate::actor::Agent;

impl Agent {
    pub(crate) fn check_space(&self, ballast_bytes: u64, context: &mut Context<'_, Self>) {
        let (disk, work_dir) = (Arc::clone(&self.ports.disk), self.work_dir.clone());
        let checking = async move {
            if let Err(error) = disk.resize_ballast(&work_dir, ballast_bytes).await {
                warn!("cannot set disk space aside for the cluster's state: {error}");
            }
            disk.space(&work_dir).await
        };
        context.run_as("check free space", checking, |agent, space, context| {
            agent.input(Input::DiskSpace(space), context);
        });
    }

    pub(crate) fn measure_containers(&self, ids: &[ContainerId], context: &mut Context<'_, Self>) {
        let (disk, work_dir) = (Arc::clone(&self.ports.disk), self.work_dir.clone());
        let walking = self.ports.containerizer.footprints(ids, &work_dir);
        let measuring = async move {
            let footprints = walking.await.into_iter().map(|(id, it)| {
                let [sandbox, volumes, without_size, repeated] =
                    [it.sandbox, it.volumes, it.without_size, it.repeated].map(amount);
                (
                    id,
                    Footprint {
                        sandbox,
                        volumes,
                        without_size,
                        repeated,
                    },
                )
            });
            Input::ContainersMeasured {
                footprints: footprints.collect(),
                space: disk.space(&work_dir).await,
            }
        };
        context.run_as("measure containers", measuring, Self::input);
    }

    pub(crate) fn measure_results(
        &self,
        sandboxes: Vec<Arc<SandboxId>>,
        context: &mut Context<'_, Self>,
    ) {
        let (disk, work_dir) = (Arc::clone(&self.ports.disk), self.work_dir.clone());
        let walking = disk.sizes(sandboxes.iter().map(|it| it.path(&work_dir)).collect());
        let measuring = async move {
            let sizes = walking.await.unwrap_or_default();
            Input::ResultsMeasured {
                sizes: sandboxes.into_iter().zip(sizes).collect(),
                space: disk.space(&work_dir).await,
            }
        };
        context.run_as("measure results", measuring, Self::input);
    }

    pub(crate) fn discard_files(&self, id: &ContainerId) {
        if let Some(provisioner) = self.ports.containerizer.provisioner() {
            provisioner.discard_files(id);
        }
    }

    pub(crate) fn prune_images(&self, context: &mut Context<'_, Self>) {
        let containerizer = Arc::clone(&self.ports.containerizer);
        let pruning = async move {
            if let Some(provisioner) = containerizer.provisioner()
                && let Err(error) = provisioner.make_room().await
            {
                warn!("cannot remove unused images: {error}");
            }
            Input::ImagesPruned
        };
        context.run_as("prune images", pruning, Self::input);
    }
}

pub(crate) const fn amount(FolderSize { bytes, inodes }: FolderSize) -> DiskAmount {
    DiskAmount { bytes, inodes }
}
