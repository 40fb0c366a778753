//! A request is refused exactly if it takes its team further above a limit.

use super::Rule;
use crate::events::Event;
use crate::scheduler::facts::{Change, Fact};
use crate::scheduler::plan::{LIMITED, MAX_INSTANCES};
use crate::scheduler::truth::Truth;

#[derive(Default)]
pub struct Limits {
    /// The greatest count that was accepted. Instances may still hold that much.
    greatest: u32,
    /// The count in the request that has no answer yet.
    asked: Option<u32>,
}

impl Rule for Limits {
    fn name(&self) -> &'static str {
        "limits"
    }

    fn event(&mut self, event: &Event, truth: &Truth) -> Option<String> {
        match event {
            Event::Fact(Fact::Asked(changes)) if truth.plan.has_limits => {
                if let [(LIMITED, Change::Scale(count))] = changes[..] {
                    self.asked = Some(count);
                }
                None
            }
            Event::Fact(Fact::LimitReached(count)) => {
                let is_broken = truth.violates("limits", *count <= MAX_INSTANCES, &[]);
                is_broken.then(|| format!("{count} instances were refused"))
            }
            Event::Fact(Fact::Answered { is_accepted, .. }) => {
                let count = self.asked.take().filter(|_| *is_accepted)?;
                let is_excess = count > MAX_INSTANCES.max(self.greatest);
                self.greatest = self.greatest.max(count);
                let is_broken = truth.violates("limits", is_excess, &[]);
                is_broken.then(|| format!("{count} instances were accepted"))
            }
            _ => None,
        }
    }
}
