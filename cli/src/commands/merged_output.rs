//! Prints the output of several tasks, line by line.

use std::error::Error;

use messages::v1::Task;

use crate::commands::print;

/// Length from which an unfinished line is printed anyway.
const MAX_LINE_BYTES: usize = 64 << 10;

/// Number of characters of an instance's ID that mark its lines.
const MARK_CHARS: usize = 8;

/// The output of one task.
pub(super) struct Output {
    /// Precedes each line. `None` passes the output on unchanged.
    mark: Option<String>,
    unfinished: String,
}

impl Output {
    pub(super) fn new(task: &Task, is_merged: bool) -> Self {
        let id = &task.task_id.value;
        let short = id.split_once(".instance-").and_then(|(_, rest)| {
            let instance = rest.get(..MARK_CHARS)?;
            // A pod's task has its container's name in the place of `_app`.
            Some(match rest.split('.').nth(1) {
                None | Some("_app") => instance.to_owned(),
                Some(container) => format!("{instance} {container}"),
            })
        });
        let mark = is_merged.then(|| short.unwrap_or_else(|| id.clone()));
        Self {
            mark,
            unfinished: String::new(),
        }
    }

    /// Returns it with the task's name before each line, among the output of several services.
    pub(super) fn named(mut self, task: &Task) -> Self {
        let is_instance = |mark: &String| *mark != task.task_id.value;
        self.mark = self.mark.map(|mark| match is_instance(&mark) {
            true => format!("{} {mark}", task.name),
            false => task.name.clone(),
        });
        self
    }

    pub(super) fn write(&mut self, text: &str) -> Result<(), Box<dyn Error>> {
        if self.mark.is_none() {
            return print(text.as_bytes());
        }
        self.unfinished.push_str(text);
        match self.unfinished.rfind('\n') {
            Some(end) => self.print_up_to(end + 1),
            None if self.unfinished.len() >= MAX_LINE_BYTES => self.finish(),
            None => Ok(()),
        }
    }

    /// Prints an unfinished line.
    pub(super) fn finish(&mut self) -> Result<(), Box<dyn Error>> {
        self.print_up_to(self.unfinished.len())
    }

    fn print_up_to(&mut self, end: usize) -> Result<(), Box<dyn Error>> {
        let (mark, text) = (
            self.mark.as_deref().unwrap_or_default(),
            self.unfinished.drain(..end),
        );
        let lines = text
            .as_str()
            .lines()
            .map(|line| format!("{mark} | {line}\n"));
        print(String::from_iter(lines).as_bytes())
    }
}
