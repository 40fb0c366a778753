//! The page of a group, such as a Compose project.

use askama::Template;
use runtime::http::Response;
use scheduler_core::Name;
use scheduler_formats::status::{InstanceState, Status};
use webui::{Button, Table};

use super::workload::Subject;
use super::{Visit, instances, workloads};

/// Maximum number of members whose addresses and volumes are listed.
const MAX_DETAILED_MEMBERS: usize = 100;

/// Maximum number of addresses of one member.
const MAX_ADDRESSES: usize = 5;

#[derive(Template)]
#[template(path = "group.html")]
struct Page<'a> {
    name: &'a Name,
    buttons: Vec<Button>,
    /// The members that can be reached, each with some `host:port`.
    addresses: Vec<(&'a str, Vec<String>)>,
    services: Option<Table>,
    jobs: Option<Table>,
    volumes: Option<Table>,
    /// Whether addresses and volumes cover only some of the members.
    is_cut: bool,
}

/// Returns `None` if the group has no member.
pub(super) fn page(visit: &Visit<'_>, name: &Name) -> Option<Response> {
    let state = visit.call.state;
    let mut members = state
        .workloads
        .values()
        .filter(|workload| workload.name.is_within(name));
    let subjects: Vec<_> = (members.by_ref().take(MAX_DETAILED_MEMBERS))
        .map(|workload| Subject {
            visit,
            workload,
            status: Status::full(workload, state, visit.call.now),
        })
        .collect();
    subjects.first()?;
    let statuses = subjects.iter().map(|subject| &subject.status);
    let has_member = |is_stopped: &bool| {
        (subjects.iter())
            .any(|member| member.status.stops_with_group && member.is_stopped() == *is_stopped)
    };
    let [services, jobs] = [false, true].map(|are_jobs| {
        let mut rows = workloads::rows(visit, are_jobs);
        rows.retain(|row| row.workload.name.is_within(name));
        (!rows.is_empty()).then_some(rows)
    });
    let page = Page {
        name,
        buttons: ([true, false].into_iter().filter(has_member))
            .filter_map(|starts| visit.switch(name, starts))
            .collect(),
        addresses: (statuses
            .clone()
            .map(|status| (status.name.as_str(), addresses(status))))
        .filter(|(_, addresses)| !addresses.is_empty())
        .collect(),
        services: services
            .map(|rows| workloads::service_table(rows, &visit.query(Some("services")), visit)),
        jobs: jobs.map(|rows| workloads::job_table(rows, &visit.query(Some("jobs")), visit)),
        volumes: instances::volume_table(visit, &subjects),
        is_cut: members.next().is_some(),
    };
    Some(visit.respond(&visit.view(name.as_str(), "services", &page)))
}

/// Returns a service's published ports on the host of one instance, or else the ports of its instances.
fn addresses(status: &Status) -> Vec<String> {
    let running = (status.instances.iter()).filter(|instance| {
        matches!(
            instance.state,
            InstanceState::Healthy | InstanceState::Running
        )
    });
    let mut own = running.flat_map(|instance| &instance.addresses);
    if status.published.is_empty() {
        return own
            .filter(|address| address.contains(':'))
            .take(MAX_ADDRESSES)
            .cloned()
            .collect();
    }
    let host = own.next().map(|address| {
        address
            .rsplit_once(':')
            .map_or(address.as_str(), |(host, _)| host)
    });
    let ports = status.published.iter().take(MAX_ADDRESSES);
    ports
        .filter_map(|port| Some(format!("{}:{port}", host?)))
        .collect()
}
