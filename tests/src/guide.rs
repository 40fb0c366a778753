//! Runs sections of the manual on [several machines](crate::machines).
//!
//! Beside the comments that [`crate::page`] explains, a section has these:
//!
//! - `<!-- on: 10.0.0.2 10.0.0.3 -->`: up to the next such comment, the commands run on these machines, on one
//!   after the other. They run as root in `/root`, in a new shell.
//! - `<!-- copy: TOKEN from mesos join (\S+) -->`: the reader copies a text that was printed before. From here on, the
//!   word in commands is replaced by the group in the last match of the regular expression. In shown output, the word
//!   stands for any text.

use std::collections::BTreeMap;
use std::fs;
use std::net::Ipv4Addr;
use std::path::Path;

use regex::{NoExpand, Regex};

use crate::machines::{Machine, Machines};
use crate::page::{Page, comment, is_heading};

/// A page of the manual, with the memory of its reader.
pub struct Guide {
    text: String,
    /// The output of all commands so far.
    printed: String,
    /// The text that replaces each word.
    copies: BTreeMap<String, String>,
}

impl Guide {
    /// Reads a page. The path begins at the top of the repository.
    pub fn read(path: &str) -> Self {
        let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(path);
        Self::new(fs::read_to_string(path).unwrap())
    }

    /// Takes the text of a page.
    pub fn new(text: String) -> Self {
        Self {
            text,
            printed: String::new(),
            copies: BTreeMap::new(),
        }
    }

    /// Runs the commands between a heading and the next one. Panics if one fails, or prints something else than shown.
    pub fn follow(&mut self, heading: &str, machines: &Machines) {
        let text = self.text.clone();
        let is_start =
            |line: &str| is_heading(line) && line.trim_start_matches(['#', ' ']) == heading;
        let mut lines = text.lines().skip_while(|line| !is_start(line));
        assert!(lines.next().is_some(), "there is no section '{heading}'");
        let lines: Vec<_> = lines.take_while(|line| !is_heading(line)).collect();
        let mut selected = Vec::new();
        for step in lines.chunk_by(|_, next| !matches!(comment(next), Some(("on" | "copy", _)))) {
            let mut step = step;
            match comment(step[0]) {
                Some(("on", addresses)) => {
                    let number = |address: &str| address.parse::<Ipv4Addr>().unwrap().octets()[3];
                    selected = addresses.split(' ').map(number).collect();
                    step = &step[1..];
                }
                Some(("copy", rule)) => {
                    self.copy(rule);
                    step = &step[1..];
                }
                _ => {}
            }
            let Some(page) = Page::parse(&self.paste(step)) else {
                continue;
            };
            assert!(
                !selected.is_empty(),
                "'{heading}' has commands before its first 'on:'"
            );
            for &number in &selected {
                self.run(&page, &machines[number]);
            }
        }
    }

    /// Returns the text that was last copied for a word.
    pub fn copied(&self, word: &str) -> &str {
        &self.copies[word]
    }

    fn copy(&mut self, rule: &str) {
        let (word, pattern) = rule.split_once(" from ").expect("WORD from PATTERN");
        let found = Regex::new(pattern)
            .unwrap()
            .captures_iter(&self.printed)
            .last();
        let found = found.unwrap_or_else(|| panic!("'{pattern}' is not in:\n{}", self.printed));
        self.copies.insert(word.to_owned(), found[1].to_owned());
    }

    /// Joins lines, and replaces the words in them.
    fn paste(&self, lines: &[&str]) -> String {
        let words = self.text.lines().filter_map(|line| match comment(line) {
            Some(("copy", rule)) => rule.split(' ').next(),
            _ => None,
        });
        let words: Vec<_> = words
            .map(|word| (word, Regex::new(&format!(r"\b{word}\b")).unwrap()))
            .collect();
        let (mut pasted, mut is_console) = (String::new(), false);
        for line in lines {
            if line.starts_with("```") {
                is_console = *line == "```console";
            }
            let is_output = is_console && !line.starts_with("$ ");
            let mut line = (*line).to_owned();
            for (word, pattern) in &words {
                let copied = self.copies.get(*word).map_or(*word, String::as_str);
                let text = if is_output { "…" } else { copied };
                line = pattern.replace_all(&line, NoExpand(text)).into_owned();
            }
            pasted += &(line + "\n");
        }
        pasted
    }

    fn run(&mut self, page: &Page, machine: &Machine) {
        self.printed += &(machine.run(&page.script) + "\n");
        let home = machine.path("/root");
        self.printed.extend(page.outputs(&home));
        if let Err(difference) = page.check_output(&home) {
            panic!("on {}, {difference}", machine.ip());
        }
    }
}
