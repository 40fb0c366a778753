//! The image that a version's tag stood for when it was deployed, and what that image adds to the definition.
//!
//! A stored definition has these additions as ordinary volumes and checks, so plans need not know their origin.
//! [`Spec::as_written`] takes them away again, for all that shows or compares what a user has sent.

use std::borrow::Cow;
use std::path::Path;
use std::time::Duration;

use extensions::images::{self, Image, Test, Timing};
use serde::{Deserialize, Serialize};

use super::validate::MAX_UNHEALTHY_AFTER;
use super::{
    Checker, DiskChoice, Engine, HealthCheck, Kind, Probe, Spec, Task, UNSIZED_MEGABYTES, Volume,
    VolumeSource,
};
use crate::Version;

/// Docker's default for both the interval and the timeout of a check.
const CHECK_TIME: Duration = Duration::from_secs(30);

/// Docker's default number of failed checks after which a container is unhealthy.
const CHECK_FAILURES: u32 = 3;

/// Maximum number of an image's `VOLUME`s that get a volume, and maximum length of their paths.
const MAX_VOLUMES: usize = 32;
const MAX_PATH_BYTES: usize = 200;

/// The folders whose files no program expects to find after a restart. Those below `/tmp` can hold data, as Kafka's does.
const TEMPORARY_FOLDERS: [&str; 3] = ["/tmp", "/var/tmp", "/dev/shm"];

/// The folders that Linux empties at each boot, with all below them.
const RUNTIME_FOLDERS: [&str; 2] = ["/run", "/var/run"];

/// An image, and its additions to a definition.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ResolvedImage {
    /// The image.
    pub image: Image,
    /// The version whose lookup has given its tag this meaning in its group. `None` in the records of release 1.14.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub since: Option<Version>,
    /// The error of the latest lookup, if an image from an earlier one stands in for the registry's.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub registry_error: Option<String>,
    /// The paths of `VOLUME` for which a volume was added.
    pub added_volumes: Vec<String>,
    /// Whether the service's only health check is the image's.
    pub has_added_check: bool,
    /// Whether [`Service::keeps_files`](super::Service::keeps_files) is in effect.
    pub keeps_files: bool,
}

/// The use of an image's `HEALTHCHECK` in a service without a check of its own.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum ImageCheck {
    /// It doesn't run.
    Off,
    /// It runs. These settings replace the image's.
    On(Timing),
}

impl Default for ImageCheck {
    fn default() -> Self {
        Self::On(Timing::default())
    }
}

impl ImageCheck {
    pub(super) fn is_default(&self) -> bool {
        *self == Self::default()
    }

    /// Returns the check that judges as Docker does: it gates a rollout, and kills nothing.
    fn of(self, check: &images::HealthCheck) -> Option<HealthCheck> {
        let (Self::On(own), usual) = (self, check.timing) else {
            return None;
        };
        let failures = own.failures.or(usual.failures).unwrap_or(CHECK_FAILURES);
        Some(HealthCheck {
            probe: match &check.test {
                Test::Shell(script) => Probe::Command(script.clone()),
                Test::Program(words) => Probe::Program(words.clone()),
            },
            checker: Checker::Any,
            grace: own.grace.or(usual.grace).unwrap_or_default(),
            interval: own.interval.or(usual.interval).unwrap_or(CHECK_TIME),
            timeout: own.timeout.or(usual.timeout).unwrap_or(CHECK_TIME),
            delay: Duration::ZERO,
            max_failures: 0,
            unhealthy_after: Some(failures.clamp(1, MAX_UNHEALTHY_AFTER)),
            dials_like_proxy: false,
        })
    }
}

impl ResolvedImage {
    /// Returns whether both have the same files and settings. A registry may have those under several digests.
    pub fn is_same_image(&self, other: &Self) -> bool {
        self.image.id == other.image.id
    }
}

/// Returns whether the files in an image's `VOLUME` are only scratch files.
pub fn is_scratch(path: &str) -> bool {
    let is_above = |folder: &&str| Path::new(path).starts_with(folder);
    TEMPORARY_FOLDERS.contains(&path) || RUNTIME_FOLDERS.iter().any(is_above)
}

impl Task {
    /// Replaces its image by that of another lookup, and keeps the additions.
    pub(crate) fn take_image(&mut self, found: &ResolvedImage) {
        if let Some(container) = &mut self.container {
            let own = container.resolved.get_or_insert_default();
            own.image.clone_from(&found.image);
            own.since = found.since;
            own.registry_error.clone_from(&found.registry_error);
        }
    }

    /// Returns the image that its tag stood for, once an agent has told it.
    pub fn resolved_image(&self) -> Option<&ResolvedImage> {
        self.container.as_ref()?.resolved.as_deref()
    }

    /// Returns whether its changes to the image outlive each task.
    pub fn keeps_files(&self) -> bool {
        self.resolved_image().is_some_and(|it| it.keeps_files)
    }

    /// Returns whether a path of the image is at or below a mount, or a mount is made of it.
    fn has_mount_for(&self, path: &str) -> bool {
        let files = self.files.iter().map(|it| &it.path);
        let volumes = self.volumes.iter().map(|it| &it.path);
        let mut mounts = volumes.chain(files).chain(self.image_settings.tmpfs.keys());
        mounts.any(|it| Path::new(path).starts_with(it))
    }

    fn add_volume_at(&mut self, path: &str) {
        let (folder, megabytes) = (Volume::folder_for(path), UNSIZED_MEGABYTES);
        self.disks
            .insert(folder.clone(), DiskChoice::without_size());
        let volume = |path: &str, source| Volume {
            path: path.to_owned(),
            read_only: false,
            source,
        };
        self.volumes
            .push(volume(&folder, VolumeSource::Persistent { megabytes }));
        self.volumes.push(volume(path, VolumeSource::Host(folder)));
    }
}

impl Spec {
    /// Returns whether the scheduler asks an agent for its image. Docker's images, Marathon's rules and a job's `force_pull`
    /// leave that to each start. A one-off job names the digest itself.
    pub fn can_resolve_image(&self) -> bool {
        let Some(container) = self.task.image_like_docker() else {
            return false;
        };
        let is_one_off = self.job().is_some_and(|job| job.is_one_off);
        container.engine != Engine::Docker
            && (self.is_deployed() || !(container.force_pull || is_one_off))
    }

    /// Returns the definition without its resolved image, and without all that this has added.
    pub fn as_written(&self) -> Cow<'_, Self> {
        let Some(resolved) = self.task.resolved_image() else {
            return Cow::Borrowed(self);
        };
        let mut spec = self.clone();
        for path in &resolved.added_volumes {
            let folder = Volume::folder_for(path);
            (spec.task.volumes).retain(|it| it.path != *path && it.path != folder);
            spec.task.disks.remove(&folder);
        }
        if let (Kind::Service(service), true) = (&mut spec.kind, resolved.has_added_check) {
            service.health_checks.clear();
        }
        (spec.task.container.iter_mut()).for_each(|it| it.resolved = None);
        Cow::Owned(spec)
    }

    /// Returns the definition with the image of a lookup. A service also gets the image's check, and a volume for each
    /// `VOLUME` that `needs_volume`. An addition that would make the definition invalid is left out.
    pub(crate) fn with_image(
        &self,
        found: &ResolvedImage,
        needs_volume: impl Fn(&str) -> bool,
    ) -> Self {
        let image = &found.image;
        let mut spec = self.as_written().into_owned();
        let mut resolved = ResolvedImage {
            added_volumes: Vec::new(),
            has_added_check: false,
            keeps_files: spec.service().is_some_and(|it| it.keeps_files),
            ..found.clone()
        };
        for path in image.volumes.iter().take(MAX_VOLUMES) {
            let path = format!("/{}", path.trim_matches('/'));
            let is_plain = path.len() <= MAX_PATH_BYTES && !path.contains(char::is_control);
            if is_plain
                && spec.service().is_some()
                && needs_volume(&path)
                && !spec.task.has_mount_for(&path)
                && spec.change_if_valid(|it| it.task.add_volume_at(&path))
            {
                resolved.added_volumes.push(path);
            }
        }
        let unchecked = spec.service().filter(|it| it.health_checks.is_empty());
        let both = unchecked.zip(image.health_check.as_ref());
        if let Some(check) = both.and_then(|(service, it)| service.image_check.of(it)) {
            resolved.has_added_check = spec.change_if_valid(|it| {
                if let Kind::Service(service) = &mut it.kind {
                    service.health_checks.push(check);
                }
            });
        }
        if let Some(container) = &mut spec.task.container {
            container.resolved = Some(Box::new(resolved));
        }
        spec
    }

    fn change_if_valid(&mut self, change: impl FnOnce(&mut Self)) -> bool {
        let mut changed = self.clone();
        change(&mut changed);
        // An order must not cost a service the volume of its data. Such a deployment fails instead.
        let is_valid = (changed.problems().iter())
            .all(|problem| problem.path == super::validate::START_FIRST_PATH);
        if is_valid {
            *self = changed;
        }
        is_valid
    }
}
