//! Counts the words of its standard input on a cluster, and prints the ten most frequent ones.

use std::collections::BTreeMap;
use std::error::Error;
use std::io::{BufRead as _, BufReader, stdin};

use actors::framework::Runner;
use actors::messages::v1::FrameworkInfo;
use actors::workers::{Workers, register};

#[cfg(test)]
mod tests;

/// Runs on the workers, once for each piece of the text.
fn count(lines: Vec<String>) -> BTreeMap<String, u64> {
    let mut counts = BTreeMap::new();
    for word in lines.iter().flat_map(|line| line.split_whitespace()) {
        *counts.entry(word.to_lowercase()).or_default() += 1;
    }
    counts
}

fn main() -> Result<(), Box<dyn Error>> {
    // A worker gets no further than this line.
    let count = register(count);

    let lines = BufReader::new(stdin()).split(b'\n');
    let mut lines = lines.map(|it| String::from_utf8_lossy(&it.expect("can't read")).into_owned());
    let pieces = std::iter::repeat_with(move || lines.by_ref().take(10_000).collect::<Vec<_>>());
    let pieces = pieces.take_while(|piece| !piece.is_empty());

    let info = FrameworkInfo {
        name: "word-count".into(),
        ..Default::default()
    };
    let workers = Workers::new(3, "cpus:0.25;mem:64".parse()?);
    let mut totals = BTreeMap::<String, u64>::new();
    for outcome in Runner::from_settings(info)?.map(workers, count, pieces) {
        let (_piece, counts) = outcome?;
        for (word, number) in counts {
            *totals.entry(word).or_default() += number;
        }
    }

    let mut totals: Vec<_> = totals.into_iter().collect();
    totals.sort_by_key(|(_, number)| std::cmp::Reverse(*number));
    for (word, number) in totals.iter().take(10) {
        println!("{number} {word}");
    }
    Ok(())
}
