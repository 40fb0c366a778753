//! The name under which people see an agent's machine.
//!
//! Frameworks and tasks connect to an agent's host name, so in a cluster from `mesos init` that is an IP address. The
//! name for people need not resolve, and travels as an attribute.

use messages::v1::Attribute;

/// The attribute that an agent adds for `--machine_name`.
pub const ATTRIBUTE: &str = "@name";

/// Maximum length of a name, as for a host name in Linux.
const MAX_NAME_BYTES: usize = 64;

/// Returns the name among an agent's attributes.
pub fn name(attributes: &[Attribute]) -> Option<&str> {
    let attribute = attributes.iter().find(|it| it.name == ATTRIBUTE)?;
    Some(&attribute.text.as_ref()?.value)
}

/// Returns an agent's host for a list or a message, such as `db1 (10.0.0.4)`.
pub fn label(name: Option<&str>, hostname: &str) -> String {
    match name {
        Some(name) if name != hostname => format!("{name} ({hostname})"),
        _ => hostname.to_owned(),
    }
}

/// Parses a name.
///
/// # Errors
///
/// If it is no host name, or could be taken for an address.
pub fn parse(text: &str) -> Result<String, &'static str> {
    let is_allowed = |it: char| it.is_ascii_alphanumeric() || "-._".contains(it);
    let is_valid = text.len() <= MAX_NAME_BYTES
        && text.chars().all(is_allowed)
        && text.starts_with(|it: char| it.is_ascii_alphanumeric())
        && text.contains(|it: char| it.is_ascii_alphabetic());
    is_valid.then(|| text.to_owned()).ok_or(
        "expected a name such as db1: at most 64 letters, digits, '-', '.' and '_', with at least one letter",
    )
}

/// Returns the name of a machine with this host name, or `None` if that doesn't tell machines apart.
pub fn of_host(hostname: &str) -> Option<String> {
    let hostname = hostname.trim();
    let is_default = hostname.split('.').next() == Some("localhost");
    parse(hostname).ok().filter(|_| !is_default)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_is_a_host_name_and_never_an_address() {
        assert_eq!(of_host("db1.example.com\n").unwrap(), "db1.example.com");
        let long = "a".repeat(65);
        for text in ["", "10.0.0.4", "-a", "a b", "a;b:c", "(none)", &long] {
            assert!(parse(text).is_err(), "{text}");
        }
        assert_eq!(of_host("localhost.localdomain"), None);
    }
}
