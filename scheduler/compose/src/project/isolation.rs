//! Reads the keys that confine a container, and refuses the values with which it would leave its isolation.

use std::collections::BTreeSet;

use extensions::image_settings::ALL_CAPABILITIES;

use super::service::either;
use crate::node::{At, Field};

/// The capabilities that root has in a confined image.
const CAPABILITIES: [&str; 12] = [
    "AUDIT_WRITE",
    "CHOWN",
    "DAC_OVERRIDE",
    "FOWNER",
    "FSETID",
    "KILL",
    "NET_BIND_SERVICE",
    "SETFCAP",
    "SETGID",
    "SETPCAP",
    "SETUID",
    "SYS_CHROOT",
];

/// The others that Docker grants. Only a task of the machine's root has them in full.
const CAPABILITIES_OF_ROOT: [&str; 2] = ["MKNOD", "NET_RAW"];

/// The settings of the kernel whose defaults here serve as well.
const HARMLESS_SYSCTLS: [&str; 2] = ["net.core.somaxconn", "net.ipv4.ip_unprivileged_port_start"];

/// The limits that a service sets for its container.
#[derive(Debug)]
pub(crate) struct Isolation {
    /// The capabilities that `cap_drop` takes and `cap_add` doesn't give back.
    pub(crate) dropped: At<BTreeSet<String>>,
    pub(crate) pids_limit: Option<At<u32>>,
}

impl Isolation {
    pub(super) fn read(service: Field<'_>) -> Self {
        check_namespaces(service);
        check_security(service);
        let of_deploy = service.get("deploy").get("resources").get("limits");
        Self {
            dropped: service.get("cap_drop").at(dropped(service)),
            pids_limit: either(service.get("pids_limit"), of_deploy.get("pids"), pids_limit),
        }
    }
}

fn dropped(service: Field<'_>) -> BTreeSet<String> {
    let name = |item: Field<'_>| {
        let name = item.text().unwrap_or_default().to_uppercase();
        name.trim_start_matches("CAP_").to_owned()
    };
    let mut added = BTreeSet::new();
    for item in service.get("cap_add").items() {
        let name = name(item);
        if CAPABILITIES_OF_ROOT.contains(&name.as_str()) {
            item.warn(
                "is limited unless an administrator sets `user: root`: MKNOD has no effect, and NET_RAW allows only `ping`",
            );
        } else if !CAPABILITIES.contains(&name.as_str()) {
            item.refuse(
                "is not supported: a container has only Docker's default capabilities. Remove it if the service works without it",
            );
        }
        added.insert(name);
    }
    let mut dropped: BTreeSet<_> = service.get("cap_drop").items().map(name).collect();
    if !added.is_empty() && dropped.remove(ALL_CAPABILITIES) {
        let all = CAPABILITIES.into_iter().chain(CAPABILITIES_OF_ROOT);
        dropped.extend(all.map(str::to_owned));
    }
    &dropped - &added
}

/// Reads a number of processes. As in Docker, 0 and -1 stand for none.
fn pids_limit(field: Field<'_>) -> Option<At<u32>> {
    let limit: i64 = field.parse("a whole number", |text| text.parse().ok())?;
    (limit > 0).then(|| field.at(u32::try_from(limit).unwrap_or(u32::MAX)))
}

fn check_namespaces(service: Field<'_>) {
    let mode = service.get("network_mode");
    if !matches!(mode.filled(), None | Some("bridge" | "default" | "none")) {
        mode.refuse(
            "is not supported: remove it, reach other services by their names, and publish `ports`",
        );
    }
    for field in ["pid", "ipc", "uts", "cgroup"].map(|key| service.get(key)) {
        if !matches!(field.filled(), None | Some("private" | "shareable")) {
            field.refuse("is not supported: a container shares no namespace with the host or with another one. Remove it");
        }
    }
}

/// Refuses the profiles, runtimes and settings of the kernel that a container would not get.
fn check_security(service: Field<'_>) {
    for item in service.get("security_opt").items() {
        let text = item.text().unwrap_or_default();
        match text.split_once([':', '=']).unwrap_or((text, "true")) {
            ("no-new-privileges", "true") | ("seccomp", "builtin") => {}
            ("no-new-privileges", _) | (_, "unconfined" | "disable") => {
                item.warn("has no effect: the container stays confined");
            }
            _ => item.refuse("is not supported: a container has Docker's default seccomp profile, and no other. Remove it if that is enough"),
        }
    }
    let runtime = service.get("runtime");
    if !matches!(runtime.filled(), None | Some("runc")) {
        runtime.refuse("is not supported: remove it if an ordinary container will do");
    }
    let sysctls = service.get("sysctls");
    let named: Vec<_> = if sysctls.is_map() {
        sysctls.entries().collect()
    } else {
        let items = sysctls.items();
        items
            .filter_map(|item| Some((item.text()?.split('=').next()?, item)))
            .collect()
    };
    for (name, field) in named {
        if HARMLESS_SYSCTLS.contains(&name) {
            field.warn("has no effect: the kernel's settings keep their defaults");
        } else {
            field.refuse("is not supported: the kernel's settings keep their defaults. Remove it if the service works without it");
        }
    }
}
