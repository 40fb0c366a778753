//! Typed identifiers.
//!
//! An id is a reference-counted string, so cloning it does not allocate.

use messages::v1;

/// Maximum length of an id, in bytes. Ids are used as file names.
pub const MAX_ID_LENGTH: usize = 255;

/// Reason for rejecting an id. Messages match Apache Mesos.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum IdError {
    /// The id is empty.
    #[error("ID must not be empty")]
    Empty,
    /// The id is longer than [`MAX_ID_LENGTH`].
    #[error("ID must not be greater than {MAX_ID_LENGTH} characters")]
    TooLong,
    /// The id is `.` or `..`, which are directories.
    #[error("'{0}' is disallowed")]
    Disallowed(String),
    /// The id contains a control character, `/` or `\`.
    #[error("'{0}' contains invalid characters")]
    InvalidCharacters(String),
}

/// Checks that `text` is a valid id, which can be used as a file name.
pub fn check(text: &str) -> Result<(), IdError> {
    if text.is_empty() {
        return Err(IdError::Empty);
    }
    if text.len() > MAX_ID_LENGTH {
        return Err(IdError::TooLong);
    }
    if text == "." || text == ".." {
        return Err(IdError::Disallowed(text.to_owned()));
    }
    if text
        .bytes()
        .any(|byte| byte.is_ascii_control() || matches!(byte, b'/' | b'\\'))
    {
        return Err(IdError::InvalidCharacters(text.to_owned()));
    }
    Ok(())
}

/// Declares a type of id. The calling crate must depend on serde.
#[macro_export]
macro_rules! id {
    ($(#[$doc:meta])* $name:ident) => {
        $(#[$doc])*
        #[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub struct $name(std::sync::Arc<str>);

        impl $name {
            /// Creates an id without validating it; see [`check`].
            pub fn new(text: impl Into<std::sync::Arc<str>>) -> Self {
                Self(text.into())
            }

            /// Returns the id as a string.
            pub fn as_str(&self) -> &str {
                &self.0
            }
        }

        impl std::fmt::Display for $name {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str(&self.0)
            }
        }

        impl std::fmt::Debug for $name {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                write!(f, concat!(stringify!($name), "({})"), &self.0)
            }
        }

        impl From<&str> for $name {
            fn from(text: &str) -> Self {
                Self(text.into())
            }
        }

        impl From<String> for $name {
            fn from(text: String) -> Self {
                Self(text.into())
            }
        }

        impl std::borrow::Borrow<str> for $name {
            fn borrow(&self) -> &str {
                &self.0
            }
        }

        impl AsRef<str> for $name {
            fn as_ref(&self) -> &str {
                &self.0
            }
        }

        impl serde::Serialize for $name {
            fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                serializer.serialize_str(&self.0)
            }
        }

        impl<'de> serde::Deserialize<'de> for $name {
            fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                <String as serde::Deserialize>::deserialize(deserializer).map(Self::from)
            }
        }
    };
}

macro_rules! proto_id {
    ($name:ident, $proto:ident) => {
        impl $name {
            /// Converts the id to its protobuf message.
            pub fn to_proto(&self) -> v1::$proto {
                v1::$proto {
                    value: self.as_str().to_owned(),
                }
            }
        }

        impl From<&v1::$proto> for $name {
            fn from(proto: &v1::$proto) -> Self {
                Self::from(proto.value.as_str())
            }
        }

        impl From<v1::$proto> for $name {
            fn from(proto: v1::$proto) -> Self {
                Self::from(proto.value)
            }
        }
    };
}

id! {
    /// A framework's id: `<master id>-NNNN`.
    FrameworkId
}
id! {
    /// An agent's id: `<master id>-S<n>`.
    AgentId
}
id! {
    /// A task's id, chosen by its framework.
    TaskId
}
id! {
    /// An executor's id, chosen by its framework.
    ExecutorId
}
id! {
    /// An offer's id: `<master id>-O<n>`.
    OfferId
}
id! {
    /// An operation's id, chosen by a framework that wants status updates for it.
    OperationId
}
id! {
    /// A container's id. Nested containers include the ids of their parents:
    /// `<root>.<child>.<grandchild>`.
    ContainerId
}
proto_id!(FrameworkId, FrameworkId);
proto_id!(AgentId, AgentId);
proto_id!(TaskId, TaskId);
proto_id!(OperationId, OperationId);
proto_id!(ExecutorId, ExecutorId);
proto_id!(OfferId, OfferId);

impl ContainerId {
    /// Returns the ID of the container in which this one is nested.
    pub fn parent(&self) -> Option<Self> {
        let (parent, _) = self.0.rsplit_once('.')?;
        Some(Self::from(parent))
    }

    /// Returns the outermost container, which can be this one.
    pub fn root(&self) -> Self {
        let root = self.0.split('.').next().unwrap_or_default();
        Self::from(root)
    }

    /// Returns the last part of the ID, which is unique within the parent.
    pub fn leaf(&self) -> &str {
        self.0.rsplit('.').next().unwrap_or_default()
    }

    /// Converts the id to its protobuf message, in which each level contains its parent.
    pub fn to_proto(&self) -> v1::ContainerId {
        let mut parent = None;
        let mut levels = self.0.split('.');
        let mut value = levels.next().unwrap_or_default();
        for level in levels {
            parent = Some(Box::new(v1::ContainerId {
                value: value.to_owned(),
                parent,
            }));
            value = level;
        }
        v1::ContainerId {
            value: value.to_owned(),
            parent,
        }
    }
}

impl From<&v1::ContainerId> for ContainerId {
    fn from(proto: &v1::ContainerId) -> Self {
        let mut levels = vec![proto.value.as_str()];
        let mut parent = proto.parent.as_deref();
        while let Some(level) = parent {
            levels.push(&level.value);
            parent = level.parent.as_deref();
        }
        levels.reverse();
        Self::from(levels.join("."))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_are_valid_file_names() {
        assert_eq!(check(""), Err(IdError::Empty));
        assert_eq!(check(&"x".repeat(256)), Err(IdError::TooLong));
        assert_eq!(check(&"x".repeat(255)), Ok(()));
        for bad in [".", ".."] {
            assert_eq!(check(bad), Err(IdError::Disallowed(bad.into())));
        }
        for bad in ["a/b", "a\\b", "a\nb", "a\u{7f}", "\0"] {
            assert_eq!(check(bad), Err(IdError::InvalidCharacters(bad.into())));
        }
        for good in ["a", "a b", "...", "grüße", "a.b"] {
            assert_eq!(check(good), Ok(()));
        }
    }

    #[test]
    fn error_messages_match_apache_mesos() {
        let text = |id: &str| check(id).unwrap_err().to_string();
        assert_eq!(text(""), "ID must not be empty");
        assert_eq!(
            text(&"x".repeat(256)),
            "ID must not be greater than 255 characters"
        );
        assert_eq!(text(".."), "'..' is disallowed");
        assert_eq!(text("a/b"), "'a/b' contains invalid characters");
    }

    #[test]
    fn nested_container_id_includes_its_parents() {
        let id = ContainerId::from("root.child.leaf");
        let proto = id.to_proto();
        assert_eq!(proto.value, "leaf");
        let parent = proto.parent.as_deref().unwrap();
        assert_eq!(parent.value, "child");
        assert_eq!(parent.parent.as_deref().unwrap().value, "root");
        assert_eq!(ContainerId::from(&proto), id);
    }

    #[test]
    fn id_serializes_as_a_string() {
        let id = AgentId::from("m-S1");
        let text = serde_json::to_string(&id).unwrap();
        assert_eq!(text, "\"m-S1\"");
        assert_eq!(serde_json::from_str::<AgentId>(&text).unwrap(), id);
        assert_eq!(format!("{id} {id:?}"), "m-S1 AgentId(m-S1)");
    }
}
