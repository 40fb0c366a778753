//! Collection of layers that no container uses.

use std::collections::HashSet;
use std::io;
use std::str::FromStr;
use std::time::Duration;

use serde_json::Value;
use tracing::{info, warn};

use crate::store::{on_thread, unusable};
use crate::{Error, InvalidInput, Name, Source, Store};

/// Minimum time between two checks of the disk.
const MIN_WATCH_INTERVAL: Duration = Duration::from_millis(100);
const HEADROOM_KEY: &str = "image_disk_headroom";
const INTERVAL_KEY: &str = "image_disk_watch_interval";
const EXCLUDED_KEY: &str = "excluded_images";

/// The rules for collecting layers: `--image_gc_config`.
#[derive(Debug, Clone, PartialEq)]
pub struct GcConfig {
    /// The fraction of the store's file system to keep free.
    pub headroom: f64,
    /// The time between two checks of the disk.
    pub watch_interval: Duration,
    /// Images that are never collected.
    pub excluded: Vec<Name>,
}

/// The numbers of things that were collected.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Pruned {
    /// Images, counted by name.
    pub images: u64,
    /// Layers.
    pub layers: u64,
}

/// The reason for a collection.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Occasion {
    Request,
    ShortDisk,
}

impl FromStr for GcConfig {
    type Err = InvalidInput;

    /// Parses the JSON of Apache Mesos' message `ImageGcConfig`.
    fn from_str(text: &str) -> Result<Self, InvalidInput> {
        let json = serde_json::from_str::<serde_json::Map<_, _>>(text);
        let json =
            json.map_err(|error| InvalidInput(format!("expected a JSON object: {error}")))?;
        let keys = [HEADROOM_KEY, INTERVAL_KEY, EXCLUDED_KEY];
        if let Some(key) = json.keys().find(|key| !keys.contains(&key.as_str())) {
            let keys = keys.join(", ");
            return Err(InvalidInput(format!(
                "'{key}' is unknown: the keys are {keys}"
            )));
        }
        let invalid = |key: &str, form: &str| InvalidInput(format!("'{key}' must be {form}"));
        let headroom = json.get(HEADROOM_KEY).and_then(number);
        let headroom = headroom.filter(|it| (0.0..=1.0).contains(it));
        let interval = json.get(INTERVAL_KEY).and_then(|it| it.get("nanoseconds"));
        let interval = interval.and_then(number);
        let interval = interval.and_then(|it| Duration::try_from_secs_f64(it / 1e9).ok());
        let no_list = || {
            let form = r#"a list such as [{"type": "DOCKER", "docker": {"name": "busybox"}}]"#;
            invalid(EXCLUDED_KEY, form)
        };
        let name = |image: &Value| {
            let name = image.pointer("/docker/name").and_then(Value::as_str);
            name.ok_or_else(no_list)?.parse::<Name>()
        };
        let excluded = match json.get(EXCLUDED_KEY) {
            None | Some(Value::Null) => Vec::new(),
            Some(Value::Array(images)) => images.iter().map(name).collect::<Result<_, _>>()?,
            Some(_) => return Err(no_list()),
        };
        Ok(Self {
            headroom: headroom.ok_or_else(|| invalid(HEADROOM_KEY, "a number from 0 to 1"))?,
            watch_interval: interval
                .ok_or_else(|| invalid(INTERVAL_KEY, r#"like {"nanoseconds": 300000000000}"#))?,
            excluded,
        })
    }
}

/// Reads a number. Protobuf's JSON allows it in quotes.
fn number(value: &Value) -> Option<f64> {
    value.as_f64().or_else(|| value.as_str()?.parse().ok())
}

impl Store {
    /// Removes all images and layers that have no lease, except for the images in `excluded` and in the [`GcConfig`].
    ///
    /// # Errors
    ///
    /// Fails if a name is invalid, or the store can't be changed.
    pub async fn prune(&self, excluded: &[String]) -> Result<Pruned, Error> {
        let excluded = excluded.iter().map(|name| name.parse::<Name>());
        let excluded = excluded.collect::<Result<_, _>>()?;
        self.collect(excluded, Occasion::Request).await
    }

    /// Prunes the store for a disk that runs short. Images that were named by their digest stay if they were used lately.
    ///
    /// # Errors
    ///
    /// Fails if the store can't be changed.
    pub async fn make_room(&self) -> Result<Pruned, Error> {
        self.collect(Vec::new(), Occasion::ShortDisk).await
    }

    async fn collect(&self, mut excluded: Vec<Name>, occasion: Occasion) -> Result<Pruned, Error> {
        excluded.extend(self.options().gc.iter().flat_map(|it| it.excluded.clone()));
        let store = self.clone();
        let pruned = on_thread(move || store.remove_unused(&excluded, occasion)).await;
        pruned.map_err(|error| unusable(self.options(), &error))
    }

    /// Prunes the store whenever less of its disk is free than the [`GcConfig`] asks. Returns only if there is none.
    pub async fn watch_disk(self) {
        let Some(config) = &self.options().gc else {
            return;
        };
        loop {
            tokio::time::sleep(config.watch_interval.max(MIN_WATCH_INTERVAL)).await;
            let result = match self.disk().free_fraction() {
                Ok(free) if free > config.headroom => continue,
                Ok(_) => self.make_room().await,
                Err(error) => Err(unusable(self.options(), &error)),
            };
            if let Err(error) = result {
                warn!(%error, "cannot collect unused images");
            }
        }
    }

    fn remove_unused(&self, excluded: &[Name], occasion: Occasion) -> io::Result<Pruned> {
        let disk = self.disk();
        let excluded: HashSet<_> = excluded.iter().map(|it| self.full_name(it)).collect();
        let (mut pruned, mut kept, mut taken) = (Pruned::default(), HashSet::new(), Vec::new());
        // No lease begins or ends meanwhile, so a pull either has its layers or sees that they are gone.
        let leases = self.leases();
        for key in disk.records()? {
            let record = disk.record(&key).filter(|record| {
                let is_spared = occasion == Occasion::ShortDisk && record.name.digest().is_some();
                leases.contains_key(&record.image.id)
                    || (is_spared && self.was_used_recently(&record.image.id))
                    || (record.name.unpinned().iter().chain([&record.name]))
                        .any(|it| excluded.contains(&self.full_name(it)))
            });
            match record {
                Some(record) => kept.extend(record.image.layers),
                None => {
                    disk.remove_record(&key)?;
                    pruned.images += 1;
                }
            }
        }
        for layer in disk.layers()? {
            if !leases.contains_key(&layer) && !kept.contains(&layer) {
                taken.push(disk.take_layer(&layer)?);
                pruned.layers += 1;
            }
        }
        drop(leases);
        if pruned == Pruned::default() {
            return Ok(pruned);
        }
        // After a power cut, no layer may be back in the store with some of its files removed.
        disk.sync_layers()?;
        drop(taken);
        self.statistics_mut().layers_pruned += pruned.layers;
        info!(
            images = pruned.images,
            layers = pruned.layers,
            "collected unused images"
        );
        Ok(pruned)
    }

    /// Returns a text that is the same for all spellings of a name, such as `busybox` and `library/busybox:latest`.
    fn full_name(&self, name: &Name) -> String {
        let Source::Registry(default) = &self.options().source else {
            return name.to_string();
        };
        let (registry, repository) = default.locate(name);
        match name.digest() {
            Some(digest) => format!("{registry}/{repository}@{digest}"),
            None => format!("{registry}/{repository}:{}", name.tag()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CONFIG: &str = r#"{
        "image_disk_headroom": 0.1,
        "image_disk_watch_interval": {"nanoseconds": "300000000000"},
        "excluded_images": [{"type": "DOCKER", "docker": {"name": "busybox"}}]
    }"#;

    #[test]
    fn the_configuration_is_that_of_apache_mesos() {
        let expected = GcConfig {
            headroom: 0.1,
            watch_interval: Duration::from_secs(300),
            excluded: vec!["busybox:latest".parse().unwrap()],
        };
        assert_eq!(CONFIG.parse(), Ok(expected));
        for (right, wrong, words) in [
            ("0.1", "10", "from 0 to 1"),
            ("nanoseconds", "seconds", "nanoseconds"),
            ("excluded_images", "excluded", "unknown"),
            ("\"docker\"", "\"appc\"", "a list such as"),
        ] {
            let error = CONFIG.replace(right, wrong).parse::<GcConfig>();
            let error = error.unwrap_err().to_string();
            assert!(error.contains(words), "{error}");
        }
    }
}
