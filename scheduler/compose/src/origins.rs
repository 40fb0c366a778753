//! Maps a path in the short form to its file, line and key in the Compose files.

use std::collections::BTreeMap;

use crate::node::Place;

/// The places in the Compose files from which the parts of a translation come.
#[derive(Debug, Default)]
pub struct Origins(pub(crate) Vec<ServiceOrigins>);

#[derive(Debug)]
pub(crate) struct ServiceOrigins {
    /// The name in the scheduler.
    pub(crate) name: String,
    pub(crate) place: Place,
    /// The places of its parts, by paths such as `/ports(0)`.
    pub(crate) parts: BTreeMap<String, Place>,
}

impl Origins {
    /// Describes a remark about a path in the list of definitions, such as `(2)/ports(0)`.
    pub fn describe(&self, path: &str, message: &str) -> String {
        let locate = || {
            let (index, rest) = path.trim_start_matches(['/', '(']).split_once(')')?;
            Some((self.0.get(index.parse::<usize>().ok()?)?, rest))
        };
        let Some((service, path)) = locate() else {
            return format!("The project {message}");
        };
        let ends = path
            .match_indices(['/', '('])
            .map(|it| it.0)
            .chain([path.len()]);
        let mut splits = ends.rev().map(|it| path.split_at(it));
        let found = splits.find_map(|(head, rest)| Some((service.parts.get(head)?, rest)));
        let (place, rest) = found.unwrap_or((&service.place, path));
        let words = rest.split('/').skip(1).chain([message]);
        format!(
            "{place} {}",
            place.hide_values(&words.collect::<Vec<_>>().join(" "), &service.name)
        )
    }

    /// Iterates over the keys into which variables were put, each with the index of its definition.
    pub fn keys_with_variables(&self) -> impl Iterator<Item = (usize, &str)> {
        self.0.iter().enumerate().flat_map(|(index, service)| {
            // Some keys have the place of their whole service.
            let parts = (service.parts.iter())
                .filter(|(_, it)| it.key != service.place.key && !it.inserted.is_empty());
            parts.filter_map(move |(path, _)| {
                Some((
                    index,
                    path.trim_start_matches('/').split(['/', '(']).next()?,
                ))
            })
        })
    }

    /// Takes the values of all services' variables out of a message that has no path.
    pub fn hide_values(&self, message: &str) -> String {
        (self.0.iter()).fold(message.to_owned(), |text, it| {
            it.place.hide_values(&text, &it.name)
        })
    }
}

impl Place {
    /// Takes the values of the variables here out of a message, except for the words of a service's name. It compares
    /// single words, because a message may have only a part of a value, such as a folder of a path.
    pub(crate) fn hide_values(&self, message: &str, service: &str) -> String {
        let is_separator = |it: char| !it.is_alphanumeric();
        let mut hidden = BTreeMap::new();
        for (name, value) in self.inserted.iter().map(|it| &**it) {
            for word in value.split(is_separator) {
                let shown = if word == value {
                    format!("${{{name}}}")
                } else {
                    "***".to_owned()
                };
                hidden.insert(word.to_lowercase(), shown);
            }
        }
        for word in service.split(is_separator).chain([""]) {
            hidden.remove(&word.to_lowercase());
        }
        let pieces = message.split_inclusive(is_separator).flat_map(|piece| {
            let (word, separator) = piece.split_at(piece.trim_end_matches(is_separator).len());
            [
                hidden
                    .get(&word.to_lowercase())
                    .map_or(word, String::as_str),
                separator,
            ]
        });
        pieces.collect()
    }
}
