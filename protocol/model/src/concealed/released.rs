//! The masking of single words, which release 1.14 has offered. None of our programs uses it: it hid harmless words, and
//! missed passwords.

use std::collections::BTreeSet;

use messages::v1::task_status::Reason;
use messages::v1::{Task, TaskState, TaskStatus};

use super::{Setting, image, label_values};
use crate::image_rules::USER_LABEL;

/// Stands in a text for a word of a concealed value.
const MASK: &str = "***";

/// Returns whether a status tells why a task has not started. Only such a message quotes the task's settings.
pub fn is_launch_error(status: &TaskStatus) -> bool {
    status.reason() == Reason::ContainerLaunchFailed
        || matches!(
            status.state(),
            TaskState::TaskError | TaskState::TaskDropped
        )
}

/// Returns a status of a task as it may be shown.
pub fn shown_status(task: &Task, status: &TaskStatus) -> TaskStatus {
    let mut shown = status.clone();
    if is_launch_error(status) {
        shown.message = shown.message.map(|it| hide_settings(&it, task));
    }
    shown
}

/// Takes a task's concealed image, user and paths out of a text.
pub fn hide_settings(text: &str, task: &Task) -> String {
    let mut values = Vec::new();
    if Setting::Image.is_concealed_in(task) {
        values.extend(image(task));
    }
    if Setting::User.is_concealed_in(task) {
        values.extend(label_values(task, USER_LABEL).chain(task.user.as_deref()));
    }
    if Setting::Volumes.is_concealed_in(task) {
        for volume in task.container.iter().flat_map(|it| &it.volumes) {
            let source = volume.source.as_ref().and_then(|it| it.host_path.as_ref());
            values.extend([volume.container_path.as_str(), volume.host_path()]);
            values.extend(source.map(|it| it.path.as_str()));
        }
    }
    hide(text, values)
}

/// Takes values out of a text. It compares single words, because an error may have only a part of a value, such as a
/// folder of a path or the host of an image.
pub fn hide<'a>(text: &str, values: impl IntoIterator<Item = &'a str>) -> String {
    let is_separator = |it: char| !it.is_alphanumeric();
    let words = values.into_iter().flat_map(|it| it.split(is_separator));
    let words: BTreeSet<_> = words.filter(|it| !it.is_empty()).collect();
    let pieces = text.split_inclusive(is_separator).flat_map(|piece| {
        let (word, separator) = piece.split_at(piece.trim_end_matches(is_separator).len());
        [if words.contains(word) { MASK } else { word }, separator]
    });
    pieces.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_word_of_a_value_is_hidden_wherever_it_stands() {
        let text = "cannot pull 'hub:5000/app': hub has no app.tar for apps. See /srv/é x";
        assert_eq!(
            hide(text, ["hub:5000/app", "/srv/é x/."]),
            "cannot pull '***:***/***': *** has no ***.tar for apps. See /***/*** ***"
        );
    }
}
