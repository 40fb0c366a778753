//! A request is refused exactly if it takes its team further above a limit.

use std::time::Duration;

use super::Rule;
use crate::events::Event;
use crate::scheduler::facts::{Change, Fact};
use crate::scheduler::plan::{LIMITED, MAX_INSTANCES};
use crate::scheduler::truth::{LAG, Truth};

#[derive(Default)]
pub struct Limits {
    /// The greatest count that was accepted. Instances may still hold that much.
    greatest: u32,
    /// The count in the request that has no answer yet, and the time of that request.
    asked: Option<(u32, Duration)>,
}

impl Rule for Limits {
    fn name(&self) -> &'static str {
        "limits"
    }

    fn event(&mut self, event: &Event, truth: &Truth) -> Option<String> {
        match event {
            Event::Fact(Fact::Asked(changes)) if truth.plan.has_limits => {
                if let [(LIMITED, Change::Scale(count))] = changes[..] {
                    self.asked = Some((count, truth.now));
                }
                None
            }
            Event::Fact(Fact::LimitReached(count)) => {
                let is_broken = truth.violates("limits", *count <= MAX_INSTANCES, &[]);
                is_broken.then(|| format!("{count} instances were refused"))
            }
            Event::Fact(Fact::Answered { is_accepted, .. }) => {
                let (count, asked) = self.asked.take().filter(|_| *is_accepted)?;
                let is_excess = count > MAX_INSTANCES.max(self.greatest);
                self.greatest = self.greatest.max(count);
                let excuses = [(
                    !truth.is_calm_since(asked.saturating_sub(LAG)),
                    "a new leader may not have read the limits",
                )];
                let is_broken = truth.violates("limits", is_excess, &excuses);
                is_broken.then(|| format!("{count} instances were accepted"))
            }
            _ => None,
        }
    }
}
