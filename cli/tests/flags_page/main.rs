//! Compares `docs/all-flags.md` with the flags of the daemons. `UPDATE_DOCS=1` writes the page again.

use std::collections::BTreeMap;
use std::fs;

const PAGE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/all-flags.md");

const HEAD: &str = "\
# All flags

The flags of the master and the agent. [Flags](flags.md) explains the forms of their values.

| flag | of | meaning |
| --- | --- | --- |
";

fn page() -> String {
    let mut rows = BTreeMap::new();
    for (daemon, program) in [("master", master::PROGRAM), ("agent", agent::PROGRAM)] {
        for flag in program.flags.iter().copied().flatten() {
            let meaning = flag.description().replace('\n', " ").replace('|', "\\|");
            let row = (flag.name(), flag.usage(), meaning);
            rows.entry(row).or_insert_with(Vec::new).push(daemon);
        }
    }
    let mut page = HEAD.to_owned();
    for ((_, usage, meaning), daemons) in rows {
        let daemons = daemons.join(", ");
        page.push_str(&format!("| `{usage}` | {daemons} | {meaning} |\n"));
    }
    page
}

#[test]
fn the_page_lists_all_flags() {
    if std::env::var_os("UPDATE_DOCS").is_some() {
        fs::write(PAGE, page()).unwrap();
    }
    let written = fs::read_to_string(PAGE).unwrap_or_default();
    assert!(
        written == page(),
        "docs/all-flags.md is old: run `UPDATE_DOCS=1 cargo test -p cli --test flags_page`"
    );
}
