//! The actor that watches the file of `--whitelist`, and tells the allocator which hosts to offer.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, Read as _};
use std::mem;
use std::path::{Path, PathBuf};
use std::time::Duration;

use daemon::text_file::{LineError, TextFile};
use master_core::allocator::messages::UpdateWhitelist;
use runtime::metrics::{Gauge, Metrics};
use runtime::{Actor, Context, Declaration, Pid};
use tracing::{info, warn};

/// Time between two reads of the file, as in Apache Mesos.
const READ_INTERVAL: Duration = Duration::from_secs(5);

/// Maximum size of the file.
const MAX_FILE_BYTES: usize = 16 << 20;

type Hosts = BTreeSet<String>;

/// The watcher of the whitelist. It blocks on disk I/O, so it needs a thread of its own.
pub(crate) struct Whitelist {
    path: PathBuf,
    allocator: Pid,
    /// The hosts in use. There are none until the file could be read.
    hosts: Hosts,
    was_read: bool,
    /// The reason why the last read failed, so that it is logged only once.
    error: Option<String>,
    damaged: Gauge,
}

impl Whitelist {
    /// Reads the file for the first time, so that the allocator can start with its hosts.
    pub(crate) fn new(path: PathBuf, allocator: Pid, metrics: &Metrics) -> Self {
        let mut whitelist = Self {
            path,
            allocator,
            hosts: Hosts::new(),
            was_read: false,
            error: None,
            damaged: metrics.gauge("daemon/whitelist_damaged"),
        };
        whitelist.reload();
        whitelist
    }

    /// Returns the hosts whose agents may be offered.
    pub(crate) fn hosts(&self) -> Hosts {
        self.hosts.clone()
    }

    fn watch(&mut self, context: &mut Context<'_, Self>) {
        context.after(READ_INTERVAL, Self::watch);
        let former = self.hosts();
        self.reload();
        if self.hosts != former {
            let hosts = self.hosts();
            context.send_local(&self.allocator, UpdateWhitelist { hosts });
        }
    }

    /// Reads the file and logs what has changed. Keeps the former hosts if that fails.
    fn reload(&mut self) {
        let result = read(&self.path);
        self.damaged.set(f64::from(u8::from(result.is_err())));
        match result {
            Ok(hosts) => self.use_hosts(hosts),
            Err(error) => self.report(&error),
        }
    }

    fn use_hosts(&mut self, hosts: Hosts) {
        let was_read = mem::replace(&mut self.was_read, true);
        if self.error.take().is_none() && was_read && self.hosts == hosts {
            return;
        }
        let path = self.path.display();
        match hosts.len() {
            0 => warn!("--whitelist={path} names no hosts, so no agent is offered"),
            count => info!(hosts = count, "offering only agents in --whitelist={path}"),
        }
        let is_list = |host: &&String| host.contains([' ', '\t', ',', ';', '*']);
        if let Some(line) = hosts.iter().find(is_list) {
            warn!("--whitelist={path}: '{line}' matches no agent. Put one host name on each line");
        }
        self.hosts = hosts;
    }

    fn report(&mut self, error: &io::Error) {
        let reason = error.to_string();
        if self.error.as_ref() != Some(&reason) {
            let consequence = if self.hosts.is_empty() {
                "no agent is offered"
            } else {
                "its former content stays in use"
            };
            let path = self.path.display();
            warn!("cannot read --whitelist={path}: {reason}. Until that is fixed, {consequence}");
        }
        self.error = Some(reason);
    }
}

impl Actor for Whitelist {
    const KIND: &'static str = "whitelist";

    fn declare(_: &mut Declaration<Self>) {}

    fn initialize(&mut self, context: &mut Context<'_, Self>) {
        context.after(READ_INTERVAL, Self::watch);
    }
}

fn read(path: &Path) -> io::Result<Hosts> {
    let mut bytes = Vec::new();
    let mut file = File::open(path)?.take(MAX_FILE_BYTES as u64 + 1);
    if file.read_to_end(&mut bytes)? > MAX_FILE_BYTES {
        let reason = format!("it is larger than {} MB", MAX_FILE_BYTES >> 20);
        return Err(io::Error::new(io::ErrorKind::InvalidData, reason));
    }
    Ok(parse(&bytes)?)
}

fn parse(bytes: &[u8]) -> Result<Hosts, LineError> {
    let file = TextFile::decode(bytes);
    let lines = file.values()?;
    Ok(lines.iter().map(|line| line.text.to_owned()).collect())
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    fn start(path: &Path) -> Whitelist {
        let allocator = Pid::new("allocator", ([127, 0, 0, 1], 1).into());
        Whitelist::new(path.to_owned(), allocator, &Metrics::default())
    }

    #[test]
    fn the_last_readable_content_stays_in_use() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("whitelist");
        let mut whitelist = start(&path);
        assert_eq!(
            (whitelist.hosts(), whitelist.damaged.get()),
            (Hosts::new(), 1.0)
        );

        fs::write(&path, "\u{feff}a\r\n\r\n# retired\r\n b # new\r\n").unwrap();
        whitelist.reload();
        let both = Hosts::from(["a".to_owned(), "b".to_owned()]);
        assert_eq!((&whitelist.hosts, whitelist.damaged.get()), (&both, 0.0));

        fs::write(&path, "\"a").unwrap();
        whitelist.reload();
        assert_eq!((&whitelist.hosts, whitelist.damaged.get()), (&both, 1.0));
        fs::remove_file(&path).unwrap();
        whitelist.reload();
        assert_eq!(whitelist.hosts, both);
    }

    #[test]
    fn an_empty_or_invalid_file_allows_no_host() {
        let file = tempfile::NamedTempFile::new().unwrap();
        for content in ["", "# none\n", "a\n\"b\n"] {
            fs::write(file.path(), content).unwrap();
            assert_eq!(start(file.path()).hosts, Hosts::new(), "{content}");
        }
    }
}
