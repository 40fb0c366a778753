//! Fetching of the URIs in a `FetcherInfo`.

use std::fs::File;
use std::io::{self, Write};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use archives::budget::Budget;
use messages::fetcher::FetcherInfo;
use messages::fetcher::fetcher_info::Item;
use model::uploads::is_upload;

use crate::cache::Cache;
use crate::download::{DownloadError, download};
use crate::extract::{Packaging, extract};
use crate::hadoop;
use crate::sandbox::{self, Sandbox, Scratch};
use crate::task_files;
use crate::upload;
use crate::uri::{self, Source, UriError};
use crate::user::{self, UserError};

/// Mode of downloaded files.
const FILE_MODE: u32 = 0o644;

/// The reason why the fetcher failed.
#[derive(Debug, thiserror::Error)]
pub enum FetchError {
    /// The `FetcherInfo` is invalid.
    #[error("Failed to parse FetcherInfo: {0}")]
    Orders(String),
    /// The sandbox can't be opened.
    #[error("Failed to open the sandbox '{}': {reason}", path.display())]
    Sandbox {
        /// The sandbox.
        path: PathBuf,
        /// The cause.
        reason: io::Error,
    },
    /// The fetcher can't become the task's user.
    #[error(transparent)]
    User(#[from] UserError),
    /// The files that came with the task can't be written.
    #[error("Failed to deliver the task's files: {0}")]
    Files(String),
    /// A URI can't be fetched.
    #[error("Failed to fetch '{uri}': {reason}")]
    Item {
        /// The URI.
        uri: String,
        /// The cause.
        reason: ItemError,
    },
}

/// The reason why a URI can't be fetched.
#[derive(Debug, thiserror::Error)]
pub enum ItemError {
    /// The URI is invalid.
    #[error(transparent)]
    Uri(#[from] UriError),
    /// The download failed.
    #[error(transparent)]
    Download(#[from] DownloadError),
    /// Hadoop's client is missing, or has failed.
    #[error("HDFS copyToLocal failed: {0}")]
    Hadoop(io::Error),
    /// The cache can't be used.
    #[error("Failed to use the cache: {0}")]
    Cache(#[from] io::Error),
    /// A file can't be read, or can't be written to the sandbox.
    #[error("Failed to {action} '{}': {reason}", path.display())]
    File {
        /// The action that failed.
        action: &'static str,
        /// The file.
        path: PathBuf,
        /// The cause.
        reason: io::Error,
    },
}

/// Fetches all URIs in `info`, a `FetcherInfo` as JSON. If it specifies a user, the process becomes
/// that user for good.
///
/// # Errors
///
/// Fails at the first URI that can't be fetched. Earlier ones stay in the sandbox.
pub fn run(info: &str, log: &mut dyn FnMut(&str)) -> Result<(), FetchError> {
    run_with_data(info, &[], log)
}

/// Fetches as [`run`] does, for a task whose data may have files.
pub(crate) fn run_with_data(
    info: &str,
    task_data: &[u8],
    log: &mut dyn FnMut(&str),
) -> Result<(), FetchError> {
    let info: FetcherInfo = messages::json::from_json(info.as_bytes())
        .map_err(|error| FetchError::Orders(error.to_string()))?;
    let path = PathBuf::from(&info.sandbox_directory);
    // The user may have no access to the folders above the sandbox, so it is opened before.
    let sandbox = Sandbox::open(&path).map_err(|reason| FetchError::Sandbox { path, reason })?;
    let cache = info.cache_directory.as_ref().map(|folder| {
        let opened = Cache::open(Path::new(folder), info.cache_size());
        opened.inspect_err(|error| log(&format!("Not using the cache '{folder}': {error}")))
    });
    // Only the agent's user can open its copies of uploads.
    let open_upload = |item: &Item| {
        item.cache_filename
            .as_ref()
            .filter(|_| is_upload(&item.uri))
            .map(File::open)
    };
    let archives: Vec<_> = info.items.iter().map(open_upload).collect();
    if let Some(name) = &info.user {
        user::become_user(name)?;
    }
    let fetcher = Fetcher {
        sandbox,
        cache: cache.and_then(Result::ok),
        frameworks_home: info.frameworks_home,
        stall_timeout: info
            .stall_timeout
            .and_then(|timeout| u64::try_from(timeout.nanoseconds).ok())
            .map(Duration::from_nanos),
    };
    for (item, archive) in info.items.iter().zip(archives) {
        if let Some(archive) = archive {
            let place = Path::new(item.uri.output_file());
            let unpacked = archive.and_then(|it| upload::unpack(it, place, &fetcher.sandbox));
            unpacked.map_err(|error| FetchError::Files(error.to_string()))?;
            continue;
        }
        if item.uri.value == task_files::URI {
            task_files::write_all(task_data, &fetcher.sandbox).map_err(FetchError::Files)?;
            continue;
        }
        fetcher
            .fetch(item, log)
            .map_err(|reason| FetchError::Item {
                uri: item.uri.value.clone(),
                reason,
            })?;
    }
    // The log is the task's standard error, and the user who gave `files` has asked for no URI.
    let is_files = |item: &Item| item.uri.value == task_files::URI || is_upload(&item.uri);
    if info.items.is_empty() || !info.items.iter().all(is_files) {
        log(&format!(
            "Successfully fetched all URIs into '{}'",
            info.sandbox_directory
        ));
    }
    Ok(())
}

struct Fetcher {
    sandbox: Sandbox,
    cache: Option<Cache>,
    frameworks_home: Option<String>,
    stall_timeout: Option<Duration>,
}

impl Fetcher {
    fn fetch(&self, item: &Item, log: &mut dyn FnMut(&str)) -> Result<(), ItemError> {
        let uri = &item.uri;
        let cache = self.cache.as_ref().filter(|_| uri.cache());
        let way = match cache {
            Some(_) => "through the cache",
            None => "directly into the sandbox directory",
        };
        log(&format!("Fetching '{}' {way}", uri.value));
        let path = match &uri.output_file {
            Some(output_file) => uri::output_file(output_file)?,
            None => PathBuf::from(uri::basename(&uri.value)?),
        };
        let source = uri::source(&uri.value, self.frameworks_home.as_deref())?;
        let cached = cache.map(|cache| cache.get(&uri.value, |file| self.load(&source, file)));
        let name = path.to_string_lossy();
        // Apache Mesos extracts a cached file by the name in its URI, whatever the output file is.
        let cached_name = uri::basename(&uri.value).ok().filter(|_| uri.cache());
        let by_uri = cached_name.and_then(Packaging::of);
        let packaging = Packaging::of(&name).or(by_uri);
        let extracts = uri.extract() && !uri.executable();
        match cached.transpose()? {
            Some(Some(content)) => {
                // Such an archive stays out of the sandbox, where it would count against the disk quota.
                if let Some(packaging) = packaging.filter(|_| extracts && by_uri.is_some()) {
                    return self.extract(packaging, content, &path, log);
                }
                // The cache keeps no modes.
                let mode = match &source {
                    Source::Local(path) => path.metadata().map_or(FILE_MODE, |it| it.mode()),
                    _ => FILE_MODE,
                };
                let written = self.sandbox.write(&path, mode, content);
                written.map_err(failed("write", &path))?;
            }
            Some(None) => {
                log("Fetching it again, directly: it is larger than --fetcher_cache_size");
                self.bring(&source, &path)?;
            }
            None => self.bring(&source, &path)?,
        }
        if uri.executable() {
            let made = self.sandbox.make_executable(&path);
            made.map_err(failed("chmod executable", &path))?;
        } else if let Some(packaging) = packaging.filter(|_| extracts) {
            let archive = self.sandbox.read(&path).map_err(failed("extract", &path))?;
            self.extract(packaging, archive, &path, log)?;
        } else if extracts {
            log(&format!(
                "Copying instead of extracting resource from URI with 'extract' flag, because it \
                 does not seem to be an archive: {}",
                uri.value
            ));
        }
        log(&format!("Fetched '{}' to '{}'", uri.value, path.display()));
        Ok(())
    }

    /// Copies or downloads the source to `path` in the sandbox.
    fn bring(&self, source: &Source, path: &Path) -> Result<(), ItemError> {
        match source {
            Source::Local(source) => {
                let (content, mode) =
                    sandbox::open_local(source).map_err(failed("copy", source))?;
                let written = self.sandbox.write(path, mode, content);
                written.map_err(failed("write", path))
            }
            Source::Url(url) => {
                let created = self.sandbox.create(path, FILE_MODE);
                let mut file = created.map_err(failed("write", path))?;
                Ok(download(url, &mut file, self.stall_timeout)?)
            }
            Source::Hadoop(uri) => {
                let copied = self.copy_by_hadoop(uri)?;
                copied.move_to(path).map_err(failed("write", path))
            }
        }
    }

    /// Copies or downloads the source to a file of the cache.
    fn load(&self, source: &Source, file: &mut dyn Write) -> Result<(), ItemError> {
        let mut copy = |(mut content, _)| io::copy(&mut content, file).map(drop);
        match source {
            Source::Local(source) => {
                let copied = sandbox::open_local(source).and_then(copy);
                copied.map_err(failed("copy", source))
            }
            Source::Url(url) => Ok(download(url, file, self.stall_timeout)?),
            Source::Hadoop(uri) => Ok(copy(self.copy_by_hadoop(uri)?.open()?)?),
        }
    }

    fn copy_by_hadoop(&self, uri: &str) -> Result<Scratch<'_>, ItemError> {
        let scratch = self.sandbox.scratch().map_err(ItemError::Hadoop)?;
        hadoop::copy(uri, &scratch).map_err(ItemError::Hadoop)?;
        Ok(scratch)
    }

    /// Extracts an archive into the sandbox. `path` names it in messages.
    fn extract(
        &self,
        packaging: Packaging<'_>,
        archive: File,
        path: &Path,
        log: &mut dyn FnMut(&str),
    ) -> Result<(), ItemError> {
        let extracted = archive.metadata().and_then(|metadata| {
            let mut budget = Budget::of_archive(metadata.len());
            extract(packaging, archive, &self.sandbox, &mut budget)
        });
        extracted.map_err(failed("extract", path))?;
        log(&format!(
            "Extracted '{}' into the sandbox directory",
            path.display()
        ));
        Ok(())
    }
}

fn failed<'a>(action: &'static str, path: &'a Path) -> impl Fn(io::Error) -> ItemError + 'a {
    move |reason| ItemError::File {
        action,
        path: path.to_path_buf(),
        reason,
    }
}
