//! The choice between the rules of Apache Mesos and those of Docker for a task's image.

use std::path::Path;

use messages::v1;
use serde::{Deserialize, Serialize};

/// The label with which a task asks for Docker's rules. To Apache Mesos it is a label like any other.
const LABEL: (&str, &str) = ("image_rules", "docker");

/// The label with the user inside a task's image, if that is not the task's own user. An empty value stands for the
/// image's `USER`. For a task that isn't root, it needs an agent that confines images.
pub const USER_LABEL: &str = "image_user";

/// Returns the value of [`USER_LABEL`]. Of several, the last one counts.
pub fn image_user(labels: Option<&v1::Labels>) -> Option<&str> {
    let label = labels?.labels.iter().rfind(|it| it.key == USER_LABEL)?;
    Some(label.value())
}

/// Path of the sandbox in a container whose volume would hide it at the usual one.
const SPARE_SANDBOX: &str = "/.mesos/sandbox";

/// The rules for the command, user, working directory, stop signal and volumes of a container.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum ImageRules {
    /// Those of Apache Mesos, which differ between its two containerizers.
    #[default]
    Apache,
    /// Those of `docker run`, in either containerizer.
    Docker,
}

impl ImageRules {
    /// Returns the rules that the labels of a task or of its executor ask for.
    pub fn of(labels: Option<&v1::Labels>) -> Self {
        let mut labels = labels.iter().flat_map(|it| &it.labels);
        match labels.any(|it| (it.key.as_str(), it.value()) == LABEL) {
            true => Self::Docker,
            false => Self::Apache,
        }
    }

    /// Makes a task ask for these rules.
    pub fn mark(self, task: &mut v1::TaskInfo) {
        if self != Self::Docker {
            return;
        }
        task.labels.get_or_insert_default().labels.push(v1::Label {
            key: LABEL.0.to_owned(),
            value: Some(LABEL.1.to_owned()),
        });
        // Masters authorize users by name, so agents accept root only by that name.
        if let Some(user) = task.command.as_mut().and_then(|it| it.user.as_mut())
            && user.split(':').all(|part| matches!(part, "0" | "root"))
        {
            "root".clone_into(user);
        }
    }

    /// Returns whether these are the rules of a task without the label.
    pub fn is_apache(&self) -> bool {
        *self == Self::Apache
    }

    /// Returns the path of the sandbox in a container. `usual` is the agent's `--sandbox_directory`.
    pub fn sandbox<'a>(self, usual: &'a Path, container: Option<&v1::ContainerInfo>) -> &'a Path {
        let mut volumes = container.iter().flat_map(|it| &it.volumes);
        let hides = |it: &v1::Volume| {
            let target = Path::new(&it.container_path);
            target.is_absolute() && usual.starts_with(target)
        };
        match self == Self::Docker && volumes.any(hides) {
            true => Path::new(SPARE_SANDBOX),
            false => usual,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_marked_task_has_the_rules_and_names_root_as_masters_know_it() {
        for (given, sent) in [("0:0", "root"), ("0", "root"), ("7:0", "7:0")] {
            let mut task = v1::TaskInfo::default();
            task.command.get_or_insert_default().user = Some(given.to_owned());
            ImageRules::Apache.mark(&mut task);
            assert_eq!(ImageRules::of(task.labels.as_ref()), ImageRules::Apache);
            ImageRules::Docker.mark(&mut task);
            assert_eq!(ImageRules::of(task.labels.as_ref()), ImageRules::Docker);
            assert_eq!(task.command.unwrap().user(), sent);
        }
    }
}
