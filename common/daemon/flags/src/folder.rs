//! Folders with a file for each flag, such as `/etc/mesos-master`.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use super::given::{Given, Names};
use super::{Flag, FlagError, file};

/// The flag that names the folders. Programs with this flag in their table read them.
pub const CONFIG_DIR: Flag = Flag::text(
    "config_dir",
    "Comma-separated directories with one file per flag. A file has the name of\n\
     its flag and contains the value.",
);

/// Endings of copies that package managers and editors leave.
const COPIES: [&str; 8] = [
    "~", ".bak", ".old", ".orig", ".rpmnew", ".rpmorig", ".rpmsave", ".save",
];

/// Reads the flags in folders that are separated by commas. Adds what it ignores to `warnings`.
pub(super) fn read(
    folders: &str,
    names: &Names,
    warnings: &mut Vec<String>,
) -> Vec<Result<Given, FlagError>> {
    let mut flags = Vec::new();
    for folder in folders.split(',') {
        let paths = list(Path::new(folder.trim())).unwrap_or_else(|error| {
            flags.push(Err(error));
            Vec::new()
        });
        for path in paths {
            let name = name(&path);
            let given = Given::new(name.strip_prefix('?').unwrap_or(&name), None);
            let value = match (names.get(given.name.as_str()), path.is_dir()) {
                (Some(flag), true) if flag.folder => match pairs(flag, &path, warnings) {
                    // Packages bring an empty folder, which must not hide the flag's other sources.
                    Ok(pairs) if pairs.is_empty() => continue,
                    pairs => pairs,
                },
                (_, true) => {
                    warnings.push(format!("Ignoring the folder '{}'", path.display()));
                    continue;
                }
                (Some(flag), false) => regular(&path, |path| file::read(flag, path, warnings)),
                // It is refused for its name.
                (None, false) => Ok(String::new()),
            };
            flags.push(value.map(|value| given.in_file(path, value)));
        }
    }
    flags
}

/// Returns the value of a flag that has a file for each of its parts, as `name:content;…`.
fn pairs(flag: &Flag, folder: &Path, warnings: &mut Vec<String>) -> Result<String, FlagError> {
    let mut pairs = Vec::new();
    for path in list(folder)? {
        let name = name(&path);
        match regular(&path, |path| file::read_part(flag, &name, path, warnings))?.as_str() {
            "" => warnings.push(format!("Ignoring the empty file '{}'", path.display())),
            value => pairs.push(format!("{name}:{value}")),
        }
    }
    Ok(pairs.join(";"))
}

/// Returns the sorted files and folders in a folder, without hidden ones and copies.
fn list(folder: &Path) -> Result<Vec<PathBuf>, FlagError> {
    let entries = fs::read_dir(folder).and_then(Iterator::collect::<io::Result<Vec<_>>>);
    let entries = entries.map_err(unreadable(folder))?;
    let mut paths: Vec<_> = entries.iter().map(fs::DirEntry::path).collect();
    paths.retain(|path| !is_copy(&name(path)));
    paths.sort();
    Ok(paths)
}

fn is_copy(name: &str) -> bool {
    name.starts_with(['.', '#'])
        || name.contains(".dpkg-")
        || name.contains(".ucf-")
        || COPIES.iter().any(|ending| name.ends_with(ending))
}

fn name(path: &Path) -> String {
    let name = path.file_name().unwrap_or_default();
    name.to_string_lossy().into_owned()
}

/// Reads a file, but nothing that could block, such as a pipe.
fn regular(
    path: &Path,
    read: impl FnOnce(&Path) -> io::Result<String>,
) -> Result<String, FlagError> {
    let value = fs::metadata(path).and_then(|metadata| match metadata.is_file() {
        true => read(path),
        false => Err(io::Error::other("it is not a regular file")),
    });
    value.map_err(unreadable(path))
}

fn unreadable(path: &Path) -> impl Fn(io::Error) -> FlagError {
    |error| FlagError::Configuration(path.to_owned(), error)
}

#[cfg(test)]
mod tests {
    use super::super::{Flags, Loaded, Program};
    use super::*;

    const FLAGS: &[Flag] = &[
        CONFIG_DIR,
        Flag::integer("port", "Port.").default("5050"),
        Flag::text("zk", "ZooKeeper."),
        Flag::text("attributes", "Attributes.").folder().free_text(),
        Flag::bool("hostname_lookup", "Lookup.").default("true"),
    ];

    const PROGRAM: Program = Program {
        name: "test",
        version: "",
        environment_prefix: "MESOS_",
        arguments: "",
        flags: &[FLAGS],
    };

    /// Loads the flags of a folder with these files.
    fn load(files: &[(&str, &str)], more: &[&str]) -> Result<Flags, String> {
        let folder = tempfile::tempdir().unwrap();
        for (file, content) in files {
            let path = folder.path().join(file);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, content).unwrap();
        }
        let path = folder.path().display().to_string();
        let environment = [("MESOS_PORT", "6000"), ("MESOS_CONFIG_DIR", &path)]
            .map(|(name, value)| (name.to_owned(), value.to_owned()));
        let more = more.iter().map(|&arg| arg.to_owned());
        match PROGRAM.load(more, environment) {
            Ok(Loaded::Run(flags)) => Ok(flags),
            Ok(Loaded::Print(text)) => panic!("{text}"),
            Err(error) => Err(error.to_string().replace(&path, "/etc")),
        }
    }

    #[test]
    fn files_take_precedence_over_the_environment_but_not_over_arguments() {
        let port = |flags: Flags| flags.get::<u16>("port").unwrap();
        assert_eq!(port(load(&[], &[]).unwrap()), 6000);
        let files = [("port", "6001\n")];
        assert_eq!(port(load(&files, &[]).unwrap()), 6001);
        assert_eq!(port(load(&files, &["--port=6002"]).unwrap()), 6002);
    }

    #[test]
    fn a_folder_without_parts_sets_nothing() {
        let flags = load(&[("attributes/.keep", "")], &[]).unwrap();
        assert!(!flags.is_given("attributes"));
    }

    #[test]
    fn files_can_be_switches_and_folders_can_be_values() {
        let files = [
            ("?no-hostname_lookup", ""),
            ("attributes/rack", "r1\n"),
            ("attributes/zone", "z2"),
            ("attributes/tint", "#ff0000"),
            ("attributes/zone.dpkg-old", "z1"),
            ("attributes/empty", ""),
            ("zk~", "old"),
            (".zk.swp", "old"),
            ("port.rpmsave", "old"),
        ];
        let flags = load(&files, &[]).unwrap();
        assert!(!flags.get::<bool>("hostname_lookup").unwrap());
        assert_eq!(
            flags.get::<String>("attributes").unwrap(),
            "rack:r1;tint:#ff0000;zone:z2"
        );
        assert_eq!(flags.get::<Option<String>>("zk").unwrap(), None);
        assert!(flags.warnings()[0].starts_with("Ignoring the empty file"));
        let flags = load(&[("ssl/key.pem", "")], &[]).unwrap();
        assert!(flags.warnings()[0].ends_with("/ssl'"));
    }

    #[test]
    fn two_folders_can_say_the_same() {
        let folder = tempfile::tempdir().unwrap();
        fs::write(folder.path().join("port"), "7000").unwrap();
        let twice = format!("--config_dir={0},{0}", folder.path().display());
        assert_eq!(
            load(&[], &[&twice]).unwrap().get::<u16>("port").unwrap(),
            7000
        );
    }

    #[test]
    fn errors_name_the_file() {
        for (files, text) in [
            (
                &[("prot", "1")][..],
                "'/etc/prot': Failed to load unknown flag 'prot', did you mean 'port'?",
            ),
            (
                &[("port", "x")],
                "'/etc/port': Failed to load flag 'port': Failed to load value 'x': Expecting a whole number",
            ),
            (
                &[("port", "# Ours\n'1")],
                "Cannot read '/etc/port': line 2: a quote is not closed",
            ),
            (
                &[("?no-hostname_lookup", ""), ("hostname_lookup", "true")],
                "Flag 'hostname_lookup' is set twice, in '/etc/?no-hostname_lookup' and \
                 '/etc/hostname_lookup'",
            ),
        ] {
            assert_eq!(load(files, &[]).unwrap_err(), text);
        }
        let error = load(&[], &["--config_dir=/none"]).unwrap_err();
        assert!(error.contains("Cannot read '/none'"), "{error}");
    }
}
