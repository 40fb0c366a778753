//! Marks, which tie an event to a trace.

use std::cell::Cell;
use std::fmt;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use runtime_core::Pid;

/// A position in a trace.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Mark {
    /// The trace's id.
    pub trace: u128,
    /// The causing event. 0 at the beginning of a trace.
    pub event: u64,
}

impl Mark {
    /// Parses the header `traceparent`. Returns `None` if it has another form.
    pub fn parse(header: &str) -> Option<Self> {
        let mut parts = header.trim().split('-');
        let (version, trace, event) = (parts.next()?, parts.next()?, parts.next()?);
        let is_hex = |text: &str| text.bytes().all(|byte| byte.is_ascii_hexdigit());
        let fits = version == "00" && trace.len() == 32 && event.len() == 16;
        if !fits || !is_hex(trace) || !is_hex(event) {
            return None;
        }
        Some(Self {
            trace: u128::from_str_radix(trace, 16).ok()?,
            event: u64::from_str_radix(event, 16).ok()?,
        })
    }
}

/// Writes the value of the header `traceparent`.
impl fmt::Display for Mark {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "00-{:032x}-{:016x}-01", self.trace, self.event)
    }
}

thread_local! {
    /// The mark of the event that this thread handles.
    static CURRENT: Cell<Option<Mark>> = const { Cell::new(None) };
}

/// Returns the mark of the event that this thread handles.
pub(crate) fn current() -> Option<Mark> {
    CURRENT.get()
}

/// Runs `work` as part of the event with this mark.
pub(crate) fn within<T>(mark: Option<Mark>, work: impl FnOnce() -> T) -> T {
    let before = CURRENT.replace(mark);
    let result = work();
    CURRENT.set(before);
    result
}

/// Changes the mark for the rest of the event that this thread handles.
#[allow(dead_code, reason = "only attachments call it, and they are optional")]
pub(crate) fn replace(mark: Mark) {
    CURRENT.set(Some(mark));
}

/// The port that decides which events belong to traces.
pub(crate) trait Sampler: Send + Sync {
    /// Returns a flag that is set while traces may begin. Otherwise, only the effects of marked events
    /// reach [`Self::mark`].
    fn may_begin(&self) -> Arc<AtomicBool>;

    /// Returns the mark of a new event: the [`current`] one, or a new one if a trace begins here.
    fn mark(&self, may_begin: bool, name: &str, from: Option<&Pid>, to: &Pid) -> Option<Mark>;
}

/// Marks new events. While nothing is traced, it only reads a flag.
#[derive(Clone)]
pub(crate) struct Marker {
    may_begin: Arc<AtomicBool>,
    sampler: Option<Arc<dyn Sampler>>,
}

impl Marker {
    pub(crate) fn new(sampler: Option<Arc<dyn Sampler>>) -> Self {
        let may_begin = sampler
            .as_ref()
            .map_or_else(Arc::default, |it| it.may_begin());
        Self { may_begin, sampler }
    }

    /// Returns the mark of a new event.
    pub(crate) fn mark(
        &self,
        may_begin: bool,
        name: &str,
        from: Option<&Pid>,
        to: &Pid,
    ) -> Option<Mark> {
        let may_begin = may_begin && self.may_begin.load(Ordering::Relaxed);
        if !may_begin && current().is_none() {
            return None;
        }
        self.sampler.as_ref()?.mark(may_begin, name, from, to)
    }
}

/// The traces to which the effects of a batch belong.
///
/// An actor that collects the effects of many events, and carries them out later, keeps this beside them. Without it,
/// all would belong to the last traced event. It is empty while nothing is traced.
#[derive(Debug, Default)]
pub struct Causes(Vec<(Range<usize>, Mark)>);

impl Causes {
    /// Notes that the present event has caused the effects at these positions, which follow all earlier ones.
    pub fn add(&mut self, effects: Range<usize>) {
        if let Some(mark) = current().filter(|_| !effects.is_empty()) {
            self.0.push((effects, mark));
        }
    }

    /// Runs `perform` in the trace of the effect at this position, or outside of all traces if it has none.
    pub fn within<T>(&self, effect: usize, perform: impl FnOnce() -> T) -> T {
        let at = self.0.partition_point(|(range, _)| range.end <= effect);
        let cause = self.0.get(at).filter(|(range, _)| range.contains(&effect));
        within(cause.map(|(_, mark)| *mark), perform)
    }

    /// Runs `work` outside of all traces: work that all effects wait for, such as a write. When that has ended,
    /// `Trace::waited` adds it to the trace of each.
    pub fn untraced<T>(work: impl FnOnce() -> T) -> T {
        within(None, work)
    }

    /// Returns the marks of all effects, to move them on.
    pub fn marks_mut(&mut self) -> impl Iterator<Item = &mut Mark> {
        self.0.iter_mut().map(|(_, mark)| mark)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn marks_are_trace_contexts() {
        let text = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01";
        assert_eq!(Mark::parse(text).unwrap().to_string(), text);
        for bad in [
            "",
            "00-4bf92f3577b34da6a3ce929d0e0e4736",
            "01-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01",
            "00-+bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01",
            "00-4bf92f3577b34da6a3ce929d0e0e47360-0f067aa0ba902b7-01",
        ] {
            assert_eq!(Mark::parse(bad), None, "{bad}");
        }
    }

    #[test]
    fn marks_apply_to_nested_work_only() {
        let mark = Mark { trace: 1, event: 2 };
        within(Some(mark), || {
            assert_eq!(current(), Some(mark));
            within(None, || assert_eq!(current(), None));
            assert_eq!(current(), Some(mark));
        });
        assert_eq!(current(), None);
    }

    #[test]
    fn each_effect_of_a_batch_keeps_its_trace() {
        let mark = |trace, event| Some(Mark { trace, event });
        let mut causes = Causes::default();
        causes.add(0..2);
        within(mark(1, 1), || causes.add(2..4));
        causes.add(4..5);
        within(mark(2, 1), || causes.add(5..6));
        let found = within(mark(9, 9), || {
            [1, 2, 3, 4, 5].map(|at| causes.within(at, current))
        });
        assert_eq!(found, [None, mark(1, 1), mark(1, 1), None, mark(2, 1)]);
    }
}
