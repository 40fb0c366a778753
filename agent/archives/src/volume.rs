//! `mesos-fetcher --volume`: packs the data of a persistent volume into an archive, and unpacks one.

mod envelope;
mod headers;
mod pack;
#[cfg(test)]
mod tests;
mod unpack;
mod walk;

use std::fs::File;
use std::io::{self, BufReader, BufWriter};
use std::os::fd::AsFd as _;
use std::path::Path;
use std::process::ExitCode;

use extensions::transfers::Order;
use serde::Serialize;

pub use self::envelope::{is_export, verify};
pub use self::pack::{measure, pack, pack_ownerless};

/// Maximum number of folders in a path. A walk has an open file for each.
const MAX_DEPTH: usize = 255;
/// The room that each entry counts for, so that a volume's size also limits their number.
const ENTRY_BYTES: u64 = 256;
/// Size of the pieces in which an archive is read and written.
const BUFFER_BYTES: usize = 256 << 10;

/// Carries out the order in the second argument.
pub fn main() -> ExitCode {
    match serde_json::from_str(&std::env::args().nth(2).unwrap_or_default()) {
        Ok(Order::Measure(folder)) => report(measure(&folder)),
        // Rust's own standard output would look for the ends of lines.
        Ok(Order::Pack(folder)) => {
            report(io::stdout().as_fd().try_clone_to_owned().and_then(|it| {
                pack(
                    &folder,
                    BufWriter::with_capacity(BUFFER_BYTES, File::from(it)),
                )
            }))
        }
        Ok(Order::Unpack {
            folder,
            max_bytes,
            sender,
        }) => {
            let archive = BufReader::with_capacity(BUFFER_BYTES, io::stdin());
            report(unpack::unpack(archive, &folder, max_bytes, &sender))
        }
        Err(error) => report::<()>(Err(error.into())),
    }
}

fn report<T: Serialize>(result: io::Result<T>) -> ExitCode {
    let result = result.map_err(|error| error.to_string());
    match (serde_json::to_writer(io::stderr(), &result), result) {
        (Ok(()), Ok(_)) => ExitCode::SUCCESS,
        _ => ExitCode::FAILURE,
    }
}

/// Returns a function that adds a path to an error.
fn at(path: &Path) -> impl Fn(io::Error) -> io::Error {
    move |error| io::Error::new(error.kind(), format!("'{}': {error}", path.display()))
}
