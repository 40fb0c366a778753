//! The servers, certificates and paths of a session, for either client crate.

use daemon_flags::ZkUrl;
use runtime::tls::{PemTexts, Tls, TlsError};

use super::ZkError;

/// Returns the servers of a URL as `host:port`.
pub(super) fn servers(url: &ZkUrl) -> Vec<String> {
    let servers = url.servers.iter().map(|server| {
        let has_port = server.contains(':') && !server.ends_with(']');
        let port = if has_port { "" } else { ":2181" };
        format!("{server}{port}")
    });
    servers.collect()
}

/// Returns the certificates for encrypted connections, or `None` if the process's environment doesn't ask for them.
pub(super) fn certificates() -> Result<Option<PemTexts>, ZkError> {
    let unusable = |error: TlsError| ZkError::Other(error.to_string());
    match Tls::of_process().map_err(unusable)? {
        Some(tls) => tls.for_zookeeper().map_err(unusable),
        None => Ok(None),
    }
}

/// Returns the absolute path of a node below `root`.
pub(super) fn absolute(root: &str, path: &str) -> String {
    match path.trim_start_matches('/') {
        "" if root.is_empty() => "/".to_owned(),
        "" => root.to_owned(),
        path => format!("{root}/{path}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn servers_have_the_usual_port_by_default() {
        let servers = |url: &str| servers(&url.parse().unwrap()).join(",");
        assert_eq!(servers("zk://a,b:1/mesos"), "a:2181,b:1");
        assert_eq!(servers("zk://[::1],[::1]:1"), "[::1]:2181,[::1]:1");
    }

    #[test]
    fn paths_are_below_the_root() {
        for (root, path, expected) in [
            ("", "", "/"),
            ("", "a", "/a"),
            ("/mesos", "", "/mesos"),
            ("/mesos", "/", "/mesos"),
            ("/mesos", "a/b", "/mesos/a/b"),
            ("/mesos", "/a", "/mesos/a"),
        ] {
            assert_eq!(absolute(root, path), expected);
        }
    }
}
