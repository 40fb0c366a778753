//! `linux/seccomp`: the system calls of containers. Profiles have the format of Docker.

pub(super) mod new_calls;

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Component, Path, PathBuf};
use std::str::FromStr as _;

use launch::Instruction;
use messages::v1::ContainerInfo;
use messages::v1::capability_info::Capability;
use seccompiler::{
    BpfProgram, SeccompAction, SeccompCmpArgLen, SeccompCmpOp, SeccompCondition, SeccompFilter,
    SeccompRule, TargetArch,
};
use serde::{Deserialize, Deserializer};
use syscalls::Sysno;

use super::IsolatorOptions;
use super::capabilities::bit;
use crate::isolator::{
    Additions, Isolator, IsolatorError, IsolatorFuture, NewContainer, linux_info,
};
use crate::records::Confinement;

/// Error number of refused calls if the profile has none: EPERM.
const DEFAULT_ERROR: u32 = 1;

/// A profile. Requirements of a kernel version are ignored, since the agent needs a newer one.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Profile {
    default_action: Action,
    default_errno_ret: Option<u32>,
    #[serde(default, deserialize_with = "or_default")]
    syscalls: Vec<Rule>,
}

/// Reads `null` as an empty value. Programs in Go write their empty lists that way.
fn or_default<'de, D: Deserializer<'de>, T: Deserialize<'de> + Default>(
    from: D,
) -> Result<T, D::Error> {
    Ok(Option::deserialize(from)?.unwrap_or_default())
}

#[derive(Debug, Clone, Copy, Deserialize)]
enum Action {
    #[serde(rename = "SCMP_ACT_ALLOW")]
    Allow,
    #[serde(rename = "SCMP_ACT_ERRNO")]
    Errno,
    #[serde(rename = "SCMP_ACT_KILL", alias = "SCMP_ACT_KILL_THREAD")]
    KillThread,
    #[serde(rename = "SCMP_ACT_KILL_PROCESS")]
    KillProcess,
    #[serde(rename = "SCMP_ACT_LOG")]
    Log,
    #[serde(rename = "SCMP_ACT_TRAP")]
    Trap,
    #[serde(rename = "SCMP_ACT_TRACE")]
    Trace,
}

impl Action {
    const fn compile(self, error: Option<u32>) -> SeccompAction {
        match self {
            Self::Allow => SeccompAction::Allow,
            Self::Errno => SeccompAction::Errno(match error {
                Some(error) => error,
                None => DEFAULT_ERROR,
            }),
            Self::KillThread => SeccompAction::KillThread,
            Self::KillProcess => SeccompAction::KillProcess,
            Self::Log => SeccompAction::Log,
            Self::Trap => SeccompAction::Trap,
            Self::Trace => SeccompAction::Trace(DEFAULT_ERROR),
        }
    }
}

/// An action for some system calls.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Rule {
    /// The name in older profiles.
    name: Option<String>,
    #[serde(default, deserialize_with = "or_default")]
    names: Vec<String>,
    action: Action,
    errno_ret: Option<u32>,
    /// Conditions that must all be true. If two are on the same argument, any one is enough, as in Docker.
    args: Option<Vec<Condition>>,
    /// The rule only applies to containers that fit these circumstances …
    #[serde(default, deserialize_with = "or_default")]
    includes: Circumstances,
    /// … and not these.
    #[serde(default, deserialize_with = "or_default")]
    excludes: Circumstances,
}

/// A condition on an argument of a system call.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Condition {
    index: u8,
    value: u64,
    #[serde(default)]
    value_two: u64,
    op: Comparison,
}

#[derive(Debug, Clone, Copy, Deserialize)]
enum Comparison {
    #[serde(rename = "SCMP_CMP_NE")]
    NotEqual,
    #[serde(rename = "SCMP_CMP_LT")]
    Less,
    #[serde(rename = "SCMP_CMP_LE")]
    LessOrEqual,
    #[serde(rename = "SCMP_CMP_EQ")]
    Equal,
    #[serde(rename = "SCMP_CMP_GE")]
    GreaterOrEqual,
    #[serde(rename = "SCMP_CMP_GT")]
    Greater,
    #[serde(rename = "SCMP_CMP_MASKED_EQ")]
    MaskedEqual,
}

impl Condition {
    fn compile(&self) -> Result<SeccompCondition, String> {
        let (operator, value) = match self.op {
            Comparison::NotEqual => (SeccompCmpOp::Ne, self.value),
            Comparison::Less => (SeccompCmpOp::Lt, self.value),
            Comparison::LessOrEqual => (SeccompCmpOp::Le, self.value),
            Comparison::Equal => (SeccompCmpOp::Eq, self.value),
            Comparison::GreaterOrEqual => (SeccompCmpOp::Ge, self.value),
            Comparison::Greater => (SeccompCmpOp::Gt, self.value),
            Comparison::MaskedEqual => (SeccompCmpOp::MaskedEq(self.value), self.value_two),
        };
        SeccompCondition::new(self.index, SeccompCmpArgLen::Qword, operator, value)
            .map_err(|error| error.to_string())
    }
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Circumstances {
    /// Capabilities of the container, such as `CAP_SYS_ADMIN`.
    #[serde(deserialize_with = "or_default")]
    caps: Vec<String>,
    /// Names of processors, such as `amd64`.
    #[serde(deserialize_with = "or_default")]
    arches: Vec<String>,
}

impl Rule {
    /// Returns the numbers of the rule's system calls. Skips those that this kind of processor doesn't have.
    fn numbers(&self) -> impl Iterator<Item = i64> {
        let names = self.names.iter().chain(&self.name);
        let calls = names.filter_map(|name| Sysno::from_str(name).ok());
        calls.map(|call| i64::from(call.id()))
    }

    /// Returns the sets of conditions of which one must be true. There is none if the rule has no conditions.
    fn alternatives(&self) -> Result<Vec<SeccompRule>, String> {
        let all = self.args.as_deref().unwrap_or_default();
        let arguments: BTreeSet<_> = all.iter().map(|condition| condition.index).collect();
        let size = if arguments.len() < all.len() {
            1
        } else {
            all.len().max(1)
        };
        let compile = |set: &[Condition]| {
            let conditions: Result<_, _> = set.iter().map(Condition::compile).collect();
            SeccompRule::new(conditions?).map_err(|error| error.to_string())
        };
        all.chunks(size).map(compile).collect()
    }

    /// Returns whether the rule applies to a container that can have these capabilities.
    fn applies(&self, capabilities: u64) -> bool {
        let has = |name: &String| {
            let name = name.strip_prefix("CAP_").unwrap_or(name);
            Capability::from_str_name(name).is_some_and(|it| capabilities & bit(it as i32) != 0)
        };
        let processor = match std::env::consts::ARCH {
            "x86_64" => "amd64",
            "aarch64" => "arm64",
            other => other,
        };
        let is_here = |name: &String| name == processor;
        let (includes, excludes) = (&self.includes, &self.excludes);
        includes.caps.iter().all(has)
            && (includes.arches.is_empty() || includes.arches.iter().any(is_here))
            && !excludes.caps.iter().any(has)
            && !excludes.arches.iter().any(is_here)
    }
}

/// Conditions by the number of a system call. One of them must be true. An empty list is always true.
type Calls = BTreeMap<i64, Vec<SeccompRule>>;

/// Adds the system calls of a rule.
fn add(calls: &mut Calls, rule: &Rule) -> Result<(), String> {
    let alternatives = rule.alternatives()?;
    for number in rule.numbers() {
        match calls.entry(number) {
            Entry::Occupied(mut others) if alternatives.is_empty() => others.get_mut().clear(),
            Entry::Occupied(others) if others.get().is_empty() => {}
            Entry::Occupied(mut others) => others.get_mut().extend_from_slice(&alternatives),
            Entry::Vacant(entry) => {
                entry.insert(alternatives.clone());
            }
        }
    }
    Ok(())
}

impl Profile {
    /// Returns the profile as programs for the kernel, which obeys the strictest one. A program has only one
    /// action besides the default, so there is one for each action.
    fn compile(&self, capabilities: u64) -> Result<Vec<BpfProgram>, String> {
        let default = self.default_action.compile(self.default_errno_ret);
        let mut others: Vec<(SeccompAction, Calls)> = Vec::new();
        let mut known = Calls::new();
        for rule in self
            .syscalls
            .iter()
            .filter(|rule| rule.applies(capabilities))
        {
            add(&mut known, rule)?;
            let action = rule.action.compile(rule.errno_ret);
            if action == SeccompAction::Allow {
                continue;
            }
            match others.iter_mut().find(|(other, _)| *other == action) {
                Some((_, calls)) => add(calls, rule)?,
                None => {
                    let mut calls = Calls::new();
                    add(&mut calls, rule)?;
                    others.push((action, calls));
                }
            }
        }
        let compile = |calls, default, action| {
            let processor = TargetArch::try_from(std::env::consts::ARCH)?;
            SeccompFilter::new(calls, default, action, processor)?.try_into()
        };
        let others = others
            .into_iter()
            .map(|(action, calls)| compile(calls, SeccompAction::Allow, action));
        let known = match default {
            SeccompAction::Allow => None,
            SeccompAction::Log => Some(compile(known, default, SeccompAction::Allow)),
            default => {
                let last = self.syscalls.iter().flat_map(Rule::numbers).max();
                let start = new_calls::hide(last.unwrap_or(0), known.keys().copied());
                let rest = compile(known, default, SeccompAction::Allow);
                Some(rest.map(|rest: BpfProgram| [start, rest].concat()))
            }
        };
        let programs: Result<_, seccompiler::BackendError> = others.chain(known).collect();
        programs.map_err(|error| error.to_string())
    }
}

#[derive(Debug)]
pub(super) struct Seccomp {
    folder: PathBuf,
    default_profile: Option<String>,
}

impl Seccomp {
    pub(super) fn new(options: &IsolatorOptions) -> Self {
        Self {
            folder: options.seccomp_config_dir.clone(),
            default_profile: options.seccomp_profile_name.clone(),
        }
    }

    /// Reads a profile, and compiles it for a container with these capabilities.
    fn compile(&self, name: &str, capabilities: u64) -> Result<Vec<BpfProgram>, IsolatorError> {
        let programs = read(&self.folder, name).and_then(|profile| profile.compile(capabilities));
        programs.map_err(|error| {
            let folder = self.folder.display();
            IsolatorError::Invalid(format!(
                "cannot use the seccomp profile '{name}' in --seccomp_config_dir '{folder}': {error}"
            ))
        })
    }
}

/// Returns whether a container asks for a profile.
pub(super) fn is_requested(info: &ContainerInfo) -> bool {
    let seccomp = info.linux_info.as_ref().and_then(|it| it.seccomp.as_ref());
    seccomp.is_some_and(|it| it.profile_name.is_some())
}

impl Isolator for Seccomp {
    fn check_settings(&self) -> Result<(), IsolatorError> {
        match &self.default_profile {
            Some(name) => self.compile(name, u64::MAX).map(drop),
            None => Ok(()),
        }
    }

    fn prepare<'a>(&'a self, new: NewContainer<'a>) -> IsolatorFuture<'a, Additions> {
        Box::pin(async move {
            Ok(Additions::from(Confinement {
                system_calls: self.filters(new)?,
                ..Confinement::default()
            }))
        })
    }
}

impl Seccomp {
    /// Returns the filters of a container. There are none if it has no profile.
    fn filters(&self, new: NewContainer<'_>) -> Result<Vec<Vec<Instruction>>, IsolatorError> {
        let seccomp = linux_info(new.config).and_then(|linux| linux.seccomp.as_ref());
        let requested = seccomp.and_then(|seccomp| seccomp.profile_name.as_ref());
        if seccomp.is_some_and(|seccomp| seccomp.unconfined()) {
            let text = "linux_info.seccomp has both unconfined and a profile_name; set only one";
            return requested.map_or(Ok(Vec::new()), |_| {
                Err(IsolatorError::Invalid(text.to_owned()))
            });
        }
        let Some(name) = requested.or(self.default_profile.as_ref()) else {
            return Ok(Vec::new());
        };
        let sets = new.launch.capabilities.as_ref();
        let capabilities = sets.map_or(u64::MAX, |sets| sets.bounding);
        let programs = self.compile(name, capabilities)?;
        Ok(programs.iter().map(instructions).collect())
    }
}

/// Converts a program for the launch helper.
pub(super) fn instructions(program: &BpfProgram) -> Vec<Instruction> {
    Vec::from_iter(program.iter().map(|it| (it.code, it.jt, it.jf, it.k)))
}

fn read(folder: &Path, name: &str) -> Result<Profile, String> {
    let mut parts = Path::new(name).components();
    if !parts.all(|part| matches!(part, Component::Normal(_) | Component::CurDir)) {
        return Err("the name must not start with '/' or contain '..'".to_owned());
    }
    let text = super::config_file::read(&folder.join(name)).map_err(|error| error.to_string())?;
    serde_json::from_str(&text).map_err(|error| error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn compile(rules: &str, capabilities: u64) -> usize {
        let text = format!(r#"{{"defaultAction": "SCMP_ACT_ERRNO", "syscalls": [{rules}]}}"#);
        let profile: Profile = serde_json::from_str(&text).unwrap();
        let programs = profile.compile(capabilities).unwrap();
        programs.iter().map(Vec::len).sum()
    }

    #[test]
    fn rules_apply_to_containers_with_their_capabilities() {
        let rule = r#"{"names": ["mount", "no_such_call"], "action": "SCMP_ACT_ALLOW",
            "args": [{"index": 0, "value": 1, "op": "SCMP_CMP_EQ"}],
            "includes": {"caps": ["CAP_SYS_ADMIN"]}}"#;
        assert!(compile(rule, u64::MAX) > compile(rule, 0));
        assert_eq!(compile(rule, 0), compile("", 0));
    }

    #[test]
    fn an_unconditional_rule_beats_others_for_the_same_call() {
        let free = r#"{"name": "read", "action": "SCMP_ACT_ALLOW", "args": null}"#;
        let bound = r#"{"name": "read", "action": "SCMP_ACT_ALLOW",
            "args": [{"index": 0, "value": 1, "valueTwo": 1, "op": "SCMP_CMP_MASKED_EQ"}]}"#;
        let alone = compile(free, 0);
        assert_eq!(compile(&format!("{free}, {bound}"), 0), alone);
        assert_eq!(compile(&format!("{bound}, {free}"), 0), alone);
        assert!(compile(bound, 0) > alone);
    }

    #[test]
    fn conditions_on_the_same_argument_are_alternatives() {
        let alternatives = |second: u8| {
            let text = format!(
                r#"{{"name": "personality", "names": null, "includes": {{"caps": null}}, "excludes": null,
                "action": "SCMP_ACT_TRACE", "args": [{{"index": 0, "value": 0, "op": "SCMP_CMP_EQ"}},
                {{"index": {second}, "value": 8, "op": "SCMP_CMP_EQ"}}]}}"#
            );
            let rule: Rule = serde_json::from_str(&text).unwrap();
            rule.alternatives().unwrap().len()
        };
        assert_eq!((alternatives(0), alternatives(1)), (2, 1));
    }

    #[test]
    fn a_profile_is_a_file_in_the_folder() {
        let folder = tempfile::tempdir().unwrap();
        std::fs::write(
            folder.path().join("a"),
            "\u{feff}{\"defaultAction\": \"SCMP_ACT_ALLOW\"}\r\n",
        )
        .unwrap();
        read(folder.path(), "a").unwrap();
        read(folder.path(), "./a").unwrap();
        assert!(read(folder.path(), "../a").unwrap_err().contains('/'));
        assert!(
            read(folder.path(), "b")
                .unwrap_err()
                .contains("No such file")
        );
    }
}
