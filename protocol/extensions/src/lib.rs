//! The contract between our scheduler and our agents, where it goes beyond Mesos' protocol.
//!
//! Both ends use the types of this crate, so each extension is defined once, whether a label or a message carries it.
//! An agent announces its release when it registers, and [`Extension`] says what that release supports.
//!
//! | module | from | carries |
//! | --- | --- | --- |
//! | [`image_settings`] | the scheduler | the options of a container for which `ContainerInfo` has no field |
//! | [`task`] | the scheduler | the order of a shutdown, the marks of a one-off task and of a lookup, and the address of a health check |
//! | [`ends`] | an agent or executor | the exit status of a task, the limit that it has run into, and the fate of its executor |
//! | [`images`] | both | the digest and the declarations of an image, and the end of a container's files |
//! | [`declarations`] | an executor | the `VOLUME`, `EXPOSE` and digest of a running task's image |
//! | [`session`] | `mesos exec` | a user and the entry point of the image |
//! | [`launches`] | both | the revision of the scheduler's state, and the latest runs of its jobs |
//! | [`networks`] | both | the lists of the groups' private networks |
//! | [`descriptions`] | both | the owner and the generation of each copy of a volume |
//! | [`results`] | both | the results of batches, and the sandboxes that agents keep for detached ones |
//! | [`output`] | an agent | a task's output in order, with its times |
//! | [`disk`] | neither | the size of the reserve, on which both must agree |
//! | [`hosted`] | the scheduler | the request that the master confine a team's batches, and their owners |
//! | [`team_usage`] | both, and the master | what each team holds, and its limits |
//!
//! The scheduler times all its requests with an [`exchange::Exchange`]. Frameworks use further extensions, which are in `model`.

pub mod declarations;
pub mod descriptions;
pub mod disk;
pub mod ends;
pub mod exchange;
pub mod hosted;
pub mod image_settings;
pub mod images;
pub mod launches;
pub mod networks;
pub mod output;
pub mod results;
pub mod session;
pub mod task;
pub mod team_usage;

use messages::v1::{Label, Labels};
use model::release::sort_key;

/// Something that only later agents support.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Extension {
    /// The label of [`image_settings`], health checks without a shell, and volumes that are shared or have no size.
    ImageSettings,
    /// The messages of [`images`], the names that they return, and [lasting files](image_settings::ImageSettings::lasting).
    ResolvedImages,
    /// [`Kept::replaces`](image_settings::Kept::replaces).
    ReplacedFiles,
    /// [`task::mark_one_off`].
    OneOffTasks,
    /// [`session::USER_VARIABLE`].
    SessionUsers,
    /// The mark and the messages of [`results`].
    KeptResults,
    /// The check that a user from [`hosted::may_run_as`] is a person's.
    PersonalUsers,
    /// Several private networks for one container.
    FurtherNetworks,
    /// The note and the messages of [`launches`].
    RememberedLaunches,
    /// [`session::use_entrypoint`].
    SessionEntrypoints,
}

impl Extension {
    /// Returns the first release that has it.
    pub const fn since(self) -> &'static str {
        match self {
            Self::ImageSettings => "1.13",
            Self::ResolvedImages
            | Self::ReplacedFiles
            | Self::OneOffTasks
            | Self::SessionUsers
            | Self::KeptResults
            | Self::PersonalUsers
            | Self::FurtherNetworks => "1.14",
            Self::RememberedLaunches | Self::SessionEntrypoints => "1.15",
        }
    }

    /// Returns whether an agent of this release has it. Those of Apache Mesos end with 1.11.
    pub fn is_in(self, release: &str) -> bool {
        sort_key(release) >= sort_key(self.since())
    }
}

/// Returns the value of a label. Of several, the last one counts, so a user's label can't replace the scheduler's.
fn find<'a>(labels: Option<&'a Labels>, key: &str) -> Option<&'a str> {
    Some(labels?.labels.iter().rfind(|it| it.key == key)?.value())
}

fn add(labels: &mut Option<Labels>, key: &str, value: String) {
    labels.get_or_insert_default().labels.push(Label {
        key: key.to_owned(),
        value: Some(value),
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn this_release_has_what_earlier_ones_lack() {
        for (release, has_it) in [
            ("", false),
            ("1.9.0", false),
            ("1.13.0", false),
            (model::release::RELEASE, true),
        ] {
            assert_eq!(
                Extension::ResolvedImages.is_in(release),
                has_it,
                "{release}"
            );
        }
        assert!(Extension::ImageSettings.is_in("1.13.0"));
    }
}
