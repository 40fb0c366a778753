//! The user of a container with an image.

use std::fs::{self, Permissions};
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, chown, fchown};
use std::sync::Arc;

use images::{Config, Lease};
use launch::Credentials;
use model::host_access;
use model::image_rules::USER_LABEL;
use rustix::process::geteuid;

use super::super::{Pipeline, earlier};
use super::public_files;
use crate::container::{Container, Kind};
use crate::containerizer::LaunchError;
use crate::provisioner::user::Accounts;
use crate::provisioner::{Inside, failed};
use crate::sandbox::{self, folder_path};
use crate::user::{self, UserError};

/// Mode of a sandbox that the user of an image shares with the fetcher, which runs as the task's own user.
const SHARED_SANDBOX_MODE: u32 = 0o770;

/// The bits of a folder's mode that let all users read it.
const OPEN_TO_OTHERS: u32 = 0o005;

/// The user as which a container runs in its image.
pub(super) struct ImageUser {
    /// `None` if that is the task's own user.
    pub(super) credentials: Option<Credentials>,
    /// See [`Inside::user_name`].
    pub(super) name: Option<String>,
    /// See [`Inside::relies_on_confinement`].
    pub(super) relies_on_confinement: bool,
    pub(super) home: String,
}

impl Pipeline {
    /// Returns the user of the sandbox, as far as that is known before the image is pulled. `None` for the agent's.
    pub(in crate::mesos::pipeline) fn find_owner(
        &mut self,
    ) -> Result<Option<Credentials>, UserError> {
        if self.config.needs_personal_user {
            user::check_personal(self.config.user.as_deref())?;
        }
        let Some(name) = self.config.user.clone() else {
            return Ok(None);
        };
        if self.config.has_framework_user {
            user::create_for_framework(&name)?;
            // The named user applies only inside the image. The sandbox and the fetcher are the framework's.
            if let Some(named) = self.user_in_image() {
                self.config.image_user = Some(named.to_owned());
            }
        }
        let parent = self.parent_in_image().map(|(_, inside)| inside);
        // A session shares its parent's user. A nested container must not, since it gets a new `/proc` and runs the fetcher.
        let may_share =
            |it: &Inside| !it.relies_on_confinement || self.container.kind == Kind::Session;
        if let Some(inside) =
            parent.filter(|it| it.user_name.as_ref() == Some(&name) && may_share(it))
        {
            return Ok(inside.user.filter(|user| user.uid != 0));
        }
        if self.user_in_image().is_none() {
            return user::credentials(&name);
        }
        if self.container.kind != Kind::BesideDocker {
            return Ok(None);
        }
        // Only Docker sees the image's users. Numbers mean the same on both sides.
        match (user::credentials(&name), user::numbered(&name)) {
            (Err(UserError::Unknown(_)), Some(user)) => Ok(Some(self.fetch_as(user))),
            (Err(UserError::Unknown(_)), None) => Ok(None),
            (found, _) => found,
        }
    }

    /// Returns the command's user if that names one of the image, as with `docker run --user`.
    pub(super) fn user_in_image(&self) -> Option<&str> {
        let name = self.config.command.user.as_deref();
        name.filter(|_| self.follows_docker() && self.config.image_user.is_none())
    }

    /// Returns the user of the image that runs the command in place of the task's own user. An empty name stands for
    /// the image's `USER`. That user may be root, so the container must be confined, and reach nothing of the host.
    fn substitute_user(&mut self) -> Result<Option<String>, LaunchError> {
        let (config, is_confined) = (&self.config, self.shared.isolators.confine_images());
        let names_no_user =
            self.follows_docker() && config.command.user.is_none() && self.owner.is_some();
        let Some(name) =
            (config.image_user.clone()).or((names_no_user && is_confined).then(String::new))
        else {
            return Ok(None);
        };
        let obstacle = match self.host_access() {
            _ if self.owner.is_none() => return Ok(Some(name)),
            _ if !is_confined => "this agent lacks docker/confinement in --isolation".to_owned(),
            None => return Ok(Some(name)),
            Some(setting) if name.is_empty() => {
                let own = self.config.user.as_deref().unwrap_or_default();
                self.tell_task(&format!(
                    "The image runs as '{own}', not as its own user, since it has {setting}. To run it as root, \
                     set `user: root`"
                ))?;
                return Ok(None);
            }
            Some(setting) => format!("a container with {setting} keeps the task's own user"),
        };
        Err(LaunchError::Unsupported(format!(
            "the task can't run as a user of its image ({USER_LABEL}={name}): {obstacle}"
        )))
    }

    /// Returns a setting by which the image's root would reach more of the host than the task's own user.
    fn host_access(&mut self) -> Option<&'static str> {
        let container = self.config.container_info.as_mut()?;
        if self.image_settings.keeps_user {
            host_access::of(&public_files::set_aside(container))
        } else {
            host_access::of(container)
        }
    }

    /// Makes the fetcher run as a user whom the host may not know.
    fn fetch_as(&mut self, user: Credentials) -> Credentials {
        self.config.user = Some(format!("{}:{}", user.uid, user.gid));
        user
    }

    /// Returns whether the image chooses the user. Without confinement, only a task of root takes the image's user.
    pub(super) fn takes_user_of_image(&self) -> bool {
        self.owner.is_none() && self.config.command.user.is_none()
    }

    /// Switches to a user of the image if one applies, and gives it the sandbox.
    pub(super) fn find_user(
        &mut self,
        image: &Lease,
        settings: &Config,
    ) -> Result<ImageUser, LaunchError> {
        let accounts = Accounts::read(image)?;
        let (substitute, named) = (
            self.substitute_user()?,
            self.user_in_image().map(str::to_owned),
        );
        let relies_on_confinement = substitute.is_some() && self.owner.is_some();
        let has_user = !settings.user.is_empty() || self.follows_docker();
        let credentials = match (substitute.as_deref(), &named) {
            (Some(""), _) => Some(accounts.credentials(&settings.user)?),
            (Some("root"), _) => Some(accounts.credentials("0")?),
            (Some(name), _) => Some(accounts.credentials(name)?),
            (None, Some(name)) => Some(self.named_user(&accounts, name)?),
            // The fetcher keeps its user.
            (None, None) if self.takes_user_of_image() && has_user => {
                Some(accounts.credentials(&settings.user)?)
            }
            (None, None) => None,
        };
        if let Some(user) = &credentials {
            self.give_sandbox(user, relies_on_confinement)?;
            self.info.user.clone_from(&credentials);
        }
        let uid = self.info.user.as_ref().map_or(0, |user| user.uid);
        Ok(ImageUser {
            credentials,
            name: substitute.and(self.config.user.clone()).or(named),
            relies_on_confinement,
            home: accounts.home(uid).to_owned(),
        })
    }

    /// Switches to the user of the parent's image that a session asks for, if the task could have chosen any itself.
    pub(super) fn switch_session_user(&mut self) -> Result<(), LaunchError> {
        let name = extensions::session::user(&self.config.command);
        let Some(name) = name.filter(|_| self.container.kind == Kind::Session) else {
            return Ok(());
        };
        let is_allowed = |(parent, inside): &(Arc<Container>, Inside)| {
            inside.relies_on_confinement
                || (self.owner.is_none() && parent.record.get().runs_as_root)
        };
        let parent = self.parent_in_image().filter(is_allowed);
        let Some(image) = parent.and_then(|it| self.shared.provisioner.last_image(&it.0.id)) else {
            return Err(LaunchError::Unsupported(format!(
                "the command can't run as '{name}': that needs a task with an image of its own, which runs as root or \
                 is confined (docker/confinement in --isolation)"
            )));
        };
        let root = format!("/proc/{}/root", earlier(self.info.joins)?);
        let accounts = Accounts::read_running(root.as_ref(), &image)?;
        let user = accounts.credentials(if name == "root" { "0" } else { name })?;
        let home = accounts.home(user.uid).to_owned();
        self.config.environment.push(("HOME".to_owned(), home));
        self.info.user = Some(user);
        Ok(())
    }

    /// Gives the sandbox and the logs to a user of the image. If it `is_shared`, the task's own user can write there.
    fn give_sandbox(&self, user: &Credentials, is_shared: bool) -> Result<(), LaunchError> {
        let output = earlier(self.output.as_ref())?;
        let sharer = self.owner.as_ref().filter(|_| is_shared);
        let give = || {
            fchown(&output.stdout, Some(user.uid), Some(user.gid))?;
            fchown(&output.stderr, Some(user.uid), Some(user.gid))?;
            let sandbox = self.container.open_sandbox()?;
            let path = folder_path(&sandbox);
            chown(&path, Some(user.uid), Some(sharer.unwrap_or(user).gid))?;
            sharer.map_or(Ok(()), |_| {
                fs::set_permissions(path, Permissions::from_mode(SHARED_SANDBOX_MODE))
            })
        };
        Ok(give().map_err(failed("change the owner of", &self.container.directory))?)
    }

    /// Gives the fetched files of the task's own user to the user that runs the command in its place.
    pub(in crate::mesos::pipeline) fn give_fetched_files(&self) -> Result<(), LaunchError> {
        let inside = self.container.record.get().images.inside.clone();
        let user = inside
            .filter(|it| it.relies_on_confinement)
            .and_then(|it| it.user);
        if let (Some(owner), Some(user)) = (&self.owner, user) {
            sandbox::pass_on(&self.container.directory, owner, &user)?;
        }
        Ok(())
    }

    /// Lets all users of an image enter the sandbox, since many images switch from root to another one before they read
    /// their files. The folder above it keeps the host's users out.
    pub(in crate::mesos::pipeline) fn open_sandbox_to_image(&self) -> Result<(), LaunchError> {
        if !self.follows_docker() || !geteuid().is_root() {
            return Ok(());
        }
        let directory = &self.container.directory;
        sandbox::enclose(directory, Some(self.owner.as_ref().map_or(0, |it| it.gid)))?;
        let open = || {
            let sandbox = fs::File::from(self.container.open_sandbox()?);
            let mode = sandbox.metadata()?.mode() | OPEN_TO_OTHERS;
            sandbox.set_permissions(Permissions::from_mode(mode))
        };
        Ok(open().map_err(failed("set the mode of", directory))?)
    }

    /// Looks the command's user up in the image. The task has no more rights than that user.
    fn named_user(&mut self, accounts: &Accounts, name: &str) -> Result<Credentials, LaunchError> {
        if name == "root" {
            return Ok(accounts.credentials("0")?);
        }
        let user = accounts.credentials(name)?;
        // With `--no-switch_user`, every task may be root.
        if self.config.user.is_some() {
            user::check_ids(name, &user)?;
            self.owner = Some(self.fetch_as(user.clone()));
        }
        Ok(user)
    }
}
