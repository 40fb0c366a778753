//! The users of an image, by the rules of Docker's `USER`.

use std::io;
use std::path::Path;

use images::Lease;
use launch::Credentials;

use super::{ImageError, failed};

/// Maximum size of `/etc/passwd` and of `/etc/group`.
const MAX_FILE_BYTES: u64 = 4 << 20;

/// The users and groups of an image.
pub(crate) struct Accounts {
    /// The text of `/etc/passwd`.
    users: String,
    /// The text of `/etc/group`.
    groups: String,
}

/// A line of passwd(5).
struct User<'a> {
    name: &'a str,
    uid: u32,
    gid: u32,
    home: &'a str,
}

/// A line of group(5).
struct Group<'a> {
    name: &'a str,
    gid: u32,
    members: &'a str,
}

/// Parses an ID. The highest number means "no change" to the kernel.
fn parse_id(text: &str) -> Option<u32> {
    text.parse().ok().filter(|id| *id != u32::MAX)
}

impl Accounts {
    pub(crate) fn read(image: &Lease) -> Result<Self, ImageError> {
        Self::read_with(|path| image.read(path, MAX_FILE_BYTES))
    }

    /// Reads the accounts of a running container, whose entry point may have added users or changed their IDs.
    pub(crate) fn read_running(root: &Path, image: &Lease) -> Result<Self, ImageError> {
        Self::read_with(
            |path| match launch::read_in_root(root, path, MAX_FILE_BYTES)? {
                // The process may have changed its root folder.
                None => image.read(path, MAX_FILE_BYTES),
                own => Ok(own),
            },
        )
    }

    fn read_with(file: impl Fn(&Path) -> io::Result<Option<Vec<u8>>>) -> Result<Self, ImageError> {
        let read = |path: &str| {
            let path = Path::new(path);
            let bytes = file(path).map_err(failed("read the image's", path))?;
            Ok::<_, ImageError>(String::from_utf8_lossy(&bytes.unwrap_or_default()).into_owned())
        };
        Ok(Self {
            users: read("/etc/passwd")?,
            groups: read("/etc/group")?,
        })
    }

    fn users(&self) -> impl Iterator<Item = User<'_>> {
        self.users.lines().filter_map(|line| {
            let mut fields = line.trim().split(':');
            Some(User {
                name: fields.next()?,
                uid: parse_id(fields.nth(1)?)?,
                gid: parse_id(fields.next()?)?,
                home: fields.nth(1).unwrap_or_default(),
            })
        })
    }

    fn groups(&self) -> impl Iterator<Item = Group<'_>> {
        self.groups.lines().filter_map(|line| {
            let mut fields = line.trim().split(':');
            Some(Group {
                name: fields.next()?,
                gid: parse_id(fields.nth(1)?)?,
                members: fields.next().unwrap_or_default(),
            })
        })
    }

    /// Returns the home folder of a user, which is the root folder for unknown ones.
    pub(crate) fn home(&self, uid: u32) -> &str {
        let home = self.users().find(|user| user.uid == uid).map(|it| it.home);
        home.filter(|home| !home.is_empty()).unwrap_or("/")
    }

    /// Looks up `user` or `user:group`, each a name or a number. Numbers need not be listed.
    pub(crate) fn credentials(&self, text: &str) -> Result<Credentials, ImageError> {
        let (user, group) = text.split_once(':').unwrap_or((text, ""));
        let missing = |kind: &str, name: &str, file: &str| {
            ImageError::Invalid(format!(
                "the {kind} '{name}' is not in the image's {file}; fix the image's USER, or give the task another \
                 user"
            ))
        };
        let number = parse_id(if user.is_empty() { "0" } else { user });
        let is_meant = |it: &User<'_>| number.map_or(it.name == user, |uid| it.uid == uid);
        let found = self.users().find(is_meant);
        let uid = number.or(found.as_ref().map(|it| it.uid));
        let uid = uid.ok_or_else(|| missing("user", user, "/etc/passwd"))?;
        if !group.is_empty() {
            let named = || Some(self.groups().find(|it| it.name == group)?.gid);
            let gid = parse_id(group).or_else(named);
            let gid = gid.ok_or_else(|| missing("group", group, "/etc/group"))?;
            let groups = vec![gid];
            return Ok(Credentials { uid, gid, groups });
        }
        let (name, gid) = found.map_or((None, 0), |it| (Some(it.name), it.gid));
        let is_member = |it: &Group<'_>| it.members.split(',').any(|member| Some(member) == name);
        let others = self.groups().filter(is_member).map(|it| it.gid);
        let groups = [gid].into_iter().chain(others.filter(|it| *it != gid));
        let groups = groups.collect();
        Ok(Credentials { uid, gid, groups })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn accounts() -> Accounts {
        Accounts {
            users: "root:x:0:0::/root:/bin/sh\r\n\n# a comment\nweb:x:101:102:Web:/srv:/bin/sh\nbad:x:-1:\n".into(),
            groups: "web:x:102:web\nlogs:x:7:other,web\nstaff:x:50:\n".into(),
        }
    }

    #[test]
    fn users_and_groups_are_names_or_numbers() {
        for (text, uid, gid, groups) in [
            ("web", 101, 102, vec![102, 7]),
            ("101", 101, 102, vec![102, 7]),
            ("web:staff", 101, 50, vec![50]),
            ("web:9", 101, 9, vec![9]),
            ("4711", 4711, 0, vec![0]),
            (":staff", 0, 50, vec![50]),
        ] {
            let expected = Credentials { uid, gid, groups };
            assert_eq!(accounts().credentials(text).unwrap(), expected, "{text}");
        }
        assert_eq!((accounts().home(101), accounts().home(4711)), ("/srv", "/"));
    }

    #[test]
    fn an_error_names_what_the_image_lacks() {
        for (text, expected) in [
            ("nobody", "user 'nobody'"),
            ("bad", "user 'bad'"),
            ("4294967295", "user '4294967295'"),
            ("web:wheel", "group 'wheel'"),
        ] {
            let error = accounts().credentials(text).unwrap_err().to_string();
            assert!(error.contains(expected), "{error}");
        }
    }
}
