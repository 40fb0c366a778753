//! The files in `--work_dir` from which the next agent knows the lists and their members.
//!
//! They are not synced. A power cut ends all containers, and the scheduler sends a list again before the next one joins.

use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use agent_network::NetworkId;
use extensions::networks::List;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::tools::{replace, short_hash};
use crate::Error;
use crate::failed;

/// Folder in `--work_dir` with a file for each list.
const FOLDER: &str = "isolators/network/groups";

/// Version of the files' format. Version 2 has added a member's own names, its further networks and its bridge.
/// Version 3 has added the segments of a list.
const VERSION: u32 = 3;

#[derive(Serialize, Deserialize)]
struct Versioned<T> {
    version: u32,
    content: T,
}

#[derive(Debug)]
pub(crate) struct Store(PathBuf);

impl Store {
    pub(crate) fn new(work_dir: &Path) -> Self {
        Self(work_dir.join(FOLDER))
    }

    fn path(&self, id: &NetworkId) -> PathBuf {
        self.0.join(format!("{}.json", short_hash(&id.text())))
    }

    pub(crate) fn read_all(&self) -> Result<Vec<(NetworkId, List)>, Error> {
        let paths = self
            .0
            .read_dir()
            .into_iter()
            .flatten()
            .flatten()
            .map(|it| it.path());
        let paths = paths.filter(|it| it.extension().is_some_and(|it| it == "json"));
        paths.filter_map(|it| read(&it).transpose()).collect()
    }

    pub(crate) fn write(&self, id: &NetworkId, list: &List) -> Result<(), Error> {
        fs::create_dir_all(&self.0).map_err(failed("create", &self.0))?;
        write(&self.path(id), &(id, list))
    }

    pub(crate) fn remove(&self, id: &NetworkId) {
        // A list that stays expires under the next agent.
        let _ = fs::remove_file(self.path(id));
    }
}

pub(crate) fn write(path: &Path, content: &impl Serialize) -> Result<(), Error> {
    let version = VERSION;
    replace(
        path,
        &serde_json::to_string(&Versioned { version, content })?,
    )
}

/// Reads a file. Returns `None` if it is missing, or if a power cut has damaged it.
pub(crate) fn read<T: DeserializeOwned>(path: &Path) -> Result<Option<T>, Error> {
    let text = match fs::read(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        text => text.map_err(failed("read", path))?,
    };
    let Ok(Versioned { version, content }) = serde_json::from_slice(&text) else {
        tracing::warn!("removing the damaged file '{}'", path.display());
        return fs::remove_file(path)
            .map(|()| None)
            .map_err(failed("remove", path));
    };
    let checked = model::release::check_format(version, VERSION).map_err(std::io::Error::other);
    let content = checked.and_then(|()| Ok(serde_json::from_value(content)?));
    content.map(Some).map_err(failed("use", path))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::fixtures::{id, list};

    #[test]
    fn the_first_format_opens_a_damaged_file_goes_and_a_later_format_is_refused() {
        let folder = tempfile::tempdir().unwrap();
        let (store, shop) = (Store::new(folder.path()), id("f", "shop"));
        store.write(&shop, &list()).unwrap();
        assert_eq!(store.read_all().unwrap(), [(shop.clone(), list())]);
        let first = json!({"version": 1, "content": [{"framework": "f", "group": "shop"}, list()]});
        fs::write(store.path(&shop), first.to_string()).unwrap();
        assert_eq!(store.read_all().unwrap(), [(shop.clone(), list())]);
        fs::write(store.path(&shop), "").unwrap();
        assert_eq!(store.read_all().unwrap(), []);
        fs::write(store.path(&shop), r#"{"version": 4, "content": 0}"#).unwrap();
        assert!(
            store
                .read_all()
                .unwrap_err()
                .to_string()
                .contains("newer version")
        );
    }
}
