//! Makes messages fit for people: their commands can be pasted, and their resources can be read.

use std::sync::OnceLock;

pub(crate) use scheduler_core::shell_word as quote;

/// The start of a command in a message.
const COMMAND: &str = "`mesos ";

/// The flag that a pasted command needs to reach the same cluster. Unset if it needs none.
static MASTER_FLAG: OnceLock<String> = OnceLock::new();

/// Records that this command uses another master than the default.
pub(crate) fn set_master(master: &str) {
    MASTER_FLAG.get_or_init(|| master_flag(master));
}

fn master_flag(master: &str) -> String {
    // Messages end up in logs. Finding the leader takes no password.
    let servers = master
        .strip_prefix("zk://")
        .and_then(|it| it.rsplit_once('@'));
    let public = servers.map(|(_, servers)| format!("zk://{servers}"));
    format!("--master={}", quote(public.as_deref().unwrap_or(master)))
}

/// Returns the words with which a command for the same cluster starts.
pub(crate) fn program() -> String {
    MASTER_FLAG
        .get()
        .map_or_else(|| "mesos".to_owned(), |flag| format!("mesos {flag}"))
}

/// Adds `--master` to the commands that a message has in backticks, and shortens its resources.
/// JSON, definitions and the output of tasks must not pass through this.
pub(crate) fn polish(message: &str) -> String {
    let own = format!("`{} ", program());
    let polished = plain_resources(message).replace(COMMAND, &own);
    // These don't act on a master.
    ["init", "join", "login"]
        .iter()
        .fold(polished, |text, command| {
            let text = text.replace(&format!("{own}{command} "), &format!("{COMMAND}{command} "));
            text.replace(&format!("{own}{command}`"), &format!("{COMMAND}{command}`"))
        })
}

/// Shortens resources as masters and agents write them, in the form of Apache Mesos:
/// `disk(allocated: db)(reservations: [(DYNAMIC,db,ops)]):5` becomes `disk(db):5`.
pub(crate) fn plain_resources(text: &str) -> String {
    let unallocated = replace_spans(text, "(allocated: ", ")", |_| String::new());
    replace_spans(&unallocated, "(reservations: [(", ")])", |reservations| {
        let last = reservations.rsplit("),(").next().unwrap_or_default();
        format!("({})", last.split(',').nth(1).unwrap_or_default())
    })
}

/// Replaces each span from `start` to `end` by the result of `new` for the text between them.
fn replace_spans(mut text: &str, start: &str, end: &str, new: impl Fn(&str) -> String) -> String {
    let mut result = String::new();
    while let Some((before, rest)) = text.split_once(start)
        && let Some((inside, after)) = rest.split_once(end)
    {
        result += before;
        result += &new(inside);
        text = after;
    }
    result + text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_flag_is_quoted_and_has_no_password() {
        assert_eq!(master_flag("head:5050"), "--master=head:5050");
        assert_eq!(master_flag("[::1]:5050"), "--master='[::1]:5050'");
        assert_eq!(master_flag("zk://me:p@ss@a,b/m"), "--master=zk://a,b/m");
    }

    #[test]
    fn resources_keep_only_the_role_of_their_reservation() {
        let text = "needs cpus(allocated: *):1; disk(allocated: a/b)(reservations: \
                    [(STATIC,a),(DYNAMIC,a/b,ops,{k: v, l: w})]):5 (reservations: [(";
        assert_eq!(
            plain_resources(text),
            "needs cpus:1; disk(a/b):5 (reservations: [("
        );
    }
}
