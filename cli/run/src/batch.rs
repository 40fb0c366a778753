//! The program `mesos-run`: finds the user's team, uploads her files, and runs the batch here or in the cluster.

use std::error::Error;
use std::io::{self, IsTerminal as _};
use std::path::{self, Component, Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use client::cluster::{Cluster, ClusterError};
use client::scheduler::{Scheduler, master_flags};
use daemon::flags::Flags;
use model::{Role, teams};
use nix::unistd::{getpgrp, getpid};
use scheduler_batch::definition::Settings;
use serde::de::IgnoredAny;
use tokio::time::{Instant, sleep};
use uploads::sending::{self, Archive, Item};

use crate::flags::{Common, duration};
use crate::framework::START_TIMEOUT;
use crate::program;
use crate::submit::submit;

/// Delay before a master that is away is asked again.
const RETRY_DELAY: Duration = Duration::from_millis(500);

pub(crate) async fn run(flags: &Flags) -> Result<ExitCode, Box<dyn Error>> {
    let mut common = Common::read(flags)?;
    let archive = pack(flags)?;
    let cluster = Cluster::new(&common.master, common.authorization.clone());
    let own_team = choose_team(
        own_teams(&cluster, duration(flags, "max_outage")?).await?,
        flags,
    )?;
    // Administrators see the flags. Rules of the site's own may still let this login in.
    if own_team.is_none()
        && cluster.is_from_init()
        && !flags.is_given("role")
        && master_flags(&cluster).await.is_empty()
    {
        program::caution(
            "your login is in no team, or only reads there, so the cluster may refuse it. Ask an administrator for `mesos teams add`",
        );
    }
    let mut base = Settings {
        is_confined: own_team.is_some(),
        ..Settings::default()
    };
    if let Some(team) = &own_team {
        let info = &mut common.settings.scheduler.framework_info;
        info.role = Some(teams::role(team));
        info.user = teams::user(team);
        base.user = (flags.get::<Option<String>>("user")?).filter(|user| *user != info.user);
        common.settings.role = Role::parse(&teams::role(team))?;
    }
    let scheduler = Scheduler::new(&cluster);
    if flags.get("detach")? || flags.get("script")? {
        let base = Settings {
            user: base.user,
            ..Settings::default()
        };
        submit(flags, &common, base, &scheduler, archive).await?;
        return Ok(ExitCode::SUCCESS);
    } else if flags.is_given("max_outage") {
        return Err("--max-outage needs --detach. Other batches wait for a master that they have once reached".into());
    } else if flags.is_given("keep") {
        return Err(
            "--keep needs --detach. Agents keep the output of other commands for their --gc_delay"
                .into(),
        );
    }
    let Some(archive) = archive else {
        return program::run(flags, common, base).await;
    };
    let team = teams::of_role(common.settings.role.as_str());
    let upload = sending::send(&scheduler, team, &archive).await?;
    base.upload = Some(upload.clone());
    tokio::select! {
        result = program::run(flags, common, base) => result,
        never = sending::keep(&scheduler, &upload, &archive) => match never {},
    }
}

/// Asks for the user's teams. A person at a terminal learns at once that there is no master. A script may have just
/// started one, so it waits as long as the framework would.
async fn own_teams(
    cluster: &Cluster,
    max_outage: Option<Duration>,
) -> Result<Vec<String>, ClusterError> {
    // An interactive shell gives each command a process group of its own, and a script doesn't.
    if max_outage.is_none() && io::stderr().is_terminal() && getpgrp() == getpid() {
        if !cluster.is_from_init()
            && let Err(error) = cluster.json::<IgnoredAny>("/version").await
            && error.is_temporary()
        {
            return Err(error);
        }
        return cluster.own_teams().await;
    }
    let timeout = max_outage.unwrap_or(START_TIMEOUT);
    let (start, mut has_warned) = (Instant::now(), false);
    loop {
        match cluster.own_teams().await {
            Err(error) if error.is_temporary() && start.elapsed() < timeout => {
                if !std::mem::replace(&mut has_warned, true) {
                    program::caution(&format!(
                        "trying again for {} s: {error}",
                        timeout.as_secs()
                    ));
                }
                sleep(RETRY_DELAY).await
            }
            result => return result,
        }
    }
}

/// Returns the one of the user's teams that the batch belongs to.
fn choose_team(mut own: Vec<String>, flags: &Flags) -> Result<Option<String>, Box<dyn Error>> {
    if flags.is_given("role") {
        let role: String = flags.get("role")?;
        return Ok(own.into_iter().find(|it| teams::role(it) == role));
    }
    let name = flags.get::<Option<String>>("name")?.unwrap_or_default();
    let group = name.split_once('/').map(|it| it.0);
    if let Some(team) = own.iter().find(|it| Some(it.as_str()) == group) {
        return Ok(Some(team.clone()));
    }
    if let [first, _, ..] = &own[..] {
        return Err(format!(
            "You are in several teams: {}. Choose one, as by --role={} or --name={first}/NAME",
            own.join(", "),
            teams::role(first)
        )
        .into());
    }
    Ok(own.pop())
}

/// Packs the files of `--file`, if there are any.
fn pack(flags: &Flags) -> Result<Option<Archive>, Box<dyn Error>> {
    let paths: Vec<PathBuf> = flags.get_all("file")?;
    if paths.is_empty() || flags.get("teardown")? {
        return Ok(None);
    }
    if flags.is_given("workdir") {
        return Err("Give either --file, which fills each command's sandbox, or --workdir".into());
    }
    if paths.iter().any(|it| it.as_os_str().is_empty()) {
        return Err("--file is empty: give a file or a folder, or '.' for this one".into());
    }
    let item = |source: PathBuf| Item {
        name: name_in_sandbox(&source),
        source,
    };
    let items: Vec<_> = paths.into_iter().map(item).collect();
    // A continued batch would otherwise send its own results.
    let mut own_files = Vec::new();
    for name in ["log", "output", "state"] {
        own_files.extend(flags.get::<Option<PathBuf>>(name)?);
    }
    let archive =
        Archive::pack_without(&items, &own_files).map_err(|error| format!("--file: {error}"))?;
    Ok(Some(archive))
}

/// Keeps a path below the current folder, so that a command finds it as it would here. Any other keeps its last name.
fn name_in_sandbox(source: &Path) -> PathBuf {
    let is_downward = |it| matches!(it, Component::CurDir | Component::Normal(_));
    if source.components().all(is_downward) {
        return source.to_owned();
    }
    let whole = path::absolute(source).unwrap_or_default();
    whole.file_name().unwrap_or(".".as_ref()).into()
}
