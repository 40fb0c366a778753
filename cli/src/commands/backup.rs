//! The arguments and steps that `mesos registry` and `mesos state` share.

use std::error::Error;
use std::fmt::Write as _;
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use daemon::flags::{ZkUrl, ZkUrlError};
use daemon::store::replace_file;
use journal::{Contents, Subject, export, restore};
use serde_json::{Map, Value};
use webui::format::ago;

use crate::commands::now;
use crate::output::{Format, print, print_pretty, print_text};

/// Time within which a server of ZooKeeper must respond.
pub(crate) const SESSION_TIMEOUT: Duration = Duration::from_secs(10);

/// The place to read from.
#[derive(Debug, Args)]
pub(crate) struct Source {
    /// An export, or the daemon's work directory.
    #[arg(required_unless_present = "zk", conflicts_with = "zk")]
    pub(super) path: Option<PathBuf>,
    /// The daemon's --zk: zk://host1:port1,host2:port2/path, or file://PATH with that address.
    #[arg(long, value_name = "URL", value_parser = parse_url)]
    zk: Option<ZkUrl>,
}

#[derive(Debug, Args)]
pub(crate) struct Show {
    #[command(flatten)]
    pub(super) source: Source,
    #[command(flatten)]
    format: Format,
}

#[derive(Debug, Args)]
pub(crate) struct Export {
    #[command(flatten)]
    pub(super) source: Source,
    /// The file to write, instead of the standard output.
    #[arg(short, long)]
    pub(super) output: Option<PathBuf>,
}

#[derive(Debug, Args)]
#[group(skip)]
pub(crate) struct Restore {
    /// An export, or the work directory of a daemon.
    pub(super) path: PathBuf,
    /// The destination for daemons with this --zk: zk://host1:port1,host2:port2/path, or file://PATH.
    #[arg(long, value_name = "URL", value_parser = parse_url)]
    pub(super) zk: Option<ZkUrl>,
    /// The destination for a daemon without --zk.
    #[arg(long, alias = "work_dir", value_name = "FOLDER")]
    #[arg(required_unless_present = "zk", conflicts_with = "zk")]
    pub(super) work_dir: Option<PathBuf>,
    /// Replaces what is there. All daemons that use it must be stopped.
    #[arg(long)]
    pub(super) force: bool,
}

/// Parses a URL, or reads it from a file if it is `file://PATH`.
fn parse_url(text: &str) -> Result<ZkUrl, String> {
    let text = match text.strip_prefix("file://") {
        Some(path) => (daemon::text_file::read(path.as_ref()))
            .and_then(|file| Ok(file.verbatim()?.to_owned()))
            .map_err(|error| error.to_string())?,
        None => text.to_owned(),
    };
    text.parse().map_err(|error: ZkUrlError| error.to_string())
}

impl Source {
    pub(super) async fn read<C: Contents>(&self) -> Result<C, Box<dyn Error>> {
        let now = now() as u64;
        if let Some(path) = &self.path {
            return Ok(export::from_path(path, now)?);
        }
        let url = self.zk.as_ref().ok_or("Give a path or --zk")?;
        let zookeeper = zookeeper::open(&C::SUBJECT.url(url), SESSION_TIMEOUT);
        let contents = export::from_zookeeper::<C>(&*zookeeper, url, now).await?;
        let contents = contents.filter(|it| !it.is_blank());
        contents.ok_or_else(|| format!("There is no {} at {url}", C::SUBJECT.name).into())
    }
}

impl Export {
    pub(super) fn write(&self, contents: &impl Contents) -> Result<(), Box<dyn Error>> {
        let mut text = serde_json::to_vec_pretty(contents)?;
        text.push(b'\n');
        match &self.output {
            Some(path) => replace_file(path, &text)
                .map_err(|error| format!("can't write {}: {error}", path.display()).into()),
            None => print(&text),
        }
    }
}

impl Restore {
    pub(super) fn read<C: Contents>(&self) -> Result<C, Box<dyn Error>> {
        Ok(export::from_path(&self.path, now() as u64)?)
    }

    pub(super) async fn write<C: Contents>(&self, contents: C) -> Result<(), Box<dyn Error>> {
        let flag = match (&self.zk, &self.work_dir) {
            (Some(url), _) => {
                let zookeeper = zookeeper::open(&C::SUBJECT.url(url), SESSION_TIMEOUT);
                restore::to_zookeeper(&*zookeeper, url, contents, self.force).await?;
                format!("--zk={url}")
            }
            (None, Some(folder)) => {
                restore::to_work_dir(folder, contents, self.force)?;
                format!("--work_dir={}", folder.display())
            }
            (None, None) => return Err("Give --zk or --work-dir".into()),
        };
        let Subject { name, daemon, .. } = C::SUBJECT;
        print_text(&format!(
            "The {name} is restored. A {daemon} with {flag} can start.\n"
        ))
    }
}

impl Show {
    /// Prints a summary, which ends with the size and the time of the export in seconds since 1970.
    pub(super) fn print(
        &self,
        rows: &[(&str, String)],
        bytes: usize,
        saved: u64,
    ) -> Result<(), Box<dyn Error>> {
        if self.format.json {
            let rows = rows.iter().map(|(title, text)| {
                let value = text
                    .parse::<u64>()
                    .map_or_else(|_| Value::from(text.as_str()), Value::from);
                (title.to_lowercase().replace(' ', "_"), value)
            });
            let last = [
                ("bytes".to_owned(), bytes.into()),
                ("saved".to_owned(), saved.into()),
            ];
            return print_pretty(&rows.chain(last).collect::<Map<_, _>>());
        }
        let last = [
            ("Size", format!("{} kB", bytes.div_ceil(1000))),
            ("Saved", format!("{} ago", ago(now() - saved as f64))),
        ];
        let mut text = String::new();
        for (title, value) in rows.iter().chain(&last) {
            writeln!(text, "{title:<13}{value}")?;
        }
        print_text(&text)
    }
}
