//! Waterfalls in the formats of other tools.

use indexmap::IndexMap;
use serde_json::{Value, json};

use super::waterfall::{Phase, Row, Span, Waterfall};

/// OpenTelemetry's `SPAN_KIND_INTERNAL`.
const INTERNAL: u8 = 1;
/// The id of the span that covers the whole trace.
const ROOT_SPAN: usize = 1;

fn spans(waterfall: &Waterfall) -> impl Iterator<Item = (&Row, &Span)> {
    let rows = waterfall.rows.iter();
    rows.flat_map(|row| row.spans.iter().map(move |span| (row, span)))
}

/// Writes the JSON of the Trace Event Format, which Perfetto opens.
///
/// Each node is a process. Slices of one thread must not overlap, so an actor gets as many threads as it needs.
pub(crate) fn perfetto(waterfall: &Waterfall) -> Value {
    let mut spans: Vec<_> = spans(waterfall).collect();
    spans.sort_by_key(|(_, span)| span.start_us);
    let mut events = Vec::new();
    // The threads of each process by owner, with their ids and the end of their last slice.
    let mut processes = IndexMap::<_, IndexMap<&str, Vec<(usize, i64)>>>::new();
    let mut last_tid = waterfall.rows.len();
    for (row, span) in spans {
        let entry = processes.entry(row.node);
        let pid = entry.index() + 1;
        let owners = entry.or_insert_with(|| {
            let args = json!({"name": row.node});
            events.push(json!({"ph": "M", "name": "process_name", "pid": pid, "args": args}));
            IndexMap::new()
        });
        let threads = owners.entry(&span.owner).or_default();
        let end = span.start_us + span.took_us;
        let tid = if let Some(free) = threads.iter_mut().find(|it| it.1 <= span.start_us) {
            free.1 = end;
            free.0
        } else {
            last_tid += 1;
            threads.push((last_tid, end));
            events.push(json!({
                "ph": "M", "name": "thread_name", "pid": pid, "tid": last_tid,
                "args": {"name": span.owner},
            }));
            last_tid
        };
        events.push(json!({
            "ph": "X", "name": span.activity, "cat": span.phase, "pid": pid, "tid": tid,
            "ts": waterfall.start_us + span.start_us, "dur": span.took_us,
            "args": {"event": row.name, "critical": row.is_critical},
        }));
    }
    json!({"traceEvents": events, "displayTimeUnit": "ms"})
}

/// Writes an `ExportTraceServiceRequest` in the JSON encoding of OTLP, for `POST /v1/traces`.
///
/// Each actor or party of a node is a service. A span is the child of the one that ends where it begins.
pub(crate) fn otlp(waterfall: &Waterfall) -> Value {
    let id = |number: usize| format!("{number:016x}");
    let nanos = |time: i64| (i128::from(waterfall.start_us + time).max(0) * 1000).to_string();
    let span = |number: usize, name: &str, start: i64, end: i64| {
        json!({
            "traceId": waterfall.trace, "spanId": id(number), "name": name, "kind": INTERNAL,
            "startTimeUnixNano": nanos(start), "endTimeUnixNano": nanos(end),
        })
    };
    let mut services = IndexMap::<_, Vec<Value>>::new();
    if let Some(first) = waterfall.rows.first() {
        let ends = spans(waterfall).map(|(_, it)| it.start_us + it.took_us);
        let root = span(ROOT_SPAN, &waterfall.title, 0, ends.max().unwrap_or(0));
        services.insert((&first.actor, first.node), vec![root]);
    }
    let last_spans = waterfall.rows.iter().scan(ROOT_SPAN, |last, row| {
        *last += row.spans.len();
        Some(*last)
    });
    let last_spans: Vec<_> = last_spans.collect();
    let mut number = ROOT_SPAN;
    for row in &waterfall.rows {
        let cause = row.parent.and_then(|at| last_spans.get(at));
        let mut parent = cause.copied().unwrap_or(ROOT_SPAN);
        for it in &row.spans {
            number += 1;
            let mut value = span(number, &it.activity, it.start_us, it.start_us + it.took_us);
            if let Some(fields) = value.as_object_mut() {
                fields.insert("parentSpanId".to_owned(), id(parent).into());
                fields.insert("attributes".to_owned(), attributes(row, it.phase));
            }
            let service = services.entry((&it.owner, row.node));
            service.or_default().push(value);
            parent = number;
        }
    }
    let resources = services.into_iter().map(|((name, node), spans)| {
        json!({
            "resource": {"attributes": [
                {"key": "service.name", "value": {"stringValue": name}},
                {"key": "service.instance.id", "value": {"stringValue": node}},
            ]},
            "scopeSpans": [{"scope": {"name": "runtime"}, "spans": spans}],
        })
    });
    json!({"resourceSpans": resources.collect::<Vec<_>>()})
}

fn attributes(row: &Row, phase: Phase) -> Value {
    json!([
        {"key": "actor.event", "value": {"stringValue": row.name}},
        {"key": "actor.phase", "value": {"stringValue": phase}},
        {"key": "actor.critical", "value": {"boolValue": row.is_critical}},
    ])
}

#[cfg(test)]
mod tests {
    use std::collections::{HashMap, HashSet};

    use super::*;
    use crate::observe::trace::waterfall::tests::round_trip;

    #[test]
    fn slices_of_a_thread_do_not_overlap() {
        let waterfall = round_trip(0);
        let trace = perfetto(&waterfall);
        let events = trace["traceEvents"].as_array().unwrap();
        let slices: Vec<_> = events.iter().filter(|it| it["ph"] == "X").collect();
        assert_eq!(slices.len(), spans(&waterfall).count());
        let mut ends = HashMap::new();
        for slice in slices {
            let number = |key: &str| slice[key].as_u64().unwrap();
            let before = ends.insert(number("tid"), number("ts") + number("dur"));
            assert!(before.unwrap_or(0) <= number("ts"), "{slice}");
        }
        let names = events.iter().filter(|it| it["name"] == "thread_name");
        assert_eq!(names.count(), ends.len());
    }

    #[test]
    fn spans_form_one_tree() {
        let waterfall = round_trip(0);
        let request = otlp(&waterfall);
        let resources = request["resourceSpans"].as_array().unwrap().iter();
        let all = resources.flat_map(|it| it["scopeSpans"][0]["spans"].as_array().unwrap());
        let all: Vec<_> = all.collect();
        let ids: HashSet<_> = all.iter().map(|it| it["spanId"].as_str()).collect();
        assert_eq!(ids.len(), spans(&waterfall).count() + 1);
        let has_no_parent = |it: &&&Value| !ids.contains(&it["parentSpanId"].as_str());
        let roots: Vec<_> = all.iter().filter(has_no_parent).collect();
        assert_eq!(roots.len(), 1);
        assert_eq!(roots[0]["name"], "a trip");
        assert_eq!(roots[0]["startTimeUnixNano"], "1000000");
        assert_eq!(roots[0]["endTimeUnixNano"], "6350000");
    }
}
