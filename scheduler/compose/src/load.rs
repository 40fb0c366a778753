//! Finds and reads the files of a project, and makes one tree of them.

mod convert;
mod find;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use scheduler_formats::tree::{self, Content, Tree};

pub use find::is_compose;

use crate::interpolate::{Variables, interpolate};
use crate::merge::{merge, remove_resets, unify_forms};
use crate::node::{Field, File, Node, Place, Value};
use crate::project::absolute;
use crate::report::Report;
use crate::{FileKind, Files, Options, dotenv, keys};

/// Maximum length of a chain of `extends` or `include`.
const MAX_CHAIN: usize = 16;

/// Maximum number of Compose files that one project reads.
const MAX_FILES: usize = 200;

const NAME_VARIABLE: &str = "COMPOSE_PROJECT_NAME";
const ENV_FILES_VARIABLE: &str = "COMPOSE_ENV_FILES";

/// The merged files of a project.
pub(crate) struct Loaded {
    pub(crate) root: Node,
    /// The group that the user has written before the name, if any.
    pub(crate) parent: Option<String>,
    pub(crate) name: String,
    /// The folder of the first file.
    pub(crate) folder: PathBuf,
    pub(crate) variables: Variables,
    /// The warnings that are about no key.
    pub(crate) warnings: Vec<String>,
}

/// Reads a project. Returns an error after which nothing more can be read. Other mistakes go into the report.
pub(crate) fn load(
    options: &Options,
    files: &dyn Files,
    report: &Report,
) -> Result<Loaded, String> {
    let mut loader = Loader {
        files,
        report,
        opened: 0,
        extended: BTreeMap::new(),
        warnings: Vec::new(),
    };
    let first = options.paths.first().ok_or("No Compose file is named")?;
    let start = if find::is_folder(first, files) {
        first
    } else {
        parent(first)
    };
    let listed = options.environment.get(ENV_FILES_VARIABLE).into_iter();
    let listed = listed
        .flat_map(|it| it.split(','))
        .filter(|it| !it.is_empty());
    let env_files = match &options.env_files[..] {
        [] => listed.map(PathBuf::from).collect(),
        given => given.to_vec(),
    };
    let mut variables = loader.variables(&options.environment, &env_files, start)?;
    let paths = find::files(&options.paths, &variables, files, &mut loader.warnings)?;
    let folder = paths.first().map_or(start, |it| parent(it));
    // COMPOSE_FILE has led to another folder, which may have a `.env`, too.
    if env_files.is_empty()
        && absolute(&options.current_dir, folder) != absolute(&options.current_dir, start)
    {
        variables = loader.variables(&variables, &[], folder)?;
    }
    let documents = loader.parse_all(&paths, folder)?;

    let given = options
        .project_name
        .as_ref()
        .or(variables.get(NAME_VARIABLE));
    let (parent, name) = match given.filter(|it| !it.is_empty()) {
        Some(given) => given_name(given)?,
        None => {
            let folder = absolute(&options.current_dir, folder);
            (None, own_name(&documents, &variables, &folder, report)?)
        }
    };
    variables.insert(NAME_VARIABLE.to_owned(), name.clone());

    let mut root = loader.merged(documents, &variables, 0)?;
    remove_resets(&mut root);
    let (folder, mut warnings) = (folder.to_owned(), loader.warnings);
    warnings.extend(unused_settings(options, &variables, &root, files));
    Ok(Loaded {
        root,
        parent,
        name,
        folder,
        variables,
        warnings,
    })
}

/// Iterates over a warning for each of Compose's own variables that is set, and has no effect here.
fn unused_settings(
    options: &Options,
    variables: &Variables,
    root: &Node,
    files: &dyn Files,
) -> impl Iterator<Item = String> {
    let is_used = move |name: &str| match name {
        NAME_VARIABLE | "COMPOSE_PROFILES" => true,
        "COMPOSE_FILE" => options.paths.iter().any(|it| find::is_folder(it, files)),
        ENV_FILES_VARIABLE => options.environment.contains_key(name),
        _ => root
            .place
            .inserted
            .iter()
            .any(|inserted| **inserted == *name),
    };
    let set = variables
        .iter()
        .filter(|(name, value)| name.starts_with("COMPOSE_") && !value.is_empty());
    set.filter(move |it| !is_used(it.0))
        .map(|(name, _)| match name.as_str() {
            "COMPOSE_FILE" => {
                format!("{name} has no effect beside a file's name. To use it, name the folder")
            }
            ENV_FILES_VARIABLE => {
                format!("{name} has no effect in a file. Set it in the shell, or use --env-file")
            }
            _ => format!("{} is set, and has no effect", name.escape_debug()),
        })
}

fn parent(path: &Path) -> &Path {
    path.parent().unwrap_or(Path::new(""))
}

/// Keeps the characters that a project's name may have.
fn normalized(name: &str) -> String {
    let mut name = name.to_lowercase();
    name.retain(|it| it.is_ascii_alphanumeric() || "_-".contains(it));
    name.trim_start_matches(['_', '-']).to_owned()
}

fn given_name(given: &str) -> Result<(Option<String>, String), String> {
    let (parent, name) = given
        .rsplit_once('/')
        .map_or((None, given), |it| (Some(it.0), it.1));
    if name.is_empty() || normalized(name) != name {
        return Err(format!(
            "The name in --project-name or {NAME_VARIABLE} must have only lower-case letters, digits, '-' and '_', \
             and start with a letter or digit"
        ));
    }
    Ok((parent.map(str::to_owned), name.to_owned()))
}

/// Returns the last `name` in the files, or else the name of the folder.
fn own_name(
    documents: &[Document],
    variables: &Variables,
    folder: &Path,
    report: &Report,
) -> Result<String, String> {
    let written = documents
        .iter()
        .rev()
        .find_map(|(_, tree)| match &tree.content {
            Content::Map(keys) => match &keys.get("name")?.content {
                Content::Plain(name) | Content::Quoted(name) => Some(name),
                _ => None,
            },
            _ => None,
        });
    // A mistake in it is reported with those of all other values.
    let written = written.and_then(|it| interpolate(it, &[variables], report).ok());
    let of_folder = folder
        .file_name()
        .map(|it| it.to_string_lossy().into_owned());
    let mut names = written.map(|it| it.text).into_iter().chain(of_folder);
    let name = names.find_map(|it| Some(normalized(&it)).filter(|it| !it.is_empty()));
    name.ok_or_else(|| "The project's folder gives it no name: add --project-name NAME".to_owned())
}

/// A YAML document with its file.
type Document = (Rc<File>, Tree);

struct Loader<'a> {
    files: &'a dyn Files,
    report: &'a Report,
    /// The number of Compose files so far.
    opened: usize,
    /// The files that `extends` has named, with the variables of the present project.
    extended: BTreeMap<PathBuf, Rc<Node>>,
    warnings: Vec<String>,
}

impl Loader<'_> {
    fn read(&self, path: &Path) -> Result<Vec<u8>, String> {
        let name = path.display();
        let bytes = self
            .files
            .read(path)
            .map_err(|error| format!("Can't read {name}: {error}"))?;
        self.report
            .spend(bytes.len())
            .map_err(|it| format!("{name} {it}"))?;
        Ok(bytes)
    }

    /// Returns the path of a file that a key names. An error names the key, since the path may come from `.env`.
    fn existing(&self, field: Field<'_>) -> Result<PathBuf, String> {
        let path = field
            .path()
            .filter(|it| self.files.kind(it) == Some(FileKind::File));
        path.ok_or_else(|| format!("{} names no file that exists", field.place))
    }

    /// Returns `outer` with the further variables of `env_files`, or else of the folder's `.env`.
    fn variables(
        &mut self,
        outer: &Variables,
        env_files: &[PathBuf],
        folder: &Path,
    ) -> Result<Variables, String> {
        let usual = Some(folder.join(".env"))
            .filter(|it| env_files.is_empty() && self.files.kind(it) == Some(FileKind::File));
        let mut found = Variables::new();
        for path in env_files.iter().chain(&usual) {
            let read = dotenv::read(&self.read(path)?, &[outer], &mut found, self.report);
            let has_unset =
                read.map_err(|(line, message)| format!("{}:{line}: {message}", path.display()))?;
            if has_unset {
                self.warnings
                    .push(format!("{} {}", path.display(), dotenv::UNSET));
            }
        }
        found.extend(outer.clone());
        Ok(found)
    }

    fn parse_all(&mut self, paths: &[PathBuf], folder: &Path) -> Result<Vec<Document>, String> {
        let mut documents = Vec::new();
        for path in paths {
            let name = path.display();
            self.opened += 1;
            if self.opened > MAX_FILES {
                return Err(format!(
                    "{name}: the project reads more than {MAX_FILES} files"
                ));
            }
            let bytes = self.read(path)?;
            let trees =
                tree::parse(&bytes).map_err(|it| format!("{name}:{}: {}", it.line, it.message))?;
            let file = Rc::new(File {
                path: path.clone(),
                folder: folder.to_owned(),
            });
            documents.extend(trees.into_iter().map(|it| (Rc::clone(&file), it)));
        }
        Ok(documents)
    }

    /// Replaces the variables of a document. Returns `None` for an empty one.
    fn convert(
        &self,
        (file, tree): Document,
        variables: &Variables,
    ) -> Result<Option<Node>, String> {
        let mut root = convert::document(&file, tree, variables, self.report)?;
        match root.value {
            Value::Null => return Ok(None),
            Value::Map(_) if root.get("service").or(root.get("job")).is_none() => {}
            _ => {
                return Err(format!(
                    "{} is no Compose file, and can't be deployed together with one",
                    root.place
                ));
            }
        }
        for service in services_mut(&mut root)
            .into_iter()
            .flat_map(BTreeMap::values_mut)
        {
            unify_forms(service, self.report);
        }
        Ok(Some(root))
    }

    /// Merges documents, each after its own `include` and `extends`. `depth` counts the includes around them.
    fn merged(
        &mut self,
        documents: Vec<Document>,
        variables: &Variables,
        depth: usize,
    ) -> Result<Node, String> {
        let mut project = None;
        for document in documents {
            let Some(mut root) = self.convert(document, variables)? else {
                continue;
            };
            if let Some(list) = root.map_mut().and_then(|it| it.remove("include")) {
                keys::check(&list, "include", true, self.report);
                for item in Field::new(&list, self.report).items() {
                    let place = root.place.clone();
                    root = Node {
                        place,
                        ..merge(self.included(item, variables, depth)?, root, &[])
                    };
                }
            }
            self.extended.clear();
            let mut services = BTreeMap::new();
            for (name, service) in root
                .get("services")
                .and_then(Node::map)
                .into_iter()
                .flatten()
            {
                services.insert(name.clone(), self.with_base(service, &root, variables, 0)?);
            }
            if let Some(written) = services_mut(&mut root) {
                *written = services;
            }
            project = Some(match project {
                Some(earlier) => merge(earlier, root, &[]),
                None => root,
            });
        }
        project.ok_or_else(|| "A Compose file is empty".to_owned())
    }

    /// Reads an item of `include`. It is a project with a folder and variables of its own.
    fn included(
        &mut self,
        item: Field<'_>,
        outer: &Variables,
        depth: usize,
    ) -> Result<Node, String> {
        check_chain(item.place, depth)?;
        let all_existing = |list: Field<'_>| -> Result<Vec<_>, _> {
            list.one_or_more()
                .into_iter()
                .map(|it| self.existing(it))
                .collect()
        };
        let (paths, env_files, folder) = if item.is_map() {
            let folder = item.get("project_directory").path();
            (
                all_existing(item.get("path"))?,
                all_existing(item.get("env_file"))?,
                folder,
            )
        } else {
            (all_existing(item)?, Vec::new(), None)
        };
        let first = paths
            .first()
            .ok_or_else(|| format!("{} needs a 'path'", item.place))?;
        let folder = folder.as_deref().unwrap_or(parent(first));
        let variables = self.variables(outer, &env_files, folder)?;
        let documents = self.parse_all(&paths, folder)?;
        let mut root = self.merged(documents, &variables, depth + 1)?;
        // A variable without a value takes that of its own project.
        let services = services_mut(&mut root)
            .into_iter()
            .flat_map(BTreeMap::values_mut);
        let environments =
            services.filter_map(|it| it.map_mut()?.get_mut("environment")?.map_mut());
        for (name, node) in environments
            .flatten()
            .filter(|it| matches!(it.1.value, Value::Null))
        {
            if let Some(value) = variables.get(name).filter(|_| !outer.contains_key(name)) {
                self.report
                    .spend(value.len())
                    .map_err(|it| format!("{} {it}", node.place))?;
                node.value = Value::Text(value.clone());
            }
        }
        Ok(root)
    }

    /// Returns a service of the document `root`, merged into the one that it extends.
    fn with_base(
        &mut self,
        service: &Node,
        root: &Node,
        variables: &Variables,
        depth: usize,
    ) -> Result<Node, String> {
        self.report
            .spend(service.bytes())
            .map_err(|it| format!("{} {it}", service.place))?;
        let mut own = service.clone();
        let Some(extends) = own.map_mut().and_then(|it| it.remove("extends")) else {
            return Ok(own);
        };
        check_chain(&extends.place, depth)?;
        keys::check(&extends, "services.*.extends", true, self.report);
        let other = extends
            .get("file")
            .map(|it| self.extended_file(it, variables))
            .transpose()?;
        let root = other.as_deref().unwrap_or(root);
        let name = extends.get("service").unwrap_or(&extends).text();
        let base = name.and_then(|name| root.get("services")?.get(name));
        let base =
            base.ok_or_else(|| format!("{} names no service of that file", extends.place))?;
        let base = self.with_base(base, root, variables, depth + 1)?;
        let merged = merge(base, own, &["services", ""]);
        let place = Place {
            inserted: merged.place.inserted,
            ..service.place.clone()
        };
        Ok(Node {
            place,
            tag: service.tag,
            value: merged.value,
        })
    }

    fn extended_file(&mut self, named: &Node, variables: &Variables) -> Result<Rc<Node>, String> {
        let path = self.existing(Field::new(named, self.report))?;
        if let Some(root) = self.extended.get(&path) {
            return Ok(Rc::clone(root));
        }
        let mut root = named.with(Value::Null);
        for document in self.parse_all(std::slice::from_ref(&path), parent(&path))? {
            if let Some(later) = self.convert(document, variables)? {
                root = merge(root, later, &[]);
            }
        }
        Ok(Rc::clone(self.extended.entry(path).or_insert(root.into())))
    }
}

fn services_mut(root: &mut Node) -> Option<&mut BTreeMap<String, Node>> {
    root.map_mut()?.get_mut("services")?.map_mut()
}

fn check_chain(place: &Place, depth: usize) -> Result<(), String> {
    if depth < MAX_CHAIN {
        return Ok(());
    }
    Err(format!(
        "{place} leads in a cycle, or through more than {MAX_CHAIN} steps"
    ))
}
