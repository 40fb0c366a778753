//! Maps a path in the short form to its file, line and key in the Compose files.

use std::collections::BTreeMap;

use crate::node::Place;

/// The places in the Compose files from which the parts of a translation come.
#[derive(Debug, Default)]
pub struct Origins(pub(crate) Vec<ServiceOrigins>);

#[derive(Debug)]
pub(crate) struct ServiceOrigins {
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
        format!("{place} {}", words.collect::<Vec<_>>().join(" "))
    }
}
