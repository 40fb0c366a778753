//! The labels by which a task's first `TASK_RUNNING` tells the `VOLUME`, `EXPOSE` and digest of its image.
//!
//! Only the agent is sure to reach the image's registry, so the scheduler learns them from there.

use messages::v1::Label;

const VOLUME_LABEL: &str = "image_volume";
const PORT_LABEL: &str = "image_port";
const DIGEST_LABEL: &str = "image_digest";

/// Maximum number of labels of each kind.
const MAX_LABELS: usize = 32;
/// Maximum length of a label's value. Longer ones are left out.
const MAX_VALUE_BYTES: usize = 256;

/// Returns a label for each path and port, in a fixed order.
pub fn labels(volumes: &[String], ports: &[String]) -> Vec<Label> {
    let mut labels = Vec::new();
    for (key, values) in [(VOLUME_LABEL, volumes), (PORT_LABEL, ports)] {
        let mut short: Vec<_> = values
            .iter()
            .filter(|it| it.len() <= MAX_VALUE_BYTES)
            .collect();
        short.sort();
        labels.extend(short.into_iter().take(MAX_LABELS).map(|value| Label {
            key: key.to_owned(),
            value: Some(value.clone()),
        }));
    }
    labels
}

/// Returns the label with the digest under which a registry has the image.
pub fn digest_label(digest: String) -> Label {
    Label {
        key: DIGEST_LABEL.to_owned(),
        value: Some(digest),
    }
}

/// Returns the digest in the labels of a status update.
pub fn digest(labels: &[Label]) -> Option<&str> {
    values(labels, DIGEST_LABEL).next()
}

/// Iterates over the paths of `VOLUME` in the labels of a status update.
pub fn volumes(labels: &[Label]) -> impl Iterator<Item = &str> {
    values(labels, VOLUME_LABEL)
}

/// Iterates over the ports of `EXPOSE`, such as `80/tcp`.
pub fn ports(labels: &[Label]) -> impl Iterator<Item = &str> {
    values(labels, PORT_LABEL)
}

fn values<'a>(labels: &'a [Label], key: &'a str) -> impl Iterator<Item = &'a str> {
    let own = labels
        .iter()
        .filter(move |it| it.key == key)
        .map(Label::value);
    own.take(MAX_LABELS)
        .filter(|it| it.len() <= MAX_VALUE_BYTES)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_image_cannot_make_an_update_large() {
        let volumes = ["/".repeat(MAX_VALUE_BYTES + 1), "/data".to_owned()];
        let ports: Vec<_> = (1..1000).map(|it| format!("{it}/tcp")).collect();
        let labels = labels(&volumes, &ports);
        assert_eq!((labels[0].value(), labels.len()), ("/data", 1 + MAX_LABELS));
    }
}
