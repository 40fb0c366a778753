//! The choice of seeds, and the report of one that fails.

use std::any::Any;
use std::ops::Range;
use std::{env, thread};

/// Returns the seeds in the variable `SIM_SEED`, or else `usual`.
///
/// # Panics
///
/// If the variable is neither a seed nor a range, or there are no seeds.
#[track_caller]
pub fn chosen(usual: Range<u64>) -> Range<u64> {
    let text = env::var("SIM_SEED").ok();
    let seeds = text
        .as_deref()
        .map_or(Some(usual), parse)
        .unwrap_or_default();
    let text = text.map_or("the range".to_owned(), |text| format!("SIM_SEED={text}"));
    assert!(
        !seeds.is_empty(),
        "{text} has no seeds: write a seed, or a range such as 0..1000"
    );
    seeds
}

fn parse(text: &str) -> Option<Range<u64>> {
    if let Some((first, end)) = text.split_once("..") {
        return Some(first.parse().ok()?..end.parse().ok()?);
    }
    let seed: u64 = text.parse().ok()?;
    Some(seed..seed.checked_add(1)?)
}

/// Returns the message of a panic.
pub fn reason(panic: &dyn Any) -> &str {
    let formatted = panic.downcast_ref::<String>().map(String::as_str);
    formatted
        .or_else(|| panic.downcast_ref().copied())
        .unwrap_or("a panic")
}

/// Returns the command that runs the present test with one seed.
pub fn command(seed: u64) -> String {
    let mut command = format!("SIM_SEED={seed} cargo test --all-targets");
    if let Ok(package) = env::var("CARGO_PKG_NAME") {
        command += &format!(" -p {package}");
    }
    // The harness names the thread of a test after the test, unless it runs them all on its main thread.
    if let Some(test) = thread::current().name().filter(|name| *name != "main") {
        command += &format!(" -- --exact {test}");
    }
    command
}
