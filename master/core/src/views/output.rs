//! Streaming of responses that may be too large for memory.

use std::pin::pin;
use std::task::{Context, Waker};

use model::Resources;
use serde::Serialize;

use crate::task::{Task, TaskDetails};

/// A destination for a response.
pub trait Output: Send {
    /// Appends some bytes.
    fn write(&mut self, bytes: &[u8]);

    /// Waits until the client has read most of what was written. Called after each item of a
    /// long list.
    fn pause(&mut self) -> impl Future<Output = ()> + Send;
}

/// Collects the entire response.
impl Output for Vec<u8> {
    fn write(&mut self, bytes: &[u8]) {
        self.extend_from_slice(bytes);
    }

    async fn pause(&mut self) {}
}

/// Returns the entire output of `view`.
pub fn whole(view: impl AsyncFnOnce(&mut Vec<u8>)) -> Vec<u8> {
    let mut out = Vec::new();
    // Completes at once, since a vector never pauses.
    let _ = pin!(view(&mut out)).poll(&mut Context::from_waker(Waker::noop()));
    out
}

/// The items of a long list. Boxed, because the compiler can't tell that a future is `Send` while
/// it holds an iterator with closures.
pub(super) type Items<'a, T> = Box<dyn Iterator<Item = T> + Send + 'a>;

/// The encoded resources and details of the previous task of a list. Tasks often share them with
/// their neighbours, and then they are encoded only once.
#[derive(Default)]
pub(super) struct SharedParts<'a> {
    resources: Part<'a, Resources>,
    details: Part<'a, TaskDetails>,
}

impl<'a> SharedParts<'a> {
    /// Returns the bytes that `encode` writes for the task's resources.
    pub(super) fn resources(&mut self, task: &'a Task, encode: impl FnOnce(&mut Vec<u8>)) -> &[u8] {
        self.resources.get(task.resources(), encode)
    }

    /// Returns the bytes that `encode` writes for the task's details.
    pub(super) fn details(&mut self, task: &'a Task, encode: impl FnOnce(&mut Vec<u8>)) -> &[u8] {
        self.details.get(task.details(), encode)
    }
}

#[derive(Default)]
struct Part<'a, T> {
    value: Option<&'a T>,
    encoded: Vec<u8>,
}

impl<'a, T> Part<'a, T> {
    fn get(&mut self, value: &'a T, encode: impl FnOnce(&mut Vec<u8>)) -> &[u8] {
        let previous = self.value.replace(value);
        if !previous.is_some_and(|previous| std::ptr::eq(previous, value)) {
            self.encoded.clear();
            encode(&mut self.encoded);
        }
        &self.encoded
    }
}

/// A JSON writer that writes value by value.
pub(super) struct Json<'a, W> {
    out: &'a mut W,
    /// Whether the next value follows another one in its object or list.
    needs_comma: bool,
    /// The text of the latest value. Kept to reuse its memory.
    buffer: Vec<u8>,
}

impl<'a, W: Output> Json<'a, W> {
    pub(super) const fn new(out: &'a mut W) -> Self {
        Self {
            out,
            needs_comma: false,
            buffer: Vec::new(),
        }
    }

    /// Begins a top-level object, or one in a list.
    pub(super) fn begin_object(&mut self) {
        self.begin("{");
    }

    /// Begins an object that is a member of another one.
    pub(super) fn begin_member(&mut self, name: &str) {
        self.begin(&format!("\"{name}\":{{"));
    }

    pub(super) fn end_object(&mut self) {
        self.end("}");
    }

    /// Adds all members of `object`, which must serialize as an object.
    pub(super) fn members(&mut self, object: &impl Serialize) {
        let mut text = std::mem::take(&mut self.buffer);
        write_text(object, &mut text);
        self.members_in(&text);
        self.buffer = text;
    }

    /// Adds all members in the text of an object.
    pub(super) fn members_in(&mut self, object: &[u8]) {
        if let [b'{', members @ .., b'}'] = object
            && !members.is_empty()
        {
            self.separate();
            self.out.write(members);
        }
    }

    /// Adds a list as a member.
    pub(super) async fn list<T: Serialize>(&mut self, name: &str, items: Items<'_, T>) {
        self.begin_list(name);
        for item in items {
            self.separate();
            write_text(&item, &mut self.buffer);
            self.out.write(&self.buffer);
            self.pause().await;
        }
        self.end_list();
    }

    /// Waits for the client. Call this after each item that was not written by [`Self::list`].
    pub(super) async fn pause(&mut self) {
        self.out.pause().await;
    }

    /// Begins a list whose items are written one by one.
    pub(super) fn begin_list(&mut self, name: &str) {
        self.begin(&format!("\"{name}\":["));
    }

    pub(super) fn end_list(&mut self) {
        self.end("]");
    }

    fn begin(&mut self, text: &str) {
        self.separate();
        self.out.write(text.as_bytes());
        self.needs_comma = false;
    }

    fn end(&mut self, bracket: &str) {
        self.out.write(bracket.as_bytes());
        self.needs_comma = true;
    }

    fn separate(&mut self) {
        if self.needs_comma {
            self.out.write(b",");
        }
        self.needs_comma = true;
    }
}

/// Replaces the content of `text` by a value as JSON.
pub(super) fn write_text(value: &impl Serialize, text: &mut Vec<u8>) {
    text.clear();
    // Serialization only fails for maps with keys that are not strings, which no view has.
    if serde_json::to_writer(&mut *text, value).is_err() {
        *text = b"null".to_vec();
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    #[test]
    fn values_are_separated() {
        let text = whole(async |out| {
            let mut json = Json::new(out);
            json.begin_object();
            json.members(&BTreeMap::from([("a", 1), ("b", 2)]));
            json.members(&BTreeMap::<&str, u8>::new());
            json.begin_list("c");
            json.begin_object();
            json.list("d", Box::new([1.0, 2.5].iter())).await;
            json.end_object();
            json.begin_object();
            json.end_object();
            json.end_list();
            json.list("e", Box::new(std::iter::empty::<u8>())).await;
            json.begin_member("f");
            json.end_object();
            json.end_object();
        });
        assert_eq!(
            String::from_utf8(text).unwrap(),
            r#"{"a":1,"b":2,"c":[{"d":[1.0,2.5]},{}],"e":[],"f":{}}"#
        );
    }
}
