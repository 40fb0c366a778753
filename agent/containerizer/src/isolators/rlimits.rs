//! `posix/rlimits`: the resource limits of processes that a task requests.

use messages::v1::r_limit_info::{RLimit, r_limit::Type};
use messages::v1::{ContainerInfo, RLimitInfo};
use rustix::process::{Pid, Resource, Rlimit, getrlimit, prlimit};

use crate::isolator::{Additions, Isolator, IsolatorError, IsolatorFuture, NewContainer};
use crate::records::Confinement;

#[derive(Debug)]
pub(super) struct Rlimits;

/// Returns whether a container asks for limits.
pub(super) fn is_requested(info: &ContainerInfo) -> bool {
    info.rlimit_info.iter().any(|it| !it.rlimits.is_empty())
}

impl Isolator for Rlimits {
    fn prepare<'a>(&'a self, new: NewContainer<'a>) -> IsolatorFuture<'a, Additions> {
        let info = new.config.container_info.as_ref();
        let confinement = Confinement {
            rlimits: info.and_then(|info| info.rlimit_info.clone()),
            ..Confinement::default()
        };
        Box::pin(async { Ok(confinement.into()) })
    }
}

/// Sets the limits of a container's first process: the default for open files, and then those that it requests.
pub(crate) fn set_rlimits(
    process: Pid,
    open_files: Rlimit,
    requested: Option<&RLimitInfo>,
) -> Result<(), IsolatorError> {
    set(process, Resource::Nofile, open_files)?;
    for limit in requested.iter().flat_map(|info| &info.rlimits) {
        let (resource, new) = parse(limit)?;
        set(process, resource, new)?;
    }
    Ok(())
}

/// Returns the limits of a nested container: those of its parent, and then its own, which can't raise a hard limit.
pub(crate) fn nest_rlimits(
    parent: Option<RLimitInfo>,
    own: Option<RLimitInfo>,
    open_files: Rlimit,
) -> Result<Option<RLimitInfo>, IsolatorError> {
    let mut rlimits = parent.map(|it| it.rlimits).unwrap_or_default();
    for limit in own.into_iter().flat_map(|it| it.rlimits) {
        let (resource, new) = parse(&limit)?;
        let inherited = match rlimits.iter().rfind(|it| it.r#type == limit.r#type) {
            Some(inherited) => parse(inherited)?.1,
            None if resource == Resource::Nofile => open_files,
            None => getrlimit(resource),
        };
        if new.maximum.unwrap_or(u64::MAX) > inherited.maximum.unwrap_or(u64::MAX) {
            return Err(IsolatorError::Nested("a higher hard limit in rlimit_info"));
        }
        rlimits.push(limit);
    }
    Ok((!rlimits.is_empty()).then_some(RLimitInfo { rlimits }))
}

/// Refuses a hard limit above the one that a container has by default.
pub(crate) fn check_not_raised(limit: &RLimit, open_files: Rlimit) -> Result<(), IsolatorError> {
    let (resource, new) = parse(limit)?;
    let usual = match resource {
        Resource::Nofile => open_files,
        _ => getrlimit(resource),
    };
    match usual.maximum {
        Some(most) if new.maximum.is_none_or(|it| it > most) => {
            let name = limit.r#type().as_str_name().trim_start_matches("RLMT_");
            Err(IsolatorError::Invalid(format!(
                "the limit '{}' is above this agent's {most}; lower it, or raise the agent's own",
                name.to_lowercase()
            )))
        }
        _ => Ok(()),
    }
}

/// Sets a limit of another process.
fn set(process: Pid, resource: Resource, new: Rlimit) -> Result<(), IsolatorError> {
    let done = prlimit(Some(process), resource, new);
    done.map(drop).map_err(|reason| IsolatorError::System {
        action: format!("set the limit {resource:?}"),
        reason: reason.into(),
    })
}

/// Reads a requested limit. Without values, it is infinite.
fn parse(limit: &RLimit) -> Result<(Resource, Rlimit), IsolatorError> {
    let resource = match limit.r#type() {
        Type::RlmtAs => Resource::As,
        Type::RlmtCore => Resource::Core,
        Type::RlmtCpu => Resource::Cpu,
        Type::RlmtData => Resource::Data,
        Type::RlmtFsize => Resource::Fsize,
        Type::RlmtLocks => Resource::Locks,
        Type::RlmtMemlock => Resource::Memlock,
        Type::RlmtMsgqueue => Resource::Msgqueue,
        Type::RlmtNice => Resource::Nice,
        Type::RlmtNofile => Resource::Nofile,
        Type::RlmtNproc => Resource::Nproc,
        Type::RlmtRss => Resource::Rss,
        Type::RlmtRtprio => Resource::Rtprio,
        Type::RlmtRttime => Resource::Rttime,
        Type::RlmtSigpending => Resource::Sigpending,
        Type::RlmtStack => Resource::Stack,
        Type::Unknown => {
            let text = "Could not convert rlimit: Unknown rlimit type";
            return Err(IsolatorError::Invalid(text.to_owned()));
        }
    };
    if limit.soft.is_some() != limit.hard.is_some() {
        let name = limit.r#type().as_str_name();
        let text =
            format!("Invalid rlimit values: '{name}' needs both 'soft' and 'hard', or neither");
        return Err(IsolatorError::Invalid(text));
    }
    if limit.soft > limit.hard {
        let name = limit.r#type().as_str_name();
        let text = format!("Invalid rlimit values: 'soft' of '{name}' is above 'hard'");
        return Err(IsolatorError::Invalid(text));
    }
    let value = |value: Option<u64>| value.filter(|value| *value != u64::MAX);
    let new = Rlimit {
        current: value(limit.soft),
        maximum: value(limit.hard),
    };
    Ok((resource, new))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn limit(soft: Option<u64>, hard: Option<u64>) -> Result<(Resource, Rlimit), IsolatorError> {
        parse(&RLimit {
            r#type: Some(Type::RlmtCore as i32),
            soft,
            hard,
        })
    }

    #[test]
    fn a_hard_limit_above_the_default_is_named() {
        let check = |value| {
            let limit = RLimit {
                r#type: Some(Type::RlmtNofile.into()),
                soft: value,
                hard: value,
            };
            let (current, maximum) = (Some(10), Some(100));
            check_not_raised(&limit, Rlimit { current, maximum })
        };
        check(Some(100)).unwrap();
        for value in [Some(101), None] {
            let error = check(value).unwrap_err().to_string();
            assert!(
                error.contains("'nofile' is above this agent's 100"),
                "{error}"
            );
        }
    }

    #[test]
    fn limits_need_both_values_or_none() {
        let (resource, new) = limit(Some(1), Some(2)).unwrap();
        assert_eq!(resource, Resource::Core);
        assert_eq!((new.current, new.maximum), (Some(1), Some(2)));
        let error = limit(Some(2), Some(1)).unwrap_err().to_string();
        assert!(error.contains("above 'hard'"), "{error}");
        let (_, new) = limit(None, None).unwrap();
        assert_eq!((new.current, new.maximum), (None, None));
        let error = limit(Some(1), None).unwrap_err().to_string();
        assert!(error.contains("'RLMT_CORE' needs both"), "{error}");
        assert!(parse(&RLimit::default()).is_err());
    }
}
