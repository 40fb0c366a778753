//! The flags whose change matters to running containers, each with its consequence.

use agent_core::ContainerSetting;
use daemon::flags::Flags;

use super::Options;
use crate::executor_tokens::ExecutorTokens;

const FOR_ALL: &str = "this applies to running containers, too";
const FOR_NEW: &str = "this applies only to new containers";
const OTHER_CGROUPS: &str = "running containers move to the new cgroups, where a memory limit only counts what \
                             they allocate from now on; the former cgroups stay until a reboot";

/// The flags whose change an agent with tasks accepts.
const ACCEPTED: &[(&str, &str)] = &[
    ("allowed_devices", FOR_NEW),
    (
        "authenticate_http_executors",
        "while it is true, executors that started without the present --jwt_secret_key are killed",
    ),
    ("bounding_capabilities", FOR_NEW),
    ("cgroups_enable_cfs", FOR_ALL),
    ("cgroups_hierarchy", OTHER_CGROUPS),
    ("cgroups_limit_swap", FOR_ALL),
    ("cgroups_pids_limit", FOR_ALL),
    ("cgroups_root", OTHER_CGROUPS),
    (
        "containerizers",
        "without docker, tasks in Docker go on, but the agent no longer measures or removes their containers",
    ),
    ("default_container_shm_size", FOR_NEW),
    ("disallow_sharing_agent_ipc_namespace", FOR_NEW),
    ("disallow_sharing_agent_pid_namespace", FOR_NEW),
    (
        "docker_store_dir",
        "running containers use the former store: remove it only after they have ended",
    ),
    ("effective_capabilities", FOR_NEW),
    ("enforce_container_disk_quota", FOR_ALL),
    (
        "isolation",
        "added limits on processors, processes and disk space apply to running containers, too, and a \
         memory limit to what they allocate from now on; limits of removed cgroup isolators stay, but \
         are no longer reported; restart tasks for any other change",
    ),
    (
        "launcher",
        "linux moves running containers into cgroups; posix leaves their cgroups until a reboot",
    ),
    ("recovery_timeout", FOR_NEW),
    ("revocable_cpu_low_priority", FOR_ALL),
    ("seccomp_profile_name", FOR_NEW),
    ("switch_user", FOR_NEW),
];

/// Returns the settings that a restarted agent compares with its former ones.
pub(super) fn container_settings(flags: &Flags, options: &Options) -> Vec<ContainerSetting> {
    let or_none = |value: Option<String>| value.unwrap_or_else(|| "none".to_owned());
    let key = options.executor_tokens.as_ref();
    let mut settings = vec![
        ContainerSetting {
            name: "runtime_dir",
            value: options.containers.runtime_dir.display().to_string(),
            is_fixed: true,
            consequence: "the agent would not find its containers; --recover=cleanup needs the former \
                          value, too",
        },
        ContainerSetting {
            name: "jwt_secret_key",
            value: or_none(key.map(ExecutorTokens::key_fingerprint)),
            is_fixed: options.authenticates_executors,
            consequence: "running executors have no token of this key; keep \
                          --authenticate_http_executors off until they have ended",
        },
        ContainerSetting {
            name: "ip",
            value: options.core.pid.address.ip().to_string(),
            is_fixed: false,
            consequence: "executors that connect to the former address, and not to the domain socket, \
                          are killed if they can't reach the agent there",
        },
    ];
    let shown = flags.shown();
    settings.extend(
        ACCEPTED
            .iter()
            .map(|&(name, consequence)| ContainerSetting {
                name,
                value: or_none(shown.get(name).cloned()),
                is_fixed: false,
                consequence,
            }),
    );
    settings
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::flags::PROGRAM;

    #[test]
    fn every_setting_is_a_flag() {
        let flags = PROGRAM.flags.iter().flat_map(|flags| flags.iter());
        let names: Vec<_> = flags.map(|flag| flag.name()).collect();
        for (name, _) in ACCEPTED {
            assert!(names.contains(name), "{name}");
        }
    }
}
