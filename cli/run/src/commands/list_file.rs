//! Reads the file of `--commands` or `--each-line`. It is measured first, since its commands take many times its memory.

use std::error::Error;
use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use daemon::flags::Flags;
use daemon::text_file::{LineError, TextFile};
use scheduler_batch::api::{MAX_COMMANDS, MAX_LIST_BYTES};
use scheduler_batch::definition::Size;

/// Maximum size of the file of an attached batch.
const MAX_FILE_BYTES: usize = 128 << 20;

/// Maximum memory for the commands of an attached batch. The process then stays below 1 GB.
const MAX_MEMORY_BYTES: usize = 800_000_000;

/// The same with `--state`, which is in memory a second time while it is read or written.
const MAX_STORED_MEMORY_BYTES: usize = 500_000_000;

/// Memory of a command, without its text.
const COMMAND_BYTES: usize = 300;

/// Maximum size of the file of a detached batch. In UTF-16, a file has twice the size of its list.
const MAX_DETACHED_FILE_BYTES: usize = 2 * MAX_LIST_BYTES;

/// The error that the commands of an attached batch would take too much memory.
#[derive(Debug, thiserror::Error)]
#[error(
    "These {0} commands would take too much memory. Split the list, or move a long command into a script for --file"
)]
pub(super) struct ListTooLarge(usize);

/// Refuses a list of an attached batch before its commands are made.
pub(super) fn check_memory(size: Size, has_state: bool) -> Result<(), ListTooLarge> {
    let limit = if has_state {
        MAX_STORED_MEMORY_BYTES
    } else {
        MAX_MEMORY_BYTES
    };
    let needed = (size.commands.saturating_mul(COMMAND_BYTES)).saturating_add(size.bytes);
    if needed > limit {
        return Err(ListTooLarge(size.commands));
    }
    Ok(())
}

/// A file that is not read yet.
pub(super) struct ListFile<'a> {
    /// The path that the user has given. `-` is the standard input.
    path: &'a Path,
    is_detached: bool,
}

impl<'a> ListFile<'a> {
    pub(super) fn new(flags: &Flags, path: &'a Path) -> Result<Self, Box<dyn Error>> {
        let is_detached = flags.get("detach")?;
        Ok(Self { path, is_detached })
    }

    /// Parses it as `--commands`, in which comments and continued lines are no commands of their own.
    pub(super) fn read_commands(
        &self,
        parse: impl FnOnce(&TextFile) -> Result<Vec<String>, LineError>,
    ) -> Result<Vec<String>, String> {
        self.read(
            |line| !line.starts_with('#') && !line.ends_with('\\'),
            parse,
        )
    }

    /// Parses it as `--each-line`.
    pub(super) fn read_inputs(
        &self,
        parse: impl FnOnce(&TextFile) -> Result<Vec<String>, LineError>,
    ) -> Result<Vec<String>, String> {
        self.read(|_| true, parse)
    }

    fn read(
        &self,
        is_command: fn(&str) -> bool,
        parse: impl FnOnce(&TextFile) -> Result<Vec<String>, LineError>,
    ) -> Result<Vec<String>, String> {
        let parsed = self.decode().and_then(|file| {
            let commands = file.raw_lines().filter(|line| is_command(line.text));
            let commands = commands.count();
            if self.is_detached && commands > MAX_COMMANDS {
                return Err(self.too_large());
            }
            let size = Size {
                commands,
                ..Size::default()
            };
            check_memory(size, false).map_err(io::Error::other)?;
            Ok(parse(&file)?)
        });
        parsed.map_err(|error| format!("Can't read '{}': {error}", self.path.display()))
    }

    fn decode(&self) -> io::Result<TextFile> {
        let max_bytes = if self.is_detached {
            MAX_DETACHED_FILE_BYTES
        } else {
            MAX_FILE_BYTES
        };
        let source: Box<dyn Read> = if self.path == Path::new("-") {
            Box::new(io::stdin())
        } else {
            let file = File::open(self.path)?;
            if file.metadata()?.len() > max_bytes as u64 {
                return Err(self.too_large());
            }
            Box::new(file)
        };
        let mut bytes = Vec::new();
        source.take(max_bytes as u64 + 1).read_to_end(&mut bytes)?;
        if bytes.len() > max_bytes {
            return Err(self.too_large());
        }
        Ok(TextFile::decode(&bytes))
    }

    fn too_large(&self) -> io::Error {
        io::Error::other(if self.is_detached {
            let megabytes = MAX_LIST_BYTES >> 20;
            format!(
                "the list of a detached batch has up to {MAX_COMMANDS} commands and {megabytes} MB. Split it"
            )
        } else {
            format!("a list has up to {} MB. Split it", MAX_FILE_BYTES >> 20)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_detached_list_beyond_its_limit_is_not_parsed() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let list = ListFile {
            path: file.path(),
            is_detached: true,
        };
        std::fs::write(&file, "a\n".repeat(MAX_COMMANDS) + "\n# b\n").unwrap();
        assert_eq!(list.read_commands(|_| Ok(Vec::new())), Ok(Vec::new()));
        let refusal = || list.read_inputs(|_| panic!("it is parsed")).unwrap_err();
        assert!(refusal().ends_with("Split it"));
        file.as_file().set_len(1 << 40).unwrap();
        assert!(refusal().ends_with("Split it"));
    }
}
