//! Downloads through `curl`.

use std::io::{self, Write};
use std::process::Command;
use std::time::Duration;

use super::MAX_REDIRECTS;
use crate::tool::{self, Input};

/// Downloads `url` to `file`. The error's kind is `NotFound` if curl is missing.
pub(super) fn download(
    url: &str,
    file: &mut dyn Write,
    stall_timeout: Option<Duration>,
) -> io::Result<()> {
    let mut command = Command::new("curl");
    // `--disable` ignores the agent's `.curlrc`, and must be the first.
    command.args([
        "--disable",
        "--silent",
        "--show-error",
        "--fail",
        "--globoff",
    ]);
    command.args(["--location", "--max-redirs", &MAX_REDIRECTS.to_string()]);
    command.args(["--proto", "=http,https,ftp,ftps", "--config", "-"]);
    if let Some(timeout) = stall_timeout.filter(|timeout| !timeout.is_zero()) {
        // curl refuses more than about 24 days.
        const MAX_SECONDS: u64 = 2_000_000;
        let seconds = timeout.as_secs().clamp(1, MAX_SECONDS).to_string();
        command.args(["--connect-timeout", &seconds]);
        command.args(["--speed-limit", "1", "--speed-time", &seconds]);
    }
    // The URL may contain a password, and everyone can read arguments.
    let config = format!("url = \"{}\"\n", escape(url));
    let advice = "install curl on the agent's machine";
    tool::run(&mut command, Input::Text(&config), advice, |content| {
        io::copy(content, file).map(drop)
    })
}

/// Percent-encodes the characters that curl refuses in a URL, or that have a meaning in its configuration.
fn escape(url: &str) -> String {
    let escape = |c: char| match c {
        '\0'..=' ' | '"' | '\\' => percent_encoding::percent_encode_byte(c as u8).to_owned(),
        other => other.to_string(),
    };
    url.chars().map(escape).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_url_adds_no_options() {
        assert_eq!(
            escape("ftp://h/%41\u{e4}\"\noutput = b\\"),
            "ftp://h/%41\u{e4}%22%0Aoutput%20=%20b%5C"
        );
    }
}
