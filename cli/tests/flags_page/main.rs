//! Compares the page that lists flags with those of the daemons. `UPDATE_DOCS=1` writes it again.

mod apache;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;

use daemon::flags::{Flag, Support};

const PAGE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/reference/flags.md");

/// Returns the flags of one class, each with its daemon.
fn flags(support: Support) -> impl Iterator<Item = (&'static str, &'static Flag)> {
    let daemons = [
        ("master", master::PROGRAM),
        ("agent", agent::PROGRAM),
        ("scheduler", scheduler::server::PROGRAM),
    ];
    let all = daemons.into_iter().flat_map(|(daemon, program)| {
        let flags = program.flags.iter().copied().flatten();
        flags.map(move |flag| (daemon, flag))
    });
    all.filter(move |(_, flag)| flag.support() == support)
}

fn meaning(flag: &Flag) -> String {
    flag.description().replace('\n', " ").replace('|', "\\|")
}

fn all_flags() -> String {
    let mut rows = BTreeMap::new();
    for (daemon, flag) in flags(Support::Implemented) {
        let row = (flag.name(), flag.usage(), meaning(flag));
        rows.entry(row).or_insert_with(Vec::new).push(daemon);
    }
    let mut page = "\
# Flags

The flags of the master, the agent and the scheduler. [Configuration](../apache/configuration.md) explains where to set them, and the forms
of their values. The [other flags of Apache Mesos](#flags-without-effect) are known, but have no effect.

| flag | of | meaning |
| --- | --- | --- |
"
    .to_owned();
    for ((_, usage, meaning), daemons) in rows {
        let daemons = daemons.join(", ");
        page.push_str(&format!("| `{usage}` | {daemons} | {meaning} |\n"));
    }
    page
}

/// Returns a table with a row for each text, and the flags that share it.
fn table(support: Support, heading: &str) -> String {
    let mut rows = BTreeMap::<_, BTreeSet<_>>::new();
    for (_, flag) in flags(support) {
        let text = meaning(flag).replace(" (default: false)", "");
        let names = rows.entry(text).or_default();
        names.insert(format!("`--{}`", flag.name()));
    }
    let rows = rows.into_iter().map(|(text, names)| {
        let names = Vec::from_iter(names).join(", ");
        format!("| {names} | {text} |\n")
    });
    let rows = String::from_iter(rows.collect::<BTreeSet<_>>());
    format!("| flags | {heading} |\n| --- | --- |\n{rows}")
}

fn apache_flags() -> String {
    format!(
        "\
## Flags without effect

The daemons know every flag of Apache Mesos 1.11, as argument, variable or file. Those below have no
effect. [Isolation](../apache/isolation.md) lists the isolators in the same way.

### Refused

A daemon doesn't start if one of these has another value than its default. The cluster would be less safe than
its configuration says.

{}
### Missing features

A daemon starts, and warns with the consequence.

{}
### Needless

A daemon accepts these, and logs one line for all of them.

{}",
        table(Support::MissingProtection, "reason"),
        table(Support::MissingFeature, "consequence"),
        table(Support::Needless, "reason"),
    )
}

#[test]
fn the_page_lists_all_flags() {
    let page = format!("{}\n{}", all_flags(), apache_flags());
    if std::env::var_os("UPDATE_DOCS").is_some() {
        fs::write(PAGE, &page).unwrap();
    }
    assert!(
        fs::read_to_string(PAGE).unwrap_or_default() == page,
        "docs/reference/flags.md is old: run `UPDATE_DOCS=1 cargo test -p cli --test flags_page`"
    );
}
