//! The levels at which fair shares are compared: roles, then the people in a role, then their frameworks.

use extensions::hosted::seal_in;
use model::{FrameworkId, Role};

/// Frameworks that have one fair share together, however many they are.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Branch {
    /// Those in a role and below it.
    Role(Role),
    /// Those in exactly this role. They compete with the roles below it.
    Own(Role),
    /// The confined frameworks of one login in one role. Their IDs have this seal.
    Person(String),
    /// A single one.
    Framework(FrameworkId),
}

impl Branch {
    /// Returns the branches that contain a framework in a role, the widest first.
    pub(crate) fn path(role: &Role, framework: &FrameworkId) -> Vec<Self> {
        let mut path: Vec<_> = role.ancestors().map(Self::Role).collect();
        path.reverse();
        path.extend([Self::Role(role.clone()), Self::Own(role.clone())]);
        path.extend(seal_in(framework.as_str()).map(|it| Self::Person(it.to_owned())));
        path.push(Self::Framework(framework.clone()));
        path
    }

    /// Returns whether both are roles with the same parent.
    pub(crate) fn is_sibling_role_of(&self, other: &Self) -> bool {
        matches!((self, other), (Self::Role(one), Self::Role(other)) if one.ancestors().next() == other.ancestors().next())
    }
}
