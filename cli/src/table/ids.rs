//! Shortens IDs to their ends, by which commands also find tasks, frameworks and agents.

use std::collections::BTreeMap;

use super::text::ELLIPSIS;

/// Minimum length of an end. A shorter one may also fit an ID that is not in the table.
const MIN_END_BYTES: usize = 8;

/// Replaces each ID by its shortest end that follows a dash, and that none of the others has.
pub(super) fn shorten(ids: &mut [String]) {
    // In this order, the IDs with the longest common end are neighbours.
    let mut sorted = ids.to_vec();
    sorted.sort_by(|a, b| a.bytes().rev().cmp(b.bytes().rev()));
    sorted.dedup();
    let mut needed = BTreeMap::new();
    for (a, b) in sorted.iter().zip(sorted.iter().skip(1)) {
        let pairs = a.bytes().rev().zip(b.bytes().rev());
        let distinct = pairs.take_while(|(a, b)| a == b).count() + 1;
        for id in [a, b] {
            let bytes = needed.entry(id).or_insert(0);
            *bytes = distinct.max(*bytes);
        }
    }
    for id in ids {
        let needed = needed.get(&*id).copied().unwrap_or(0).max(MIN_END_BYTES);
        let mut ends = id.rmatch_indices('-').filter_map(|it| id.get(it.0 + 1..));
        if let Some(end) = ends.find(|it| it.len() >= needed) {
            *id = format!("{ELLIPSIS}{end}");
        }
    }
}

/// Returns the end of an ID that was pasted from a table, and any other name as it is.
pub(crate) fn pasted(name: &str) -> &str {
    name.strip_prefix(ELLIPSIS).unwrap_or(name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ends_tell_the_ids_apart() {
        let mut ids = [
            "1d5e-41aa-6f3a9c2d1e4b-S0",
            "a-web-b-same-attempt.1",
            "a-api-b-same-attempt.1",
            "without_a_dash",
        ]
        .map(str::to_owned);
        shorten(&mut ids);
        let ends = [
            "6f3a9c2d1e4b-S0",
            "web-b-same-attempt.1",
            "api-b-same-attempt.1",
            "without_a_dash",
        ];
        assert_eq!(ids.each_ref().map(|it| pasted(it)), ends);
        assert_eq!(ids[0], "…6f3a9c2d1e4b-S0");
    }
}
