//! `--machine_name`: the name under which people see this agent.

use extensions::machine_names;
use messages::v1;

/// The value that stands for the machine's host name.
const AUTO: &str = "auto";

/// Checks the flag's value.
pub(crate) fn check(given: &str) -> Result<(), String> {
    machine_names::parse(given).map(drop).map_err(str::to_owned)
}

/// Returns the attribute for the flag's value. There is none if the machine's host name is of no use.
pub(crate) fn attribute(given: String) -> Option<v1::Attribute> {
    let value = if given == AUTO {
        machine_names::of_host(&std::fs::read_to_string("/proc/sys/kernel/hostname").ok()?)?
    } else {
        given
    };
    Some(v1::Attribute {
        name: machine_names::ATTRIBUTE.to_owned(),
        r#type: v1::value::Type::Text.into(),
        text: Some(v1::value::Text { value }),
        ..v1::Attribute::default()
    })
}
