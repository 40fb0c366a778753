//! The user of a container with an image.

use std::os::unix::fs::{chown, fchown};

use images::{Config, Lease};
use launch::Credentials;

use super::super::{Pipeline, earlier};
use crate::container::Kind;
use crate::containerizer::LaunchError;
use crate::provisioner::failed;
use crate::provisioner::user::Accounts;
use crate::sandbox::folder_path;
use crate::user::{self, UserError};

impl Pipeline {
    /// Returns the user of the sandbox, as far as that is known before the image is pulled. `None` for the agent's.
    pub(in crate::mesos::pipeline) fn find_owner(
        &mut self,
    ) -> Result<Option<Credentials>, UserError> {
        let Some(name) = self.config.user.clone() else {
            return Ok(None);
        };
        let parent = self.parent_in_image().map(|(_, inside)| inside);
        if let Some(inside) = parent.filter(|it| it.user_name.as_ref() == Some(&name)) {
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
        name.filter(|_| self.follows_docker())
    }

    /// Makes the fetcher run as a user whom the host may not know.
    fn fetch_as(&mut self, user: Credentials) -> Credentials {
        self.config.user = Some(format!("{}:{}", user.uid, user.gid));
        user
    }

    /// Returns whether the image chooses the user. Only root gives way, so an image never adds to a task's rights.
    pub(super) fn takes_user_of_image(&self) -> bool {
        self.owner.is_none() && self.config.command.user.is_none()
    }

    /// Switches to a user of the image if one applies, and gives it the sandbox. Returns that user, and the home
    /// folder of whoever runs the command.
    pub(super) fn find_user(
        &mut self,
        image: &Lease,
        settings: &Config,
    ) -> Result<(Option<Credentials>, String), LaunchError> {
        let accounts = Accounts::read(image)?;
        let user = match self.user_in_image().map(str::to_owned) {
            Some(name) => Some(self.named_user(&accounts, &name)?),
            // The fetcher keeps its user.
            None if self.takes_user_of_image() && !settings.user.is_empty() => {
                Some(accounts.credentials(&settings.user)?)
            }
            None => None,
        };
        if let Some(Credentials { uid, gid, .. }) = user {
            let output = earlier(self.output.as_ref())?;
            let give = || {
                fchown(&output.stdout, Some(uid), Some(gid))?;
                fchown(&output.stderr, Some(uid), Some(gid))?;
                let sandbox = self.container.open_sandbox()?;
                chown(folder_path(&sandbox), Some(uid), Some(gid))
            };
            give().map_err(failed("change the owner of", &self.container.directory))?;
            self.info.user.clone_from(&user);
        }
        let uid = self.info.user.as_ref().map_or(0, |user| user.uid);
        Ok((user, accounts.home(uid).to_owned()))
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
