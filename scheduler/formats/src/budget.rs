//! Limits the memory that reading definitions takes besides the document.
//!
//! The limits of the document are not enough: an item of one byte can become a port or a health check with all its
//! defaults, and each definition copies the texts that YAML's aliases repeat.

use std::cell::Cell;
use std::io;

use serde::Serialize;
use thiserror::Error;

/// Maximum memory of one definition. It is far above that of any valid one.
const MAX_DEFINITION_BYTES: usize = 16 << 20;

/// Maximum memory of the lists and texts in all definitions of a document.
const MAX_TOTAL_BYTES: usize = 128 << 20;

/// Approximate memory of a group, or of an item in a list, such as a port.
pub(crate) const ITEM_BYTES: usize = 512;

/// Approximate memory of an argument, a variable or a label, without its text.
pub(crate) const TEXT_BYTES: usize = 64;

/// The limit that a field would exceed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
pub(crate) enum TooLarge {
    #[error("makes its definition take more than {} MB of memory", MAX_DEFINITION_BYTES >> 20)]
    Definition,
    #[error(
        "makes the definitions take more than {} MB of memory together: split the file",
        MAX_TOTAL_BYTES >> 20
    )]
    Total,
}

/// The memory of what was read so far.
#[derive(Debug, Default)]
pub(crate) struct Budget {
    definition_bytes: Cell<usize>,
    total_bytes: Cell<usize>,
}

impl Budget {
    /// Counts memory that is about to be taken.
    pub(crate) fn spend(&self, bytes: usize) {
        self.definition_bytes.update(|it| it.saturating_add(bytes));
        self.total_bytes.update(|it| it.saturating_add(bytes));
    }

    /// Returns the limit that is exceeded, if any.
    pub(crate) fn exceeded(&self) -> Option<TooLarge> {
        if self.definition_bytes.get() > MAX_DEFINITION_BYTES {
            return Some(TooLarge::Definition);
        }
        (self.total_bytes.get() > MAX_TOTAL_BYTES).then_some(TooLarge::Total)
    }

    pub(crate) fn end_definition(&self) {
        self.definition_bytes.set(0);
    }
}

/// Returns the length of a value as JSON, without keeping the text.
pub(crate) fn json_bytes(value: &impl Serialize) -> usize {
    struct Counter(usize);

    impl io::Write for Counter {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            self.0 += bytes.len();
            Ok(bytes.len())
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    let mut counter = Counter(0);
    // The writer never fails.
    let _ = serde_json::to_writer(&mut counter, value);
    counter.0
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use crate::Finding;

    fn mistakes(value: &Value) -> Vec<Finding> {
        crate::read(value).map(drop).unwrap_err()
    }

    #[test]
    fn small_items_that_become_large_are_refused_unread() {
        let many = |item: Value| Value::from(vec![item; 40_000]);
        for (key, mut definition, items) in [
            ("ports", json!({"id": "a", "cmd": "x"}), many(json!(0))),
            ("uris", json!({"id": "a", "cmd": "x"}), many(json!("u"))),
            (
                "health",
                json!({"service": "a", "command": "x"}),
                many(json!("/")),
            ),
        ] {
            definition[key] = items;
            let found = mistakes(&json!([definition, {"id": "b", "cmd": []}]));
            assert_eq!(found[0].path, format!("(0)/{key}"));
            assert!(found[0].message.contains("more than 16 MB"), "{found:?}");
            assert_eq!(found[1].path, "(1)/cmd");
        }
    }

    #[test]
    fn the_longest_valid_command_is_read() {
        crate::read(&json!({"id": "a", "args": vec!["a"; 60_000]})).unwrap();
    }

    #[test]
    fn all_definitions_have_a_limit_together() {
        let app = |number| json!({"id": format!("a{number}"), "cmd": "x".repeat(1 << 20)});
        let found = mistakes(&Value::from_iter((0..130).map(app)));
        assert_eq!(found.len(), 1);
        assert!(found[0].message.contains("128 MB of memory together"));
    }

    #[test]
    fn a_long_id_is_not_copied_for_all_that_is_in_it() {
        let (id, names) = ("a".repeat(1 << 20), vec!["b"; 200]);
        let group = json!({"id": id, "groups": vec![json!({"id": "b"}); 200]});
        let app = json!({"id": format!("{id}/a"), "cmd": "x", "dependencies": names});
        for definition in [group, app] {
            let found = mistakes(&definition);
            assert!(found.iter().all(|it| it.message.len() < 1000));
            assert_eq!(found[0].path, "/id");
        }
    }

    #[test]
    fn the_problems_of_many_definitions_are_cut_off() {
        let app = |number| json!({"id": format!("a{number}"), "cmd": "x", "cpus": -1});
        assert_eq!(mistakes(&Value::from_iter((0..300).map(app))).len(), 100);
    }
}
