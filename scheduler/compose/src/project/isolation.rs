//! Refuses the values with which a container would leave its isolation.

use crate::node::Field;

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

pub(super) fn check(service: Field<'_>) {
    for item in service.get("cap_add").items() {
        let name = item.text().unwrap_or_default().to_uppercase();
        match name.trim_start_matches("CAP_") {
            "NET_RAW" | "MKNOD" => item.warn("has no effect unless an administrator sets `user: root`. `ping` works without it"),
            name if CAPABILITIES.contains(&name) => {}
            _ => item.refuse(
                "is not supported: a container has only Docker's default capabilities. Remove it if the service works without it",
            ),
        }
    }
    let mode = service.get("network_mode");
    match mode.filled() {
        None => {}
        Some("bridge" | "default" | "none") => mode.warn(
            "has no effect: the service is in the project's network, and can reach the outside",
        ),
        Some(_) => mode.refuse(
            "is not supported: remove it, reach other services by their names, and publish `ports`",
        ),
    }
    for field in ["pid", "ipc", "uts", "cgroup"].map(|key| service.get(key)) {
        if !matches!(field.filled(), None | Some("private" | "shareable")) {
            field.refuse("is not supported: a container shares no namespace with the host or with another one. Remove it");
        }
    }
}
