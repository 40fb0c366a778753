//! The users of containers.

use std::ffi::CString;
use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::sync::{Mutex, PoisonError};

use extensions::hosted::check_user_name;
use launch::Credentials;
use model::teams;
use nix::unistd::{Gid, Group, Uid, User, getgrouplist};

/// The lowest ID of a person, as `UID_MIN` in the usual `/etc/login.defs`.
const MIN_PERSONAL_UID: u32 = 1000;
/// The ID of `nobody`, under any name.
pub(crate) const NOBODY_UID: u32 = 65_534;

/// The reason why a container can't run as a user.
#[derive(Debug, thiserror::Error)]
pub enum UserError {
    /// There is no such user.
    #[error("user '{0}' does not exist on this agent")]
    Unknown(String),
    /// The users of this machine can't be read.
    #[error("cannot look up user '{user}': {reason}")]
    Lookup {
        /// The user's name.
        user: String,
        /// The cause.
        reason: nix::Error,
    },
    /// The user of a framework's login can't be created.
    #[error(transparent)]
    Create(std::io::Error),
    /// Only root may become another user.
    #[error(
        "cannot run as user '{0}': this agent does not run as root; \
         start it with --no-switch_user to run everything as the agent's user"
    )]
    NotRoot(String),
    /// A task that may run only as a person names another user.
    #[error("cannot run as user '{user}', which is not a person's on this agent: {reason}")]
    NotPersonal {
        /// The user's name.
        user: String,
        /// The fact that rules it out.
        reason: String,
    },
    /// A task that may run only as a person would run as the agent's user.
    #[error("cannot run as a person's own user: this agent has --no-switch_user")]
    NoSwitch,
    /// A user of an image is root under another name.
    #[error("the user '{0}' has the ID 0 in the image; name it 'root'")]
    HiddenRoot(String),
    /// A user of an image has an ID that means someone else on this machine.
    #[error(
        "the user '{user}' exists on this agent, too, and the image gives it an ID of this agent's '{other}'; \
         give the user by number, as {uid}:{gid}"
    )]
    ForeignId {
        /// The user's name.
        user: String,
        /// The user or group of this machine that has the ID.
        other: String,
        /// The user's ID in the image.
        uid: u32,
        /// The ID of the user's own group in the image.
        gid: u32,
    },
}

/// Looks up a user by name. Returns `None` for the user of this process.
///
/// # Errors
///
/// Fails if there is no such user, or if this process can't switch to it.
pub(crate) fn credentials(name: &str) -> Result<Option<Credentials>, UserError> {
    let user = find(name)?;
    let own = Uid::effective();
    if user.uid == own {
        return Ok(None);
    }
    if !own.is_root() {
        return Err(UserError::NotRoot(name.to_owned()));
    }
    with_groups(name, &user).map(Some)
}

/// Creates the user of a framework's login, unless this machine has it. Blocks while it does.
pub(crate) fn create_for_framework(name: &str) -> Result<(), UserError> {
    static CREATING: Mutex<()> = Mutex::new(());
    let _creating = CREATING.lock().unwrap_or_else(PoisonError::into_inner);
    match find(name) {
        // The prefix keeps the ID apart from that of a team with the same name.
        Err(UserError::Unknown(_)) => {
            let id = teams::unix_id(&format!("{}{name}", teams::FRAMEWORK_PREFIX));
            task::users::create(name, id).map_err(UserError::Create)
        }
        found => found.map(drop),
    }
}

fn find(name: &str) -> Result<User, UserError> {
    User::from_name(name)
        .map_err(lookup_failed(name))?
        .ok_or_else(|| UserError::Unknown(name.to_owned()))
}

fn with_groups(name: &str, user: &User) -> Result<Credentials, UserError> {
    let text = CString::new(name).map_err(|_| UserError::Unknown(name.to_owned()))?;
    let groups = getgrouplist(&text, user.gid).map_err(lookup_failed(name))?;
    Ok(Credentials {
        uid: user.uid.as_raw(),
        gid: user.gid.as_raw(),
        groups: groups.into_iter().map(Gid::as_raw).collect(),
    })
}

fn lookup_failed(name: &str) -> impl FnOnce(nix::Error) -> UserError {
    move |reason| UserError::Lookup {
        user: name.to_owned(),
        reason,
    }
}

/// Checks that a user is a person's account on this machine. `None` stands for the agent's own user.
pub(crate) fn check_personal(name: Option<&str>) -> Result<(), UserError> {
    let name = name.ok_or(UserError::NoSwitch)?;
    let user = find(name)?;
    // Several names can have one ID.
    let first = User::from_uid(user.uid).map_err(lookup_failed(name))?;
    let mut names = [name]
        .into_iter()
        .chain(first.as_ref().map(|it| it.name.as_str()));
    check_personal_ids(&with_groups(name, &user)?)
        .and_then(|()| names.try_for_each(check_user_name))
        .map_err(|reason| UserError::NotPersonal {
            user: name.to_owned(),
            reason,
        })
}

fn check_personal_ids(user: &Credentials) -> Result<(), String> {
    let uid = user.uid;
    if uid < MIN_PERSONAL_UID {
        Err(format!("its ID {uid} is below {MIN_PERSONAL_UID}"))
    } else if uid == NOBODY_UID {
        Err(format!("its ID {uid} is that of 'nobody'"))
    } else if user.gid == 0 || user.groups.contains(&0) {
        Err("it is in the group of root".to_owned())
    } else {
        Ok(())
    }
}

/// Parses `uid` or `uid:gid`. Returns `None` for names, and if this process can't switch to another user.
pub(crate) fn numbered(text: &str) -> Option<Credentials> {
    let (uid, gid) = text.split_once(':').unwrap_or((text, "0"));
    let parse = |id: &str| id.parse().ok().filter(|id| *id != u32::MAX);
    let (uid, gid) = (parse(uid)?, parse(gid)?);
    let groups = vec![gid];
    Uid::effective()
        .is_root()
        .then_some(Credentials { uid, gid, groups })
}

/// Checks the IDs that an image has for a task's user. Masters authorize only the name, so the image must not turn
/// that into root, nor turn an account of this machine into another one.
pub(crate) fn check_ids(name: &str, found: &Credentials) -> Result<(), UserError> {
    if found.uid == 0 {
        return Err(UserError::HiddenRoot(name.to_owned()));
    }
    let own = match credentials(name) {
        Ok(Some(own)) => own,
        Ok(None) | Err(UserError::Unknown(_)) => return Ok(()),
        Err(error) => return Err(error),
    };
    let uid = Some(found.uid).filter(|uid| *uid != own.uid);
    let user = uid.map(|uid| User::from_uid(Uid::from_raw(uid)).map(|it| Some(it?.name)));
    let gids = found.groups.iter().filter(|gid| !own.groups.contains(gid));
    let groups = gids.map(|gid| Group::from_gid(Gid::from_raw(*gid)).map(|it| Some(it?.name)));
    let user_name = name.to_owned();
    match user.into_iter().chain(groups).find_map(Result::transpose) {
        None => Ok(()),
        Some(Ok(other)) => Err(UserError::ForeignId {
            user: user_name,
            other,
            uid: found.uid,
            gid: found.gid,
        }),
        Some(Err(reason)) => Err(UserError::Lookup {
            user: user_name,
            reason,
        }),
    }
}

/// Returns whether a file belongs to a user, or to that of this process if there is none.
pub(crate) fn owns(user: Option<&Credentials>, path: &Path) -> bool {
    let id = user.map_or_else(|| Uid::effective().as_raw(), |user| user.uid);
    fs::symlink_metadata(path).is_ok_and(|found| found.uid() == id)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unknown_user_is_named_in_the_error() {
        let error = credentials("no-such-user").unwrap_err();
        assert_eq!(
            error.to_string(),
            "user 'no-such-user' does not exist on this agent"
        );
    }

    #[test]
    fn no_user_of_the_system_is_personal() {
        for name in ["root", "daemon", "nobody"] {
            let checked = check_personal(Some(name));
            assert!(
                matches!(checked, Err(UserError::NotPersonal { .. })),
                "{name}"
            );
        }
        assert!(matches!(
            check_personal(Some("no-such-user")),
            Err(UserError::Unknown(_))
        ));
        assert!(matches!(check_personal(None), Err(UserError::NoSwitch)));
        for (uid, gid, further, is_personal) in [
            (1000, 100, 50, true),
            (999, 1000, 1000, false),
            (NOBODY_UID, 1000, 1000, false),
            (1000, 0, 1000, false),
            (1000, 1000, 0, false),
        ] {
            let groups = vec![further];
            let checked = check_personal_ids(&Credentials { uid, gid, groups });
            assert_eq!(checked.is_ok(), is_personal, "{uid} {gid} {further}");
        }
    }

    #[test]
    fn the_own_user_needs_no_switch() {
        let own = User::from_uid(Uid::effective()).unwrap().unwrap();
        assert_eq!(credentials(&own.name).unwrap(), None);
    }

    #[test]
    fn an_image_turns_no_name_into_root_or_into_another_account() {
        let check = |name, uid, gid| {
            let groups = vec![gid];
            check_ids(name, &Credentials { uid, gid, groups })
        };
        assert!(matches!(check("app", 0, 0), Err(UserError::HiddenRoot(_))));
        check("no-such-user", 1, 1).unwrap();
        if Uid::effective().is_root() {
            check("nobody", 47_110, 47_110).unwrap();
            for (uid, gid) in [(1, 47_110), (47_110, 1)] {
                let refused = check("nobody", uid, gid);
                assert!(matches!(refused, Err(UserError::ForeignId { .. })));
            }
        }
    }

    #[test]
    fn only_root_may_become_another_user() {
        let answer = credentials("daemon");
        if Uid::effective().is_root() {
            let found = answer.unwrap().unwrap();
            assert_ne!(found.uid, 0);
            assert!(found.groups.contains(&found.gid));
        } else {
            assert!(matches!(answer, Err(UserError::NotRoot(_))));
        }
    }
}
