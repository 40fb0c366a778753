//! Other programs that the fetcher runs: `curl`, `hadoop` and `bsdtar`.

use std::io::{self, Read, Write as _};
use std::process::{Command, Stdio};

/// Maximum size of the error output that is searched for the reason of a failure.
const MAX_ERRORS_BYTES: u64 = 64 * 1024;
/// Maximum number of lines in that reason.
const MAX_REASON_LINES: usize = 3;
/// Maximum number of characters in each of them.
const MAX_LINE_CHARS: usize = 500;

/// The standard input of a program.
pub(crate) enum Input<'a> {
    /// A text, which the program reads before it writes anything.
    Text(&'a str),
    File(std::fs::File),
}

/// Runs a program to its end, and gives its output to `read`. If the program can't be started, the error
/// ends with `advice`, and has the kind that the system reports.
pub(crate) fn run(
    command: &mut Command,
    input: Input<'_>,
    advice: &str,
    read: impl FnOnce(&mut dyn Read) -> io::Result<()>,
) -> io::Result<()> {
    let name = command.get_program().display().to_string();
    let (stdin, text) = match input {
        Input::Text(text) => (Stdio::piped(), text),
        Input::File(file) => (file.into(), ""),
    };
    command.stdin(stdin).stdout(Stdio::piped());
    let mut child = command.stderr(Stdio::piped()).spawn().map_err(|error| {
        io::Error::new(
            error.kind(),
            format!("cannot run '{name}': {error}; {advice}"),
        )
    })?;
    let (Some(mut stdout), Some(mut stderr)) = (child.stdout.take(), child.stderr.take()) else {
        return Err(io::ErrorKind::BrokenPipe.into());
    };
    let errors = std::thread::Builder::new().spawn(move || {
        let mut errors = Vec::new();
        let _ = (&mut stderr)
            .take(MAX_ERRORS_BYTES)
            .read_to_end(&mut errors);
        let _ = io::copy(&mut stderr, &mut io::sink());
        errors
    })?;
    if let Some(mut stdin) = child.stdin.take() {
        // If the program has ended, its status tells why.
        let _ = stdin.write_all(text.as_bytes());
    }
    let result = read(&mut stdout).and_then(|()| io::copy(&mut stdout, &mut io::sink()));
    if result.is_err() {
        let _ = child.kill();
    }
    let status = child.wait()?;
    if status.success() || result.is_err() && status.code().is_none() {
        return result.map(drop);
    }
    let reason = reason(&String::from_utf8_lossy(&errors.join().unwrap_or_default()));
    Err(io::Error::other(format!(
        "'{name}' failed ({status}): {reason}"
    )))
}

/// Returns the first lines of an error output, without Java's log, stack traces and help.
fn reason(errors: &str) -> String {
    const NOISE: [&str; 4] = [" INFO ", "WARN", "SLF4J", "Picked up "];
    let lines = errors
        .lines()
        .take_while(|line| !line.starts_with("Usage:"));
    let lines = lines.filter(|line| {
        line.starts_with(|c: char| !c.is_whitespace()) && !NOISE.iter().any(|it| line.contains(it))
    });
    let shorten = |line: &str| {
        // Whole words only: a password is recognized, and hidden, by the `@` after it.
        let mut chars = 0;
        let words = line.split(' ').take_while(|word| {
            chars += word.chars().count() + 1;
            chars <= MAX_LINE_CHARS
        });
        words.collect::<Vec<_>>().join(" ")
    };
    let lines: Vec<_> = lines.take(MAX_REASON_LINES).map(shorten).collect();
    lines.join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_reason_is_found_among_the_noise_of_java() {
        let errors = "SLF4J: no logger\n12:00:01,123 WARN util.NativeCodeLoader: no library\n\
                      -copyToLocal: Fatal internal error\njava.lang.RuntimeException: no S3\n\
                      \tat org.apache.hadoop.fs.FsShell\n\nUsage: hadoop fs\nGeneric options";
        assert_eq!(
            reason(errors),
            "-copyToLocal: Fatal internal error java.lang.RuntimeException: no S3"
        );
    }
}
