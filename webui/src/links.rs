//! Links in web pages, which a reverse proxy may serve below a path.

use runtime_core::percent;

/// Returns the address of a daemon's `/` as seen from the page at `target`. `prefix` is the header
/// `X-Forwarded-Prefix`.
pub fn root(target: &str, prefix: Option<&str>) -> String {
    prefix
        .and_then(prefixed_root)
        .unwrap_or_else(|| relative_root(target))
}

/// Returns the path of a service's or job's page, relative to its scheduler's `/`.
pub fn workload_path(name: &str) -> String {
    format!("ui/{}", encode_path(name))
}

/// Encodes the parts of a path for a URL.
pub fn encode_path(path: &str) -> String {
    Vec::from_iter(path.split('/').map(percent::encode)).join("/")
}

/// Returns the root below the path that a proxy names. Relative links would leave that path if the
/// proxy serves `/mesos` without a final slash. Returns `None` if `prefix` is not a plain path.
fn prefixed_root(prefix: &str) -> Option<String> {
    let path = prefix.strip_prefix('/')?.trim_end_matches('/');
    let is_plain = |it: char| it.is_ascii_alphanumeric() || "-._~%".contains(it);
    let is_segment = |segment: &str| !segment.is_empty() && segment.chars().all(is_plain);
    path.split('/').all(is_segment).then(|| format!("/{path}/"))
}

fn relative_root(target: &str) -> String {
    let (path, _) = target.split_once('?').unwrap_or((target, ""));
    // A proxy that replaces `/mesos` by `/` sends two slashes, of which the browser has seen one.
    match path.trim_start_matches('/').matches('/').count() {
        0 => "./".to_owned(),
        depth => "../".repeat(depth),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn links_climb_as_far_as_the_page_is_deep() {
        for (target, root) in [
            ("/", "./"),
            ("/?q=a/b", "./"),
            ("/master", "./"),
            ("/master/", "../"),
            ("//agent/S0", "../"),
            ("/task/F%2F1/t", "../../"),
            ("/master/task/F/t/", "../../../../"),
        ] {
            assert_eq!(relative_root(target), root, "{target}");
        }
    }

    #[test]
    fn only_plain_paths_are_prefixes() {
        assert_eq!(prefixed_root("/mesos").as_deref(), Some("/mesos/"));
        assert_eq!(prefixed_root("/a/b-1/").as_deref(), Some("/a/b-1/"));
        for prefix in [
            "",
            "/",
            "mesos",
            "//host",
            "/\\host",
            "http://host",
            "/a\"",
            "/a,/b",
        ] {
            assert_eq!(prefixed_root(prefix), None, "{prefix}");
        }
    }
}
