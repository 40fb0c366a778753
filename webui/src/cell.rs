//! The cells of tables.

use crate::Frame;

/// The content of a cell.
#[derive(Debug, Clone, Default)]
pub struct Cell {
    /// The main text.
    pub text: String,
    /// The address to which the text links.
    pub href: Option<String>,
    /// CSS classes of the text.
    pub class: String,
    /// The whole of which the text is a part.
    pub whole: String,
    /// Further texts, each with the address to which it links.
    pub links: Vec<(String, String)>,
    /// Lines of code below the text.
    pub lines: Vec<String>,
    /// A small second line.
    pub note: String,
    /// The text that appears under the pointer.
    pub tooltip: String,
    /// Length of a bar below the text, in percent. It can exceed 100.
    pub bar: Option<f64>,
    /// Address of a page elsewhere.
    pub external: Option<String>,
    /// A button after the text.
    pub button: Option<Button>,
}

/// A button that asks a question, and then sends a request to the scheduler.
#[derive(Debug, Clone, Default, askama::Template)]
#[template(path = "button.html")]
pub struct Button {
    /// Its text.
    pub label: &'static str,
    /// The request's method.
    pub method: &'static str,
    /// The request's path and query, relative to the scheduler's `/`.
    pub path: String,
    /// The question that the user must confirm.
    pub question: String,
    /// The query parameter that gets the user's answer, if the question asks for a value.
    pub parameter: Option<&'static str>,
    /// Whether it ends nothing. Other buttons are red.
    pub is_safe: bool,
    /// Whether the browser goes to `/` afterwards, because the page's subject is gone.
    pub leaves: bool,
}

impl Cell {
    /// Creates a cell with a plain text.
    pub fn text(text: impl ToString) -> Self {
        Self {
            text: text.to_string(),
            ..Self::default()
        }
    }

    /// Creates a cell with a link, or with a plain text if there is no address.
    pub fn link(text: impl ToString, href: Option<String>) -> Self {
        Self {
            href,
            ..Self::text(text)
        }
    }

    /// Creates a badge. The style sheet has the colour of each word.
    pub fn state(word: &str) -> Self {
        Self {
            class: format!("state {word}"),
            ..Self::text(word.replace('_', " "))
        }
    }

    /// Creates a cell with a part of a whole. A part that is not known is a dash.
    pub fn meter(part: Option<f64>, whole: f64, show: fn(f64) -> String) -> Self {
        let text = part.map_or_else(|| "–".to_owned(), show);
        match whole > 0.0 {
            true => Self {
                bar: part.map(|part| (part / whole * 100.0).round()),
                whole: show(whole),
                ..Self::text(text)
            },
            false => Self::text(text),
        }
    }

    /// Creates a cell with the time that has passed since an event.
    pub fn age(time: Option<f64>, frame: &Frame<'_>) -> Self {
        let age = time.map(|time| crate::format::ago(frame.now - time));
        Self::text(age.as_deref().unwrap_or("–"))
    }

    /// Creates a cell with a button, or an empty one.
    pub fn button(button: Option<Button>) -> Self {
        Self {
            button,
            ..Self::default()
        }
    }

    /// Sets the small second line.
    #[must_use]
    pub fn with_note(self, note: impl ToString) -> Self {
        Self {
            note: note.to_string(),
            ..self
        }
    }

    pub(crate) fn is_exceeded(&self) -> bool {
        self.bar.is_some_and(|length| length > 100.0)
    }
}
