//! `mesos run --detach` and `mesos submit`: checks a batch, and hands it to the scheduler.

use std::error::Error;
use std::fs::File;
use std::io::{self, Read as _, Write as _};
use std::path::Path;
use std::time::Duration;

use client::scheduler::{RETRY_DELAY, Scheduler, SchedulerError};
use daemon::flags::Flags;
use daemon::text_file::{self, TextFile};
use http::Method;
use model::teams;
use rand::seq::IndexedRandom as _;
use scheduler_batch::api::{
    BatchId, BatchStatus, DEFAULT_KEEP, MAX_LIST_BYTES, MAX_NAME_BYTES, MAX_SCRIPT_BYTES,
    Submission,
};
use scheduler_batch::commands::Hints;
use scheduler_batch::definition::{CommandList, Script, Settings};
use scheduler_core::Name;
use tokio::time::{Instant, sleep};
use uploads::sending::{self, Archive};

use crate::collect::Pattern;
use crate::commands::{read_list, read_settings, scripts};
use crate::flags::{Common, duration};
use crate::program::caution;
use crate::shell;

/// The flags that need the user's computer, each group with the advice for it.
const REFUSED_FLAGS: [(&str, &str); 6] = [
    ("follow", "`mesos logs NAME --follow` prints the output"),
    (
        "output keep_order only_output",
        "`mesos logs NAME --output=DIR` collects the output later",
    ),
    ("state log", "the cluster keeps the state and the log"),
    ("retry_failed", "`mesos trigger NAME` repeats the failures"),
    ("teardown", "`mesos kill NAME` cancels the batch"),
    ("transport ip port", "leave it out"),
];

/// The flags of a framework, for which the scheduler has its own values.
const IGNORED_FLAGS: [&str; 3] = ["checkpoint", "content_type", "failover_timeout"];

/// The characters of the random part of a name. It has no digits, so it never looks like the number of a command.
const NAME_LETTERS: &[u8] = b"abcdefghjkmnpqrstuvwxyz";
const RANDOM_LETTERS: usize = 10;

/// Maximum number of characters that a script gives to the name of its batch.
const MAX_STEM_CHARS: usize = 40;

/// Number of times that a submission is sent if its answer gets lost.
const MAX_SENDS: usize = 3;

/// Stores the batch, and tells the user how to come back to it. `base` has the settings that no flag gives.
pub(crate) async fn submit(
    flags: &Flags,
    common: &Common,
    base: Settings,
    scheduler: &Scheduler<'_>,
    files: Option<Archive>,
) -> Result<(), Box<dyn Error>> {
    let team = teams::of_role(common.settings.role.as_str());
    check_flags(flags)?;
    let mut settings = read_settings(flags, &base)?;
    let commands = if flags.get("script")? {
        read_script(flags, &mut settings)?
    } else {
        read_list(flags, &mut settings, None)?
    };
    crate::single::caution_of_unused_input();
    let name = whole_name(flags, team, settings.script.as_ref())?;
    settings.user = flags.get("user")?;
    if let Some(warning) = (scheduler
        .cluster
        .warn_if_too_large(settings.needs.resources()))
    .await
    {
        caution(&warning);
    }
    if let Some(files) = &files {
        settings.upload = Some(sending::send(scheduler, Some(name.top_group()), files).await?);
    }
    let submission = Submission {
        id: BatchId(rand::random()),
        name,
        role: common.settings.role.to_string(),
        local_user: Some(common.settings.scheduler.framework_info.user.clone()),
        env: std::mem::take(&mut settings.env),
        settings,
        commands,
        unreachable_timeout: common.settings.unreachable_timeout,
        keep: keep(flags)?,
    };
    let max_outage = duration(flags, "max_outage")?.unwrap_or_default();
    let name = send(scheduler, &submission, max_outage).await?.name;
    let text = if flags.get("script")? {
        let group = team.map(|it| format!("{it}/")).unwrap_or_default();
        name.as_str().trim_start_matches(&group).to_owned()
    } else {
        let hints = Hints {
            master: flags.shown().remove("master"),
            log: None,
        };
        format!(
            "The batch {name} is stored, and runs without this computer.\n\
             `{}` shows its progress, and `{} --output=DIR` collects its output.",
            hints.command("status", name.as_str()),
            hints.command("logs", name.as_str()),
        )
    };
    let _ = writeln!(io::stdout(), "{text}");
    Ok(())
}

/// Sends a submission. Its ID makes it safe to repeat one whose fate is unknown.
async fn send(
    scheduler: &Scheduler<'_>,
    submission: &Submission,
    max_outage: Duration,
) -> Result<BatchStatus, Box<dyn Error>> {
    let body = serde_json::to_vec(submission)?;
    if body.len() > MAX_LIST_BYTES {
        let megabytes = MAX_LIST_BYTES >> 20;
        return Err(
            format!("The list of a detached batch has up to {megabytes} MB: split it").into(),
        );
    }
    let start = Instant::now();
    let mut sends = 1;
    let mut has_warned = false;
    loop {
        match scheduler
            .call(Method::POST, "batches", body.clone().into())
            .await
        {
            Err(
                SchedulerError::Unreachable(_)
                | SchedulerError::Refused {
                    status: 500 | 502, ..
                },
            ) if sends < MAX_SENDS => sends += 1,
            Err(error) if error.is_temporary() && start.elapsed() < max_outage => {
                if !std::mem::replace(&mut has_warned, true) {
                    caution(&format!("trying again because of --max-outage: {error}"));
                }
                sleep(RETRY_DELAY).await;
            }
            result => return Ok(result?),
        }
    }
}

fn check_flags(flags: &Flags) -> Result<(), Box<dyn Error>> {
    for (names, advice) in REFUSED_FLAGS {
        if let Some(name) = names.split(' ').find(|it| flags.is_given(it)) {
            let name = name.replace('_', "-");
            return Err(format!("--{name} doesn't work with --detach: {advice}").into());
        }
    }
    for name in IGNORED_FLAGS.iter().filter(|it| flags.is_given(it)) {
        let name = name.replace('_', "-");
        caution(&format!(
            "--{name} has no effect, since the scheduler runs a detached batch"
        ));
    }
    Pattern::of_flags(flags).map(drop)
}

/// Returns the batch's whole name. A team's is in its group. A script gets a new one if the user gives none.
fn whole_name(
    flags: &Flags,
    team: Option<&str>,
    script: Option<&Script>,
) -> Result<Name, Box<dyn Error>> {
    let name: Option<String> = flags.get("name")?;
    let name = name.or_else(|| script.map(new_name));
    let name = name.ok_or("--detach needs a --name, by which you find the batch again")?;
    let group = team.map(|it| format!("{it}/")).unwrap_or_default();
    let own: Name = name.strip_prefix(&group).unwrap_or(&name).parse()?;
    if !own.is_plain() || own.as_str().len() > MAX_NAME_BYTES {
        return Err(format!("The --name of a detached batch has up to {MAX_NAME_BYTES} letters, without a space or '#'").into());
    }
    Ok(format!("{group}{own}").parse()?)
}

fn new_name(script: &Script) -> String {
    let stem = script
        .name
        .split('.')
        .find(|it| !it.is_empty())
        .unwrap_or_default();
    let stem = stem
        .chars()
        .filter(|it| it.is_ascii_alphanumeric() || *it == '_');
    let stem: String = stem.take(MAX_STEM_CHARS).collect();
    let letters = (0..RANDOM_LETTERS).filter_map(|_| NAME_LETTERS.choose(&mut rand::rng()));
    let random: String = letters.map(|it| char::from(*it)).collect();
    format!(
        "{}.{random}",
        if stem.is_empty() { "script" } else { &stem }
    )
}

/// Puts the script into the settings, and returns its arguments as the commands.
fn read_script(flags: &Flags, settings: &mut Settings) -> Result<CommandList, Box<dyn Error>> {
    if let Some(name) = ["commands", "each_line"]
        .iter()
        .find(|it| flags.is_given(it))
    {
        return Err(format!(
            "--{name} doesn't work with a script. Use `mesos run --detach --file=SCRIPT`"
        )
        .into());
    }
    let (path, arguments) =
        (flags.rest().split_first()).ok_or("Give a script. See `mesos submit --help`")?;
    if !flags.within_rest().is_empty() {
        return Err("Write the flags of `mesos submit` before the script. If they are the script's own, write -- before it".into());
    }
    let text =
        read_text(path).map_err(|error| format!("Can't read the script '{path}': {error}"))?;
    scripts::check_script(&text, settings, flags.is_given("array"))?;
    if let Some(line) = text.lines().find(|it| it.starts_with("#SBATCH")) {
        caution(&format!(
            "'{line:.60}' and other #SBATCH lines have no effect. Give flags such as --cpus, --mem, --timeout and --array"
        ));
    }
    let name = Path::new(path).file_name().unwrap_or_default();
    let name = name.to_string_lossy().into_owned();
    settings.script = Some(Script { name, text });
    let words: Vec<_> = arguments.iter().map(|it| shell::argument(it)).collect();
    let template = words.join(" ");
    Ok(match flags.get("array")? {
        Some(ranges) => CommandList::Array { template, ranges },
        None => CommandList::One(template),
    })
}

/// Reads a script as a shell can run it, or the standard input for `-`.
fn read_text(path: &str) -> Result<String, Box<dyn Error>> {
    let source: Box<dyn io::Read> = if path == "-" {
        Box::new(io::stdin())
    } else {
        Box::new(File::open(path)?)
    };
    let mut bytes = Vec::new();
    source
        .take(MAX_SCRIPT_BYTES as u64 + 1)
        .read_to_end(&mut bytes)?;
    let advice = "Send it by `mesos run --detach --file`";
    if bytes.len() > MAX_SCRIPT_BYTES {
        return Err(format!("it has more than {} kB. {advice}", MAX_SCRIPT_BYTES >> 10).into());
    }
    let written = text_file::decode(&bytes);
    // Between line feeds, a carriage return may be a line end or data, as in `tr -d`.
    let has_return = |line: &str| line.trim_end_matches('\r').contains('\r');
    if let Some(index) = written
        .split('\n')
        .position(has_return)
        .filter(|_| written.contains('\n'))
    {
        let number = index + 1;
        return Err(format!(
            "line {number} has a carriage return (CR) in its middle. Remove it, or write \\r"
        )
        .into());
    }
    let text = TextFile::decode(&bytes).into_text();
    let text = text.map_err(|_| format!("it is not a text in UTF-8. {advice}"))?;
    if text.trim().is_empty() {
        return Err("it is empty".into());
    }
    shell::check_spaces(&text)?;
    Ok(text)
}

/// Reads `--keep`. A bare number would be seconds, and so lose the results of a user who means days.
fn keep(flags: &Flags) -> Result<Duration, Box<dyn Error>> {
    match flags.get::<Option<String>>("keep")? {
        Some(text) if text.trim().parse::<f64>().is_ok() => {
            Err(format!("Invalid --keep '{text}': add a unit, as in {text}d or {text}h").into())
        }
        _ => Ok(duration(flags, "keep")?.unwrap_or(DEFAULT_KEEP)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commands::PROGRAM;

    /// A new flag must take effect in the scheduler, or be reported.
    #[test]
    fn each_flag_reaches_the_scheduler_or_is_reported() {
        let effective = "array at_most attempts collect commands cpus detach each_line env file grace image keep master max_failures max_outage mem name \
                         preemptible principal quiet resources role script secret share_executors shell timeout unreachable_timeout user workdir";
        let lists = REFUSED_FLAGS
            .iter()
            .map(|it| it.0)
            .chain(IGNORED_FLAGS)
            .chain([effective]);
        let known: Vec<_> = lists.flat_map(|it| it.split(' ')).collect();
        assert!(known.iter().all(|name| PROGRAM.takes(&format!("--{name}"))));
        assert_eq!(
            known.len(),
            PROGRAM.flags.iter().map(|group| group.len()).sum::<usize>()
        );
    }

    #[test]
    fn a_script_runs_as_people_save_it() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let read = |bytes: &[u8]| {
            std::fs::write(&file, bytes).unwrap();
            read_text(file.path().to_str().unwrap()).ok()
        };
        let clean = "#!/bin/sh\ntrue\necho a\n";
        let utf16 = "\u{feff}#!/bin/sh\r\ntrue\r\necho a\r\n".encode_utf16();
        let utf16: Vec<u8> = utf16.flat_map(u16::to_le_bytes).collect();
        for saved in [
            "\u{feff}#!/bin/sh\r\ntrue\r\necho a\r\n".as_bytes(),
            b"#!/bin/sh\ntrue\r\necho a\r\n",
            b"#!/bin/sh\rtrue\recho a\r",
            &utf16,
        ] {
            assert_eq!(read(saved).unwrap(), clean);
        }
        assert_eq!(read(b"#!/bin/sh\ntrue\recho a\n"), None);
        assert_eq!(read("#!/bin/sh\necho\u{a0}a\n".as_bytes()), None);
        for wrong in [&b" \n"[..], b"\x7fELF\0", &vec![b'#'; MAX_SCRIPT_BYTES + 1]] {
            assert_eq!(read(wrong), None);
        }
    }
}
