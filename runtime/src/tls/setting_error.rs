//! Errors in the `LIBPROCESS_SSL_*` variables.

use thiserror::Error;

/// The reason why a variable can't be honoured.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum SettingError {
    /// There is no such variable.
    #[error("'{0}' is not a setting; docs/apache/encryption.md lists them")]
    Unknown(String),
    /// There is a key, but nothing says whether to use it.
    #[error(
        "LIBPROCESS_SSL_KEY_FILE has no effect: set LIBPROCESS_SSL_ENABLED to true, or to false if connections are not to be encrypted"
    )]
    NotEnabled,
    /// A value has the wrong form.
    #[error("'{value}' of LIBPROCESS_SSL_{name} is invalid: expected {expected}")]
    Invalid {
        /// The variable's name.
        name: &'static str,
        /// Its value.
        value: String,
        /// A description of valid values.
        expected: &'static str,
    },
    /// An old protocol is asked for.
    #[error(
        "LIBPROCESS_SSL_{0} can't be true: the protocol is insecure. Remove it, and let clients use TLS 1.2 or 1.3"
    )]
    Insecure(&'static str),
    /// A cipher or curve is not available.
    #[error(
        "'{value}' of LIBPROCESS_SSL_{name} is not available. Remove the variable, or use some of {available}"
    )]
    Unavailable {
        /// The variable's name.
        name: &'static str,
        /// The part of its value.
        value: String,
        /// All possible values.
        available: String,
    },
    /// All protocols are disabled.
    #[error(
        "LIBPROCESS_SSL_ENABLE_TLS_V1_2 and LIBPROCESS_SSL_ENABLE_TLS_V1_3 are both false: no protocol is left"
    )]
    NoProtocol,
    /// Only one of two files is given.
    #[error("LIBPROCESS_SSL_{given} needs LIBPROCESS_SSL_{missing}")]
    Incomplete {
        /// The variable that is set.
        given: &'static str,
        /// The variable that is missing.
        missing: &'static str,
    },
}
