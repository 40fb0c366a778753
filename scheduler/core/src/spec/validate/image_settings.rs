//! Checks of the settings of an image.

use std::path::Path;

use extensions::image_settings::ALL_CAPABILITIES;
use messages::v1::capability_info::Capability;

use super::Problems;
use crate::spec::{Task, Ulimit};

/// Maximum length of a host name, see sethostname(2).
const MAX_HOSTNAME_BYTES: usize = 64;

/// Maximum number of folders in memory. Agents have the same limit.
const MAX_TMPFS: usize = 32;

const MAX_EXTRA_HOSTS: usize = 100;

impl Problems {
    pub(super) fn image_settings(&mut self, task: &Task) {
        let settings = &task.image_settings;
        self.require(
            settings.is_empty() || task.image_like_docker().is_some(),
            "container",
            "must keep its image for settings such as 'hostname', 'read_only', 'tmpfs' and 'cap_drop': change it with `mesos deploy`",
        );
        self.require(
            settings.hostname.as_deref().is_none_or(is_hostname),
            "image_settings/hostname",
            &format!("must be at most {MAX_HOSTNAME_BYTES} letters, digits, '-', '_' and '.', and start with a letter or digit"),
        );
        let message = "must be 1 MB or more";
        self.require(
            settings.shm_megabytes != Some(0),
            "image_settings/shm",
            message,
        );
        for (name, limit) in &settings.ulimits {
            let path = format!("image_settings/ulimits/{name}");
            let message = format!("is no limit: use {}", Ulimit::NAMES.join(", "));
            self.require(Ulimit::NAMES.contains(&name.as_str()), &path, &message);
            self.require(
                limit.soft <= limit.hard,
                &path,
                "must not have 'soft' above 'hard'",
            );
        }
        for name in &settings.cap_drop {
            let is_known = Capability::from_str_name(name).is_some()
                || [ALL_CAPABILITIES, "BPF", "CHECKPOINT_RESTORE", "PERFMON"]
                    .contains(&name.as_str());
            let message = format!("{name:?} is no capability: use names such as NET_RAW, or ALL");
            self.require(is_known, "image_settings/cap_drop", &message);
        }
        self.require(
            settings.pids_limit != Some(0),
            "image_settings/pids_limit",
            "must be 1 or more",
        );
        self.require(
            settings.extra_hosts.len() <= MAX_EXTRA_HOSTS,
            "image_settings/extra_hosts",
            &format!("must be at most {MAX_EXTRA_HOSTS} lines"),
        );
        self.tmpfs(task);
    }

    fn tmpfs(&mut self, task: &Task) {
        let (all, field) = (&task.image_settings.tmpfs, "image_settings/tmpfs");
        if all.len() > MAX_TMPFS {
            return self.require(
                false,
                field,
                &format!("must be at most {MAX_TMPFS} folders"),
            );
        }
        for (path, options) in all {
            // Docker's option has the form `PATH:OPTIONS`.
            let is_plain = !path.contains(|it: char| it == ':' || it.is_control());
            let has_names = |rest: &str| rest.split('/').all(|it| !matches!(it, "" | "." | ".."));
            self.require(
                is_plain && path.strip_prefix('/').is_some_and(has_names),
                field,
                &format!("{path:?} must be an absolute path such as /run, without '..' and ':'"),
            );
            let volumes = task.volumes.iter().map(|it| &it.path);
            let mut others = volumes.chain(task.files.iter().map(|it| &it.path));
            self.require(
                !others.any(|it| Path::new(it) == Path::new(path)),
                field,
                &format!("{path:?} is also the path of a volume or a file"),
            );
            let message = format!("{path:?} needs a size of 1 MB or more");
            self.require(options.megabytes != Some(0), field, &message);
        }
    }
}

fn is_hostname(name: &str) -> bool {
    let is_allowed = |it: char| it.is_ascii_alphanumeric() || "-._".contains(it);
    name.len() <= MAX_HOSTNAME_BYTES
        && name.starts_with(|it: char| it.is_ascii_alphanumeric())
        && name.chars().all(is_allowed)
}
