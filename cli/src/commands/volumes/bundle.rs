//! The folder in which an export keeps all volumes of a group or service: an archive for each, and their list.

use std::fs::{self, File};
use std::io::BufReader;
use std::path::{Path, PathBuf};

use model::release::check_format;
use scheduler_core::InstanceId;
use scheduler_formats::status::VolumeStatus;
use serde::{Deserialize, Serialize};

/// The name of the list. It is written last, so a folder with it is whole.
const LIST_FILE: &str = "mesos-volumes.json";
/// The version of the list.
const FORMAT: u32 = 1;

#[derive(Serialize, Deserialize)]
pub(super) struct Bundle {
    format: u32,
    #[serde(default)]
    pub(super) volumes: Vec<BundledVolume>,
}

#[derive(Serialize, Deserialize)]
pub(super) struct BundledVolume {
    /// The name of its archive in the folder.
    file: String,
    /// The name of a group's volume, or of an instance's service or job, below the group that was exported.
    pub(super) name: String,
    /// The instance, unless the volume is a group's.
    pub(super) instance: Option<InstanceId>,
    /// Its path in the instance's sandbox.
    pub(super) path: String,
    pub(super) megabytes: Option<u64>,
}

impl Bundle {
    /// Lists these volumes, with their names below `prefix`.
    pub(super) fn new(volumes: &[&VolumeStatus], prefix: &str) -> Self {
        let entry = |(index, volume): (usize, &&VolumeStatus)| {
            let name = volume
                .service
                .strip_prefix(prefix)
                .unwrap_or(&volume.service);
            BundledVolume {
                file: format!(
                    "{}-{}.tar",
                    index + 1,
                    name.replace(|it: char| !it.is_ascii_alphanumeric(), "_")
                ),
                name: name.to_owned(),
                instance: volume.consumers.is_none().then(|| volume.instance.clone()),
                path: volume.path.clone(),
                megabytes: volume.megabytes,
            }
        };
        Self {
            format: FORMAT,
            volumes: volumes.iter().enumerate().map(entry).collect(),
        }
    }

    pub(super) fn is_in(folder: &Path) -> bool {
        folder.join(LIST_FILE).is_file()
    }

    pub(super) fn write(&self, folder: &Path) -> std::io::Result<()> {
        daemon::store::replace_file(&folder.join(LIST_FILE), &serde_json::to_vec_pretty(self)?)
    }

    /// Reads the list, and checks that all archives are whole.
    pub(super) fn read(folder: &Path) -> Result<Self, String> {
        let failed = |path: &Path, error: &dyn ToString| {
            format!(
                "Can't import '{}': {}. Nothing has changed.",
                path.display(),
                error.to_string()
            )
        };
        let path = &folder.join(LIST_FILE);
        let bytes = fs::read(path).map_err(|error| failed(path, &error))?;
        let value: serde_json::Value = serde_json::from_str(&daemon::text_file::decode(&bytes))
            .map_err(|it| failed(path, &it))?;
        let format = value
            .get("format")
            .and_then(|it| u32::try_from(it.as_u64()?).ok());
        check_format(format.unwrap_or(0), FORMAT).map_err(|it| failed(path, &it))?;
        let bundle: Self = serde_json::from_value(value).map_err(|it| failed(path, &it))?;
        for volume in &bundle.volumes {
            if volume.file.contains('/') {
                return Err(failed(
                    path,
                    &format!("'{}' is not in this folder", volume.file),
                ));
            }
            let path = &volume.archive(folder);
            let verified = File::open(path)
                .and_then(|it| archives::volume::verify(it.metadata()?.len(), BufReader::new(it)));
            verified.map_err(|it| failed(path, &it))?;
        }
        Ok(bundle)
    }
}

impl BundledVolume {
    pub(super) fn archive(&self, folder: &Path) -> PathBuf {
        folder.join(&self.file)
    }
}
