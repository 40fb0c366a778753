//! The files with a machine's state. All its other files follow from these.

use std::fs;
use std::io::ErrorKind;
use std::path::Path;

use model::release::check_format;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::json;

use crate::Result;
use crate::cluster::Cluster;
use crate::files::File;
use crate::machine::{self, Machine};
use crate::protocol::Receipt;
use crate::roster::FORMAT;

/// The folder of all files that `init`, `join` and `mesos-membership` keep up to date.
pub const FOLDER: &str = "/etc/mesos/cluster";
const MACHINE_FILE: &str = "/etc/mesos/cluster/machine.json";
const CLUSTER_FILE: &str = "/etc/mesos/cluster/cluster.json";
const RECEIPT_FILE: &str = "/etc/mesos/cluster/receipt.json";

const RECEIPT_VERSION: u32 = 1;

/// Returns this machine, or `None` if it belongs to no cluster.
pub fn load_machine() -> Result<Option<Machine>> {
    read(Path::new(MACHINE_FILE), machine::VERSION)
}

/// Stores this machine.
pub fn save_machine(machine: &Machine) -> Result<bool> {
    File::secret(MACHINE_FILE, serde_json::to_string_pretty(machine)?).write()
}

/// Reads this server's copy of the keys and the roster. Fails on any other machine.
pub fn load_cluster() -> Result<Cluster> {
    let missing = || format!("There is no {CLUSTER_FILE}. Only servers from `mesos init` have it.");
    Ok(read(Path::new(CLUSTER_FILE), FORMAT)?.ok_or_else(missing)?)
}

/// Reads the keys and the roster from a backup's file.
pub fn read_cluster(path: &Path) -> Result<Cluster> {
    Ok(read(path, FORMAT)?.ok_or_else(|| format!("There is no file {}.", path.display()))?)
}

/// Stores this server's copy of the keys and the roster.
pub fn save_cluster(cluster: &Cluster) -> Result<bool> {
    File::secret(CLUSTER_FILE, serde_json::to_string_pretty(cluster)?).write()
}

/// Returns the receipt of the latest grant. A machine of an earlier release has none.
pub(crate) fn load_receipt() -> Result<Receipt> {
    Ok(read(Path::new(RECEIPT_FILE), RECEIPT_VERSION)?.unwrap_or_default())
}

pub(crate) fn receipt_file(receipt: &Receipt) -> File {
    let content = json!({"version": RECEIPT_VERSION, "revision": receipt.revision, "restore": receipt.restore, "admission": receipt.admission});
    File::secret(RECEIPT_FILE, format!("{content:#}"))
}

/// Reads a file with a version up to `readable`. Returns `None` if it doesn't exist.
pub fn read<T: DeserializeOwned>(path: &Path, readable: u32) -> Result<Option<T>> {
    #[derive(Deserialize)]
    struct Versioned {
        version: u32,
    }
    let failed = |reason: &str| format!("Can't use {}: {reason}.", path.display());
    // The error itself can contain a secret.
    let malformed =
        |error: serde_json::Error| failed(&format!("line {} is not as expected", error.line()));
    let bytes = match fs::read(path) {
        Ok(bytes) => bytes,
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        Err(error) if error.kind() == ErrorKind::PermissionDenied => {
            return Err(failed("run this as root").into());
        }
        Err(error) => return Err(failed(&error.to_string()).into()),
    };
    let text = daemon::text_file::TextFile::decode(&bytes).json();
    let text = text.map_err(|_| failed("it is not JSON"))?;
    let Versioned { version } = serde_json::from_str(&text).map_err(malformed)?;
    check_format(version, readable).map_err(|it| failed(&it.to_string()))?;
    Ok(Some(serde_json::from_str(&text).map_err(malformed)?))
}
