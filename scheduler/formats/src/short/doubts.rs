//! Finds the parts of a definition that are valid by themselves, but can hardly do what was meant.

use scheduler_core::spec::references::{VariableNames, references};
use scheduler_core::spec::{Command, EnvValue, FileContent, HostPort, Network, Task};

use crate::field::Field;
use crate::status::warnings::empty_volumes;

/// The words before the number of the port on which a server listens, beside those with `port`.
const BEFORE_PORT: [&str; 5] = ["http.server", "runserver", "0.0.0.0", "--listen", "--bind"];

/// The ends of the variables that `uses` gives.
const ADDRESS_ENDINGS: [&str; 3] = ["_ADDRESS", "_HOST", "_PORT"];

pub(super) fn check(field: &Field<'_>, task: &Task, is_service: bool, expands: bool) {
    let variables = task.variables();
    if expands {
        check_env(&field.get("env"), task, &variables);
    }
    check_templates(&field.get("files"), task, &variables, is_service);
    check_volumes(&field.get("volumes"), task);
    let command = field.get("command");
    let text = match &task.command {
        Command::Shell(text) => {
            check_background(&command, text);
            text.clone()
        }
        Command::Arguments(words)
        | Command::Program {
            arguments: words, ..
        } => {
            // A word with a space may be a script, whose shell replaces its variables.
            for word in words.iter().filter(|it| expands && !it.contains(' ')) {
                check_references(&command, word, task, &variables);
            }
            words.join(" ")
        }
        Command::OfImage => return,
    };
    if let Some(number) = fixed_port(&text, task).filter(|_| is_service) {
        command.warn(format!(
            "seems to listen on {number}, but checks and clients use the port in $PORT0: write that in its place, \
             and `ports: [{{publish: {number}}}]` if clients need this number"
        ));
    }
}

/// Refuses a relative `host` that would start empty. In Compose, that is a lasting folder beside the file.
fn check_volumes(list: &Field<'_>, task: &Task) {
    let mut fields = None;
    for (index, _, text) in empty_volumes(task) {
        // The task's volumes begin with those of the list.
        let fields: &Vec<_> = fields.get_or_insert_with(|| list.items().collect());
        fields.get(index).unwrap_or(list).refuse(text);
    }
}

fn check_background(command: &Field<'_>, script: &str) {
    if script
        .trim_end()
        .strip_suffix('&')
        .is_some_and(|it| !it.ends_with('\\'))
    {
        command.warn(
            "ends with '&', so the task ends at once and its program is killed: remove the '&'",
        );
    } else if script.contains(" &>") && !script.contains("bash") {
        command.warn(
            "has '&>', with which /bin/sh on Debian and Ubuntu ends at once: write `> FILE 2>&1`",
        );
    }
}

fn check_env(env: &Field<'_>, task: &Task, variables: &VariableNames<'_>) {
    for (key, value) in env.entries() {
        if let Some(EnvValue::Text(text)) = task.env.get(&key) {
            check_references(&value, text, task, variables);
        }
    }
}

/// Warns of a variable that stays in a text, although it looks like one that is replaced.
fn check_references(field: &Field<'_>, text: &str, task: &Task, variables: &VariableNames<'_>) {
    let seems_ours = |name: &&str| {
        let is_of_used = name
            .rsplit_once('_')
            .is_some_and(|it| variables.is_address(&format!("{}_HOST", it.0)));
        is_of_used
            || name.starts_with("PORT")
            || ADDRESS_ENDINGS.iter().any(|it| name.ends_with(it))
            || task.env.contains_key(*name)
    };
    let mut bare = (text.split('$').skip(1)).filter_map(|it| {
        it.split(|it: char| !it.is_ascii_alphanumeric() && it != '_')
            .next()
    });
    if let Some(name) = references(text)
        .filter(seems_ours)
        .find(|it| !variables.is_address(it))
    {
        field.warn(format!("keeps ${{{name}}} as it is: only the variables that 'uses' and 'ports' give are replaced"));
    } else if let Some(name) = bare.find(|it| variables.is_address(it)) {
        field.warn(format!("keeps ${name} as it is: write ${{{name}}}"));
    }
}

fn check_templates(
    files: &Field<'_>,
    task: &Task,
    variables: &VariableNames<'_>,
    is_service: bool,
) {
    for file in &task.files {
        let FileContent::Template(text) = &file.content else {
            continue;
        };
        let Some(name) = references(text).find(|it| !variables.contains(it)) else {
            continue;
        };
        let path = &file.path;
        let message = format!(
            "'{path}' needs the variable {name}: add it to 'env', or write $${{{name}}} to keep it"
        );
        match is_service {
            true => files.refuse(message),
            false => files.warn(format!(
                "{message}. Until then, only a run with --env {name}=… starts"
            )),
        }
    }
}

/// Returns the number on which a command seems to listen, although it gets other ports of its agent.
fn fixed_port(command: &str, task: &Task) -> Option<u16> {
    let mut ports = task.ports.iter();
    let has_only_free_ports = ports.len() > 0 && ports.all(|it| it.host == HostPort::Any);
    if task.network != Network::Host || !has_only_free_ports || command.contains("PORT") {
        return None;
    }
    let words = Vec::from_iter(command.split([' ', '=', ':', '\n']));
    words
        .iter()
        .zip(words.iter().skip(1))
        .find_map(|(before, word)| {
            let names_port = BEFORE_PORT.contains(before) || before.ends_with("-port");
            word.parse().ok().filter(|it| names_port && *it > 0)
        })
}
