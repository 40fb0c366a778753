//! `mesos run --detach`: checks a batch, and stores it as a job of the scheduler.

use std::error::Error;
use std::fs::{self, File};
use std::io::{self, Read, Write as _};
use std::path::{Path, PathBuf};

use client::cluster::Cluster;
use client::settings::{self, LOGIN_VARIABLE};
use daemon::flags::Flags;
use daemon::host_secret::hex;
use daemon::store::MAX_STATE_BYTES;
use http::Method;
use messages::v1::master::{Call, call::Type};
use model::uploads::KEEP_LABEL;
use model::{batch, teams};
use scheduler_client::uploads::{self, Archive, Item};
use scheduler_client::{Scheduler, SchedulerError, Workloads as _};
use scheduler_core::Name;
use serde::de::IgnoredAny;
use serde_json::{Map, json};

use super::{
    BatchSize, DESCRIPTION_FILE, DRIVER_VARIABLE, Description, ENV_VARIABLE, FOLDER, FORMAT,
    INPUT_FILE, VOLUME, quota, secret_prefix,
};
use crate::collect::Pattern;
use crate::commands::{Commands, Setup, given_env};
use crate::flags::Common;
use crate::plan::Plan as _;
use crate::program::caution;

/// The flags that need the user's computer, each group with the advice for it.
const REFUSED_FLAGS: [(&str, &str); 5] = [
    (
        "output keep_order only_output",
        "`mesos logs NAME --output=DIR` collects the output later",
    ),
    ("state log", "the cluster keeps the state and the log"),
    ("retry_failed", "`mesos trigger NAME` repeats the failures"),
    ("teardown", "`mesos kill NAME` cancels the batch"),
    ("transport ip port", "leave it out"),
];

/// The flags that the driver gets in another form, or must not get.
const REPLACED_FLAGS: &str =
    "collect detach env file master name principal role secret user workdir";

/// Maximum length of a name. Those of its secrets and commands are longer.
const MAX_NAME_BYTES: usize = 100;

/// Size of a command's result in the state, as an estimate.
const RESULT_BYTES: u64 = 500;

/// The driver's memory and disk for a batch without commands. The disk also takes the journal.
const BASE_MEM_MEGABYTES: u64 = 32;
const BASE_DISK_MEGABYTES: u64 = 100;

/// Stores the batch, and tells the user how to come back to it.
pub(crate) async fn submit(
    flags: &Flags,
    common: &Common,
    scheduler: &Scheduler<'_>,
    files: Option<Archive>,
) -> Result<(), Box<dyn Error>> {
    let team = teams::of_role(common.settings.role.as_str());
    let name = job_name(flags, team)?;
    check_flags(flags, common, team, &name)?;
    let folder = tempfile::tempdir()?;
    fs::create_dir(folder.path().join(FOLDER))?;
    let plan = read_plan(flags, folder.path().join(INPUT_FILE))?;
    let mut job = DriverJob::new(&name, &plan)?;
    match scheduler.status(&name).await {
        Err(SchedulerError::Refused { status: 404, .. }) => {}
        Err(error) => return Err(error.into()),
        Ok(other) if other.batch.is_none() => {
            return Err(format!("'{name}' is a service or job. Give another --name").into());
        }
        Ok(_) => {
            return Err(format!(
                "'{name}' exists already. Give another --name, or first run `mesos remove {name}`"
            )
            .into());
        }
    }
    for needs in plan.needs() {
        if let Some(team) = team {
            quota::check(scheduler, team, needs.resources(), job.size).await?;
        }
        if let Some(warning) = scheduler.cluster.warn_if_too_large(needs.resources()).await {
            caution(&warning);
        }
    }
    let (group, mut upload) = (Some(name.top_group()), None);
    if let Some(files) = &files {
        upload = Some(uploads::send(scheduler, group, files).await?);
        job.labels.insert(KEEP_LABEL.to_owned(), json!(files.id()));
    }
    let description = Description {
        format: FORMAT,
        arguments: arguments(flags, common, &name, &plan, scheduler.cluster).await?,
        upload,
        is_confined: team.is_some(),
        collect: flags.get_all("collect")?,
    };
    fs::write(
        folder.path().join(DESCRIPTION_FILE),
        serde_json::to_vec(&description)?,
    )?;
    let (source, name_inside) = (folder.path().join(FOLDER), PathBuf::from("."));
    let archive = Archive::pack(&[Item {
        source,
        name: name_inside,
    }])?;
    uploads::send(scheduler, group, &archive).await?;
    job.files
        .push(json!({"path": FOLDER, "upload": archive.id()}));
    job.add_secrets(flags, team)?;
    job.create(scheduler).await?;
    let _ = writeln!(
        io::stdout(),
        "The batch {name} is stored, and runs without this computer.\n\
         `{}` shows its progress, and `{} --output=DIR` collects its output.",
        plan.hint("status", name.as_str()),
        plan.hint("logs", name.as_str()),
    );
    Ok(())
}

/// Returns the batch's whole name. A team's is in its group.
fn job_name(flags: &Flags, team: Option<&str>) -> Result<Name, Box<dyn Error>> {
    let name: Option<String> = flags.get("name")?;
    let name = name.ok_or("--detach needs a --name, by which you find the batch again")?;
    let group = team.map(|it| format!("{it}/")).unwrap_or_default();
    let own: Name = name.strip_prefix(&group).unwrap_or(&name).parse()?;
    if !own.is_plain() || own.as_str().len() > MAX_NAME_BYTES {
        return Err(format!("The --name of a detached batch has up to {MAX_NAME_BYTES} letters, without a space or '#'").into());
    }
    Ok(format!("{group}{own}").parse()?)
}

fn check_flags(
    flags: &Flags,
    common: &Common,
    team: Option<&str>,
    name: &Name,
) -> Result<(), Box<dyn Error>> {
    for (names, advice) in REFUSED_FLAGS {
        if let Some(name) = names.split(' ').find(|it| flags.is_given(it)) {
            return Err(format!("--{name} doesn't work with --detach: {advice}").into());
        }
    }
    Pattern::of_flags(flags)?;
    let is_from_init = settings::selected().is_some();
    if !is_from_init && common.authorization.is_some() {
        return Err("A detached batch must not keep your password, and only a cluster from `mesos init` gives it a login of its own. \
                    Use --state on a machine that stays on".into());
    }
    let has_other_place =
        team.is_none() && (flags.is_given("role") || name.groups().next().is_some());
    if is_from_init && has_other_place {
        return Err("Only a team's detached batch has a role or a group. Give --role=teams/TEAM, or neither".into());
    } else if is_from_init && flags.is_given("user") {
        return Err(
            "A detached batch runs as its team's user, or else as nobody. Leave --user out".into(),
        );
    }
    Ok(())
}

/// Reads the commands as the driver will. Their file is copied first, since it may be a pipe.
fn read_plan(flags: &Flags, copy: PathBuf) -> Result<Commands, Box<dyn Error>> {
    let source: Option<PathBuf> = flags.get("commands")?;
    if let Some(source) = source.or(flags.get("each_line")?) {
        copy_input(&source, &copy)
            .map_err(|error| format!("Can't read '{}': {error}", source.display()))?;
    }
    let mut plan = Commands::default();
    plan.set_up(Setup {
        input: Some(copy),
        ..Setup::default()
    });
    plan.update(flags)?;
    Ok(plan)
}

fn copy_input(source: &Path, copy: &Path) -> io::Result<u64> {
    let source: Box<dyn Read> = if source == Path::new("-") {
        Box::new(io::stdin())
    } else {
        Box::new(File::open(source)?)
    };
    // The plan refuses a longer file.
    io::copy(
        &mut source.take(MAX_STATE_BYTES + 1),
        &mut File::create(copy)?,
    )
}

/// Returns the driver's arguments.
async fn arguments(
    flags: &Flags,
    common: &Common,
    name: &Name,
    plan: &Commands,
    cluster: &Cluster,
) -> Result<Vec<String>, Box<dyn Error>> {
    let mut all = vec![
        format!("--name={name}"),
        format!("--role={}", common.settings.role),
    ];
    all.extend(plan.workdir().map(|it| format!("--workdir={it}")));
    // The login of a task has its user and its masters.
    if settings::selected().is_none() {
        all.push(format!(
            "--user={}",
            common.settings.scheduler.framework_info.user
        ));
        all.push(format!(
            "--master={}",
            master_for_agents(&common.master, cluster).await?
        ));
    }
    let is_passed = |name: &str| {
        let name = if name == "patience" {
            "unreachable_timeout"
        } else {
            name
        };
        flags.is_given(name) && !REPLACED_FLAGS.split(' ').any(|it| it == name)
    };
    let passed = flags.shown().into_iter().filter(|it| is_passed(&it.0));
    all.extend(passed.map(|(name, value)| format!("--{name}={value}")));
    match flags.rest() {
        [] => {}
        words if flags.is_rest_verbatim() => all.extend([&["--".to_owned()], words].concat()),
        words => all.push(words.join(" ")),
    }
    Ok(all)
}

/// Replaces a `--master` that is valid only on this machine by the leader's own address.
async fn master_for_agents(master: &str, cluster: &Cluster) -> Result<String, Box<dyn Error>> {
    if !["file://", "localhost", "127."]
        .iter()
        .any(|it| master.contains(it))
    {
        return Ok(master.to_owned());
    }
    let call = Call {
        r#type: Some(Type::GetMaster.into()),
        ..Call::default()
    };
    let leader = cluster.call(call).await?.get_master;
    let address = leader
        .and_then(|it| it.master_info?.address)
        .unwrap_or_default();
    // All daemons of a cluster on loopback are on this machine.
    if address.ip().starts_with("127.") {
        return Ok(master.to_owned());
    }
    Ok(format!("{}:{}", address.ip(), address.port))
}

/// The driver's job, before it is stored.
struct DriverJob<'a> {
    name: &'a Name,
    size: BatchSize,
    state_megabytes: u64,
    labels: Map<String, serde_json::Value>,
    files: Vec<serde_json::Value>,
    /// The names and values of its secret variables.
    secrets: Vec<(&'static str, String)>,
}

impl<'a> DriverJob<'a> {
    fn new(name: &'a Name, plan: &Commands) -> Result<Self, Box<dyn Error>> {
        let count = plan.count();
        let state_bytes = serde_json::to_vec(plan)?.len() as u64 + count as u64 * RESULT_BYTES;
        if count == 0 {
            return Err("There is nothing to run: the file has no command".into());
        } else if state_bytes > MAX_STATE_BYTES {
            return Err(format!(
                "The state of these {count} commands would exceed {} MB: split the batch",
                MAX_STATE_BYTES >> 20
            )
            .into());
        }
        let state_megabytes = state_bytes >> 20;
        let size = BatchSize {
            commands: count,
            command_mem: plan
                .needs()
                .iter()
                .map(|it| it.resources().scalar("mem").to_f64())
                .sum(),
            driver_mem: (BASE_MEM_MEGABYTES + 6 * state_megabytes) as f64,
        };
        Ok(Self {
            name,
            size,
            state_megabytes,
            labels: Map::from_iter([(
                batch::LABEL.to_owned(),
                serde_json::to_string(&size)?.into(),
            )]),
            files: Vec::new(),
            secrets: Vec::new(),
        })
    }

    /// Adds the values of `--env`, and a login that is valid only while the driver runs.
    fn add_secrets(&mut self, flags: &Flags, team: Option<&str>) -> Result<(), Box<dyn Error>> {
        if flags.is_given("env") {
            self.secrets
                .push((ENV_VARIABLE, serde_json::to_string(&given_env(flags)?)?));
        }
        if let Some(cluster) = settings::selected() {
            let login =
                cluster.for_task(team, self.name.as_str(), &hex(&rand::random::<[u8; 32]>()));
            self.labels
                .insert(teams::LOGIN_LABEL.to_owned(), login.label.into());
            self.secrets.push((LOGIN_VARIABLE, login.variable));
        }
        Ok(())
    }

    /// Stores the secrets and the job. Removes the secrets again if that fails.
    async fn create(self, scheduler: &Scheduler<'_>) -> Result<(), SchedulerError> {
        // Two users who submit the same name at once must not overwrite each other's secrets.
        let new_name = |_| {
            format!(
                "{}{:08x}",
                secret_prefix(self.name.as_str()),
                rand::random::<u32>()
            )
        };
        let names: Vec<_> = self.secrets.iter().map(new_name).collect();
        let call = async |method, path: &str, body: String| {
            scheduler
                .call::<IgnoredAny>(method, path, body.into())
                .await
                .map(drop)
        };
        let store = async {
            let mut env = Map::new();
            for ((variable, value), name) in self.secrets.iter().zip(&names) {
                call(Method::PUT, &format!("secrets/{name}"), value.clone()).await?;
                env.insert((*variable).to_owned(), json!({"secret": name}));
            }
            call(Method::POST, "workloads?create=true", self.definition(env)).await
        };
        let result = store.await;
        for name in names.iter().filter(|_| result.is_err()) {
            // The scheduler refuses this if it has stored the job after all.
            let _ = call(Method::DELETE, &format!("secrets/{name}"), String::new()).await;
        }
        result
    }

    fn definition(&self, env: Map<String, serde_json::Value>) -> String {
        json!({
            "job": self.name,
            "command": format!("PATH=\"$MESOS_PROGRAM_PATH:$PATH\" {DRIVER_VARIABLE}=1 exec mesos-run"),
            // One run, at once.
            "schedule": "R1//P",
            "resume": true,
            // No CPU, so that commands can use the team's whole quota.
            "cpus": 0,
            "mem": self.size.driver_mem,
            "volumes": [{"path": VOLUME, "size": BASE_DISK_MEGABYTES + 3 * self.state_megabytes}],
            "files": self.files,
            "labels": self.labels,
            "env": env,
        })
        .to_string()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A new flag that names something on the user's computer must be refused or replaced.
    #[test]
    fn only_flags_that_work_on_an_agent_reach_the_driver() {
        let passed = "array at_most attempts checkpoint commands content_type cpus each_line failover_timeout image max_failures \
                      mem preemptible quiet resources share_executors shell timeout unreachable_timeout";
        let lists = REFUSED_FLAGS
            .iter()
            .map(|it| it.0)
            .chain([REPLACED_FLAGS, passed]);
        let known: Vec<_> = lists.flat_map(|it| it.split(' ')).collect();
        assert!(
            known
                .iter()
                .all(|it| Commands::PROGRAM.takes(&format!("--{it}")))
        );
        assert_eq!(
            known.len(),
            Commands::PROGRAM
                .flags
                .iter()
                .map(|it| it.len())
                .sum::<usize>()
        );
    }
}
