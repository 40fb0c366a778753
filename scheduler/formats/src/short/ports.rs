//! The key `ports`.

use scheduler_core::spec::{HostPort, Port};
use serde_json::{Value, json};

use crate::field::Field;
use crate::marathon::container::{described_port, dynamic_port};

/// Reads the ports. Each has a name, because Marathon's form of a readiness check needs one.
pub(super) fn read(list: &Field<'_>, is_service: bool) -> Vec<Port> {
    if !list.is_set() && is_service {
        return vec![dynamic_port(Some("default".to_owned()))];
    }
    let read = |(index, field): (usize, &Field<'_>)| {
        if !field.value.is_object() {
            let wanted = "a name such as 'http', or {container: 80}, or {host: 8080}";
            let is_name = |text: &str| text.starts_with(char::is_alphabetic);
            return dynamic_port(field.parse(wanted, |it| is_name(it).then(|| it.to_owned())));
        }
        let (port, host) = (described_port(field), field.get("host").whole());
        Port {
            name: port.name.or_else(|| Some(format!("port{index}"))),
            host: host.map_or(HostPort::Any, HostPort::Fixed),
            container: field.get("container").whole().unwrap_or(0),
            service: host.unwrap_or(0),
            publish: field.get("publish").whole(),
            loopback: field.get("loopback").is_on(),
            is_direct: field
                .get("mode")
                .parse("host or ingress", is_host_mode)
                .unwrap_or(false),
            ..port
        }
    };
    list.one_or_more().iter().enumerate().map(read).collect()
}

fn is_host_mode(text: &str) -> Option<bool> {
    matches!(text, "host" | "ingress").then_some(text == "host")
}

pub(super) fn write(it: &Port) -> Value {
    json!({
        "name": it.name,
        "protocol": it.protocol,
        "labels": it.labels,
        "publish": it.publish,
        "loopback": it.loopback.then_some(true),
        "mode": it.is_direct.then_some("host"),
        "container": (it.container != 0).then_some(it.container),
        "host": match it.host {
            HostPort::Fixed(port) => Some(port),
            HostPort::Any | HostPort::None => None,
        },
    })
}
