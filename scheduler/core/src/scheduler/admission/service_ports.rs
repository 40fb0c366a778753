//! Assigns the ports on which load balancers offer services.

use std::collections::BTreeSet;

use super::{Admission, Edits};
use crate::Name;
use crate::request::{Change, Refusal};
use crate::spec::{SERVICE_PORTS, Spec};

impl Admission<'_> {
    /// Returns the service ports that a request names or may restore, which must not be assigned to others.
    pub(crate) fn requested_ports(&self, changes: &[Change]) -> BTreeSet<u16> {
        let specs = changes.iter().filter_map(|change| match change {
            Change::Put { spec, .. } => Some(&**spec),
            Change::Rollback(name, Some(version)) | Change::Revert(name, Some(version)) => {
                Some(&self.store.workloads.get(name)?.revisions.get(version)?.spec)
            }
            _ => None,
        });
        let ports = specs.flat_map(|it| &it.task.ports);
        let numbers = ports.flat_map(|it| it.publish.into_iter().chain([it.service]));
        numbers.collect()
    }

    /// Replaces each service port 0 by one that the service had before, or else by a free one.
    pub(crate) fn assign_service_ports(
        &self,
        name: &Name,
        spec: &mut Spec,
        edits: &mut Edits,
    ) -> Result<(), Refusal> {
        if spec.service().is_none() || spec.is_pod() {
            return Ok(());
        }
        if let Some(old) = self.store.workload(name) {
            spec.task.keep_service_ports(&old.spec().task);
        }
        let ports = spec.task.ports.iter_mut();
        for port in ports.filter(|it| it.needs_service_port()) {
            port.service = self.free_service_port(&edits.ports).ok_or_else(|| {
                Refusal::Limit(format!("all service ports in {SERVICE_PORTS:?} are taken"))
            })?;
            edits.ports.insert(port.service);
        }
        Ok(())
    }

    fn free_service_port(&self, requested: &BTreeSet<u16>) -> Option<u16> {
        // Begins after the highest one in use, so that the search is short.
        let stored = self.store.service_ports().range(SERVICE_PORTS).next_back();
        let highest = requested.range(SERVICE_PORTS).next_back();
        let start = highest.max(stored.map(|it| it.0));
        let above = start.map_or(*SERVICE_PORTS.start(), |it| *it)..=*SERVICE_PORTS.end();
        let is_free = |it: &u16| !requested.contains(it) && self.ports.is_free(*it, self.store);
        above.chain(SERVICE_PORTS).find(is_free)
    }
}
