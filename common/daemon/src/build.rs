//! The program's version and build.

use model::release::RELEASE;
use serde::Serialize;

/// The version that frameworks are told, in every release: the one after the last of Apache Mesos.
pub const VERSION: &str = "1.12.0";

/// The response of `/version`.
#[derive(Debug, Clone, Serialize)]
pub struct Build {
    /// The build time as text.
    pub build_date: String,
    /// The build time in seconds since 1970.
    pub build_time: f64,
    /// The user who built it.
    pub build_user: String,
    /// The commit it was built from, if known.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub git_sha: Option<String>,
    /// The branch it was built from, if known.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub git_branch: Option<String>,
    /// The tag it was built from.
    pub git_tag: String,
    /// The number of the release.
    pub release: String,
    /// The version for frameworks.
    pub version: String,
}

impl Build {
    /// Returns the build of the running program.
    pub fn current() -> Self {
        let built = env!("MESOS_BUILD_TIME").parse().unwrap_or(0.0);
        Self {
            build_date: env!("MESOS_BUILD_DATE").to_owned(),
            build_time: built,
            build_user: env!("MESOS_BUILD_USER").to_owned(),
            git_sha: option_env!("MESOS_GIT_SHA").map(str::to_owned),
            git_branch: option_env!("MESOS_GIT_BRANCH").map(str::to_owned),
            git_tag: RELEASE.to_owned(),
            release: RELEASE.to_owned(),
            version: VERSION.to_owned(),
        }
    }
}
