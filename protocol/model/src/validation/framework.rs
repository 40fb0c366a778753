//! Validation of frameworks.

use std::collections::BTreeSet;

use messages::v1::{self, framework_info::capability::Type as Capability};

use super::{
    braces,
    offer_filters::{self, OfferFiltersError},
};
use crate::{
    Role,
    capabilities::{framework_has, framework_roles},
    ids::{self, IdError},
    role::{self, RoleError},
};

/// The label by which a framework asks that a changed user apply to its next tasks. Apache Mesos keeps the first one.
pub const CHANGES_USER_LABEL: &str = "mesos.changes_user";

/// Range of the seconds that a `Duration` of Apache Mesos can represent: 64 bits of nanoseconds.
const DURATION_SECONDS: std::ops::RangeInclusive<f64> =
    (i64::MIN as f64 / 1e9)..=(i64::MAX as f64 / 1e9);

/// Maximum number of a framework's roles, and of the amounts in its offer filters. The allocator
/// evaluates them for each agent.
const MAX_ROLES: usize = 1000;

/// Maximum size of an encoded `FrameworkInfo`. The master keeps it.
const MAX_INFO_BYTES: usize = 64 << 10;

/// Reason for rejecting a framework.
#[derive(Debug, Clone, PartialEq, thiserror::Error)]
pub enum FrameworkError {
    /// `FrameworkInfo` is larger than `MAX_INFO_BYTES`.
    #[error("FrameworkInfo takes {0} bytes, and may take {MAX_INFO_BYTES}")]
    TooLarge(usize),
    /// There are more than `MAX_ROLES` roles.
    #[error("'FrameworkInfo.roles' contains {0} roles, and may contain {MAX_ROLES}")]
    TooManyRoles(usize),
    /// The offer filters have more than `MAX_ROLES` amounts.
    #[error("'FrameworkInfo.offer_filters' contains {0} amounts, and may contain {MAX_ROLES}")]
    TooManyFilters(usize),
    /// `role` is set, although the framework has MULTI_ROLE.
    #[error("'FrameworkInfo.role' must not be set when the framework is MULTI_ROLE capable")]
    RoleWithMultiRole,
    /// `roles` is set, although the framework does not have MULTI_ROLE.
    #[error("'FrameworkInfo.roles' must not be set when the framework is not MULTI_ROLE capable")]
    RolesWithoutMultiRole,
    /// `roles` contains duplicates.
    #[error("'FrameworkInfo.roles' contains duplicate items: {0}")]
    DuplicateRoles(String),
    /// `roles` contains an invalid role.
    #[error("'FrameworkInfo.roles' contains invalid role: {0}")]
    InvalidRoles(RoleError),
    /// `role` is invalid.
    #[error("'FrameworkInfo.role' is not a valid role: {0}")]
    InvalidRole(RoleError),
    /// The id is invalid.
    #[error(transparent)]
    Id(#[from] IdError),
    /// The offer filters are invalid.
    #[error(transparent)]
    OfferFilters(#[from] OfferFiltersError),
    /// The failover timeout is not a valid duration.
    #[error("The framework failover_timeout ({0}) is invalid")]
    FailoverTimeout(String),
    /// The principal differs from that of the existing framework.
    #[error("Changing framework's principal is not allowed.")]
    PrincipalChanged,
    /// The update changes the user.
    #[error(
        "Updating 'FrameworkInfo.user' is unsupported; attempted to update from '{old}' to '{new}'"
    )]
    UserChanged {
        /// Current user.
        old: String,
        /// Requested user.
        new: String,
    },
    /// The update changes whether the framework checkpoints.
    #[error(
        "Updating 'FrameworkInfo.checkpoint' is unsupported; attempted to update from '{old}' to \
         '{new}'"
    )]
    CheckpointChanged {
        /// Current value.
        old: bool,
        /// Requested value.
        new: bool,
    },
    /// A suppressed role is not one of the framework's roles.
    #[error("Suppressed role '{0}' is not contained in the list of roles")]
    SuppressedRole(String),
    /// The master's `--roles` does not include the roles.
    #[error("Roles {0} are not present in the master's --roles")]
    RolesNotAllowed(String),
    /// The framework's user is root, which `--root_submissions` forbids.
    #[error("User 'root' is not allowed to run frameworks without --root_submissions set")]
    RootUser,
    /// The framework was torn down, or its failover timeout has expired.
    #[error("Framework has been removed")]
    Removed,
}

/// The master's settings and state that decide whether a framework may subscribe.
#[derive(Debug, Clone, Copy)]
pub struct Admission<'a> {
    /// Value of `--roles`; `None` allows all roles.
    pub allowed_roles: Option<&'a BTreeSet<Role>>,
    /// Value of `--root_submissions`.
    pub root_submissions: bool,
    /// Whether a framework with this id has been removed.
    pub is_completed: bool,
}

/// Checks whether a framework is valid and may subscribe.
pub fn validate_subscription(
    info: &v1::FrameworkInfo,
    admission: Admission<'_>,
) -> Result<(), FrameworkError> {
    validate(info)?;
    if let Some(allowed) = admission.allowed_roles {
        let roles = framework_roles(info).unwrap_or_default();
        let outside: Vec<&str> = roles.difference(allowed).map(Role::as_str).collect();
        if !outside.is_empty() {
            return Err(FrameworkError::RolesNotAllowed(braces(outside)));
        }
    }
    if info.user == "root" && !admission.root_submissions {
        return Err(FrameworkError::RootUser);
    }
    if info.id.is_some() && admission.is_completed {
        return Err(FrameworkError::Removed);
    }
    Ok(())
}

/// Checks a framework's description of itself.
pub fn validate(info: &v1::FrameworkInfo) -> Result<(), FrameworkError> {
    let size = messages::binary::encode(info).len();
    if size > MAX_INFO_BYTES {
        return Err(FrameworkError::TooLarge(size));
    }
    check_roles(info)?;
    if let Some(id) = info.id.as_ref().filter(|id| !id.value.is_empty()) {
        ids::check(&id.value)?;
    }
    let filters = info.offer_filters.values();
    let amounts = filters.clone().map(offer_filters::amounts).sum();
    if amounts > MAX_ROLES {
        return Err(FrameworkError::TooManyFilters(amounts));
    }
    filters.clone().try_for_each(offer_filters::validate)?;
    let timeout = info.failover_timeout();
    if !DURATION_SECONDS.contains(&timeout) {
        return Err(FrameworkError::FailoverTimeout(short_number(timeout)));
    }
    Ok(())
}

fn check_roles(info: &v1::FrameworkInfo) -> Result<(), FrameworkError> {
    if !framework_has(info, Capability::MultiRole) {
        if !info.roles.is_empty() {
            return Err(FrameworkError::RolesWithoutMultiRole);
        }
        return role::check(info.role()).map_err(FrameworkError::InvalidRole);
    }
    if info.role.is_some() {
        return Err(FrameworkError::RoleWithMultiRole);
    }
    if info.roles.len() > MAX_ROLES {
        return Err(FrameworkError::TooManyRoles(info.roles.len()));
    }
    let mut seen = BTreeSet::new();
    let twice: BTreeSet<&str> = info
        .roles
        .iter()
        .map(String::as_str)
        .filter(|role| !seen.insert(*role))
        .collect();
    if !twice.is_empty() {
        return Err(FrameworkError::DuplicateRoles(braces(twice)));
    }
    info.roles
        .iter()
        .try_for_each(|role| role::check(role).map_err(FrameworkError::InvalidRoles))
}

/// Checks that an update doesn't change immutable fields.
pub fn validate_update(
    old: &v1::FrameworkInfo,
    new: &v1::FrameworkInfo,
) -> Result<(), FrameworkError> {
    if old.principal != new.principal {
        return Err(FrameworkError::PrincipalChanged);
    }
    if old.user != new.user && !changes_user(new) {
        return Err(FrameworkError::UserChanged {
            old: old.user.clone(),
            new: new.user.clone(),
        });
    }
    if old.checkpoint() != new.checkpoint() {
        return Err(FrameworkError::CheckpointChanged {
            old: old.checkpoint(),
            new: new.checkpoint(),
        });
    }
    Ok(())
}

/// Restores the immutable fields `user` and `checkpoint` when a framework subscribes again. Returns
/// the names of those that were different.
pub fn preserve_immutable(
    old: &v1::FrameworkInfo,
    new: &mut v1::FrameworkInfo,
) -> Vec<&'static str> {
    let mut kept = Vec::new();
    if new.user != old.user && !changes_user(new) {
        new.user.clone_from(&old.user);
        kept.push("user");
    }
    if new.checkpoint() != old.checkpoint() {
        new.checkpoint = old.checkpoint;
        kept.push("checkpoint");
    }
    kept
}

fn changes_user(info: &v1::FrameworkInfo) -> bool {
    let mut labels = info.labels.iter().flat_map(|labels| &labels.labels);
    labels.any(|label| label.key == CHANGES_USER_LABEL)
}

/// Checks that all suppressed roles are roles of the framework.
pub fn validate_suppressed_roles<'a>(
    roles: &BTreeSet<&str>,
    suppressed: impl IntoIterator<Item = &'a str>,
) -> Result<(), FrameworkError> {
    match suppressed.into_iter().find(|role| !roles.contains(role)) {
        Some(role) => Err(FrameworkError::SuppressedRole(role.to_owned())),
        None => Ok(()),
    }
}

/// Formats a number with six significant digits, as C++ does: `1e+17`, `1.5`, `nan`.
fn short_number(value: f64) -> String {
    if value.is_nan() {
        return "nan".to_owned();
    }
    if value.is_infinite() {
        return if value > 0.0 { "inf" } else { "-inf" }.to_owned();
    }
    let scientific = format!("{value:.5e}");
    let Some((digits, exponent)) = scientific.split_once('e') else {
        return scientific;
    };
    let digits = if digits.contains('.') {
        digits.trim_end_matches('0').trim_end_matches('.')
    } else {
        digits
    };
    let exponent: i32 = exponent.parse().unwrap_or_default();
    if (-4..6).contains(&exponent) {
        return format!("{value}");
    }
    let sign = if exponent < 0 { '-' } else { '+' };
    format!("{digits}e{sign}{:02}", exponent.abs())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn info() -> v1::FrameworkInfo {
        v1::FrameworkInfo {
            user: "u".into(),
            name: "n".into(),
            ..Default::default()
        }
    }

    fn multi(roles: &[&str]) -> v1::FrameworkInfo {
        v1::FrameworkInfo {
            roles: roles.iter().map(|role| (*role).to_owned()).collect(),
            capabilities: vec![v1::framework_info::Capability {
                r#type: Some(Capability::MultiRole as i32),
            }],
            ..info()
        }
    }

    fn refusal(info: v1::FrameworkInfo) -> String {
        validate(&info).unwrap_err().to_string()
    }

    #[test]
    fn checks_roles() {
        assert_eq!(validate(&info()), Ok(()));
        assert_eq!(validate(&multi(&["a", "b/c"])), Ok(()));
        assert_eq!(
            refusal(v1::FrameworkInfo {
                role: Some("a".into()),
                ..multi(&[])
            }),
            "'FrameworkInfo.role' must not be set when the framework is MULTI_ROLE capable"
        );
        assert_eq!(
            refusal(v1::FrameworkInfo {
                roles: vec!["a".into()],
                ..info()
            }),
            "'FrameworkInfo.roles' must not be set when the framework is not MULTI_ROLE capable"
        );
        assert_eq!(
            refusal(multi(&["b", "a", "b", "a", "c"])),
            "'FrameworkInfo.roles' contains duplicate items: { a, b }"
        );
        assert_eq!(
            refusal(multi(&["a", "/b"])),
            "'FrameworkInfo.roles' contains invalid role: Role '/b' cannot start with a slash"
        );
        assert_eq!(
            refusal(v1::FrameworkInfo {
                role: Some("/b".into()),
                ..info()
            }),
            "'FrameworkInfo.role' is not a valid role: Role '/b' cannot start with a slash"
        );
    }

    #[test]
    fn limits_roles_and_offer_filters() {
        let roles: Vec<_> = (0..=MAX_ROLES).map(|number| number.to_string()).collect();
        let mut info = multi(&roles.iter().map(String::as_str).collect::<Vec<_>>());
        assert_eq!(
            refusal(info.clone()),
            "'FrameworkInfo.roles' contains 1001 roles, and may contain 1000"
        );
        info.roles.pop();
        assert_eq!(validate(&info), Ok(()));
        let one = v1::offer_filters::ResourceQuantities {
            quantities: [("cpus".to_owned(), v1::value::Scalar { value: 1.0 })].into(),
        };
        let filters = v1::OfferFilters {
            min_allocatable_resources: Some(v1::offer_filters::MinAllocatableResources {
                quantities: vec![one; MAX_ROLES + 1],
            }),
        };
        info.offer_filters.insert("1".to_owned(), filters);
        assert_eq!(
            refusal(info),
            "'FrameworkInfo.offer_filters' contains 1001 amounts, and may contain 1000"
        );
    }

    #[test]
    fn checks_id() {
        let with_id = |text: &str| v1::FrameworkInfo {
            id: Some(v1::FrameworkId { value: text.into() }),
            ..info()
        };
        assert_eq!(validate(&with_id("")), Ok(()));
        assert_eq!(validate(&with_id("x-0001")), Ok(()));
        assert_eq!(refusal(with_id("a/b")), "'a/b' contains invalid characters");
    }

    #[test]
    fn checks_failover_timeout() {
        let with = |seconds| v1::FrameworkInfo {
            failover_timeout: Some(seconds),
            ..info()
        };
        assert_eq!(validate(&with(1_209_600.0)), Ok(()));
        for (seconds, text) in [
            (1e17, "1e+17"),
            (-1.5e18, "-1.5e+18"),
            (f64::NAN, "nan"),
            (f64::INFINITY, "inf"),
            (1.234_567_89e20, "1.23457e+20"),
        ] {
            assert_eq!(
                refusal(with(seconds)),
                format!("The framework failover_timeout ({text}) is invalid")
            );
        }
    }

    #[test]
    fn checks_subscriptions() {
        let open = Admission {
            allowed_roles: None,
            root_submissions: true,
            is_completed: false,
        };
        let root = v1::FrameworkInfo {
            user: "root".into(),
            id: Some(v1::FrameworkId { value: "f".into() }),
            ..multi(&["a", "*", "b"])
        };
        let refusal = |admission| {
            validate_subscription(&root, admission)
                .unwrap_err()
                .to_string()
        };
        assert_eq!(validate_subscription(&root, open), Ok(()));
        let allowed = BTreeSet::from([Role::any(), Role::parse("a").unwrap()]);
        assert_eq!(
            refusal(Admission {
                allowed_roles: Some(&allowed),
                ..open
            }),
            "Roles { b } are not present in the master's --roles"
        );
        assert_eq!(
            refusal(Admission {
                root_submissions: false,
                ..open
            }),
            "User 'root' is not allowed to run frameworks without --root_submissions set"
        );
        assert_eq!(
            refusal(Admission {
                is_completed: true,
                ..open
            }),
            "Framework has been removed"
        );
    }

    #[test]
    fn large_frameworks_are_refused() {
        let large = v1::FrameworkInfo {
            webui_url: Some("u".repeat(MAX_INFO_BYTES)),
            ..info()
        };
        assert!(matches!(validate(&large), Err(FrameworkError::TooLarge(_))));
    }

    #[test]
    fn checks_updates() {
        let old = v1::FrameworkInfo {
            principal: Some("p".into()),
            ..info()
        };
        let refusal = |new: &v1::FrameworkInfo| validate_update(&old, new).unwrap_err().to_string();
        assert_eq!(validate_update(&old, &old), Ok(()));
        assert_eq!(
            refusal(&info()),
            "Changing framework's principal is not allowed."
        );
        let user = v1::FrameworkInfo {
            user: "v".into(),
            ..old.clone()
        };
        assert_eq!(
            refusal(&user),
            "Updating 'FrameworkInfo.user' is unsupported; attempted to update from 'u' to 'v'"
        );
        let checkpoint = v1::FrameworkInfo {
            checkpoint: Some(true),
            ..old.clone()
        };
        assert_eq!(
            refusal(&checkpoint),
            "Updating 'FrameworkInfo.checkpoint' is unsupported; attempted to update from 'false' \
             to 'true'"
        );
        let mut new = v1::FrameworkInfo {
            name: "m".into(),
            user: "v".into(),
            ..checkpoint
        };
        assert_eq!(preserve_immutable(&old, &mut new), ["user", "checkpoint"]);
        assert_eq!(
            new,
            v1::FrameworkInfo {
                name: "m".into(),
                ..old
            }
        );
    }

    #[test]
    fn suppressed_roles_must_be_own_roles() {
        let roles = BTreeSet::from(["a", "b"]);
        assert_eq!(validate_suppressed_roles(&roles, ["b"]), Ok(()));
        assert_eq!(
            validate_suppressed_roles(&roles, ["d", "a", "c"])
                .unwrap_err()
                .to_string(),
            "Suppressed role 'd' is not contained in the list of roles"
        );
    }

    #[test]
    fn a_framework_with_the_label_changes_its_user() {
        let old = v1::FrameworkInfo {
            user: "root".into(),
            ..Default::default()
        };
        let label = v1::Label {
            key: CHANGES_USER_LABEL.into(),
            value: None,
        };
        let mut new = v1::FrameworkInfo {
            user: "nobody".into(),
            labels: Some(v1::Labels {
                labels: vec![label],
            }),
            ..Default::default()
        };
        assert!(preserve_immutable(&old, &mut new).is_empty());
        assert_eq!(new.user, "nobody");
        assert_eq!(validate_update(&old, &new), Ok(()));
    }
}
