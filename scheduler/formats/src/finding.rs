//! Remarks about the fields of a document, and the way from the model back to those fields.

use std::collections::BTreeMap;

use scheduler_core::spec::Problem;

/// A remark about one field of a document.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Finding {
    /// The field, in Marathon's form: `/healthChecks(0)/port`. Empty for the whole document.
    pub path: String,
    /// The expected value, or why the field has no effect.
    pub message: String,
}

/// The path in the document for each path in the model.
#[derive(Debug, Clone, Default)]
pub struct Origins(pub(crate) BTreeMap<String, String>);

impl Origins {
    /// Returns the place in the document of a setting of the model, or else of the nearest one around it.
    pub fn path_of(&self, setting: &str) -> String {
        let (path, message) = (setting.to_owned(), String::new());
        self.locate(&Problem { path, message }).path
    }

    /// Translates a problem of the model into the document's terms.
    pub fn locate(&self, problem: &Problem) -> Finding {
        let parts: Vec<_> = problem.path.split('/').collect();
        let known = (0..=parts.len()).rev().find_map(|length| {
            let (head, rest) = parts.split_at(length);
            Some((self.0.get(&head.join("/"))?.clone(), rest))
        });
        let (mut path, mut rest) = known.unwrap_or((String::new(), &parts[..]));
        if let [index, tail @ ..] = rest
            && index.parse::<usize>().is_ok()
        {
            path = format!("{path}({index})");
            rest = tail;
        }
        let message = format!("{} {}", rest.join(" "), problem.message);
        let message = message.trim_start().to_owned();
        Finding { path, message }
    }
}
