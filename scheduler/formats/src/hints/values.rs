//! Advice for values of the short form that are written as for another tool.

use serde_json::Value;

use super::MAX_REPEATED_BYTES;
use crate::field::number;

/// Returns a better message than "must be …" for the wrong value at a path.
pub(crate) fn advice(path: &str, value: &Value) -> Option<String> {
    let (_, last) = path.rsplit_once('/')?;
    let (key, is_item) = last
        .split_once('(')
        .map_or((last, false), |it| (it.0, true));
    let advice = match (key, value) {
        ("env" | "labels", _) => "must have a line `NAME: VALUE` for each, without '-' and '='",
        ("service" | "job", Value::Object(_)) => {
            "must be the name. The other keys stand below it, without indentation"
        }
        ("command", Value::Object(_)) => "looks like a key to YAML: put it in quotes",
        ("volumes" | "constraints", _) if !is_item => "must be a list: start each item with '- '",
        (_, Value::String(text)) => return of_text(key, text),
        (_, Value::Number(number)) => return of_text(key, &number.to_string()),
        _ => return None,
    };
    Some(advice.to_owned())
}

fn of_text(key: &str, text: &str) -> Option<String> {
    let text = Some(text.trim()).filter(|it| it.len() <= MAX_REPEATED_BYTES)?;
    let before = |unit: char| text.strip_suffix(unit).and_then(number);
    let specific = match key {
        "cpus" => before('m').map(|it| format!("counts processors: write {}", it / 1000.0)),
        "min_healthy" | "max_over" => {
            before('%').map(|it| format!("is a fraction: write {}", it / 100.0))
        }
        "canary" => before('%').map(|_| "is a number of instances, not a percentage".to_owned()),
        "ports" => port(text),
        "volumes" => volume(text),
        "health" | "ready" | "path" => url(text),
        "port" => number(text).map(|_| {
            "must be the name of one of the 'ports', not a number. The default is the first"
                .to_owned()
        }),
        _ => None,
    };
    specific.or_else(|| comma(text))
}

/// Translates `8080`, `80:8080` or `127.0.0.1:53:53/udp`.
fn port(text: &str) -> Option<String> {
    let (numbers, protocol) = match text.split_once('/') {
        Some((numbers, protocol)) => (numbers, format!(", protocol: {protocol}")),
        None => (text, String::new()),
    };
    let mut numbers = numbers.rsplit(':').map(str::parse::<u16>);
    let container = numbers.next()?.ok()?;
    Some(match numbers.next().transpose().ok()? {
        // Only TCP can be published.
        Some(host) if text.ends_with("/udp") => {
            format!("needs keys: write {{host: {host}, container: {container}{protocol}}}")
        }
        Some(host) => format!(
            "needs keys: write {{publish: {host}, container: {container}{protocol}}}, which opens {host} on every agent"
        ),
        None => format!(
            "needs a key: write {{container: {container}{protocol}}} for an image's port, or \
             {{host: {container}{protocol}}} for the agent's"
        ),
    })
}

/// Translates `/data`, `name:/data`, `/srv:/data:ro` or `./app.conf:/etc/app.conf`.
fn volume(text: &str) -> Option<String> {
    let mut parts = text.split(':');
    let (source, path) = (parts.next()?, parts.next());
    let mode = match parts.next() {
        Some("ro") => ", read_only: true",
        _ => "",
    };
    Some(match path {
        Some(path) if source.starts_with('/') => {
            format!("needs keys: write {{path: {path}, host: {source}{mode}}}")
        }
        Some(path) if source.starts_with(['.', '~']) => format!(
            "can't mount a path of this machine: bring a file with `files: \
             [{{from: {source}, path: {path}}}]`, or keep data in {{path: {path}, size: 1GB}}"
        ),
        _ => format!(
            "needs keys: write {{path: {}, size: 1GB}}",
            path.unwrap_or(source)
        ),
    })
}

/// Reduces the URL of a check to its path.
fn url(text: &str) -> Option<String> {
    let (_, rest) = text.split_once("://")?;
    let path = rest.split_once('/').map_or("", |it| it.1);
    let path = path.split(' ').next()?;
    Some(format!(
        "must be only the path, since the check finds the instance: write /{path}"
    ))
}

/// Explains a comma in a number. `1,024` could be read in two ways.
fn comma(text: &str) -> Option<String> {
    let (whole, rest) = text.split_once(',')?;
    let is_number = number(whole).is_some() && rest.starts_with(|it: char| it.is_ascii_digit());
    is_number.then(|| "has a comma: write numbers like 0.5 and 1024".to_owned())
}
