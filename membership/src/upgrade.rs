//! Brings the recommended settings of a new release to a machine, and keeps what its operator has changed.
//!
//! A machine records the recommendations that it last got. The difference between those and this release's is merged
//! into its files, as git would merge two branches. Where both have changed the same setting, the operator wins.

mod merge;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::ErrorKind;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use model::release::RELEASE;
use serde::{Deserialize, Serialize};

use self::merge::{Conflict, merge};
use crate::files::{self, File};
use crate::machine::Machine;
use crate::services::Service;
use crate::{Result, config, store, zookeeper};

const RECORD_FILE: &str = "recommended.json";

/// The folder of the daemons' logs in the packages.
const LOG_DIR: &str = "/var/log/mesos";

/// Version of [`Record`].
const VERSION: u32 = 1;

/// The contents of files by their paths.
type Contents = BTreeMap<PathBuf, String>;

/// The recommendations that a machine last got.
#[derive(Serialize, Deserialize)]
struct Record {
    version: u32,
    files: Contents,
}

/// Updates the machine's files, and returns a sentence about each difference. An interrupted call can be repeated.
pub fn apply(machine: &Machine) -> Result<Vec<String>> {
    let path = config::kept(RECORD_FILE);
    let former = match store::read::<Record>(&path, VERSION)? {
        Some(record) => record.files,
        None => recommended_by_1_12(machine)?,
    };
    let files = config::recommended(machine).into_iter();
    let files = files.map(|it| (it.path, it.content)).collect();
    let changes = update_files(&former, &files)?;
    // Tasks must not read the daemons' logs. This is done once, so that an operator can open the folder again.
    let has_homes = |all: &Contents| all.values().any(|it| it.contains("filesystem/home"));
    if has_homes(&files) && !has_homes(&former) && Path::new(LOG_DIR).exists() {
        fs::set_permissions(LOG_DIR, fs::Permissions::from_mode(0o750))?;
    }
    let record = Record {
        version: VERSION,
        files,
    };
    File::secret(path, serde_json::to_string_pretty(&record)?).write()?;
    Ok(changes)
}

/// Returns whether a flag's file must stay missing. Only a machine's first set-up overrides the operator's variables.
pub fn is_left_to_operator(path: &Path) -> bool {
    config::kept(RECORD_FILE).exists() && is_set_elsewhere(path)
}

/// Returns the files that release 1.12.0 wrote, which kept no record.
fn recommended_by_1_12(machine: &Machine) -> Result<Contents> {
    let mut by_service: BTreeMap<String, Contents> =
        serde_json::from_str(include_str!("upgrade/1.12.0.json"))?;
    let fill = |text: String| {
        text.replace("{address}", &machine.address.to_string())
            .replace("{servers}", &zookeeper::server_lines(&machine.servers))
            .replace(
                "{class_path}",
                machine.zookeeper.as_deref().unwrap_or_default(),
            )
    };
    let services = Service::of(machine).into_iter();
    let files = services.filter_map(|it| by_service.remove(it.name()));
    Ok(files
        .flatten()
        .map(|(path, text)| (path, fill(text)))
        .collect())
}

fn update_files(former: &Contents, recommended: &Contents) -> Result<Vec<String>> {
    let paths: BTreeSet<_> = former.keys().chain(recommended.keys()).collect();
    let mut changes = Vec::new();
    for path in paths {
        let [former, recommended] =
            [former, recommended].map(|it| it.get(path).map(String::as_str));
        if former != recommended {
            changes.extend(update_file(path, former, recommended)?);
        }
    }
    Ok(changes)
}

/// Merges a changed recommendation into a file. `None` stands for no file.
fn update_file(
    path: &Path,
    former: Option<&str>,
    recommended: Option<&str>,
) -> Result<Option<String>> {
    let shown = path.display();
    let present = match fs::read_to_string(path) {
        Ok(text) => Ok(Some(text)),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(_) => Err(Conflict),
    };
    let merged = (present.clone()).and_then(|it| merge(path, former, it.as_deref(), recommended));
    if merged.is_ok() && merged == present {
        return Ok(None);
    }
    // The target of a link may belong to another tool.
    let is_ours = !path.is_symlink() && !is_set_elsewhere(path);
    match merged {
        Ok(Some(text)) if is_ours => {
            let mut file = File::public(path, text);
            file.is_secret =
                fs::metadata(path).is_ok_and(|it| it.permissions().mode() & 0o044 == 0);
            file.write()?;
        }
        Ok(None) if is_ours => files::remove(path)?,
        _ => {
            let copy = conflict_file(path);
            File::public(&copy, recommended.unwrap_or("# Remove this setting.")).write()?;
            let copy = copy.display();
            return Ok(Some(format!(
                "Your setting for {shown} stays. Compare it with {copy}, from Mesos {RELEASE}."
            )));
        }
    }
    Ok(Some(format!(
        "Updated {shown} for Mesos {RELEASE}. A daemon that already runs needs a restart."
    )))
}

/// Returns the place for a recommendation that can't be merged into a file. Daemons ignore hidden files.
pub fn conflict_file(path: &Path) -> PathBuf {
    let name = path.file_name().unwrap_or_default().display();
    path.with_file_name(format!(".{name}.recommended"))
}

/// Returns whether the operator sets the flag of a file such as `/etc/mesos-agent/port` in another place. That file
/// would override a variable, and a daemon refuses two files for one flag.
fn is_set_elsewhere(path: &Path) -> bool {
    let name =
        |path: &Path| canonical_name(&path.file_name().unwrap_or_default().to_string_lossy());
    let folder = path.parent().unwrap_or(path);
    let (etc, daemon, flag) = (folder.parent().unwrap_or(folder), name(folder), name(path));

    let folders = entries(etc).filter(|it| name(it) == daemon);
    let own = fs::canonicalize(path).ok();
    let mut other_files = folders
        .flat_map(|it| entries(&it))
        .filter(|it| fs::canonicalize(it).ok() != own);
    let has_file =
        other_files.any(|it| name(&it).trim_start_matches('?').trim_start_matches("no_") == flag);

    let prefix = if daemon == "mesos_scheduler" {
        &daemon
    } else {
        "mesos"
    };
    let variable = format!("{prefix}_{flag}=");
    let scripts =
        entries(&etc.join("default")).filter(|it| ["mesos", &daemon].contains(&&*name(it)));
    let units = entries(&etc.join("systemd/system")).filter(|it| name(it).starts_with(&daemon));
    let units_and_drop_ins = units.flat_map(|it| entries(&it).chain([it]));
    let mut scripts = scripts
        .chain(units_and_drop_ins)
        .chain([etc.join("mesos/environment")])
        .flat_map(fs::read);
    let sets_variable = |line: &str| {
        line.split('#')
            .next()
            .is_some_and(|it| canonical_name(it).contains(&variable))
    };
    has_file || scripts.any(|it| String::from_utf8_lossy(&it).lines().any(sets_variable))
}

/// Returns one spelling for all that a flag, a variable or a daemon can have.
fn canonical_name(name: &str) -> String {
    name.to_lowercase()
        .replace('-', "_")
        .replace("slave", "agent")
}

fn entries(folder: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    let entries = fs::read_dir(folder).into_iter().flatten();
    entries.flatten().map(|it| it.path())
}
