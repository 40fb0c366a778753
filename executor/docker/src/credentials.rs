//! The choice of credentials for a task's image.

use std::path::Path;

use docker::credentials::{Login, read, registry, select};
use docker::settings::ExecutorSettings;

/// Configuration files that a task can fetch into its sandbox.
const SANDBOX_FILES: [&str; 2] = [".docker/config.json", ".dockercfg"];

/// Finds the login for an image: in the sandbox, in `--docker_config`, or in the agent's `DOCKER_CONFIG`.
pub(super) fn find(
    image: &str,
    sandbox: &str,
    flag: Option<&str>,
    agent: &ExecutorSettings,
) -> Login {
    let own = SANDBOX_FILES.map(|name| (read(&Path::new(sandbox).join(name)), Some(sandbox)));
    let flag = flag.and_then(|text| serde_json::from_str(text).ok());
    let folder = agent.agent_variables.get("DOCKER_CONFIG");
    let file = folder.and_then(|folder| read(&Path::new(folder).join("config.json")));
    let mut configs = own.into_iter().chain([(flag, None), (file, None)]);
    let found = configs.find_map(|(config, home)| select(&config?, registry(image), home));
    found.unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    const CONFIG: &str = r#"{"auths": {
        "https://index.docker.io/v1/": {"auth": "YWxpY2U6\nYTpi"},
        "registry.local:5000": {"username": "bob", "password": "secret"}
    }}"#;

    fn login(image: &str, sandbox: &str, flag: &str) -> Login {
        find(image, sandbox, Some(flag), &ExecutorSettings::default())
    }

    #[test]
    fn credentials_are_chosen_by_registry() {
        let user = |image| {
            let found = login(image, "/nonexistent", CONFIG).credentials?;
            Some((found.username?, found.password?))
        };
        let pair = |user: &str, password: &str| Some((user.to_owned(), password.to_owned()));
        assert_eq!(user("busybox"), pair("alice", "a:b"));
        assert_eq!(user("library/busybox:1"), pair("alice", "a:b"));
        assert_eq!(user("index.docker.io/team/app"), pair("alice", "a:b"));
        assert_eq!(user("registry.local:5000/app"), pair("bob", "secret"));
        assert_eq!(user("quay.io/app"), None);
    }

    #[test]
    fn a_registrys_own_helper_comes_before_the_store() {
        let config = r#"{"credsStore": "all", "credHelpers": {"a.io": "own", "b.io": ""}}"#;
        let helper = |image| Some(login(image, "/nonexistent", config).helper?.name);
        assert_eq!(helper("a.io/app").as_deref(), Some("own"));
        assert_eq!(helper("b.io/app"), None);
        assert_eq!(helper("c.io/app").as_deref(), Some("all"));
    }

    #[test]
    fn a_file_in_the_sandbox_takes_precedence() {
        let sandbox = tempfile::tempdir().unwrap();
        let path = sandbox.path().to_str().unwrap();
        let user = || login("busybox", path, CONFIG).credentials.unwrap().username;
        assert_eq!(user().as_deref(), Some("alice"));
        let own = r#"{"https://index.docker.io/v1/": {"username": "carol"}}"#;
        fs::write(sandbox.path().join(".dockercfg"), format!("\u{feff}{own}")).unwrap();
        assert_eq!(user().as_deref(), Some("carol"));
    }
}
