//! The text of `/metrics`: described metrics, by the conventions of Prometheus.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::sync::Arc;

use super::description::{Description, Kind, Labels};
use super::prometheus::escape;
use super::timer::BUCKETS_SECS;
use super::{Metric, Timer};

/// The family of metrics that nobody has described. It has no help text, so `promtool` reports it.
const UNDESCRIBED: &str = "undescribed";

/// The series of one name, as lines of text.
struct Family<'a> {
    description: &'a Description,
    kind: Kind,
    lines: String,
}

/// Formats all metrics that have a value. `prefix` starts each name.
pub(super) fn text(
    prefix: &str,
    descriptions: &[Description],
    metrics: &BTreeMap<Arc<str>, Metric>,
) -> String {
    let (patterns, plain): (Vec<&Description>, Vec<&Description>) =
        descriptions.iter().partition(|it| it.key.contains('{'));
    let plain: BTreeMap<_, _> = plain.into_iter().map(|it| (it.key, it)).collect();
    let mut families: BTreeMap<&str, Family<'_>> = BTreeMap::new();
    let mut undescribed = String::new();
    for (key, metric) in metrics {
        let mut candidates = plain.get(&**key).into_iter().chain(&patterns);
        let found = candidates.find_map(|it| Some((*it, it.labels(key)?)));
        let fits = |(description, _): &(&Description, Labels<'_>)| {
            let is_timer = matches!(metric, Metric::Timer(_));
            (description.kind).is_none_or(|kind| is_timer == (kind == Kind::Histogram))
        };
        let Some((description, labels)) = found.filter(fits) else {
            let (name, labels) = (
                format!("{prefix}{UNDESCRIBED}"),
                vec![("key", Cow::Borrowed(&**key))],
            );
            write_line(
                &mut undescribed,
                &name,
                &labels,
                metric.value().unwrap_or(f64::NAN),
            );
            continue;
        };
        let Some(kind) = description.kind else {
            continue;
        };
        let family = families.entry(description.name).or_insert_with(|| Family {
            description: (descriptions.iter())
                .find(|it| it.name == description.name)
                .unwrap_or(description),
            kind,
            lines: String::new(),
        });
        let name = format!("{prefix}{}", description.name);
        if let Metric::Timer(timer) = metric {
            write_histogram(&mut family.lines, &name, &labels, timer);
        } else if let Some(value) = metric.value() {
            let value = description.convert(value, &labels);
            write_line(&mut family.lines, &name, &labels, value);
        }
    }
    let mut out = String::new();
    for (name, family) in families.iter().filter(|(_, it)| !it.lines.is_empty()) {
        let help = family
            .description
            .help
            .replace('\\', "\\\\")
            .replace('\n', "\\n");
        let kind = match family.kind {
            Kind::Counter => "counter",
            Kind::Gauge => "gauge",
            Kind::Histogram => "histogram",
        };
        // Writing to a string does not fail.
        let _ = writeln!(out, "# HELP {prefix}{name} {help}");
        let _ = writeln!(out, "# TYPE {prefix}{name} {kind}");
        out.push_str(&family.lines);
    }
    out + &undescribed
}

fn write_histogram(out: &mut String, name: &str, labels: &Labels<'_>, timer: &Timer) {
    let histogram = timer.histogram();
    let buckets = BUCKETS_SECS.iter().map(f64::to_string).zip(histogram.up_to);
    for (bound, count) in buckets.chain([("+Inf".to_owned(), histogram.count)]) {
        let mut labels = labels.clone();
        labels.push(("le", bound.into()));
        write_line(out, &format!("{name}_bucket"), &labels, count as f64);
    }
    write_line(out, &format!("{name}_sum"), labels, histogram.sum_secs);
    write_line(
        out,
        &format!("{name}_count"),
        labels,
        histogram.count as f64,
    );
}

fn write_line(out: &mut String, name: &str, labels: &Labels<'_>, value: f64) {
    out.push_str(name);
    for (index, (label, text)) in labels.iter().enumerate() {
        let separator = if index == 0 { '{' } else { ',' };
        let _ = write!(out, "{separator}{label}=\"{}\"", escape(text));
    }
    let end = if labels.is_empty() { "" } else { "}" };
    let _ = writeln!(out, "{end} {value}");
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use crate::machine::metrics::{Description, Metrics};

    #[test]
    fn families_have_help_type_labels_and_base_units() {
        let metrics = Metrics::new();
        metrics.set_prefix("shop_");
        metrics.describe(&[
            Description::counter("sold/{item:*}", "sold_total", "Items sold.").scaled_for(
                "item",
                &["dozen"],
                12.0,
            ),
            Description::counter("given", "sold_total", "").labelled("item", "\"gift\"\n"),
            Description::omitted("sold/all"),
            Description::gauge("open_ms", "open_seconds", "Time since opening.").scaled(1e-3),
            Description::gauge("missing", "missing", "Has no value."),
        ]);
        metrics.counter("given").increment();
        metrics.gauge("open_ms").set(1500.0);
        metrics.pull_gauge("missing", || f64::NAN);
        metrics.pull_many(|| {
            let keys = ["sold/a-b", "sold/a/b", "sold/all", "sold/dozen", "other"];
            keys.map(|key| (key.to_owned(), 2.0)).into()
        });
        let expected = r#"# HELP shop_open_seconds Time since opening.
# TYPE shop_open_seconds gauge
shop_open_seconds 1.5
# HELP shop_sold_total Items sold.
# TYPE shop_sold_total counter
shop_sold_total{item="\"gift\"\n"} 1
shop_sold_total{item="a-b"} 2
shop_sold_total{item="a/b"} 2
shop_sold_total{item="dozen"} 24
shop_undescribed{key="other"} 2
"#;
        assert_eq!(metrics.exposition(), expected);
    }

    #[test]
    fn timers_are_histograms_in_seconds() {
        let metrics = Metrics::new();
        metrics.describe(&[Description::histogram("run_ms", "run_seconds", "Runs.")]);
        let timer = metrics.timer("run");
        assert!(metrics.exposition().ends_with("run_seconds_count 0\n"));
        for millis in [250, 750, 3_600_000] {
            timer.record(Duration::from_millis(millis));
        }
        let text = metrics.exposition();
        for line in [
            "# TYPE run_seconds histogram",
            "run_seconds_bucket{le=\"0.1\"} 0",
            "run_seconds_bucket{le=\"0.25\"} 1",
            "run_seconds_bucket{le=\"1\"} 2",
            "run_seconds_bucket{le=\"300\"} 2",
            "run_seconds_bucket{le=\"+Inf\"} 3",
            "run_seconds_sum 3601",
            "run_seconds_count 3",
        ] {
            assert!(text.lines().any(|it| it == line), "{line} in {text}");
        }
    }
}
