//! The provisioner, which gives containers the files of their images.
//!
//! The crate `images` pulls and stores the layers. Each container gets a folder in `<work_dir>/image-roots` for its
//! changes to them, or for its copy. The launch helper does the mounting, in the container's own namespace. So the
//! end of a container only has to remove that folder. Changes that outlive their task are in [`lasting`].

mod backend;
pub(crate) mod command;
pub(crate) mod lasting;
mod resolve;
mod socket;
pub(crate) mod stop_signal;
pub(crate) mod user;

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use extensions::images::FilesId;
use images::{Image, Lease, Progress, Pruned, Pull, Statistics, Store};
use launch::{Credentials, ImageFiles};
use messages::v1::{self, image};
use model::ids::ContainerId;
use rustix::process::geteuid;
use serde::{Deserialize, Serialize};

use crate::container::Container;
use crate::records::RecordError;
use crate::remove_tree::{RemoveError, remove_tree};

use self::lasting::{Claim, LastingFiles};
pub use backend::{Backend, BackendError};

/// Folder in the work directory with a folder for each container that has images.
const FOLDER: &str = "image-roots";
/// Mode of that folder. Images contain setuid programs and device files, which the host's users must not reach.
const PRIVATE_MODE: u32 = 0o700;
/// Mode of a container's root folder.
const ROOT_MODE: u32 = 0o755;

/// The settings for images in containers of the type `MESOS`.
#[derive(Clone)]
pub struct ImageOptions {
    /// Settings of the store.
    pub store: images::Options,
    /// `--image_provisioner_backend`. `None` selects the best that this machine has.
    pub backend: Option<Backend>,
    /// `--sandbox_directory`: the path of the sandbox in an image.
    pub sandbox_directory: PathBuf,
    /// `--docker_ignore_runtime`: take only the files of images, and none of their settings.
    pub ignores_runtime: bool,
    /// `--domain_socket_location`, if the agent has such a socket.
    pub domain_socket: Option<PathBuf>,
}

// The store's settings contain passwords.
impl std::fmt::Debug for ImageOptions {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let mut options = f.debug_struct("ImageOptions");
        options.field("store", &self.store.folder);
        options.finish_non_exhaustive()
    }
}

/// The reason why an image can't be used.
#[derive(Debug, thiserror::Error)]
pub enum ImageError {
    /// The agent has no image provider.
    #[error(
        "images in containers of the type MESOS need an agent that runs as root with --image_providers=docker"
    )]
    NoProvider,
    /// The agent has not recovered its containers yet.
    #[error("the agent is still recovering its containers; try again")]
    Recovering,
    /// The image is not one of Docker.
    #[error("appc images are not supported; use an image of the type DOCKER")]
    Appc,
    /// The request or the image can't be honoured.
    #[error("{0}")]
    Invalid(String),
    /// The image can't be pulled or copied.
    #[error(transparent)]
    Store(#[from] images::Error),
    /// A file can't be used.
    #[error("cannot {action} '{}': {reason}", path.display())]
    File {
        /// The failed action.
        action: &'static str,
        /// The file.
        path: PathBuf,
        /// The cause.
        reason: io::Error,
    },
    /// The container's images can't be recorded.
    #[error(transparent)]
    Record(#[from] RecordError),
}

pub(crate) fn failed(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> ImageError {
    let path = path.to_owned();
    move |reason| ImageError::File {
        action,
        path,
        reason,
    }
}

/// The part of a container's record that is about images.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct ImageRecord {
    /// The images of its volumes and then that of its root. Their layers must stay.
    pub(crate) used: Vec<Image>,
    /// The folders with its changes to them, which count as its disk space.
    pub(crate) changes: Vec<PathBuf>,
    /// The name of the folder in which its changes outlive it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) lasting: Option<String>,
    /// Set if it runs in an image, which may be that of its parent.
    pub(crate) inside: Option<Inside>,
}

/// The surroundings of a container that runs in an image. Nested containers without an image of their own share them.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Inside {
    /// Path of the sandbox in the image.
    pub(crate) sandbox: PathBuf,
    /// The image's working directory.
    pub(crate) folder: Option<PathBuf>,
    /// The image's user, if the container runs as that one.
    pub(crate) user: Option<Credentials>,
    /// The name of that user in the task's command, if the task has chosen it.
    #[serde(default)]
    pub(crate) user_name: Option<String>,
    /// Whether `user` may have more rights than the task's own user, and is safe only because it is confined.
    /// `user_name` then names the task's own user.
    #[serde(default)]
    pub(crate) relies_on_confinement: bool,
    /// The image's variables.
    pub(crate) environment: Vec<(String, String)>,
}

/// An image that is ready to be mounted.
pub(crate) struct Provisioned {
    pub(crate) lease: Lease,
    pub(crate) files: ImageFiles,
    /// An empty folder.
    pub(crate) mount_point: PathBuf,
}

/// The numbers of a provisioner for the agent's metrics.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ImageCounters {
    /// Those of the store.
    pub store: Statistics,
    /// Containers whose files could not be removed.
    pub remove_errors: u64,
    /// Folders with changes that outlive their tasks.
    pub lasting_files: u64,
}

/// Gives containers the files of their images, and removes them again.
#[derive(Debug)]
pub struct Provisioner {
    /// The folder with those of the containers.
    folder: PathBuf,
    lasting: LastingFiles,
    /// `None` without `--image_providers`. The files of an earlier agent's containers are still removed then.
    provider: Option<Provider>,
    leases: Mutex<BTreeMap<ContainerId, Vec<Lease>>>,
    /// Whether the containers of earlier agents have their leases.
    is_recovered: AtomicBool,
    remove_errors: AtomicU64,
}

/// The source of images, with its settings.
#[derive(Debug)]
pub(crate) struct Provider {
    pub(crate) options: ImageOptions,
    store: Store,
    backend: Backend,
}

impl Provider {
    /// Returns a folder with only the agent's domain socket in it, and the socket's name there.
    pub(crate) fn shared_socket(&self) -> Option<(PathBuf, &'static str)> {
        let folder = socket::folder(self.options.domain_socket.as_ref()?);
        folder.is_dir().then_some((folder, socket::NAME))
    }
}

impl Provisioner {
    /// Opens the store, and selects the backend. Blocks.
    pub(crate) fn open(work_dir: &Path, options: Option<ImageOptions>) -> Result<Self, ImageError> {
        let mut provisioner = Self {
            folder: work_dir.join(FOLDER),
            lasting: LastingFiles::new(work_dir.join(lasting::FOLDER)),
            provider: None,
            leases: Mutex::default(),
            is_recovered: AtomicBool::new(false),
            remove_errors: AtomicU64::new(0),
        };
        let Some(options) = options else {
            return Ok(provisioner);
        };
        if !geteuid().is_root() {
            tracing::warn!("tasks with images will fail: --image_providers needs root");
            return Ok(provisioner);
        }
        provisioner.folder = create_folder(&provisioner.folder, PRIVATE_MODE)?;
        let store = Store::open(options.store.clone())?;
        provisioner.lasting = LastingFiles::read(
            create_folder(&work_dir.join(lasting::FOLDER), PRIVATE_MODE)?,
            &store,
        );
        let backend = backend::select(options.backend, &store, &provisioner.folder)?;
        tracing::info!(?backend, store = %options.store.folder.display(), "providing images");
        provisioner.provider = Some(Provider {
            options,
            store,
            backend,
        });
        Ok(provisioner)
    }

    pub(crate) fn provider(&self) -> Result<&Provider, ImageError> {
        self.provider.as_ref().ok_or(ImageError::NoProvider)
    }

    fn leases(&self) -> MutexGuard<'_, BTreeMap<ContainerId, Vec<Lease>>> {
        self.leases.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Refuses an image that this agent can't pull. Changes nothing.
    pub(crate) fn check(&self, image: &v1::Image) -> Result<(), ImageError> {
        request(image)?;
        self.provider().map(drop)
    }

    /// Asks the registry what the tag of a stored image stands for now, so that the next pull gets that. Returns the error.
    pub(crate) async fn look_up(&self, image: &v1::Image) -> Option<images::Error> {
        let store = &self.provider().ok()?.store;
        let pull = request(image).ok()?;
        let uncached = Pull {
            cached: false,
            ..pull
        };
        store
            .has_tag(pull)
            .then(|| store.describe(uncached, drop))?
            .await
            .err()
    }

    /// Pulls an image, and prepares its files for a container. The future may be dropped at any time:
    /// [`remove`](Self::remove) undoes it. `lasting` names the folder in which its changes outlive it.
    pub(crate) async fn provision(
        &self,
        container: &Container,
        image: &v1::Image,
        lasting: Option<String>,
        mut report: impl FnMut(&str, Progress) + Send,
    ) -> Result<Provisioned, ImageError> {
        let (provider, pull) = (self.provider()?, request(image)?);
        let pulling = provider.store.pull(pull, |it| report(pull.name, it));
        let lease = pulling.await?;
        let (id, image) = (&container.id, lease.image().clone());
        let number = container.record.get().images.used.len();
        let folder = self.folder.join(id.as_str()).join(number.to_string());
        let mount_point = create_folder(&folder.join("mount"), ROOT_MODE)?;
        let (folder, claim) = match &lasting {
            Some(name) => {
                self.lasting
                    .claim(name, id, &image, provider.backend)
                    .await?
            }
            None => (folder, Claim::Empty),
        };
        // The container may have changed the mode of its root.
        let create = |name: &str| match claim {
            Claim::Complete => Ok(folder.join(name)),
            Claim::Empty => create_folder(&folder.join(name), ROOT_MODE),
        };
        let (files, changes) = match provider.backend {
            Backend::Overlay => {
                let (layers, upper, work) = (lease.folders(), create("upper")?, create("work")?);
                let changes = Some(upper.clone());
                let files = ImageFiles::Overlay {
                    layers,
                    upper,
                    work,
                    is_lasting: lasting.is_some(),
                };
                (files, changes)
            }
            Backend::Copy => {
                let copy = create("copy")?;
                if claim == Claim::Empty {
                    provider.store.copy(&lease, &copy).await?;
                }
                (ImageFiles::Copy(copy), None)
            }
        };
        if let Some(name) = lasting.as_ref().filter(|_| claim == Claim::Empty) {
            self.lasting.complete(name, &lease, provider.backend)?;
        }
        self.leases()
            .entry(id.clone())
            .or_default()
            .push(lease.clone());
        container.record.change(|record| {
            record.images.used.push(image);
            record.images.changes.extend(changes);
            record.images.lasting = lasting;
        })?;
        Ok(Provisioned {
            lease,
            files,
            mount_point,
        })
    }

    /// Returns the image that was provisioned last for a container. Its own comes after those of its volumes.
    pub(crate) fn last_image(&self, id: &ContainerId) -> Option<Lease> {
        self.leases().get(id)?.last().cloned()
    }

    /// Removes the files of a container without processes, and releases its layers. Can be repeated. Blocks.
    pub(crate) fn remove(&self, id: &ContainerId) -> Result<(), RemoveError> {
        self.leases().remove(id);
        self.lasting.leave(id);
        let folder = self.folder.join(id.as_str());
        // A copy that was just cancelled may have added a last file.
        let removed = remove_tree(&folder).or_else(|_| remove_tree(&folder));
        let errors = u64::from(removed.is_err());
        self.remove_errors.fetch_add(errors, Ordering::Relaxed);
        removed
    }

    /// Keeps the images of an earlier agent's containers that go on, and removes the files of all others. Blocks.
    pub(crate) fn recover(&self, running: &[Arc<Container>]) {
        for container in running {
            let used = container.record.get().images.used.clone();
            if let Some(name) = &container.record.get().images.lasting {
                self.lasting.adopt(name, &container.id);
            }
            let stores = self.provider.iter().map(|provider| &provider.store);
            let leases = stores.flat_map(|store| used.iter().map(|it| store.lease(it.clone())));
            if !used.is_empty() {
                self.leases().insert(container.id.clone(), leases.collect());
            }
        }
        for entry in fs::read_dir(&self.folder).into_iter().flatten().flatten() {
            let id = ContainerId::from(entry.file_name().to_string_lossy().into_owned());
            let goes_on = self.leases().contains_key(&id);
            if !goes_on && let Err(error) = self.remove(&id) {
                tracing::error!(container = %id, "cannot remove the files of its image: {error}");
            }
        }
        self.is_recovered.store(true, Ordering::Release);
        if let Some(provider) = &self.provider {
            if let Some(path) = &provider.options.domain_socket {
                socket::share(path);
            }
            tokio::spawn(provider.store.clone().watch_disk());
        }
    }

    /// Removes the images that no container uses, except `excluded` and those of `--image_gc_config`.
    ///
    /// # Errors
    ///
    /// Fails if an excluded image is invalid, or while the agent recovers.
    pub async fn prune(&self, excluded: &[v1::Image]) -> Result<Pruned, ImageError> {
        let Some(provider) = &self.provider else {
            return Ok(Pruned::default());
        };
        if !self.is_recovered.load(Ordering::Acquire) {
            return Err(ImageError::Recovering);
        }
        let mut names = Vec::new();
        for image in excluded {
            names.push(request(image)?.name.to_owned());
        }
        Ok(provider.store.prune(&names).await?)
    }

    /// Removes the images and lasting files that a disk which runs short can spare.
    ///
    /// # Errors
    ///
    /// Fails while the agent recovers, or if the store can't be changed.
    pub async fn make_room(&self) -> Result<Pruned, ImageError> {
        let Some(provider) = &self.provider else {
            return Ok(Pruned::default());
        };
        if !self.is_recovered.load(Ordering::Acquire) {
            return Err(ImageError::Recovering);
        }
        let lasting = self.lasting.clone();
        crate::blocking::spawn(async move { lasting.expire() }).await;
        Ok(provider.store.make_room().await?)
    }

    /// Has the lasting files of a container go with it.
    pub fn discard_files(&self, id: &ContainerId) {
        self.lasting.discard(id);
    }

    /// Removes lasting files, or has them go with their containers. Returns `false` while those are unknown. Blocks.
    pub(crate) fn release(&self, ids: &BTreeSet<FilesId>) -> bool {
        let is_recovered = self.is_recovered.load(Ordering::Acquire);
        if is_recovered {
            self.lasting.release(ids);
        }
        is_recovered
    }

    /// Returns the numbers for the agent's metrics.
    pub fn counters(&self) -> ImageCounters {
        let store = self.provider.as_ref().map(|it| it.store.statistics());
        ImageCounters {
            store: store.unwrap_or_default(),
            remove_errors: self.remove_errors.load(Ordering::Relaxed),
            lasting_files: self.lasting.len() as u64,
        }
    }
}

/// Converts an image of Mesos' API into a request to the store.
fn request(image: &v1::Image) -> Result<Pull<'_>, ImageError> {
    let invalid = |text: &str| Err(ImageError::Invalid(text.to_owned()));
    let docker = match (image.r#type(), &image.docker) {
        (image::Type::Appc, _) => return Err(ImageError::Appc),
        (image::Type::Docker, None) => return invalid("an image needs docker.name"),
        (image::Type::Docker, Some(docker)) => docker,
    };
    if docker.credential.is_some() {
        return invalid("an image's docker.credential is not supported; use docker.config");
    }
    let secret = docker.config.as_ref().map(|secret| secret.value.as_ref());
    if secret.is_some_and(|value| value.is_none()) {
        return invalid(
            "an image's docker.config needs a secret by value, since --secret_resolver is not supported",
        );
    }
    Ok(Pull {
        name: &docker.name,
        cached: image.cached(),
        secret: secret.flatten().map(|value| &*value.data),
    })
}

/// Gives a folder a mode, whatever the agent's umask is, and creates it if it is missing. Returns its path without
/// links, since the launch helper follows none.
fn create_folder(path: &Path, mode: u32) -> Result<PathBuf, ImageError> {
    fs::create_dir_all(path)
        .and_then(|()| fs::set_permissions(path, Permissions::from_mode(mode)))
        .and_then(|()| path.canonicalize())
        .map_err(failed("create", path))
}
