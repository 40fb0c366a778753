//! Log files with the names and links of glog.

use std::collections::VecDeque;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::{env, process};

use jiff::Timestamp;

/// Maximum size of a file. Further lines go to a new one.
const MAX_FILE_BYTES: u64 = 64 << 20;

/// Number of files to keep of each severity.
const MAX_FILES: usize = 10;

/// The log files of one severity, written one after another.
pub(super) struct LogFile {
    /// Path of the files up to their date, such as `mesos-master.HOST.USER.log.INFO`.
    prefix: PathBuf,
    /// Link to the current file, such as `mesos-master.INFO`.
    pub(super) link: PathBuf,
    current: File,
    /// Files of this and former processes, the oldest first.
    paths: VecDeque<PathBuf>,
}

impl LogFile {
    pub(super) fn create(directory: &Path, program: &str, severity: &str) -> io::Result<Self> {
        fs::create_dir_all(directory)?;
        let system = rustix::system::uname();
        let host = system.nodename().to_string_lossy();
        let user = env::var("USER").unwrap_or_else(|_| "invalid-user".to_owned());
        let prefix = directory.join(format!("{program}.{host}.{user}.log.{severity}"));
        let link = directory.join(format!("{program}.{severity}"));
        let mut paths = former(directory, &prefix)?;
        let (path, current) = open(&prefix, &link, Timestamp::now())?;
        paths.push_back(path);
        let mut files = Self {
            prefix,
            link,
            current,
            paths,
        };
        files.remove_oldest();
        Ok(files)
    }

    fn rotate(&mut self, now: Timestamp) -> io::Result<()> {
        let (path, file) = open(&self.prefix, &self.link, now)?;
        self.current = file;
        self.paths.push_back(path);
        self.remove_oldest();
        Ok(())
    }

    fn remove_oldest(&mut self) {
        let excess = self.paths.len().saturating_sub(MAX_FILES);
        for oldest in self.paths.drain(..excess) {
            // Fails if somebody else has removed it.
            let _ = fs::remove_file(oldest);
        }
    }
}

impl Write for LogFile {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        if self.current.metadata()?.len() + line.len() as u64 > MAX_FILE_BYTES {
            self.rotate(Timestamp::now())?;
        }
        self.current.write(line)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Returns the files that begin with `prefix`, the oldest first.
fn former(directory: &Path, prefix: &Path) -> io::Result<VecDeque<PathBuf>> {
    let is_log = |path: &PathBuf| {
        let path = path.as_os_str().as_encoded_bytes();
        path.starts_with(prefix.as_os_str().as_encoded_bytes())
    };
    let entries = fs::read_dir(directory)?.collect::<io::Result<Vec<_>>>()?;
    let mut paths: Vec<_> = entries
        .iter()
        .map(fs::DirEntry::path)
        .filter(is_log)
        .collect();
    // Their names end with the date.
    paths.sort();
    Ok(paths.into())
}

/// Opens a file and points the link to it.
fn open(prefix: &Path, link: &Path, now: Timestamp) -> io::Result<(PathBuf, File)> {
    let time = now.strftime("%Y%m%d-%H%M%S");
    let path = prefix.with_added_extension(format!("{time}.{}", process::id()));
    let file = OpenOptions::new().create(true).append(true).open(&path)?;
    let new_link = path.with_added_extension("link");
    symlink(path.file_name().unwrap_or_default(), &new_link)?;
    fs::rename(new_link, link)?;
    Ok((path, file))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_are_limited_in_size_and_number() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("a/b");
        let mut log = LogFile::create(&path, "x", "INFO").unwrap();
        for second in 1_700_000_000..1_700_000_020 {
            let date = Timestamp::from_second(second).unwrap();
            log.rotate(date).unwrap();
        }
        assert_eq!(fs::read_dir(&path).unwrap().count(), MAX_FILES + 1);
        LogFile::create(&path, "x", "INFO").unwrap();
        assert_eq!(fs::read_dir(&path).unwrap().count(), MAX_FILES + 1);
        let mut log = LogFile::create(&path, "x", "INFO").unwrap();
        let date = Timestamp::from_second(2_000_000_000).unwrap();
        log.rotate(date).unwrap();
        let name = fs::read_link(path.join("x.INFO")).unwrap();
        let name = name.to_str().unwrap();
        assert!(name.contains(".log.INFO.20330518-033320."), "{name}");

        log.current.set_len(MAX_FILE_BYTES - 4).unwrap();
        log.write_all(b"one\n").unwrap();
        assert_eq!(fs::metadata(&log.link).unwrap().len(), MAX_FILE_BYTES);
        log.write_all(b"two\n").unwrap();
        assert_eq!(fs::read(&log.link).unwrap(), b"two\n");
    }
}
