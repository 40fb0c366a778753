//! The stages of a launch that put a container into an image. Apache Mesos does this in its provisioner and in the
//! isolators `filesystem/linux`, `docker/runtime` and `volume/image`.

mod docker_rules;
mod executor;
mod public_files;
mod user;

use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use extensions::image_settings::ImageSettings;
use images::Config;
use launch::{Credentials, Root, Volume};
use messages::v1::linux_info::IpcMode;
use messages::v1::{self, volume::Mode};
use model::image_rules::ImageRules;

use super::{Pipeline, earlier};
use crate::container::{Container, Kind};
use crate::containerizer::LaunchError;
use crate::isolator::{IsolatorError, linux_info};
use crate::provisioner::{Inside, Provisioned, command, lasting};

/// The files by which programs find hosts.
const NETWORK_FILES: [&str; 3] = ["/etc/hosts", "/etc/hostname", "/etc/resolv.conf"];
const SHARED_MEMORY: &str = "/dev/shm";

const ROOT: Credentials = Credentials {
    uid: 0,
    gid: 0,
    groups: Vec::new(),
};

/// The starts of the names of the variables by which an executor finds its agent. An image can't replace them.
const AGENT_PREFIXES: [&str; 2] = ["MESOS_", "LIBPROCESS_"];

impl Pipeline {
    /// Refuses images that this agent can't provide. A container that shares the image of its parent takes that
    /// image's user here, before its sandbox is created.
    pub(super) fn check_images(&mut self) -> Result<(), LaunchError> {
        let of_volumes = self.image_volumes().map(|(_, image)| image);
        for image in of_volumes.chain(self.config.image()) {
            if self.container.kind == Kind::Session {
                let text = "a session shares the files of its parent, and can't have images";
                return Err(LaunchError::Unsupported(text.to_owned()));
            }
            self.shared.provisioner.check(image)?;
        }
        if let Some(text) = self
            .config
            .image_settings
            .as_ref()
            .filter(|_| self.follows_docker())
        {
            self.image_settings = ImageSettings::parse(text).map_err(LaunchError::Unsupported)?;
        }
        let is_own = self.config.image().is_some();
        let Some((_, inside)) = self.parent_in_image().filter(|_| !is_own) else {
            return Ok(());
        };
        let mut infos = self.config.container_info.iter();
        let has_volumes = !self.links.is_empty() || infos.any(|it| !it.volumes.is_empty());
        if has_volumes || !self.config.command.uris.is_empty() {
            let text = "a container that shares the image of its parent can't have volumes or uris; give it an image";
            return Err(LaunchError::Unsupported(text.to_owned()));
        }
        if self.takes_user_of_image() {
            self.info.user.clone_from(&inside.user);
            self.owner = inside.user.filter(|it| it.uid != 0);
        }
        Ok(())
    }

    fn image_volumes(&self) -> impl Iterator<Item = (&v1::Volume, &v1::Image)> {
        let volumes = self.config.container_info.iter().flat_map(|it| &it.volumes);
        volumes.filter_map(|volume| Some((volume, volume.image.as_ref()?)))
    }

    /// Returns the container in which this one is nested, if that runs in an image.
    fn parent_in_image(&self) -> Option<(Arc<Container>, Inside)> {
        let parent = self.container.parent.clone()?;
        let inside = parent.record.get().images.inside.clone()?;
        Some((parent, inside))
    }

    /// Pulls the images of the container and of its volumes, and takes over the settings of the first.
    pub(super) async fn provision_images(&mut self) -> Result<(), LaunchError> {
        let mut volumes = Vec::new();
        for (volume, image) in self.image_volumes().collect::<Vec<_>>() {
            let files = self.pull(image, None).await?.files;
            let mut mount = Volume::of_image(files, volume.container_path.clone().into());
            mount.read_only = volume.mode() == Mode::Ro;
            volumes.push(mount);
        }
        let brings_files = !volumes.is_empty() || self.config.image().is_some();
        self.info.volumes.extend(volumes);
        let inside = if let Some(image) = self.config.image() {
            let provisioned = self.pull(image, self.lasting_folder()).await?;
            Some(self.use_own_image(provisioned)?)
        } else {
            let parent = self.parent_in_image();
            parent.map(|(parent, inside)| self.use_image_of(&parent, inside))
        };
        // The framework's own setuid programs must not make its user root.
        self.info.no_new_privileges |= brings_files && self.owner.is_some();
        let Some(inside) = inside else {
            return self.switch_session_user();
        };
        self.check_user_of_parent()?;
        self.add_session_entrypoint()?;
        self.switch_session_user()?;
        let sandbox = inside.sandbox.display().to_string();
        self.config
            .environment
            .push(("MESOS_SANDBOX".to_owned(), sandbox));
        self.info.folder = inside.folder.clone().unwrap_or_default();
        let record = &self.container.record;
        record.change(|record| record.images.inside = Some(inside))?;
        self.set_command()
    }

    /// Puts the entry point of the parent's image before the command of a session that asks for it.
    fn add_session_entrypoint(&mut self) -> Result<(), LaunchError> {
        let parent = self.parent_in_image();
        let image = parent.and_then(|(parent, _)| self.shared.provisioner.last_image(&parent.id));
        if let Some(image) = image
            && self.container.kind == Kind::Session
            && extensions::session::uses_entrypoint(&self.config.command)
        {
            self.config.command.value = None;
            command::complete(
                &mut self.config.command,
                &image.image().config,
                ImageRules::Docker,
            )?;
        }
        Ok(())
    }

    /// Refuses root below a parent that runs as the user of its image. The agent takes such a parent for root, since
    /// its framework is.
    fn check_user_of_parent(&self) -> Result<(), IsolatorError> {
        let is_root = self.info.user.as_ref().is_none_or(|user| user.uid == 0);
        match self.parent_in_image() {
            Some((parent, _)) if is_root && !parent.record.get().runs_as_root => {
                Err(IsolatorError::Nested("the user root"))
            }
            _ => Ok(()),
        }
    }

    /// Returns the name of the folder in which the container's changes to its image outlive it.
    fn lasting_folder(&self) -> Option<String> {
        let id = self.image_settings.lasting.as_ref()?;
        // Only the agent sets this variable. A task's own are in its command.
        let mut variables = self.config.environment.iter();
        let (_, framework) = variables.find(|it| it.0 == "MESOS_FRAMEWORK_ID")?;
        let roles = self.container.resources().requests.allocations();
        let role = roles.keys().next().map_or("", |it| it.as_str());
        Some(lasting::name(&format!("{framework} {role}"), id))
    }

    /// Provisions an image, and writes the progress of its pull to the container's `stderr`.
    async fn pull(
        &self,
        image: &v1::Image,
        lasting: Option<String>,
    ) -> Result<Provisioned, LaunchError> {
        let mut log = &earlier(self.output.as_ref())?.stderr;
        let report = move |name: &str, progress: images::Progress| {
            // The pull doesn't depend on the log.
            let _ = log.write_all(format!("Pulling {name}: {progress}\n").as_bytes());
        };
        let provisioner = &self.shared.provisioner;
        if self.config.looks_up_image
            && let Some(error) = provisioner.look_up(image).await
        {
            let mut log = &earlier(self.output.as_ref())?.stderr;
            let _ = writeln!(
                log,
                "warning: using the image that this agent has stored: {error}"
            );
        }
        Ok(provisioner
            .provision(&self.container, image, lasting, report)
            .await?)
    }

    fn use_own_image(&mut self, provisioned: Provisioned) -> Result<Inside, LaunchError> {
        let shared = Arc::clone(&self.shared);
        let provider = shared.provisioner.provider()?;
        let settings = match provider.options.ignores_runtime {
            true => Config::default(),
            false => provisioned.lease.image().config.clone(),
        };
        let user = self.find_user(&provisioned.lease, &settings)?;
        // Before the image's variables are added, since variables select the host's files that are mounted.
        let launcher_dir = &shared.fetcher.launcher_dir;
        let signal = self.follows_docker().then(|| self.stop_signal(&settings));
        let (config, signal) = (&mut self.config, signal.transpose()?);
        let image = (&settings, provisioned.lease.image().digest.as_ref());
        let mounts = executor::move_into_image(config, launcher_dir, provider, image, signal)?;
        self.info.volumes.extend(mounts);
        let mut environment = vec![("HOME".to_owned(), user.home)];
        environment.extend(command::variables(&settings));
        let given = std::mem::replace(&mut self.config.environment, environment.clone());
        let is_kept = |name: &String| {
            AGENT_PREFIXES.iter().any(|prefix| name.starts_with(prefix))
                || environment.iter().all(|(own, _)| own != name)
        };
        let given = given.into_iter().filter(|(name, _)| is_kept(name));
        self.config.environment.extend(given);
        let (rules, usual) = (self.config.rules, &provider.options.sandbox_directory);
        command::complete(&mut self.config.command, &settings, rules)?;
        let sandbox = rules
            .sandbox(usual, self.config.container_info.as_ref())
            .to_owned();
        self.info.root = Some(Root {
            files: provisioned.files,
            mount_point: provisioned.mount_point,
            sandbox: sandbox.clone(),
            is_in_other_image: self.parent_in_image().is_some(),
            creator: match user.relies_on_confinement {
                true => user.credentials.clone(),
                false => self.owner.clone().or(Some(ROOT)),
            },
            devices: Vec::new(),
            allows_devices: false,
            is_read_only: self.image_settings.read_only,
            first_process: None,
            may_be_root: user.relies_on_confinement || self.owner.is_none(),
            kept: self.image_settings.kept.clone(),
            kept_version: self.config.kept_version.clone(),
        });
        // Without a working directory, Docker starts in the root folder, and Apache Mesos in the sandbox.
        let chosen = self.image_settings.working_dir.as_ref();
        let folder = Some(chosen.unwrap_or(&settings.working_dir))
            .filter(|it| !it.is_empty() || self.follows_docker());
        Ok(Inside {
            sandbox,
            folder: folder.map(|folder| Path::new("/").join(folder)),
            user: user.credentials,
            user_name: user.name,
            relies_on_confinement: user.relies_on_confinement,
            environment,
        })
    }

    fn use_image_of(&mut self, parent: &Container, mut inside: Inside) -> Inside {
        let below = self.container.directory.strip_prefix(&parent.directory);
        inside.sandbox.extend(below.unwrap_or(Path::new("")));
        self.info.directory.clone_from(&inside.sandbox);
        if self.container.kind == Kind::Session {
            // The image may have links on the way to the sandbox, which only the command's user may follow.
            self.info.directory = PathBuf::from("/");
            inside.folder.get_or_insert_with(|| inside.sandbox.clone());
        }
        let given = std::mem::replace(&mut self.config.environment, inside.environment.clone());
        self.config.environment.extend(given);
        inside
    }

    /// Adds what an image needs of the host, unless a volume takes its place, and puts all mounts into their order.
    pub(super) fn arrange_root(&mut self) -> Result<(), LaunchError> {
        let Some(Root {
            sandbox,
            mount_point,
            ..
        }) = self.info.root.clone()
        else {
            return Ok(());
        };
        if self.follows_docker() {
            self.separate_as_docker()?;
        }
        self.add_devices();
        let mut needed = self.mounts_of_host(earlier(mount_point.parent())?)?;
        let volumes = &mut self.info.volumes;
        needed.retain(|it| !volumes.iter().any(|own| it.target.starts_with(&own.target)));
        volumes.extend(needed);
        for volume in &mut *volumes {
            let is_network_file = NETWORK_FILES
                .iter()
                .any(|it| volume.target == Path::new(it));
            volume.read_only |= self.image_settings.read_only && is_network_file;
            // The helper mounts the sandbox last, together with the volumes in it.
            if let Ok(inner) = volume.target.strip_prefix(&sandbox) {
                volume.target = inner.to_owned();
            }
        }
        volumes.sort_by_key(|volume| volume.target.components().count());
        Ok(())
    }

    /// Passes the isolators' devices on, and decides whether the image's own nodes can be opened.
    fn add_devices(&mut self) {
        let isolators = &self.shared.isolators;
        let is_limited = isolators.get("cgroups/devices").is_some()
            || (isolators.confine_images() && self.container.kind == Kind::Plain);
        let is_root = self.owner.is_none() && self.info.capabilities.is_none();
        if let Some(root) = &mut self.info.root {
            let paths = self.devices.iter().filter_map(|it| it.device.path.as_ref());
            root.devices = paths.map(PathBuf::from).collect();
            root.allows_devices = is_limited || is_root;
        }
    }

    /// Returns the files of the host that the container needs. `folder` is the one
    /// with the container's changes to its image.
    fn mounts_of_host(&self, folder: &Path) -> Result<Vec<Volume>, LaunchError> {
        let same_path = |path: &str| Volume::of_host(path.into(), path.into());
        let files = NETWORK_FILES
            .into_iter()
            .filter(|it| Path::new(it).exists());
        let files = files.map(|it| match self.follows_docker() {
            true => docker_rules::own_copy(
                it,
                folder,
                self.own_hostname(),
                &self.image_settings.extra_hosts,
            ),
            false => Ok(same_path(it).read_only()),
        });
        let mut mounts = files.collect::<Result<Vec<_>, _>>()?;
        let mode = linux_info(&self.config).map(v1::LinuxInfo::ipc_mode);
        let shares_ipc = mode == Some(IpcMode::ShareParent) || self.container.kind == Kind::Nested;
        // In another image, the helper starts from the host's mounts, so this would not be the parent's folder.
        if shares_ipc && !self.info.namespaces.ipc && self.parent_in_image().is_none() {
            mounts.push(same_path(SHARED_MEMORY));
        }
        if let Some(cgroups) = self.shared.processes.cgroups() {
            let view = cgroups.view(&self.container.id, &self.container.limited().id);
            let view = view.into_iter();
            mounts.extend(view.map(|(path, own)| Volume::of_host(own, path).read_only()));
        }
        Ok(mounts)
    }
}
