//! The contract between our scheduler and our agents, where it goes beyond Mesos' protocol.
//!
//! Both ends use the types of this crate, so each extension is defined once, whether a label or a message carries it.
//! An agent announces its release when it registers, and [`is_supported_by`] says whether that release has them.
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
//! | [`transfers`] | commands, agents and the fetcher | the terms on which they copy the data of volumes |
//! | [`machine_addresses`] | the scheduler, and membership | the machines that unpublished ports answer |
//! | [`task_names`], [`machine_names`] | both | the names under which people see tasks and machines |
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
pub mod machine_addresses;
pub mod machine_names;
pub mod networks;
pub mod output;
pub mod results;
pub mod session;
pub mod task;
pub mod task_names;
pub mod team_usage;
pub mod transfers;

use messages::v1::{Label, Labels};
use model::release::sort_key;

/// The first release whose agents have the extensions.
pub const FIRST_RELEASE: &str = "1.15";

/// The first release whose agents separate the members of a network, and know `cap_drop`, `pids_limit`, `stop_signal` and
/// `extra_hosts`.
pub const FIRST_RELEASE_WITH_SEPARATION: &str = "1.16";

/// Returns whether an agent of this release has the extensions. Those of Apache Mesos end with 1.11, and have none.
pub fn is_supported_by(release: &str) -> bool {
    sort_key(release) >= sort_key(FIRST_RELEASE)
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
    fn only_our_agents_have_the_extensions() {
        assert!(is_supported_by("1.15.0") && is_supported_by(model::release::RELEASE));
        assert!(!is_supported_by("") && !is_supported_by("1.9.0") && !is_supported_by("1.11.0"));
    }
}
