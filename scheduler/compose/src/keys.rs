//! Checks each key of a project against the table of the Compose specification.

mod table;

pub(crate) use table::TABLE;

use crate::node::Node;
use crate::report::Report;

/// Similarity from which a known key is suggested for an unknown one.
const MIN_SIMILARITY: f64 = 0.8;

/// The keys of one kind of mapping.
pub(crate) struct Section {
    /// The paths of these mappings. `*` stands for a name, or for an item of a list.
    pub(crate) paths: &'static [&'static str],
    /// Keys, separated by spaces, with their effect.
    pub(crate) rows: &'static [(&'static str, Effect)],
}

#[derive(Clone, Copy)]
pub(crate) enum Effect {
    /// The key takes effect, or asks for what holds anyway. The text is for the manual.
    Applies(#[cfg_attr(not(test), expect(dead_code))] &'static str),
    /// The key causes a warning with this consequence.
    Ignored(&'static str),
    /// The key is refused with this way forward.
    Refused(&'static str),
}

/// Refuses the unknown keys in a value at `path`. If the value `is_used`, also names the keys that don't apply.
pub(crate) fn check(node: &Node, path: &str, is_used: bool, report: &Report) {
    let Some(section) = TABLE.iter().find(|it| it.paths.contains(&path)) else {
        let below = format!("{path}.*");
        if TABLE.iter().any(|it| it.paths.contains(&below.as_str())) {
            node.children()
                .for_each(|it| check(it, &below, is_used, report));
        }
        return;
    };
    for (key, value) in node.map().into_iter().flatten() {
        match section.keys().find(|it| it.0 == key).map(|it| it.1) {
            None if key.starts_with("x-") => {}
            None => report.refuse(&value.place, &section.advice(key)),
            // The project checks its services and volumes one by one, since it knows which are used.
            Some(Effect::Applies(_)) if path.is_empty() => {}
            Some(Effect::Applies(_)) => check(value, &format!("{path}.{key}"), is_used, report),
            Some(_) if !is_used || value.is_blank() => {}
            Some(Effect::Ignored(consequence)) => {
                report.warn(&value.place, &format!("has no effect: {consequence}"));
            }
            Some(Effect::Refused(advice)) => {
                report.refuse(&value.place, &format!("is not supported: {advice}"));
            }
        }
    }
}

impl Section {
    fn keys(&self) -> impl Iterator<Item = (&'static str, Effect)> {
        self.rows
            .iter()
            .flat_map(|&(keys, effect)| keys.split(' ').map(move |it| (it, effect)))
    }

    fn advice(&self, unknown: &str) -> String {
        let rated = self
            .keys()
            .map(|it| (strsim::jaro_winkler(it.0, unknown), it.0));
        match rated
            .max_by(|a, b| a.0.total_cmp(&b.0))
            .filter(|it| it.0 >= MIN_SIMILARITY)
        {
            Some((_, similar)) => format!("is no key of Compose here: did you mean '{similar}'?"),
            None => "is no key of Compose here: check its spelling and its indentation".to_owned(),
        }
    }
}
