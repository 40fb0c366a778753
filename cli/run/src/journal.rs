//! The stored state of a framework: JSON, which may be followed by lines with later changes.
//!
//! `mesos-run` appends the launch and the end of each task, so that the cost of a change does not
//! grow with the number of commands. The file is written anew at the start, at the end, and after many
//! lines.

use std::fs::File;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use daemon::store::{FileStore, Store, StoreError};
use serde::{Deserialize, Serialize};

use crate::commands::Commands;
use crate::{Circumstances, Ended};
use crate::{Task, Tasks};

/// Version of the appended lines. The second has added the circumstances of an end.
const FORMAT: u32 = 2;

/// Stored state of a framework.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct State {
    /// Framework ID, or `None` before the first subscription.
    pub(crate) id: Option<String>,
    /// Launched tasks that have not ended.
    pub tasks: Tasks,
    /// The commands and their results.
    pub plan: Commands,
}

/// A change of the state, as it is appended.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Entry {
    /// The version of the lines after it. Each write begins with one.
    Format(u32),
    Launched(Task),
    Ended {
        id: String,
        end: Ended,
        time: Duration,
        #[serde(default)]
        circumstances: Option<Circumstances>,
    },
}

/// The way in which a framework stores the launches and ends of tasks.
pub(crate) enum Journal {
    /// With the whole state.
    Rewrite(Box<dyn Store>),
    /// At the end of the store's file, which has this path.
    Append(FileStore, PathBuf),
    /// Not at all, since no later process continues the framework.
    Discard,
}

impl State {
    /// Reads the state and applies the changes after it.
    pub(crate) fn load(store: &dyn Store) -> Result<Self, StoreError> {
        let Some(text) = store.load()? else {
            return Ok(Self::default());
        };
        let malformed = |error: serde_json::Error| StoreError::Malformed(error.to_string());
        let mut values = serde_json::Deserializer::from_slice(&text).into_iter::<Self>();
        let state = values
            .next()
            .ok_or_else(|| StoreError::Malformed("it is empty".to_owned()))?;
        let mut state = state.map_err(malformed)?;
        let rest = text.get(values.byte_offset()..).unwrap_or_default();
        // Nothing was done on the strength of a line that a crash has cut off.
        let lines = rest
            .split_inclusive(|byte| *byte == b'\n')
            .filter(|it| it.ends_with(b"\n"));
        for line in lines.filter(|line| !line.trim_ascii().is_empty()) {
            match serde_json::from_slice(line).map_err(malformed)? {
                Entry::Format(format) => model::release::check_format(format, FORMAT)
                    .map_err(|it| StoreError::Malformed(it.to_string()))?,
                Entry::Launched(task) => drop(state.tasks.insert(task)),
                Entry::Ended {
                    id,
                    end,
                    time,
                    circumstances,
                } => {
                    if let Some(task) = state.tasks.remove(&id) {
                        let known = Circumstances::stored(circumstances, &end);
                        state.plan.task_ended(&task, &end, &known, time);
                    }
                }
            }
        }
        Ok(state)
    }

    /// Replaces the stored state, and so drops the appended changes.
    pub(crate) fn save(&self, store: &mut dyn Store) -> Result<(), StoreError> {
        let text = serde_json::to_vec(self);
        store.save(&text.map_err(|error| StoreError::Unwritable(error.to_string()))?)
    }
}

impl Journal {
    /// Reads the stored state.
    pub(crate) fn load(&self) -> Result<State, StoreError> {
        match self {
            Self::Rewrite(store) => State::load(&**store),
            Self::Append(store, _) => State::load(store),
            Self::Discard => Ok(State::default()),
        }
    }

    /// Stores a whole state.
    pub(crate) fn save(&mut self, state: &State) -> Result<(), StoreError> {
        match self {
            Self::Rewrite(store) => state.save(&mut **store),
            Self::Append(store, _) => state.save(store),
            Self::Discard => Ok(()),
        }
    }

    /// Stores changes that the state has already.
    pub(crate) fn record(&mut self, state: &State, entries: &[Entry]) -> Result<(), StoreError> {
        match self {
            _ if entries.is_empty() => Ok(()),
            Self::Append(_, path) => append(path, entries).map_err(|error| StoreError::File {
                what: "write",
                path: path.clone(),
                error,
            }),
            Self::Rewrite(_) | Self::Discard => self.save(state),
        }
    }
}

fn append(path: &Path, entries: &[Entry]) -> io::Result<()> {
    let mut text = vec![b'\n'];
    for entry in [&Entry::Format(FORMAT)].into_iter().chain(entries) {
        serde_json::to_writer(&mut text, entry)?;
        text.push(b'\n');
    }
    let mut file = File::options().append(true).open(path)?;
    file.write_all(&text)?;
    file.sync_data()
}

#[cfg(test)]
mod tests {
    use messages::v1::Offer;

    use super::*;
    use crate::Needs;

    #[test]
    fn appended_changes_are_applied_except_a_cut_off_one() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("state");
        let mut store = FileStore::open(&path).unwrap();
        let mut state = State::default();
        state
            .plan
            .set(vec!["a".into(), "b".into()], Needs::default(), 1)
            .unwrap();
        state.save(&mut store).unwrap();

        let (time, mut entries) = (Duration::ZERO, Vec::new());
        let runs: Vec<_> = state.plan.each_wanted(&state.tasks).collect();
        for run in runs {
            let id = state.tasks.add(&run.name, &Offer::default(), time);
            entries.push(Entry::Launched(state.tasks.get(&id).unwrap().clone()));
        }
        let id = "-1.1".to_owned();
        let task = state.tasks.remove(&id).unwrap();
        state.end_without_status(&task, &Ended::Finished, time);
        entries.push(Entry::Ended {
            id,
            end: Ended::Finished,
            time,
            circumstances: None,
        });
        let mut journal = Journal::Append(store, path.clone());
        journal.record(&state, &entries).unwrap();
        let mut file = File::options().append(true).open(&path).unwrap();
        file.write_all(b"\n{\"Ended\":{\"id\":").unwrap();

        let loaded = journal.load().unwrap();
        assert_eq!(loaded.tasks, state.tasks);
        assert_eq!(loaded.plan.table(), state.plan.table());
    }
}
