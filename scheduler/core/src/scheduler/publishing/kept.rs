//! Decides which addresses of earlier leaders the proxies keep. Only they know the ports of unknown tasks.

use imbl::OrdSet;

use crate::Timestamp;
use crate::scheduler::Scheduler;
use crate::scheduler::restored::REPORT_TIME;
use crate::state::{Instance, authority};

impl Scheduler {
    /// Narrows the kept addresses to the ports that may have unknown tasks.
    pub(super) fn review_kept(&mut self, now: Timestamp) {
        let index = &mut self.publishing;
        let due = self.clock.resumed.filter(|_| self.is_subscribed);
        let due = due.map(|it| (it + REPORT_TIME).max(self.clock.reports_due.unwrap_or_default()));
        let Some(kept) = index
            .routing
            .kept
            .as_mut()
            .filter(|_| due.is_some_and(|it| it <= now))
        else {
            return;
        };
        match self.state.restored.as_deref() {
            Some(restored) if restored.absent_hosts().next().is_some() => {}
            Some(restored) if !restored.tasks.is_empty() => {
                let known = index
                    .owners
                    .iter()
                    .filter(|(_, name)| restored.tasks_of(name).next().is_none());
                let ports = OrdSet::from_iter(known.map(|(port, _)| *port));
                index.has_changed |= ports != kept.except_ports;
                kept.except_ports = ports;
            }
            _ => {
                index.routing.kept = None;
                index.has_changed |= !index.routing.proxies.is_empty();
            }
        }
    }

    /// Records that only the lists may lead to the addresses of an instance.
    pub(in crate::scheduler) fn retire_addresses(&mut self, instance: &Instance) {
        let index = &mut self.publishing;
        let Some(kept) = index.routing.kept.as_mut() else {
            return;
        };
        for port in instance.ports.iter().flatten() {
            kept.except_addresses
                .insert(authority(instance.agent.address(), *port));
            index.has_changed |= !index.routing.proxies.is_empty();
        }
    }
}
