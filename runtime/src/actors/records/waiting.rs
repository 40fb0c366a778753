//! Descriptions of events, for introspection, logs and traces.

use std::borrow::Cow;
use std::time::Instant;

use runtime_core::Pid;

use crate::actors::hooks::mark::Mark;

/// The description of an event that waits in a mailbox or is being handled.
#[derive(Debug, Clone)]
pub struct Waiting {
    /// The event's kind.
    pub kind: Kind,
    /// The name of the message, request, call or timer.
    pub name: Cow<'static, str>,
    /// The sender of a message, or the actor that has exited.
    pub from: Option<Pid>,
    /// The sender, if it is no actor, such as `schedulers`.
    pub party: Option<&'static str>,
    /// Size of an encoded message.
    pub bytes: usize,
    /// The time at which it entered the mailbox.
    pub since: Instant,
    /// Set while the event belongs to a trace.
    pub mark: Option<Mark>,
}

/// The kind of an event.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    /// A message from an actor.
    Message,
    /// A request that is no message.
    Http,
    /// The end of a linked actor.
    Exited,
    /// A timer that is due.
    Timer,
    /// The end of a call that the actor has made.
    Result,
    /// A call of the actor through its handle.
    Call,
    /// The actor's `flush`, which never waits in the mailbox.
    Flush,
    /// The order to end.
    Terminate,
}

impl Kind {
    /// Returns the name that libprocess uses.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Message => "MESSAGE",
            Self::Http => "HTTP",
            Self::Exited => "EXITED",
            Self::Timer | Self::Result | Self::Call | Self::Flush => "DISPATCH",
            Self::Terminate => "TERMINATE",
        }
    }

    /// Returns the word that people see.
    pub fn word(self) -> &'static str {
        match self {
            Self::Message => "message",
            Self::Http => "request",
            Self::Exited => "link",
            Self::Timer => "timer",
            Self::Result => "result",
            Self::Call => "call",
            Self::Flush => "batch",
            Self::Terminate => "signal",
        }
    }
}

/// Returns the name of the function `F`, or of the function in which the closure `F` is written.
pub(crate) fn name_of<F>(_: &F) -> &'static str {
    last_segment(std::any::type_name::<F>())
}

/// Returns the last name in the path of a type, without generic arguments.
fn last_segment(mut path: &str) -> &str {
    while let Some(outer) = path.strip_suffix("::{{closure}}") {
        path = outer;
    }
    let mut depth = 0_usize;
    let is_name = |c: char| {
        match c {
            // The arrow of a function type among the arguments closes nothing.
            '-' | '<' => depth = depth.saturating_sub(1),
            '>' => depth += 1,
            ':' => {}
            _ => return depth == 0,
        }
        false
    };
    let end = path.rfind(is_name).map_or(path.len(), |last| last + 1);
    let path = path.get(..end).unwrap_or(path);
    path.rsplit(':').next().unwrap_or(path)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_closure_is_named_after_its_function() {
        for (path, name) in [
            ("master::registrar::Registrar::store::{{closure}}", "store"),
            (
                "client::Session::open<a::Framework<b::Commands>, c::Event>::{{closure}}::{{closure}}",
                "open",
            ),
            ("a::<impl b::Agent>::launch::{{closure}}", "launch"),
            (
                "<a::B<C> as d::Actor>::initialize::{{closure}}",
                "initialize",
            ),
            ("a::finish<fn(u8) -> b::C>", "finish"),
            ("plain", "plain"),
        ] {
            assert_eq!(last_segment(path), name);
        }
    }

    #[test]
    fn the_compiler_writes_paths_as_expected() {
        fn generic<T: Default>() -> &'static str {
            name_of(&|| vec![T::default()])
        }
        assert_eq!(generic::<Vec<String>>(), "generic");
        assert_eq!(name_of(&Kind::word), "word");
    }
}
