//! Reads `ports`.

use std::net::IpAddr;
use std::ops::RangeInclusive;

use crate::node::{At, Field};

/// Maximum number of ports of a service, with all ports of its ranges.
const MAX_PORTS: usize = 256;

const WANTED: &str =
    "[ADDRESS:][PUBLISHED:]TARGET[/udp], with ports from 1 to 65535 or ranges of equal length";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Port {
    pub(crate) target: u16,
    /// `None` if Docker would choose a number.
    pub(crate) published: Option<u16>,
    pub(crate) address: Option<IpAddr>,
    pub(crate) is_udp: bool,
    /// Whether it has `mode: host`.
    pub(crate) is_direct: bool,
}

pub(super) fn read(list: Field<'_>) -> Vec<At<Port>> {
    let mut ports = Vec::new();
    for item in list.items() {
        let found = if item.is_map() {
            long(item).map(|it| vec![it])
        } else {
            item.parse(WANTED, short)
        };
        ports.extend(found.into_iter().flatten().map(|it| item.at(it)));
        if ports.len() > MAX_PORTS {
            item.refuse(&format!(
                "gives the service more than {MAX_PORTS} ports: publish a smaller range"
            ));
            return Vec::new();
        }
    }
    ports
}

fn short(text: &str) -> Option<Vec<Port>> {
    let (text, protocol) = text.split_once('/').unwrap_or((text, ""));
    let mut parts = text.rsplitn(3, ':');
    let targets = range(parts.next()?).filter(|it| *it.start() > 0)?;
    let published = published(parts.next().unwrap_or_default())?;
    let (address, is_udp) = (
        address(parts.next().unwrap_or_default())?,
        is_udp(protocol)?,
    );
    // For a single target, Docker takes any number of the range.
    if targets.len() > 1
        && published
            .as_ref()
            .is_some_and(|it| it.len() != targets.len())
    {
        return None;
    }
    let mut numbers = published.into_iter().flatten();
    let ports = targets.map(|target| Port {
        target,
        published: numbers.next(),
        address,
        is_udp,
        is_direct: false,
    });
    Some(ports.take(MAX_PORTS + 1).collect())
}

fn long(item: Field<'_>) -> Option<Port> {
    let wanted = "a port from 1 to 65535";
    Some(Port {
        published: item
            .get("published")
            .parse(wanted, published)
            .flatten()
            .map(|it| *it.start()),
        address: item
            .get("host_ip")
            .parse("an IP address", address)
            .flatten(),
        is_udp: item
            .get("protocol")
            .parse("tcp or udp", is_udp)
            .unwrap_or(false),
        is_direct: is_host_mode(item.get("mode")),
        target: item
            .required("target")
            .parse(wanted, |it| it.parse().ok().filter(|it| *it > 0))?,
    })
}

fn is_host_mode(mode: Field<'_>) -> bool {
    if !matches!(mode.filled(), None | Some("host" | "ingress")) {
        mode.warn("has no effect: write `host` or `ingress`");
    }
    mode.filled() == Some("host")
}

fn range(text: &str) -> Option<RangeInclusive<u16>> {
    let (first, last) = text.split_once('-').unwrap_or((text, text));
    Some(first.parse().ok()?..=last.parse().ok()?).filter(|it| !it.is_empty())
}

/// Returns `Some(None)` for a text that leaves the choice to Docker.
fn published(text: &str) -> Option<Option<RangeInclusive<u16>>> {
    if matches!(text, "" | "0") {
        Some(None)
    } else {
        range(text).map(Some)
    }
}

/// Returns `Some(None)` for an empty text.
fn address(text: &str) -> Option<Option<IpAddr>> {
    if text.is_empty() {
        Some(None)
    } else {
        text.trim_matches(['[', ']']).parse().ok().map(Some)
    }
}

fn is_udp(protocol: &str) -> Option<bool> {
    match &*protocol.to_ascii_lowercase() {
        "" | "tcp" => Some(false),
        "udp" => Some(true),
        _ => None,
    }
}
