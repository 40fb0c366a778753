//! Declaration of flags.

use super::Secret;

/// The kind of a flag's value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// `true`, `false`, `1` or `0`. Also set by `--name` and `--no-name`.
    Bool,
    /// Any text.
    Text,
    /// A number and a unit, such as `5mins`.
    Duration,
    /// A whole number and a unit, such as `64MB`.
    Bytes,
    /// A whole number.
    Integer,
    /// A number.
    Number,
    /// A path. Unlike for other kinds, a `file://` value is not read.
    Path,
    /// JSON, or the path of a file that contains it.
    Json,
}

/// The way in which a program treats a flag. All but the first are for flags of another program, whose
/// configuration this one reads. Their help says why they have no effect.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Support {
    /// The flag takes effect.
    Implemented,
    /// The flag has no purpose here. [`Flags::needless`](super::Flags::needless) lists those given.
    Needless,
    /// The flag is for a feature that the program lacks. A value other than the default causes a warning.
    MissingFeature,
    /// The flag is for a protection that the program lacks. A value other than the default is refused.
    MissingProtection,
}

/// Checks the text of a flag. The error is the cause, in words for the user.
type Check = fn(&str) -> Result<(), String>;

/// Declaration of a flag.
#[derive(Debug, Clone, Copy)]
pub struct Flag {
    pub(super) name: &'static str,
    pub(super) aliases: &'static [&'static str],
    pub(super) deprecated: &'static [&'static str],
    pub(super) kind: Kind,
    pub(super) default: Option<&'static str>,
    pub(super) required: bool,
    /// Whether a configuration folder can have a folder for this flag.
    pub(super) folder: bool,
    /// Whether the flag can be given several times.
    pub(super) is_repeatable: bool,
    pub(super) help: &'static str,
    pub(super) secret: Secret,
    pub(super) support: Support,
    pub(super) check: Option<Check>,
}

impl Flag {
    /// Declares an optional flag. `help` can have several lines.
    pub const fn new(name: &'static str, kind: Kind, help: &'static str) -> Self {
        Self {
            name,
            aliases: &[],
            deprecated: &[],
            kind,
            default: None,
            required: false,
            folder: false,
            is_repeatable: false,
            help,
            secret: Secret::No,
            support: Support::Implemented,
            check: None,
        }
    }

    /// Declares a [`Kind::Bool`] flag.
    pub const fn bool(name: &'static str, help: &'static str) -> Self {
        Self::new(name, Kind::Bool, help)
    }

    /// Declares a [`Kind::Text`] flag.
    pub const fn text(name: &'static str, help: &'static str) -> Self {
        Self::new(name, Kind::Text, help)
    }

    /// Declares a [`Kind::Duration`] flag.
    pub const fn duration(name: &'static str, help: &'static str) -> Self {
        Self::new(name, Kind::Duration, help)
    }

    /// Declares a [`Kind::Bytes`] flag.
    pub const fn bytes(name: &'static str, help: &'static str) -> Self {
        Self::new(name, Kind::Bytes, help)
    }

    /// Declares a [`Kind::Integer`] flag.
    pub const fn integer(name: &'static str, help: &'static str) -> Self {
        Self::new(name, Kind::Integer, help)
    }

    /// Declares a [`Kind::Number`] flag.
    pub const fn number(name: &'static str, help: &'static str) -> Self {
        Self::new(name, Kind::Number, help)
    }

    /// Declares a [`Kind::Path`] flag.
    pub const fn path(name: &'static str, help: &'static str) -> Self {
        Self::new(name, Kind::Path, help)
    }

    /// Declares a [`Kind::Json`] flag.
    pub const fn json(name: &'static str, help: &'static str) -> Self {
        Self::new(name, Kind::Json, help)
    }

    /// Sets the default value, written as on the command line.
    pub const fn default(mut self, value: &'static str) -> Self {
        self.default = Some(value);
        self
    }

    /// Makes loading fail if the flag is missing.
    pub const fn required(mut self) -> Self {
        self.required = true;
        self
    }

    /// Lets a configuration folder set this flag by a folder, whose files are joined as `name:content;…`.
    /// A file can have a line for each name.
    pub const fn folder(mut self) -> Self {
        self.folder = true;
        self
    }

    /// Lets the flag be given several times. [`Flags::get_all`](super::Flags::get_all) returns its values.
    pub const fn repeatable(mut self) -> Self {
        self.is_repeatable = true;
        self
    }

    /// Adds other names.
    pub const fn aliases(mut self, names: &'static [&'static str]) -> Self {
        self.aliases = names;
        self
    }

    /// Adds old names, whose use causes a warning.
    pub const fn deprecated(mut self, names: &'static [&'static str]) -> Self {
        self.deprecated = names;
        self
    }

    /// Hides a part of the value in `/flags`, logs and errors.
    pub const fn secret(mut self, secret: Secret) -> Self {
        self.secret = secret;
        self
    }

    /// Sets the way in which the program treats the flag.
    pub const fn with_support(mut self, support: Support) -> Self {
        self.support = support;
        self
    }

    /// Checks the text while the flags are loaded, so that a mistake is named with its file, and
    /// together with those in other flags.
    pub const fn checked(mut self, check: Check) -> Self {
        self.check = Some(check);
        self
    }

    /// Declares that any text is valid. So a `#` in the flag's file is part of the value.
    pub const fn free_text(self) -> Self {
        self.checked(|_| Ok(()))
    }

    /// The way in which the program treats the flag.
    pub const fn support(&self) -> Support {
        self.support
    }

    /// The kind of the flag's value.
    pub const fn kind(&self) -> Kind {
        self.kind
    }

    /// The flag's name.
    pub const fn name(&self) -> &'static str {
        self.name
    }

    /// Returns all names of the flag.
    pub(super) fn names(&self) -> impl Iterator<Item = &'static str> {
        [self.name]
            .into_iter()
            .chain(self.aliases.iter().chain(self.deprecated).copied())
    }
}
