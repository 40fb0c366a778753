//! Checks that nothing panics.

use std::time::Duration;

use simulator::parts::panics;

use super::{Findings, Invariant, Sight};

pub struct Panics;

impl Invariant for Panics {
    const NAME: &'static str = "panics";

    fn look(&mut self, _: Duration, _: &Sight<'_>, found: &mut Findings) {
        for panic in panics::take() {
            found.say(panic);
        }
    }
}
