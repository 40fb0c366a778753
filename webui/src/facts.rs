//! Descriptions of agents and tasks, as names and values.

use messages::v1::{self, Attribute, DomainInfo, Task};
use model::Resources;
use model::concealed;

use crate::ResourceRow;
use crate::format::amounts;

/// Returns the rows of the CPUs, memory and disk, and of GPUs if there are any.
pub fn resources(total: &Resources, used: &Resources, offered: &Resources) -> Vec<ResourceRow> {
    let row = |name: &str| ResourceRow {
        name: name.to_owned(),
        total: total.scalar(name).to_f64(),
        used: used.scalar(name).to_f64(),
        offered: offered.scalar(name).to_f64(),
    };
    let rows = ["cpus", "gpus", "mem", "disk"].into_iter().map(row);
    rows.filter(|row| row.total > 0.0 || row.name != "gpus")
        .collect()
}

/// Describes the region, zone and attributes of an agent.
pub fn placement(domain: Option<&DomainInfo>, attributes: &[Attribute]) -> Vec<(String, String)> {
    let mut facts = Vec::new();
    if let Some(domain) = domain.and_then(|domain| domain.fault_domain.as_ref()) {
        facts.push(("Region".to_owned(), domain.region.name.clone()));
        facts.push(("Zone".to_owned(), domain.zone.name.clone()));
    }
    facts.extend(attributes.iter().map(|it| (it.name.clone(), attribute(it))));
    facts
}

/// Describes a task. Facts that it lacks are left out.
pub fn task(task: &Task) -> Vec<(String, String)> {
    let resources = Resources::from_proto_lossy(&task.resources).scalar_quantities();
    let requested = resources.iter().map(|(name, it)| (name, it.to_f64()));
    let limits = task.limits.iter().filter(|(_, it)| it.value.is_finite());
    let limits = amounts(limits.map(|(name, it)| (name.as_str(), it.value)));
    let image = concealed::image(task).unwrap_or_default();
    let facts = [
        ("Image", image.to_owned()),
        ("Requested", amounts(requested)),
        ("Limits", limits),
        ("Ports", ports(task)),
        ("Addresses", addresses(task)),
        ("Health", health(task)),
        ("User", task.user().to_owned()),
    ];
    let known = facts.into_iter();
    let known = known.filter(|(_, value)| !value.is_empty() && value != "-");
    known.map(|(name, it)| (name.to_owned(), it)).collect()
}

fn attribute(attribute: &Attribute) -> String {
    if let Some(scalar) = &attribute.scalar {
        return scalar.value.to_string();
    }
    if let Some(ranges) = &attribute.ranges {
        return Vec::from_iter(ranges.range.iter().map(range)).join(", ");
    }
    let text = attribute.text.as_ref();
    text.map(|text| text.value.clone()).unwrap_or_default()
}

fn range(range: &v1::value::Range) -> String {
    match range.begin == range.end {
        true => range.begin.to_string(),
        false => format!("{}-{}", range.begin, range.end),
    }
}

/// Lists the ports of the host, and those of the container that they lead to.
fn ports(task: &Task) -> String {
    let container = task.container.iter();
    let docker = container.clone().flat_map(|it| &it.docker);
    let docker = docker.flat_map(|it| &it.port_mappings);
    let networks = container.flat_map(|it| &it.network_infos);
    let networks = networks.flat_map(|it| &it.port_mappings);
    let mappings: Vec<_> = docker
        .map(|it| (it.host_port, it.container_port))
        .chain(networks.map(|it| (it.host_port, it.container_port)))
        .collect();
    let is_mapped = |port: u64| mappings.iter().any(|(host, _)| u64::from(*host) == port);
    let resources = task.resources.iter().filter(|it| it.name == "ports");
    let ranges = resources.flat_map(|it| &it.ranges).flat_map(|it| &it.range);
    let plain = ranges.filter(|it| !(it.begin..=it.end).all(is_mapped));
    let mapped = mappings.iter().map(|(host, to)| format!("{host} → {to}"));
    Vec::from_iter(plain.map(range).chain(mapped)).join(", ")
}

fn addresses(task: &Task) -> String {
    let statuses = task.statuses.iter().rev();
    let mut containers = statuses.filter_map(|status| status.container_status.as_ref());
    let container = containers.find(|it| !it.network_infos.is_empty());
    let mut all = Vec::new();
    for network in container.iter().flat_map(|it| &it.network_infos) {
        all.extend(network.ip_addresses.iter().map(|it| match network.name() {
            "" => it.ip_address().to_owned(),
            name => format!("{} ({name})", it.ip_address()),
        }));
    }
    all.join(", ")
}

fn health(task: &Task) -> String {
    let Some(check) = &task.health_check else {
        return String::new();
    };
    let result = match task.statuses.last().and_then(|status| status.healthy) {
        Some(true) => "healthy",
        Some(false) => "unhealthy",
        None => "no result",
    };
    let kind = match (&check.http, &check.tcp) {
        (Some(http), _) => format!("HTTP to port {}{}", http.port, http.path()),
        (_, Some(tcp)) => format!("TCP to port {}", tcp.port),
        _ => "a command".to_owned(),
    };
    format!("{result} ({kind}, every {} s)", check.interval_seconds())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_task_has_its_image_ports_addresses_and_health() {
        let id = json!({"value": "x"});
        let ports =
            json!({"range": [{"begin": 31000, "end": 31000}, {"begin": 31005, "end": 31006}]});
        let networks = json!([{"name": "blue", "ip_addresses": [{"ip_address": "10.1.0.2"}]}]);
        let task = json!({
            "name": "web", "task_id": id, "framework_id": id, "agent_id": id, "state": "TASK_RUNNING",
            "resources": [
                {"name": "mem", "type": "SCALAR", "scalar": {"value": 64}},
                {"name": "ports", "type": "RANGES", "ranges": ports},
            ],
            "container": {"type": "DOCKER", "docker": {
                "image": "nginx:1", "port_mappings": [{"host_port": 31000, "container_port": 80}],
            }},
            "health_check": {"type": "HTTP", "http": {"port": 80, "path": "/up"}},
            "statuses": [{
                "task_id": id, "state": "TASK_RUNNING", "healthy": false,
                "container_status": {"network_infos": networks},
            }],
        });
        let task: Task = messages::json::from_json(task.to_string().as_bytes()).unwrap();
        let facts = super::task(&task).into_iter();
        let facts: Vec<_> = facts.map(|(name, it)| format!("{name}: {it}")).collect();
        let expected = [
            "Image: nginx:1",
            "Requested: 64 MB mem",
            "Ports: 31005-31006, 31000 → 80",
            "Addresses: 10.1.0.2 (blue)",
            "Health: unhealthy (HTTP to port 80/up, every 10 s)",
        ];
        assert_eq!(facts, expected);
    }
}
