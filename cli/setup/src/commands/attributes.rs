//! `--attributes`: the agent's attributes, as the file that an operator would write.

use std::path::Path;

use crate::Result;
use crate::files::File;

const FILE: &str = "/etc/mesos-agent/attributes";
/// The agent also reads the folder with its former name.
const FORMER_FILE: &str = "/etc/mesos-slave/attributes";

/// Checks one value of the flag.
pub(super) fn parse(text: &str) -> Result<String, String> {
    let example = "An example is 'rack:r1;disk:ssd'";
    let parsed = model::attributes::parse(text).map_err(|error| format!("{error}. {example}"))?;
    // The agent would take `rack:r1,disk:ssd` for one attribute.
    let has_other_separator = |it: &str| it.split(',').skip(1).any(|rest| rest.contains(':'));
    if parsed.is_empty() || text.split(';').any(has_other_separator) {
        return Err(format!("expected NAME:VALUE, separated by ';'. {example}"));
    }
    Ok(text.trim().to_owned())
}

/// Returns the file for the flag's values, if there are any.
pub(super) fn file(values: &[String]) -> Option<File> {
    (!values.is_empty()).then(|| File::public(FILE, values.join("\n")))
}

/// Checks that the machine has no other attributes. An agent with tasks would refuse to start with changed ones.
pub(super) fn check(file: &File) -> Result<()> {
    let own = Some(Path::new(FILE)).filter(|it| it.exists() && !file.is_written());
    // The packages bring an empty folder there.
    let is_empty = |path: &Path| path.read_dir().is_ok_and(|mut it| it.next().is_none());
    let former = Some(Path::new(FORMER_FILE)).filter(|it| it.exists() && !is_empty(it));
    match own.or(former) {
        Some(path) => Err(format!(
            "This machine has other attributes, in {}. Leave --attributes out. To change them, run `mesos drain` for this machine first, since an agent with tasks \
             refuses to start with other attributes. Then edit them there, restart mesos-agent, and run `mesos reactivate`.",
            path.display()
        )
        .into()),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn attributes_are_written_as_for_the_agent() {
        assert!(parse("rack:r1;slots:[1-2,4-5]").is_ok());
        for text in ["", "rack", "rack=r1", "rack:r1,disk:ssd"] {
            assert!(parse(text).is_err(), "{text}");
        }
    }
}
