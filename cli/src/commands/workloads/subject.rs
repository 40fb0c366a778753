//! The name that a command for services and jobs is given.

use std::str::FromStr;

use scheduler_core::{BadName, Name};

use crate::commands::own_team::Relative;
use crate::scheduler::owners::workload_of;

/// A service, job or group, or one of its instances or runs.
#[derive(Debug, Clone)]
pub(super) struct Subject {
    /// The service, job or group.
    pub(super) name: Name,
    /// The whole name of the instance or run, if one is meant.
    pub(super) instance: Option<String>,
}

impl FromStr for Subject {
    type Err = BadName;

    fn from_str(text: &str) -> Result<Self, BadName> {
        Ok(Self {
            name: workload_of(text)?,
            instance: text.contains('@').then(|| text.to_owned()),
        })
    }
}

impl Relative for Subject {
    fn text(&self) -> &str {
        self.name.as_str()
    }

    fn move_below(&mut self, team: &str) {
        self.name.move_below(team);
        self.instance.iter_mut().for_each(|it| it.move_below(team));
    }
}

/// Parses the name for a command that can't apply to a single instance or run.
pub(super) fn whole(text: &str) -> Result<Name, String> {
    let Subject { name, instance } = text.parse().map_err(|it: BadName| it.to_string())?;
    match instance {
        None => Ok(name),
        Some(_) => Err(format!(
            "this command takes a whole service or job: write '{name}'"
        )),
    }
}
