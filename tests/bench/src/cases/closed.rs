//! Measures what TLS, logins and rules cost.

use std::sync::Arc;

use super::{run_batch, task_rate};
use crate::Result;
use crate::closed::Closed;
use crate::master::Side;
use crate::report::{Figures, add_peer};

pub fn run(open: Side<'_>) -> Result<Figures> {
    let settings = Arc::new(Closed::create(open.folder)?);
    let closed = Side {
        closed: Some(&settings),
        ..open
    };
    let mut figures = Figures::new();
    for measure in [task_rate::run, run_batch::run_alone] {
        figures.extend(measure(closed)?);
        add_peer(&mut figures, "open", measure(open)?);
    }
    Ok(figures)
}
