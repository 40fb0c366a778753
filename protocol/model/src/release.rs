//! The number of this release, and comparisons with other releases.

use thiserror::Error;

/// The number of this release. Packages, `--version`, pages and commands all show it.
pub const RELEASE: &str = env!("CARGO_PKG_VERSION");

/// The refusal of data that a later release has written.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[error(
    "a newer version of Mesos has written it: its format is {found}, and Mesos {RELEASE} reads up to {readable}. \
     Install the later release"
)]
pub struct NewerFormat {
    found: u32,
    readable: u32,
}

/// Checks that this release can read data in the format `found`.
///
/// # Errors
///
/// If that is above `readable`, the latest format of such data that this release knows.
pub const fn check_format(found: u32, readable: u32) -> Result<(), NewerFormat> {
    if found > readable {
        return Err(NewerFormat { found, readable });
    }
    Ok(())
}

/// Returns a key that sorts releases such as `1.13.0` from old to new. An empty or unknown text comes first.
pub fn sort_key(release: &str) -> Vec<u64> {
    let parts = release.split(['.', '-', '+']).take(3);
    parts.map_while(|part| part.parse().ok()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn releases_sort_by_their_numbers() {
        let keys = ["", "1.9.0", "1.11.0-rc1", "1.12.0", RELEASE, "10.0.0"].map(sort_key);
        assert!(keys.is_sorted_by(|a, b| a < b), "{keys:?}");
    }

    #[test]
    fn a_refusal_names_both_formats() {
        assert_eq!(check_format(6, 6), Ok(()));
        let text = check_format(7, 6).unwrap_err().to_string();
        let expected = format!("its format is 7, and Mesos {RELEASE} reads up to 6.");
        assert!(text.contains(&expected), "{text}");
    }
}
