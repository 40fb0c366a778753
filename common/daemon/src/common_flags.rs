//! Flags that the master and the agent share, and the `/flags` endpoint.

use std::collections::BTreeMap;

use crate::flags::{CONFIG_DIR, Flag};
use runtime::http::{Help, Published, Response};
use serde_json::json;

/// The flags of both daemons, except those for logging.
pub const COMMON: &[Flag] = &[
    CONFIG_DIR,
    Flag::text(
        "advertise_ip",
        "IP address to advertise to other machines, if it differs from --ip.",
    ),
    Flag::integer(
        "advertise_port",
        "Port to advertise to other machines, if it differs from --port.",
    ),
    Flag::text(
        "hostname",
        "Host name to advertise. By default it is looked up from the IP address.",
    ),
    Flag::bool(
        "hostname_lookup",
        "Look up the host name. If disabled, the IP address is used as the name.",
    )
    .default("true"),
    Flag::text(
        "ip",
        "IP address to listen on. By default, and with 'auto', 127.0.0.1 unless another setting\n\
         names a machine or an address, such as --master, --zk or --advertise_ip. See\n\
         docs/apache/configuration.md.",
    ),
    Flag::text(
        "ip_discovery_command",
        "Shell command that prints the IP address to listen on, instead of --ip.",
    )
    .free_text(),
];

/// Returns the handler of `/flags`.
pub fn publish_flags(shown: BTreeMap<String, String>) -> Published {
    let answer = json!({ "flags": shown });
    Published::new(
        Help::new(
            "Lists the flags of this daemon.",
            "{flags: {name: value}}. All values are strings.",
        ),
        move |_| Response::json(&answer),
    )
}
