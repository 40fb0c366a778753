//! Warnings and errors, which go to standard error if the program has set up no logging.

use std::collections::HashMap;
use std::fmt::{self, Write as _};
use std::sync::{LazyLock, Mutex};
use std::time::{Duration, Instant};

use tracing::callsite::Identifier;
use tracing::field::Field;
use tracing::span::{Attributes, Id, Record};
use tracing::subscriber::NoSubscriber;
use tracing::{Dispatch, Event, Metadata, Subscriber, dispatcher};

use super::sync::lock;

/// Minimum time between two lines from one place in the code.
const REPEAT_INTERVAL: Duration = Duration::from_secs(10);

macro_rules! log_warning {
    ($($arguments:tt)*) => {
        $crate::machine::log::with_fallback(|| tracing::warn!($($arguments)*))
    };
}

macro_rules! log_error {
    ($($arguments:tt)*) => {
        $crate::machine::log::with_fallback(|| tracing::error!($($arguments)*))
    };
}

pub(crate) use {log_error as error, log_warning as warn};

/// Runs `emit`, whose event is printed if nothing else takes it. A global subscriber would make the program's own fail.
pub(crate) fn with_fallback(emit: impl FnOnce()) {
    static FALLBACK: LazyLock<Dispatch> = LazyLock::new(|| {
        let printed = Mutex::new(HashMap::new());
        Dispatch::new(Printer(move |event: &Event<'_>| {
            print_seldom(event, &printed)
        }))
    });
    // Without a subscriber, `tracing` may pass its events to a logger of the crate `log`.
    let is_heard = !dispatcher::get_default(Dispatch::is::<NoSubscriber>)
        || log::max_level() > log::LevelFilter::Off;
    if is_heard {
        emit();
    } else {
        dispatcher::with_default(&FALLBACK, emit);
    }
}

#[expect(clippy::print_stderr, reason = "there is no log")]
fn print_seldom(event: &Event<'_>, printed: &Mutex<HashMap<Identifier, Instant>>) {
    let place = event.metadata().callsite();
    let mut printed = lock(printed);
    if printed
        .get(&place)
        .is_none_or(|last| last.elapsed() >= REPEAT_INTERVAL)
    {
        printed.insert(place, Instant::now());
        eprintln!("{} {}", event.metadata().level(), text_of(event));
    }
}

/// Returns an event's message, followed by its other fields.
pub(crate) fn text_of(event: &Event<'_>) -> String {
    let mut text = String::new();
    event.record(&mut |field: &Field, value: &dyn fmt::Debug| {
        // Writing to a string does not fail.
        let _ = match field.name() {
            "message" => write!(text, "{value:?}"),
            name => write!(text, " {name}={value:?}"),
        };
    });
    text
}

/// A subscriber that passes each event to a function, and ignores spans.
pub(crate) struct Printer<F>(pub(crate) F);

impl<F: Fn(&Event<'_>) + 'static> Subscriber for Printer<F> {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        metadata.is_event()
    }

    fn event(&self, event: &Event<'_>) {
        (self.0)(event);
    }

    fn new_span(&self, _: &Attributes<'_>) -> Id {
        Id::from_u64(1)
    }

    fn record(&self, _: &Id, _: &Record<'_>) {}

    fn record_follows_from(&self, _: &Id, _: &Id) {}

    fn enter(&self, _: &Id) {}

    fn exit(&self, _: &Id) {}
}
