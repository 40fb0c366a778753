//! Attributes as the texts that Marathon's constraints compare.

use messages::v1;
use model::attributes::v0_value;
use model::resources::V0Value;

/// Returns a number with at most three decimals, and a list in order and without spaces.
pub(super) fn attribute_text(attribute: &v1::Attribute) -> String {
    match (v0_value(attribute), attribute.r#type()) {
        (V0Value::Number(number), _) => number_text(number),
        (V0Value::Text(text), v1::value::Type::Ranges) => text.replace(' ', ""),
        (_, v1::value::Type::Set) => {
            let mut items = attribute.set.clone().unwrap_or_default().item;
            items.sort();
            format!("{{{}}}", items.join(","))
        }
        (V0Value::Text(text), _) => text,
    }
}

/// Returns whether a value meets the constraint `IS wanted`, for which `5.10` is the number 5.1.
pub(super) fn is_equal(value: &str, wanted: &str) -> bool {
    let is_digits = |part: &str| !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_digit());
    let number = wanted.parse().ok();
    let number = number.filter(|_| wanted.split('.').all(is_digits));
    value == wanted || number.is_some_and(|number| value == number_text(number))
}

fn number_text(number: f64) -> String {
    let text = format!("{number:.3}");
    text.trim_end_matches('0').trim_end_matches('.').to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state::Agent;

    #[test]
    fn values_are_written_and_compared_as_in_marathon() {
        let given = "kernel:5.10;size:100;ratio:1.23456;ids:[4-5,1-2];rack:a;rack:b";
        let attributes = model::attributes::parse(given).unwrap();
        let agent = Agent::new("a".into(), "host", &attributes, None);
        let fields = ["kernel", "size", "ratio", "ids", "rack"];
        let values = fields.map(|field| agent.field(field).unwrap());
        assert_eq!(values, ["5.1", "100", "1.235", "[1-2,4-5]", "a"]);
        assert!(is_equal("5.1", "5.10") && is_equal("100", "100.0"));
        assert!(!is_equal("100", "1e2") && !is_equal("5.1", "5.11"));
    }
}
