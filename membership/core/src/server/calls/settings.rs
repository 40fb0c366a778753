//! The requests about the settings that all machines share.

use std::time::Duration;

use serde_json::Value;

use super::{Handler, Refusal, json, refuse};
use crate::authority::parse_name;
use crate::roster::{Roster, change_of};
use crate::{defaults, list};

/// Maximum number of further names in a server's certificate.
const MAX_NAMES: usize = 100;

impl Handler<'_> {
    pub(super) fn set_name(
        &mut self,
        name: &str,
        is_certified: bool,
        now: Duration,
    ) -> Result<Value, Refusal> {
        let name = parse_name(name).or_else(|reason| refuse(400, reason))?;
        let mut all = self.cluster().names();
        if !is_certified && !all.remove(&name) {
            return refuse(
                404,
                format!(
                    "'{name}' is not among the servers' further names: {}",
                    list(all)
                ),
            );
        }
        if is_certified && all.insert(name.clone()) && all.len() > MAX_NAMES {
            return refuse(
                507,
                format!("The servers have at most {MAX_NAMES} further names. Remove one first."),
            );
        }
        self.check_room()?;
        let names = change_of(&self.roster().names, &name, Some(is_certified), now);
        self.commit(Roster {
            names,
            ..Roster::default()
        });
        Ok(json(all))
    }

    pub(super) fn adopt(&mut self, name: String) -> Result<Value, Refusal> {
        if !defaults::all().contains(&name) {
            return refuse(
                400,
                format!("There is no default '{name}'. `mesos defaults` lists them."),
            );
        }
        Ok(self.commit(Roster {
            defaults: [name].into(),
            ..Roster::default()
        }))
    }
}
