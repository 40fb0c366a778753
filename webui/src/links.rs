//! Links in web pages, which a reverse proxy may serve below a path.

use runtime_core::percent;

/// The master's route that redirects to a scheduler's pages. With it and [`TO_MASTER`], all links are relative, and a
/// proxy has to change only the header `Location`.
pub const TO_SCHEDULER: &str = "ui/scheduler";

/// The scheduler's route that redirects to the master's pages.
pub const TO_MASTER: &str = "cluster";

/// Returns the path that leads to the `/` of the scheduler with this framework ID, relative to the master's `/`.
pub fn scheduler_path(framework_id: &str) -> String {
    format!("{TO_SCHEDULER}/{}/", percent::encode(framework_id))
}

/// Returns where a redirect leads: to a path below another daemon's `url`, with the query of the request's `target`.
/// Returns `None` if a header can't hold that.
pub fn location(url: &str, path: &str, target: &str) -> Option<String> {
    let query = target.find('?').and_then(|start| target.get(start..));
    let location = format!(
        "{}/{}{}",
        url.trim_end_matches('/'),
        encode_path(path),
        query.unwrap_or_default()
    );
    location
        .bytes()
        .all(|byte| byte.is_ascii_graphic())
        .then_some(location)
}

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
