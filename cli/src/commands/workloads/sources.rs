//! The files of one `mesos deploy`, as one list of definitions.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::{fs, io};

use clap::Args;
use scheduler_compose::{Files as _, Origins, Translation, is_compose};
use scheduler_formats::status::Status;
use scheduler_formats::{Definitions, Document, Finding, MAX_DOCUMENT_BYTES, Variables};
use serde_json::Value;

use super::disk::Disk;
use super::large_files::Archives;
use super::local_files;
use crate::output::note;

/// The endings of the files that are taken from a folder.
const ENDINGS: [&str; 3] = ["yaml", "yml", "json"];

/// The arguments that name definitions.
#[derive(Debug, Args)]
pub(crate) struct SourceArguments {
    /// Service files (YAML or JSON), Compose files, or files with Marathon's or Chronos' JSON, or
    /// folders of them. `-` is standard input.
    #[arg(required = true, value_name = "FILE")]
    pub(super) files: Vec<PathBuf>,
    /// Sets a variable, which the files use as `${{ NAME }}`. Overrides `--var-file`.
    #[arg(long, value_name = "NAME=VALUE", value_parser = assignment)]
    var: Vec<(String, String)>,
    /// A file with a line `NAME: VALUE` for each variable. A later file overrides an earlier one.
    #[arg(long, value_name = "FILE")]
    var_file: Vec<PathBuf>,
}

/// Parses `NAME=VALUE`.
pub(super) fn assignment(text: &str) -> Result<(String, String), &'static str> {
    let (name, value) = text.split_once('=').ok_or("must be NAME=VALUE")?;
    Ok((name.to_owned(), value.to_owned()))
}

/// The definitions of all files, with their variables replaced.
pub(super) struct Sources {
    /// The list of definitions.
    pub(super) definitions: Value,
    warnings: Vec<String>,
    /// Lines to print once the definitions are accepted.
    pub(super) summary: Vec<String>,
    /// The uploads that the definitions name.
    pub(super) archives: Archives,
    /// The services whose tags each deployment looks up.
    pub(super) built: Vec<String>,
    places: Places,
}

/// The places at which the definitions were written.
enum Places {
    Files {
        files: Vec<Source>,
        /// The index of each definition's file, and its path in that file.
        places: Vec<(usize, String)>,
    },
    Compose(Origins),
}

struct Source {
    path: PathBuf,
    document: Document,
}

impl SourceArguments {
    /// Returns whether the files are a Compose project. Refuses folders that could mean something else, too.
    pub(super) fn are_compose(&self, disk: &Disk) -> Result<bool, String> {
        if !self.files.iter().any(|it| is_compose(it, disk)) {
            return Ok(false);
        }
        let folders: Vec<_> = self.files.iter().filter(|it| it.is_dir()).collect();
        let mut inside = folders
            .iter()
            .flat_map(|it| self.files_in(it).unwrap_or_default());
        let is_ours = |path: &PathBuf| {
            let mut room = MAX_DOCUMENT_BYTES;
            Source::read(path, disk, &mut room).is_ok_and(|it| it.has_definitions())
        };
        let Some(ours) = inside.find(is_ours) else {
            if folders.len() > 1 {
                return Err(
                    "Each folder is a Compose project of its own: deploy one at a time".to_owned(),
                );
            }
            return Ok(true);
        };
        // A service file may deliver the Compose file in its `files`.
        let files = self.read_files(&self.variables(disk)?, disk);
        if files.is_ok_and(|all| all.iter().all(|it| !is_compose(&it.path, disk))) {
            return Ok(false);
        }
        Err(format!(
            "There is a Compose file, and also {}: name the files to deploy",
            ours.display()
        ))
    }

    pub(super) fn has_variables(&self) -> bool {
        !self.var.is_empty() || !self.var_file.is_empty()
    }

    /// Reads the files, or returns their mistakes.
    pub(super) fn read(&self, disk: &Disk) -> Result<Sources, Vec<String>> {
        let mut variables = self.variables(disk).map_err(|mistake| vec![mistake])?;
        let files = self
            .read_files(&variables, disk)
            .map_err(|mistake| vec![mistake])?;
        for file in &files {
            (variables.add_defaults(&file.document.value))
                .map_err(|it| vec![file.describe(&it)])?;
        }
        let (mut definitions, mut places) = (Vec::new(), Vec::new());
        let (mut mistakes, mut warnings) = (Vec::new(), Vec::new());
        let (mut room, mut archives) = (MAX_DOCUMENT_BYTES, Archives::default());
        for (index, file) in files.iter().enumerate() {
            match variables.expand(&file.document.value) {
                Ok(expanded) => {
                    let all = file.document.warnings.iter().chain(&expanded.warnings);
                    warnings.extend(all.map(|it| file.describe(it)));
                    for (path, mut definition) in expanded.definitions {
                        for mut it in local_files::embed(
                            &mut definition,
                            file.folder(),
                            &mut room,
                            &mut archives,
                        ) {
                            it.path.insert_str(0, &path);
                            mistakes.push(file.describe(&it));
                        }
                        if let Some(mut it) = local_files::undelivered(&definition, file.folder()) {
                            it.path.insert_str(0, &path);
                            warnings.push(file.describe(&it));
                        }
                        places.push((index, path));
                        definitions.push(definition);
                    }
                }
                Err(all) => mistakes.extend(all.iter().map(|it| file.describe(it))),
            }
        }
        let unused = variables.unused();
        warnings.extend(unused.map(|name| format!("no file uses the variable '{name}'")));
        match mistakes.is_empty() {
            true => Ok(Sources {
                definitions: Value::Array(definitions),
                warnings,
                summary: Vec::new(),
                built: Vec::new(),
                archives,
                places: Places::Files { files, places },
            }),
            false => Err(mistakes),
        }
    }

    fn read_files(&self, variables: &Variables, disk: &Disk) -> Result<Vec<Source>, String> {
        let mut paths = Vec::new();
        for path in &self.files {
            match path.is_dir() {
                true => paths.extend(self.files_in(path)?),
                false => paths.push(path.clone()),
            }
        }
        let mut room = MAX_DOCUMENT_BYTES;
        let all = Vec::from_iter(paths.iter().map(|it| Source::read(it, disk, &mut room)));
        let delivered = delivered_files(&Vec::from_iter(all.iter().flatten()), variables.clone());
        let has_definitions = |path: &PathBuf| {
            self.files.contains(path)
                || !path.canonicalize().is_ok_and(|it| delivered.contains(&it))
        };
        let all = paths.iter().zip(all).filter(|it| has_definitions(it.0));
        all.map(|it| it.1).collect()
    }

    /// Lists the files of definitions in a folder, by name.
    fn files_in(&self, folder: &Path) -> Result<Vec<PathBuf>, String> {
        let all = fs::read_dir(folder).and_then(Iterator::collect::<io::Result<Vec<_>>>);
        let all = all.map_err(|error| format!("Can't read {}: {error}", folder.display()))?;
        let others = Vec::from_iter(self.var_file.iter().flat_map(fs::canonicalize));
        let is_visible = |it: &fs::DirEntry| !it.file_name().to_string_lossy().starts_with('.');
        let has_definitions = |it: &PathBuf| {
            (it.extension()).is_some_and(|ending| ENDINGS.iter().any(|known| ending == *known))
                && !fs::canonicalize(it).is_ok_and(|it| others.contains(&it))
        };
        let visible = all.into_iter().filter(is_visible).map(|it| it.path());
        let mut paths = Vec::from_iter(visible.filter(has_definitions));
        paths.sort();
        match paths.is_empty() {
            true => Err(format!(
                "{} has no .yaml, .yml or .json file",
                folder.display()
            )),
            false => Ok(paths),
        }
    }

    fn variables(&self, disk: &Disk) -> Result<Variables, String> {
        let (mut variables, mut room) = (Variables::default(), MAX_DOCUMENT_BYTES);
        for path in &self.var_file {
            let file = Source::read(path, disk, &mut room)?;
            (variables.set_all(&file.document.value)).map_err(|it| file.describe(&it))?;
        }
        for (name, value) in &self.var {
            (variables.set(name, value)).map_err(|reason| format!("--var {name:?} {reason}"))?;
        }
        Ok(variables)
    }
}

/// Returns the files that the definitions in other files name in `files`. Mistakes are reported
/// later, once it is known which files have definitions.
fn delivered_files(files: &[&Source], mut variables: Variables) -> BTreeSet<PathBuf> {
    for file in files {
        let _ = variables.add_defaults(&file.document.value);
    }
    let mut delivered = BTreeSet::new();
    for file in files {
        let value = &file.document.value;
        let written = value
            .as_array()
            .map_or(std::slice::from_ref(value), Vec::as_slice);
        let expanded = variables.expand(value).unwrap_or_default().definitions;
        let definitions = written.iter().chain(expanded.iter().map(|it| &it.1));
        let named = definitions.flat_map(|it| local_files::named(it, file.folder()));
        let own = file.path.canonicalize().ok();
        delivered.extend(named.filter(|it| Some(it) != own.as_ref()));
    }
    delivered
}

/// Joins mistakes into the error of the command.
pub(super) fn refuse(mistakes: impl IntoIterator<Item = String>) -> String {
    let lines = mistakes.into_iter().map(|it| it + "\n");
    String::from_iter(lines) + "Nothing was changed."
}

impl Sources {
    /// Reads the files that the translation of a Compose project in `folder` names.
    pub(super) fn of_compose(
        mut translation: Translation,
        folder: &Path,
    ) -> Result<Self, Vec<String>> {
        let (mut room, mut archives) = (MAX_DOCUMENT_BYTES, Archives::default());
        let mut mistakes = Vec::new();
        for (index, definition) in translation.definitions.iter_mut().enumerate() {
            for it in local_files::embed(definition, folder, &mut room, &mut archives) {
                mistakes.push(
                    translation
                        .origins
                        .describe(&format!("({index}){}", it.path), &it.message),
                );
            }
        }
        if !mistakes.is_empty() {
            return Err(mistakes);
        }
        Ok(Self {
            definitions: translation.definitions.into(),
            warnings: translation.warnings,
            summary: translation.summary,
            built: translation.built,
            archives,
            places: Places::Compose(translation.origins),
        })
    }

    /// Prints the warnings, and checks the definitions as far as that needs no scheduler.
    pub(super) fn check(&self) -> Result<Definitions, String> {
        for warning in &self.warnings {
            note(&format!("warning: {warning}"));
        }
        self.parse()
    }

    pub(super) fn parse(&self) -> Result<Definitions, String> {
        scheduler_formats::read(&self.definitions)
            .map_err(|all| refuse(all.iter().map(|it| self.describe(&it.path, &it.message))))
    }

    /// Returns the values of the parameter `conceal`. Compose files commonly have passwords under these keys.
    pub(super) const fn concealed_keys(&self) -> &[&str] {
        match self.places {
            Places::Files { .. } => &[],
            Places::Compose(_) => &["command", "entrypoint", "env", "files"],
        }
    }

    /// Returns whether a missing network is only a warning. Release 1.13 ran Compose files without their `external` networks.
    pub(super) const fn has_optional_networks(&self) -> bool {
        matches!(self.places, Places::Compose(_))
    }

    /// Puts the services and jobs that have no group into a team, unless the scheduler has them as they are named.
    pub(super) fn move_below(&mut self, team: &str, existing: &[Status]) {
        for definition in self.definitions.as_array_mut().into_iter().flatten() {
            for key in ["service", "job"] {
                if let Some(Value::String(name)) = definition.get_mut(key)
                    && !name.contains('/')
                    && name != team
                    && existing.iter().all(|it| it.name != *name)
                {
                    *name = format!("{team}/{name}");
                }
            }
        }
    }

    /// Describes a remark about the field at `path` in the list, with its file and line.
    pub(super) fn describe(&self, path: &str, message: &str) -> String {
        let (files, places) = match &self.places {
            Places::Files { files, places } => (files, places),
            Places::Compose(origins) => return origins.describe(path, message),
        };
        let locate = || {
            let (index, rest) = path.trim_start_matches(['/', '(']).split_once(')')?;
            let (file, start) = places.get(index.parse::<usize>().ok()?)?;
            Some((files.get(*file)?, format!("{start}{rest}")))
        };
        let only = || Some((files.first().filter(|_| files.len() == 1)?, String::new()));
        let message = message.to_owned();
        match locate().or_else(only) {
            Some((file, path)) => file.describe(&Finding { path, message }),
            None => format!("The list of files {message}"),
        }
    }
}

impl Source {
    /// Reads a file, and takes its size from `room`.
    fn read(path: &Path, disk: &Disk, room: &mut usize) -> Result<Self, String> {
        let name = path.display();
        let bytes = disk
            .read(path)
            .map_err(|error| format!("Can't read {name}: {error}"))?;
        let document = Document::parse(&bytes);
        let document = document.map_err(|it| format!("{name}:{}: {}", it.line, it.message))?;
        *room = room.checked_sub(bytes.len()).ok_or_else(|| {
            format!("The files are larger than {MAX_DOCUMENT_BYTES} bytes: deploy fewer at a time")
        })?;
        let path = path.to_owned();
        Ok(Self { path, document })
    }

    /// Returns whether it defines a service or job, and is not the configuration of some program.
    fn has_definitions(&self) -> bool {
        let value = &self.document.value;
        let documents = value
            .as_array()
            .map_or(std::slice::from_ref(value), Vec::as_slice);
        let has_name = |it: &Value| {
            ["service", "job"]
                .iter()
                .any(|key| it.get(key).is_some_and(Value::is_string))
        };
        documents.iter().any(has_name) || scheduler_formats::read(value).is_ok()
    }

    /// Returns the folder in which its `files` are looked for. That of standard input is the current one.
    fn folder(&self) -> &Path {
        self.path.parent().unwrap_or(Path::new(""))
    }

    fn describe(&self, Finding { path, message }: &Finding) -> String {
        let line = self.document.line(path).map(|it| format!(":{it}"));
        // The line says more than the number of the file's document: `(2)/cpus`.
        let numbered = path.trim_start_matches('/').strip_prefix('(');
        let field = numbered
            .and_then(|it| it.split_once(')'))
            .filter(|_| line.is_some());
        let text = format!("{} {message}", field.map_or(path.as_str(), |it| it.1));
        let (name, text) = (self.path.display(), text.trim_start_matches(['/', ' ']));
        format!("{name}{}: {text}", line.unwrap_or_default())
    }
}
