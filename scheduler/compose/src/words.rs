//! Splits a command into words as Compose does. No shell is involved.

/// The words of a command.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Words {
    pub(crate) words: Vec<String>,
    /// Whether it has ended at an operator of the shell, such as `&&`. Compose drops the rest.
    pub(crate) is_cut: bool,
}

/// Returns `None` if a quote is not closed, or a bracket has no quotes around it.
pub(crate) fn split(text: &str) -> Option<Words> {
    let (mut found, mut word) = (Words::default(), None::<String>);
    let (mut closing, mut characters) = (None, text.chars());
    while let Some(next) = characters.next() {
        let kept = match (closing, next) {
            (None | Some('"'), '\\') => Some(match characters.next()? {
                'n' => '\n',
                't' => '\t',
                escaped => escaped,
            }),
            (Some(quote), _) if quote == next => {
                closing = None;
                // A substitution stays in its word as it is written.
                matches!(next, '`' | ')').then_some(next)
            }
            (None, '"' | '\'' | '`') => {
                closing = Some(next);
                (next == '`').then_some(next)
            }
            (None, '(') if word.as_ref().is_some_and(|it| it.ends_with('$')) => {
                closing = Some(')');
                Some(next)
            }
            (None, '(' | ')') => return None,
            (None, ' ' | '\t' | '\r' | '\n') => {
                found.words.extend(word.take());
                continue;
            }
            (None, ';' | '&' | '|' | '<' | '>') => {
                // The 2 of `2>` belongs to the operator.
                word.take_if(|it| next == '>' && it.parse::<u32>().is_ok());
                found.is_cut = true;
                break;
            }
            _ => Some(next),
        };
        word.get_or_insert_default().extend(kept);
    }
    found.words.extend(word);
    closing.is_none().then_some(found)
}
