//! The descriptions of the metrics.

use std::fs;
use std::path::{Path, PathBuf};

use actors::runtime::metrics::{Description, Metrics};
use regex::Regex;

pub(crate) fn repository() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

/// Appends the product's source code below a folder, without its tests.
fn read_sources(folder: &Path, code: &mut String) {
    for entry in fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        let name = path.file_name().unwrap().to_str().unwrap();
        if name.starts_with("test") {
            continue;
        } else if path.is_dir() {
            read_sources(&path, code);
        } else if name.ends_with(".rs") {
            let text = fs::read_to_string(&path).unwrap();
            code.push_str(text.split("#[cfg(test)]\nmod tests {").next().unwrap());
        }
    }
}

/// Also finds the metrics that exist only with certain flags or hardware.
#[test]
fn each_metric_in_the_source_has_a_description() {
    let mut code = String::new();
    for folder in ["agent", "common/daemon", "master", "runtime", "scheduler"] {
        read_sources(&repository().join(folder), &mut code);
    }
    let code: &'static str = code.leak();
    let keys = |pattern: &str| -> Vec<&'static str> {
        let pattern = Regex::new(pattern).unwrap();
        let found = pattern.captures_iter(code);
        found.map(|it| it.get(1).unwrap().as_str()).collect()
    };
    let metrics = Metrics::new();
    let described = keys(r#"(?:Description::\w+|\bresources)\(\s*"([^"]+)""#).into_iter();
    metrics.describe(&Vec::from_iter(described.map(Description::omitted)));
    let constants = keys(r#"const \w+: &str = "([^"]+)""#);
    let timers = keys(r#"\.timer\(\s*"([^"]+)""#);
    for key in keys(
        r#""((?:allocator|containerizer|daemon|gc|master|registrar|runtime|scheduler|slave|system)/[\w/]*\w)""#,
    ) {
        // A constant may hold the common start of other keys.
        if constants.contains(&key) && code.contains(&format!("\"{key}/")) {
            continue;
        }
        match timers.contains(&key) {
            true => drop(metrics.timer(key)),
            false => drop(metrics.gauge(key)),
        }
    }
    assert!(metrics.snapshot().len() > 100, "the sources are not here");
    let text = metrics.exposition();
    let missing = Vec::from_iter(text.lines().filter(|it| it.starts_with("undescribed")));
    assert!(missing.is_empty(), "add a Description for {missing:?}");
}
