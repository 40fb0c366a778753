//! Assigns the ports on which load balancers offer services.

use std::ops::RangeInclusive;

use super::Scheduler;
use super::deploy::Edits;
use crate::Name;
use crate::request::Refusal;
use crate::spec::Spec;

/// The service ports that the scheduler assigns, as Marathon does.
const SERVICE_PORTS: RangeInclusive<u16> = 10_000..=20_000;

impl Scheduler {
    pub(super) fn assign_service_ports(
        &self,
        name: &Name,
        spec: &mut Spec,
        edits: &mut Edits,
    ) -> Result<(), Refusal> {
        if spec.service().is_none() || spec.is_pod() {
            return Ok(());
        }
        let old = self
            .state
            .workload(name)
            .map_or(&[][..], |it| &it.spec().task.ports);
        edits
            .ports
            .extend(spec.task.ports.iter().map(|port| port.service));
        for (index, port) in spec
            .task
            .ports
            .iter_mut()
            .enumerate()
            .filter(|(_, it)| it.service == 0)
        {
            let is_free = |number: &u16| !edits.ports.contains(number);
            let former = old.get(index).map(|port| port.service).filter(is_free);
            // Begins after the highest one in use, so that the search is short.
            let highest = self
                .service_ports
                .range(SERVICE_PORTS)
                .next_back()
                .map(|(it, _)| *it);
            let start = highest.max(edits.ports.range(SERVICE_PORTS).next_back().copied());
            let mut numbers = (start.unwrap_or(*SERVICE_PORTS.start())..=*SERVICE_PORTS.end())
                .chain(SERVICE_PORTS);
            let found = former
                .or_else(|| numbers.find(|it| is_free(it) && !self.service_ports.contains_key(it)));
            port.service = found.ok_or_else(|| {
                Refusal::Limit(format!("all service ports in {SERVICE_PORTS:?} are taken"))
            })?;
            edits.ports.insert(port.service);
        }
        Ok(())
    }
}
