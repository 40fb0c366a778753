//! Operator calls that masters and agents answer alike.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::logging;
use messages::v1;
use runtime::http::Response;
use runtime::metrics::Metrics;

use crate::Build;

/// Answers GET_FLAGS.
pub fn flags(shown: &BTreeMap<String, String>) -> Vec<v1::Flag> {
    shown
        .iter()
        .map(|(name, value)| v1::Flag {
            name: name.clone(),
            value: Some(value.clone()),
        })
        .collect()
}

/// Answers GET_VERSION.
pub fn version(build: &Build) -> v1::VersionInfo {
    v1::VersionInfo {
        version: build.version.clone(),
        build_date: Some(build.build_date.clone()),
        build_time: Some(build.build_time),
        build_user: Some(build.build_user.clone()),
        git_sha: build.git_sha.clone(),
        git_branch: build.git_branch.clone(),
        git_tag: Some(build.git_tag.clone()),
    }
}

/// Answers GET_METRICS.
pub fn metrics(metrics: &Metrics) -> Vec<v1::Metric> {
    metrics
        .snapshot()
        .into_iter()
        .map(|(name, value)| v1::Metric {
            name,
            value: Some(value),
        })
        .collect()
}

/// Answers SET_LOGGING_LEVEL with an empty response or an error.
pub fn set_logging_level(level: u32, duration: &v1::DurationInfo) -> Response {
    let (Ok(level), Ok(nanoseconds)) = (u8::try_from(level), u64::try_from(duration.nanoseconds))
    else {
        return Response::text(400, "Expecting a level up to 255 and a duration from 0 up");
    };
    match logging::toggle(level, Duration::from_nanos(nanoseconds)) {
        Ok(()) => Response::empty(200),
        Err(error) => Response::text(400, error.to_string()),
    }
}
