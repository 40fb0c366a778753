//! Rules that allow access to devices.

/// The two kinds of devices.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Block,
    Character,
}

/// Kinds of access to a device.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Access {
    pub(super) read: bool,
    pub(super) write: bool,
    pub(super) create: bool,
}

impl Access {
    pub(super) const CREATE: Self = Self {
        read: false,
        write: false,
        create: true,
    };
    pub(super) const ALL: Self = Self {
        read: true,
        write: true,
        create: true,
    };
}

/// Allows access to devices with these numbers. `None` stands for all.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Rule {
    pub(super) kind: Kind,
    pub(super) major: Option<u32>,
    pub(super) minor: Option<u32>,
    pub(super) access: Access,
}

impl Rule {
    pub(super) const fn new(
        kind: Kind,
        major: Option<u32>,
        minor: Option<u32>,
        access: Access,
    ) -> Self {
        Self {
            kind,
            major,
            minor,
            access,
        }
    }
}
