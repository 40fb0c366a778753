//! Parsing of URIs. As in Apache Mesos, the name of a fetched file is everything after the last
//! slash, including the query.

use std::path::{Component, Path, PathBuf};

/// The reason why a URI or the name of its output file is refused.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum UriError {
    /// The URI contains an illegal character.
    #[error("Illegal characters in URI")]
    Illegal,
    /// The URI has a host, but no path.
    #[error("Malformed URI (missing path): {0}")]
    NoPath(String),
    /// The URI has no filename.
    #[error("URI names no file: '{0}'")]
    NoName(String),
    /// The `file:` URI is relative.
    #[error("File URI only supports absolute paths")]
    RelativeFile,
    /// The path is relative, but there is no `frameworks_home`.
    #[error(
        "A relative path was passed for the resource but the Mesos framework home was not \
         specified. Please either provide this config option or avoid using a relative path"
    )]
    NoHome,
    /// The text before `://` is not a scheme.
    #[error("'{0}' is not a URI scheme, such as https or hdfs")]
    Scheme(String),
    /// The name of the output file is empty.
    #[error("URI output file path is empty")]
    EmptyOutput,
    /// The output file would be outside of the sandbox.
    #[error("URI output file must be within the sandbox directory")]
    OutsideOutput,
}

/// The source of a file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Source {
    /// A local file.
    Local(PathBuf),
    /// A URL of HTTP or FTP, with or without TLS.
    Url(String),
    /// A URI of any other scheme.
    Hadoop(String),
}

/// Returns the source that `uri` refers to.
pub(crate) fn source(uri: &str, frameworks_home: Option<&str>) -> Result<Source, UriError> {
    let uri = uri.trim_start();
    basename(uri)?;
    if let Some(rest) = uri.strip_prefix("file://") {
        let path = Path::new(rest.strip_prefix("localhost").unwrap_or(rest));
        if !path.is_absolute() {
            return Err(UriError::RelativeFile);
        }
        return Ok(Source::Local(path.to_path_buf()));
    }
    if let Some((scheme, _)) = uri.split_once("://") {
        return match scheme.to_ascii_lowercase().as_str() {
            "http" | "https" | "ftp" | "ftps" => Ok(Source::Url(uri.to_owned())),
            // Hadoop would take others for options, or for paths.
            other if is_scheme(other) => Ok(Source::Hadoop(uri.to_owned())),
            _ => Err(UriError::Scheme(scheme.to_owned())),
        };
    }
    if Path::new(uri).is_absolute() {
        return Ok(Source::Local(uri.into()));
    }
    match frameworks_home.filter(|home| !home.is_empty()) {
        Some(home) => Ok(Source::Local(Path::new(home).join(uri))),
        None => Err(UriError::NoHome),
    }
}

fn is_scheme(text: &str) -> bool {
    text.starts_with(|c: char| c.is_ascii_alphabetic())
        && text
            .chars()
            .all(|c| c.is_ascii_alphanumeric() || "+-.".contains(c))
}

/// Returns the name of the file that `uri` is fetched to.
pub(crate) fn basename(uri: &str) -> Result<&str, UriError> {
    let uri = uri.trim_start();
    if uri.contains(['\\', '\'', '\0']) {
        return Err(UriError::Illegal);
    }
    let path = match uri.split_once("://") {
        Some((scheme, rest)) if !scheme.is_empty() => {
            let (_, path) = rest.split_once('/').unwrap_or_default();
            if path.is_empty() {
                return Err(UriError::NoPath(uri.to_owned()));
            }
            path
        }
        _ => uri.trim_end_matches('/'),
    };
    let name = path.rsplit('/').next().unwrap_or_default();
    match name {
        "" | "." | ".." => Err(UriError::NoName(uri.to_owned())),
        name => Ok(name),
    }
}

/// Checks the output file that a task has chosen. Its path can contain folders, but must stay in
/// the sandbox.
pub(crate) fn output_file(path: &str) -> Result<PathBuf, UriError> {
    let path = Path::new(path);
    if path.as_os_str().is_empty() {
        return Err(UriError::EmptyOutput);
    }
    let inside = path
        .components()
        .all(|component| matches!(component, Component::Normal(_) | Component::CurDir));
    if !inside || path.file_name().is_none() {
        return Err(UriError::OutsideOutput);
    }
    Ok(path.to_path_buf())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_start_after_the_last_slash() {
        for (uri, name) in [
            ("http://host/a/b.tgz", "b.tgz"),
            ("http://host:80/b.tgz?version=1/2", "2"),
            ("http://host/b.tgz?version=1", "b.tgz?version=1"),
            ("  /a/b", "b"),
            ("b", "b"),
            ("file:///a/\u{fc}ml\u{e4}ut", "\u{fc}ml\u{e4}ut"),
        ] {
            assert_eq!(basename(uri), Ok(name), "{uri}");
        }
        for uri in ["http://host", "http://host/"] {
            assert_eq!(basename(uri), Err(UriError::NoPath(uri.into())));
        }
        for uri in ["", "/", "a/..", "http://host/a/"] {
            assert_eq!(basename(uri), Err(UriError::NoName(uri.into())));
        }
        for uri in ["a\\b", "a'b", "a\0b"] {
            assert_eq!(basename(uri), Err(UriError::Illegal));
        }
    }

    #[test]
    fn the_scheme_decides_the_source() {
        let local = |path: &str| Ok(Source::Local(path.into()));
        assert_eq!(source("/a/b", None), local("/a/b"));
        assert_eq!(source("file:///a/b", None), local("/a/b"));
        assert_eq!(source("file://localhost/a/b", None), local("/a/b"));
        assert_eq!(source("file://a/b", None), Err(UriError::RelativeFile));
        assert_eq!(source("a/b", Some("/home")), local("/home/a/b"));
        assert_eq!(source("a/b", None), Err(UriError::NoHome));
        assert_eq!(source("a/b", Some("")), Err(UriError::NoHome));
        for uri in ["HTTPS://h/a", "http://h/a", "ftp://h/a", "ftps://h/a"] {
            assert_eq!(
                source(&format!(" {uri}"), None),
                Ok(Source::Url(uri.into()))
            );
        }
        for uri in [
            "hdfs:///a",
            "hftp://h/a",
            "s3a://b/a",
            "s3n://b/a",
            "gs://b/a",
        ] {
            assert_eq!(source(uri, None), Ok(Source::Hadoop(uri.into())));
        }
        assert_eq!(
            source("-Dx://h/a", None),
            Err(UriError::Scheme("-Dx".into()))
        );
    }

    #[test]
    fn output_files_must_be_in_the_sandbox() {
        for path in ["a", "a/b", "./a"] {
            assert_eq!(output_file(path), Ok(path.into()));
        }
        assert_eq!(output_file(""), Err(UriError::EmptyOutput));
        for path in ["/a", "../a", "a/../../b", "a/..", "."] {
            assert_eq!(output_file(path), Err(UriError::OutsideOutput), "{path}");
        }
    }
}
