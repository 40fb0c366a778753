//! Checks the links between pages, and the names of pages in code.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use regex::Regex;

use super::{files, pages, repository};

/// Returns the lines of a page that are not in a block of code.
fn prose(page: &Path) -> Vec<String> {
    let mut is_code = false;
    let text = fs::read_to_string(page).unwrap();
    let lines = text.lines().filter(|line| {
        is_code ^= line.trim_start().starts_with("```");
        !is_code
    });
    lines.map(str::to_owned).collect()
}

/// Returns the anchors that GitHub gives the headings of a page.
fn anchors(page: &Path) -> BTreeSet<String> {
    let mut anchors = BTreeSet::new();
    for line in prose(page).iter().filter(|line| line.starts_with('#')) {
        let heading = line.trim_start_matches('#').trim().to_lowercase();
        let is_dropped = |it: char| !it.is_alphanumeric() && !" -_".contains(it);
        let plain = heading.replace(is_dropped, "").replace(' ', "-");
        let (mut anchor, mut repeats) = (plain.clone(), 0);
        while !anchors.insert(anchor) {
            repeats += 1;
            anchor = format!("{plain}-{repeats}");
        }
    }
    anchors
}

/// Returns the targets of a page's links within the repository.
fn links(page: &Path) -> Vec<String> {
    let link = Regex::new(r"\]\(([^)\s]+)\)").unwrap();
    let text = prose(page).join("\n");
    let targets = link.captures_iter(&text).map(|it| it[1].to_owned());
    targets.filter(|target| !target.contains("://")).collect()
}

/// Returns whether a link in `page` leads to an existing file and heading.
fn resolves(page: &Path, target: &str) -> bool {
    let (file, anchor) = target.split_once('#').unwrap_or((target, ""));
    let file = match file {
        "" => page.to_owned(),
        file => page.with_file_name(file),
    };
    file.exists() && (anchor.is_empty() || anchors(&file).contains(anchor))
}

#[test]
fn links_lead_to_pages_and_headings() {
    let mut broken = Vec::new();
    for page in pages() {
        let targets = links(&page).into_iter();
        let targets = targets.filter(|target| !resolves(&page, target));
        broken.extend(targets.map(|target| format!("{}: {target}", page.display())));
    }
    assert!(broken.is_empty(), "{}", broken.join("\n"));
}

#[test]
fn the_contents_list_every_page() {
    let listed = links(&repository().join("docs/README.md"));
    for page in pages().iter().filter(|page| !page.ends_with("README.md")) {
        let is_listed = listed.iter().any(|target| page.ends_with(target));
        assert!(is_listed, "{}", page.display());
    }
}

#[test]
fn pages_that_the_code_names_exist() {
    let name = Regex::new(r"\bdocs/[a-z/-]+\.md(#[a-z0-9_-]+)?").unwrap();
    let readme = repository().join("README.md");
    let mut all = Vec::new();
    files(&repository(), &mut all);
    let mut broken = Vec::new();
    for file in all {
        let text = fs::read_to_string(&file).unwrap_or_default();
        let names = name.find_iter(&text).map(|it| it.as_str());
        let names = names.filter(|name| !resolves(&readme, name));
        broken.extend(names.map(|name| format!("{}: {name}", file.display())));
    }
    assert!(broken.is_empty(), "{}", broken.join("\n"));
}

#[test]
fn broken_links_are_found() {
    let folder = tempfile::tempdir().unwrap();
    let page = folder.path().join("a.md");
    let text = "# It's `a_b`\n## Twice\n## Twice\n```sh\n# Code [x](y)\n```\n[z](b.md)";
    fs::write(&page, text).unwrap();
    assert_eq!(links(&page), ["b.md"]);
    for good in ["a.md", "#its-a_b", "a.md#twice-1"] {
        assert!(resolves(&page, good), "{good}");
    }
    for bad in ["b.md", "#twice-2", "#code-xy"] {
        assert!(!resolves(&page, bad), "{bad}");
    }
}
