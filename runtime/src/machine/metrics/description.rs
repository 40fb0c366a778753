//! Descriptions, which give metrics a name, labels, a unit and a help text for Prometheus.

use std::borrow::Cow;

use runtime_core::percent;

/// The labels of one series, by name.
pub(super) type Labels<'a> = Vec<(&'static str, Cow<'a, str>)>;

/// The form in which `/metrics` serves the metrics that match a key.
///
/// A key is a name of [`Metrics::snapshot`](super::Metrics::snapshot). Each placeholder in it
/// becomes a label:
///
/// | placeholder | matches |
/// | --- | --- |
/// | `{label}` | text without `/` |
/// | `{label:a\|b}` | `a` or `b` |
/// | `{label:*}` | any text, as much as possible |
/// | `{label:%}` | percent-encoded text without `/`. The label has it decoded |
///
/// Descriptions with the same name form one family, which has the first one's help text.
///
/// ```
/// use runtime::metrics::{Description, Metrics};
///
/// let metrics = Metrics::new();
/// metrics.describe(&[Description::counter(
///     "shop/orders/{product}",
///     "shop_orders_total",
///     "Orders that were placed.",
/// )]);
/// metrics.counter("shop/orders/tea").increment();
/// assert!(metrics.exposition().contains("shop_orders_total{product=\"tea\"} 1\n"));
/// ```
#[derive(Debug, Clone, Copy)]
pub struct Description {
    pub(super) key: &'static str,
    pub(super) name: &'static str,
    pub(super) help: &'static str,
    /// `None` if the metric is left out.
    pub(super) kind: Option<Kind>,
    label: Option<(&'static str, &'static str)>,
    factor: f64,
    /// The label and its values to which the factor is restricted.
    factor_for: Option<(&'static str, &'static [&'static str])>,
}

/// The type of a metric in Prometheus.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Counter,
    Gauge,
    Histogram,
}

impl Description {
    /// Describes a number that only grows. Its name ends in `_total`.
    pub const fn counter(key: &'static str, name: &'static str, help: &'static str) -> Self {
        Self::new(key, name, help, Some(Kind::Counter))
    }

    /// Describes a number that goes up and down. Its name ends in its unit, if it has one.
    pub const fn gauge(key: &'static str, name: &'static str, help: &'static str) -> Self {
        Self::new(key, name, help, Some(Kind::Gauge))
    }

    /// Describes a [`Timer`](super::Timer). Its key ends in `_ms` and its name in `_seconds`.
    pub const fn histogram(key: &'static str, name: &'static str, help: &'static str) -> Self {
        Self::new(key, name, help, Some(Kind::Histogram))
    }

    /// Leaves out a metric that is constant, or that a query can compute from others.
    pub const fn omitted(key: &'static str) -> Self {
        Self::new(key, "", "", None)
    }

    const fn new(
        key: &'static str,
        name: &'static str,
        help: &'static str,
        kind: Option<Kind>,
    ) -> Self {
        Self {
            key,
            name,
            help,
            kind,
            label: None,
            factor: 1.0,
            factor_for: None,
        }
    }

    /// Sets a label with a fixed value, besides those of the key.
    #[must_use]
    pub const fn labelled(mut self, name: &'static str, value: &'static str) -> Self {
        self.label = Some((name, value));
        self
    }

    /// Multiplies the values of a counter or gauge, to convert them to seconds or bytes.
    #[must_use]
    pub const fn scaled(mut self, factor: f64) -> Self {
        self.factor = factor;
        self
    }

    /// Multiplies the values of those series whose `label` is one of `values`.
    #[must_use]
    pub const fn scaled_for(
        mut self,
        label: &'static str,
        values: &'static [&'static str],
        factor: f64,
    ) -> Self {
        self.factor_for = Some((label, values));
        self.scaled(factor)
    }

    /// Returns the sorted labels of a metric, or `None` if this doesn't describe it.
    pub(super) fn labels<'a>(&self, metric: &'a str) -> Option<Labels<'a>> {
        let mut labels = match_key(self.key, metric)?;
        labels.extend(self.label.map(|(name, value)| (name, value.into())));
        labels.sort();
        Some(labels)
    }

    /// Converts a value to the unit of the name.
    pub(super) fn convert(&self, value: f64, labels: &Labels<'_>) -> f64 {
        let applies = self.factor_for.is_none_or(|(label, values)| {
            let mut labels = labels.iter();
            labels.any(|(name, value)| *name == label && values.contains(&&**value))
        });
        if applies { value * self.factor } else { value }
    }
}

/// Returns the values of a key's placeholders, or `None` if `text` doesn't match it.
fn match_key<'a>(key: &'static str, text: &'a str) -> Option<Labels<'a>> {
    let same = key.bytes().zip(text.bytes());
    let same = same.take_while(|(a, b)| a == b && *a != b'{').count();
    let (key, text) = (key.get(same..)?, text.get(same..)?);
    let Some(key) = key.strip_prefix('{') else {
        return (key.is_empty() && text.is_empty()).then(Vec::new);
    };
    let (placeholder, key) = key.split_once('}')?;
    let (label, form) = placeholder.split_once(':').unwrap_or((placeholder, ""));
    let ending_at = |end: usize| {
        let (value, rest) = text.split_at_checked(end)?;
        let mut labels = match_key(key, rest)?;
        let value = match form {
            "%" => percent::decode(value).ok()?,
            _ => value.into(),
        };
        labels.push((label, value));
        Some(labels)
    };
    let longest = match form {
        "*" => text.len(),
        "" | "%" => text.find('/').unwrap_or(text.len()),
        choices => {
            let present = choices.split('|').filter(|it| text.starts_with(it));
            return present.map(str::len).find_map(ending_at);
        }
    };
    // Most placeholders are a whole segment, whose end needs no search.
    match form != "*" && (key.is_empty() || key.starts_with('/')) {
        true => ending_at(longest),
        false => (0..=longest).rev().find_map(ending_at),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn labels(key: &'static str, metric: &str) -> Option<String> {
        let labels = Description::omitted(key).labels(metric)?;
        let pairs = labels.iter().map(|(name, value)| format!("{name}={value}"));
        Some(pairs.collect::<Vec<_>>().join(" "))
    }

    #[test]
    fn placeholders_become_labels() {
        for (key, metric, expected) in [
            ("a/b", "a/b", Some("")),
            ("a/b", "a/bc", None),
            ("a/bc", "a/b", None),
            ("a/{x}", "a/{x}", Some("x={x}")),
            ("a/{x}", "a/b/c", None),
            ("a/{x}/c", "a//c", Some("x=")),
            ("a/{x}_total", "a/ü_total_total", Some("x=ü_total")),
            ("a/{x:b|b_c}_d", "a/b_c_d", Some("x=b_c")),
            ("a/{x:b|c}", "a/d", None),
            ("a/{x:%}/b", "a/c%2F%C3%BC/b", Some("x=c/ü")),
            (
                "a/{x:*}/b/{y:*}/c",
                "a/1/b/2/b/3/4/c",
                Some("x=1/b/2 y=3/4"),
            ),
        ] {
            assert_eq!(labels(key, metric).as_deref(), expected, "{key} {metric}");
        }
    }
}
