//! The modules that `--modules` and `--modules_dir` list. They are C++ libraries and can't be loaded, but
//! those that are built in under their names get their parameters from here.

use std::collections::BTreeMap;
use std::marker::PhantomData;
use std::path::{Path, PathBuf};
use std::{fmt, fs, io};

use crate::flags::{Flag, FlagError, Flags};
use crate::text_file;
use serde::de::value::{MapAccessDeserializer, SeqAccessDeserializer};
use serde::de::{MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};
use tracing::warn;

/// The flags of both daemons.
pub const MODULES: &[Flag] = &[
    Flag::json(
        "modules",
        "Modules and their parameters, as JSON. Only built-in modules are supported:\n\
         libraries are not loaded.",
    ),
    Flag::path(
        "modules_dir",
        "Directory of files in the format of --modules.",
    ),
];

/// The listed modules, by name.
#[derive(Debug, Default)]
pub struct Modules(BTreeMap<String, Module>);

/// A listed module.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub struct Module {
    name: String,
    #[serde(deserialize_with = "list_or_object")]
    parameters: Vec<Parameter>,
}

#[derive(Debug, Deserialize)]
struct Parameter {
    key: String,
    value: String,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Manifest {
    #[serde(deserialize_with = "list_or_object")]
    libraries: Vec<Library>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Library {
    #[serde(deserialize_with = "list_or_object")]
    modules: Vec<Module>,
}

/// Reads a list. A single object counts as a list of one, as in the examples of Apache Mesos.
fn list_or_object<'de, D: Deserializer<'de>, T: Deserialize<'de>>(
    from: D,
) -> Result<Vec<T>, D::Error> {
    struct Elements<T>(PhantomData<T>);

    impl<'de, T: Deserialize<'de>> Visitor<'de> for Elements<T> {
        type Value = Vec<T>;

        fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
            formatter.write_str("a list or an object")
        }

        fn visit_seq<A: SeqAccess<'de>>(self, list: A) -> Result<Vec<T>, A::Error> {
            Vec::deserialize(SeqAccessDeserializer::new(list))
        }

        fn visit_map<A: MapAccess<'de>>(self, object: A) -> Result<Vec<T>, A::Error> {
            T::deserialize(MapAccessDeserializer::new(object)).map(|one| vec![one])
        }
    }

    from.deserialize_any(Elements(PhantomData))
}

impl Modules {
    /// Reads the flags and the files that they name.
    ///
    /// # Errors
    ///
    /// Fails if a file can't be read, or is no list of modules.
    pub fn read(flags: &Flags) -> Result<Self, FlagError> {
        let mut manifests: Vec<Manifest> = flags.read_json("modules")?.into_iter().collect();
        let folder: Option<PathBuf> = flags.get("modules_dir")?;
        if let Some(folder) = folder.filter(|folder| !folder.as_os_str().is_empty()) {
            for path in files(&folder).map_err(|error| FlagError::Configuration(folder, error))? {
                let manifest = read_manifest(&path);
                manifests.push(manifest.map_err(|error| FlagError::Configuration(path, error))?);
            }
        }
        let libraries = manifests.into_iter().flat_map(|it| it.libraries);
        let modules = libraries.flat_map(|library| library.modules);
        Ok(Self(modules.map(|it| (it.name.clone(), it)).collect()))
    }

    /// Removes a module that is built in, and returns it.
    pub fn take(&mut self, name: &str) -> Option<Module> {
        self.0.remove(name)
    }

    /// Logs a warning for each module that was not taken.
    pub fn warn_of_others(self) {
        for name in self.0.keys() {
            warn!(
                "the module {name} does nothing: it is not built in, and libraries can't be loaded"
            );
        }
    }
}

impl Module {
    /// Returns the keys and values of the parameters.
    pub fn parameters(&self) -> impl Iterator<Item = (&str, &str)> {
        self.parameters.iter().map(|it| (&*it.key, &*it.value))
    }
}

fn files(folder: &Path) -> io::Result<Vec<PathBuf>> {
    let entries = fs::read_dir(folder)?.map(|entry| Ok(entry?.path()));
    let mut paths = entries.collect::<io::Result<Vec<_>>>()?;
    paths.retain(|path| path.is_file());
    paths.sort();
    Ok(paths)
}

fn read_manifest(path: &Path) -> io::Result<Manifest> {
    Ok(serde_json::from_str(&text_file::read(path)?.json()?)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_single_object_counts_as_a_list() {
        for text in [
            r#"{"libraries": [{"modules": [{"name": "m", "parameters": [{"key": "k", "value": "v"}]}]}]}"#,
            r#"{"libraries": {"modules": {"name": "m", "parameters": {"key": "k", "value": "v"}}}}"#,
        ] {
            let manifest: Manifest = serde_json::from_str(text).unwrap();
            let module = &manifest.libraries[0].modules[0];
            assert_eq!(Vec::from_iter(module.parameters()), [("k", "v")]);
        }
    }
}
