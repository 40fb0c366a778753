//! `mesos trace`: follows one launch or message, and shows where its time went.

use std::collections::BTreeSet;
use std::error::Error;
use std::io::{self, Write as _};
use std::path::PathBuf;
use std::process::Child;
use std::time::Duration;
use std::{env, fs};

use clap::Args;
use client::cluster::Cluster;
use extensions::task_names::TaskName;
use http::Method;
use runtime::inspect::{NodeView, TraceList, Waterfall};
use runtime::units::DurationText;
use runtime::{Node, World};
use runtime_core::libprocess::CALLER;
use runtime_core::percent;
use scheduler_core::spec::units::parse_duration;
use serde::Deserialize;
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::{Instant, sleep};

use super::node_client::NodeClient;
use super::subject::Subject;
use super::{actors, waterfall};
use crate::find::all_tasks;
use crate::output::print_text;
use crate::scheduler::owners::Owners;

/// The text before the task's ID in the title of a launch.
const TITLE: &str = "Launch of ";
/// Time between two requests for the state of the trace.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The longest recording that a master accepts.
const MAX_TIMEOUT: Duration = Duration::from_secs(60 * 60);
/// Time for the last events to reach the master after the command has ended.
const REPORT_TIME: Duration = Duration::from_secs(2);
/// Time without a further event after which the trace of a message counts as complete.
const QUIET_TIME: Duration = Duration::from_secs(2);

#[derive(Debug, Args)]
#[command(after_help = "Without a command, it traces the next launch of any framework.")]
pub(crate) struct Trace {
    /// A shell command to run as a task, as with `mesos run`.
    #[arg(conflicts_with = "program", group = "command")]
    shell_command: Vec<String>,
    /// A program to run as a task, with its arguments.
    #[arg(last = true, group = "command")]
    program: Vec<String>,
    /// The command's resources, such as 'cpus:1;mem:512'.
    #[arg(long, requires = "command")]
    resources: Option<String>,
    /// The Docker image in which the command runs.
    #[arg(long, requires = "command")]
    image: Option<String>,
    /// The role whose resources the command uses.
    #[arg(long, requires = "command")]
    role: Option<String>,
    /// Wait for the launch of this service, job or instance, or of a task whose ID contains this text.
    #[arg(long, value_name = "TEXT", conflicts_with = "command")]
    task: Option<String>,
    /// Instead of a launch, follow the next message or request with this name, such as bank.deposit, across your own nodes.
    #[arg(long, value_name = "NAME", conflicts_with_all = ["command", "task"], requires = "node")]
    message: Option<String>,
    /// The node that sends or receives that message: its HOST:PORT, or a framework in Rust.
    #[arg(long, value_name = "NAME", requires = "message")]
    node: Option<String>,
    /// Time after which to stop waiting, and to show what has happened so far.
    #[arg(long, default_value = "10mins", value_parser = parse_timeout)]
    timeout: Duration,
    /// Also show the events that the launch did not wait for.
    #[arg(long)]
    all: bool,
    /// Save the trace for Perfetto, as JSON.
    #[arg(long, value_name = "FILE")]
    perfetto: Option<PathBuf>,
    /// Save the trace for an OpenTelemetry collector, as OTLP/JSON.
    #[arg(long, value_name = "FILE")]
    otlp: Option<PathBuf>,
}

fn parse_timeout(text: &str) -> Result<Duration, String> {
    let timeout = parse_duration(text)?;
    (timeout <= MAX_TIMEOUT)
        .then_some(timeout)
        .ok_or_else(|| "a master traces for an hour at most".to_owned())
}

/// A node's search for a launch or message.
#[derive(Deserialize)]
struct Search {
    recording: u64,
    /// The trace as far as it has got, once the launch has begun.
    #[serde(skip)]
    waterfall: Option<Waterfall>,
}

impl Trace {
    /// Traces a launch. `address` is the master as the user has given it.
    pub(crate) async fn run(self, cluster: &Cluster, address: &str) -> Result<(), Box<dyn Error>> {
        if let (Some(message), Some(node)) = (&self.message, &self.node) {
            return self.trace_message(message, node, cluster).await;
        }
        let master = NodeClient::leader(cluster).await?;
        let has_command = !self.shell_command.is_empty() || !self.program.is_empty();
        let name = has_command.then(|| {
            let random = Node::offline(World::Real).uuid().as_fields().0;
            format!("trace-{random:08x}")
        });
        let about = match &self.task {
            Some(text) => Some(part_of_title(cluster, text).await),
            None => name.clone(),
        };
        let path = format!(
            "traces?topic=launch&about={}&duration={}",
            percent::encode(about.as_deref().unwrap_or_default()),
            DurationText(self.timeout),
        );
        let mut interrupt = signal(SignalKind::interrupt())?;
        let mut search: Search = master.json(Method::POST, &path).await?;
        let mut command = match &name {
            Some(name) => Some(self.start_command(name, address)?),
            None => {
                let _ = writeln!(io::stderr(), "Waiting for the next launch");
                None
            }
        };
        let followed = tokio::select! {
            result = search.follow(&master, command.as_mut()) => result,
            () = sleep(self.timeout) => Ok(()),
            _ = interrupt.recv() => Ok(()),
        };
        let is_complete = search.waterfall.as_ref().is_some_and(|it| it.is_complete);
        let hints = match &search.waterfall {
            Some(waterfall) if !is_complete => hints(waterfall, cluster).await,
            _ => String::new(),
        };
        let saved = self.save(&master, search.waterfall.as_ref()).await;
        search.stop(&master).await;
        if let Some(waterfall) = &mut search.waterfall {
            name_task(cluster, &mut waterfall.title).await;
            print_text(&format!(
                "{}{hints}\n",
                waterfall::format(waterfall, self.all)
            ))?;
        }
        let succeeded = match command {
            Some(command) => finish(command, is_complete, interrupt.recv()).await?,
            None => true,
        };
        followed?;
        saved?;
        match (is_complete, succeeded) {
            _ if search.waterfall.is_none() => Err("No launch has begun".into()),
            (false, _) => Err("The launch has not finished".into()),
            (true, false) => Err("The command has failed".into()),
            (true, true) => Ok(()),
        }
    }

    async fn trace_message(
        &self,
        message: &str,
        node: &str,
        cluster: &Cluster,
    ) -> Result<(), Box<dyn Error>> {
        let (Subject::Daemon(node) | Subject::Framework(node, _)) =
            Subject::find(node, cluster).await?
        else {
            return Err(
                format!("'{node}' is a task. Name its framework, or a node's HOST:PORT").into(),
            );
        };
        let path = format!(
            "traces?message={}&duration={}",
            percent::encode(message),
            DurationText(self.timeout)
        );
        let mut interrupt = signal(SignalKind::interrupt())?;
        let mut search: Search = node.json(Method::POST, &path).await?;
        let _ = writeln!(
            io::stderr(),
            "Waiting for the next {message} at {}",
            node.address
        );
        let mut holder = None;
        let followed = tokio::select! {
            result = search.follow_until_quiet(&node, message, &mut holder) => result,
            () = sleep(self.timeout) => Ok(()),
            _ = interrupt.recv() => Ok(()),
        };
        let saved = self.save(&node, search.waterfall.as_ref()).await;
        search.stop(&node).await;
        followed?;
        let mut waterfall = search.waterfall.ok_or_else(|| {
            format!("No {message} has passed. Give its whole name, as `mesos actors` lists it among the events")
        })?;
        // An author's nodes often have actors of the same name.
        for row in waterfall.rows.iter_mut().filter(|row| row.node.port() != 0) {
            row.actor = format!("{}@{}", row.actor, row.node);
        }
        print_text(&(waterfall::format(&waterfall, true) + &dead_end(&waterfall)))?;
        match holder {
            Some(actor) => Err(format!("{actor} has not finished {message} yet").into()),
            None => saved,
        }
    }

    /// Starts `mesos run`, which names its task after `name`.
    fn start_command(&self, name: &str, master: &str) -> io::Result<Child> {
        let mut run = std::process::Command::new(env::current_exe()?);
        std::os::unix::process::CommandExt::arg0(&mut run, "mesos");
        run.env("MESOS_MASTER", master);
        run.arg("run").arg(format!("--name={name}"));
        let options = [
            ("resources", &self.resources),
            ("image", &self.image),
            ("role", &self.role),
        ];
        for (flag, value) in options {
            run.args(value.as_ref().map(|value| format!("--{flag}={value}")));
        }
        match self.program.is_empty() {
            true => run.args(&self.shell_command),
            false => run.arg("--").args(&self.program),
        };
        run.spawn()
    }

    async fn save(
        &self,
        master: &NodeClient,
        waterfall: Option<&Waterfall>,
    ) -> Result<(), Box<dyn Error>> {
        for (format, file) in [("perfetto", &self.perfetto), ("otlp", &self.otlp)] {
            if let (Some(waterfall), Some(file)) = (waterfall, file) {
                let path = format!("traces/{}?format={format}", waterfall.trace);
                let content = master.request(Method::GET, &path).await?;
                let unwritable = |error| format!("Can't write '{}': {error}", file.display());
                fs::write(file, content).map_err(unwritable)?;
            }
        }
        Ok(())
    }
}

/// Returns the text that the title of a launch contains if its task is the one that the user means.
async fn part_of_title(cluster: &Cluster, text: &str) -> String {
    let owners = Owners::of(cluster, text).await;
    let Some((_, status)) = owners.workloads().next() else {
        // The tasks of a group's services start with its name.
        return match owners.members().next() {
            Some(_) => format!("{TITLE}{}_", text.trim_matches('/').replace('/', "_")),
            None => text.to_owned(),
        };
    };
    let instance = text
        .split_once('@')
        .and_then(|(_, it)| it.split('/').next());
    let instance = instance.unwrap_or_default();
    match status.is_job {
        true => format!(":{}:{instance}", status.name.replace('/', ":")),
        false => format!(
            "{TITLE}{}.instance-{instance}",
            status.name.replace('/', "_")
        ),
    }
}

/// Replaces the ID in a launch's title by the task's name, if it belongs to a service or job.
async fn name_task(cluster: &Cluster, title: &mut String) {
    let id = title.strip_prefix(TITLE).unwrap_or_default();
    if TaskName::in_workload("", id).is_some()
        && let Ok(tasks) = cluster.tasks().await
        && let Some(task) = all_tasks(&tasks).find(|it| it.task_id.value == id)
        && let Some(name) = TaskName::of(task)
    {
        *title = format!("{TITLE}{name}");
    }
}

impl Search {
    /// Reads the trace until it is complete, or the command has ended without that.
    async fn follow(
        &mut self,
        master: &NodeClient,
        mut command: Option<&mut Child>,
    ) -> Result<(), Box<dyn Error>> {
        let mut ended = None;
        loop {
            if self
                .update(master)
                .await?
                .is_some_and(|waterfall| waterfall.is_complete)
            {
                return Ok(());
            }
            if let Some(command) = &mut command
                && command.try_wait()?.is_some()
                && ended.get_or_insert_with(Instant::now).elapsed() > REPORT_TIME
            {
                return Ok(());
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Reads the trace until it has stopped growing, since nobody marks the end of what a message causes. It waits longer
    /// while an actor still works on the message, and names that actor in `holder`.
    async fn follow_until_quiet(
        &mut self,
        node: &NodeClient,
        message: &str,
        holder: &mut Option<String>,
    ) -> Result<(), Box<dyn Error>> {
        let (mut rows, mut grown, mut began) = (0, Instant::now(), None);
        loop {
            match self.update(node).await? {
                Some(waterfall) if waterfall.rows.len() > rows => {
                    rows = waterfall.rows.len();
                    (grown, *holder) = (Instant::now(), None);
                    began.get_or_insert(grown);
                }
                Some(waterfall) if grown.elapsed() >= QUIET_TIME => {
                    let age = began.unwrap_or(grown).elapsed();
                    let had_holder = holder.is_some();
                    *holder = actors::working_on(&node.get("data").await?, message, age);
                    if holder.is_none() && had_holder {
                        // The events of the response may not have been read yet.
                        grown = Instant::now();
                    } else if holder.is_none() {
                        waterfall.is_complete = true;
                        return Ok(());
                    }
                }
                _ => {}
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Reads the trace as far as it has got. Returns `None` if it has not begun.
    async fn update(
        &mut self,
        node: &NodeClient,
    ) -> Result<Option<&mut Waterfall>, Box<dyn Error>> {
        let list: TraceList = node.get("traces").await?;
        let own = Some(self.recording);
        if let Some(found) = list.traces.iter().find(|trace| trace.recording == own) {
            self.waterfall = Some(node.get(&format!("traces/{}", found.trace)).await?);
        } else if list.recording != self.recording {
            return Err("Somebody has started another trace, which has ended this one".into());
        }
        Ok(self.waterfall.as_mut())
    }

    /// Ends the search if it still runs. If that fails, it ends by itself.
    async fn stop(&self, master: &NodeClient) {
        let list = master.get::<TraceList>("traces").await;
        if list.is_ok_and(|list| list.is_on && list.recording == self.recording) {
            let _ = master.request(Method::DELETE, "traces").await;
        }
    }
}

/// Waits for the end of `mesos run`, which is asked to end unless its task was launched, or when the user interrupts.
/// Returns whether it has succeeded.
async fn finish(mut command: Child, is_launched: bool, interrupt: impl Future) -> io::Result<bool> {
    if is_launched {
        tokio::select! {
            result = wait(&mut command) => return result,
            _ = interrupt => {}
        }
    }
    if command.try_wait()?.is_none() {
        let pid = rustix::process::Pid::from_child(&command);
        rustix::process::kill_process(pid, rustix::process::Signal::TERM)?;
    }
    wait(&mut command).await
}

async fn wait(command: &mut Child) -> io::Result<bool> {
    loop {
        if let Some(status) = command.try_wait()? {
            return Ok(status.success());
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// Names a trace's last message if nothing has come of it. A caller that is no actor records nothing.
fn dead_end(waterfall: &Waterfall) -> String {
    let causes: BTreeSet<_> = waterfall.rows.iter().filter_map(|row| row.parent).collect();
    let mut rows = waterfall.rows.iter().enumerate();
    match rows.rfind(|(_, row)| row.name.contains('→')) {
        Some((index, row)) if !causes.contains(&index) && !row.name.ends_with(CALLER) => {
            format!("\nNothing has come of the last message: {}\n", row.name)
        }
        _ => String::new(),
    }
}

/// Names the message at which an unfinished trace ends, and the actors and peers of its nodes that are
/// in trouble.
async fn hints(waterfall: &Waterfall, cluster: &Cluster) -> String {
    let nodes: BTreeSet<_> = waterfall.rows.iter().map(|row| row.node).collect();
    let mut text = dead_end(waterfall);
    for node in nodes {
        let view = NodeClient::at(&node.to_string(), cluster)
            .get::<NodeView>("data")
            .await;
        let troubles = match view {
            Ok(view) => actors::troubles(&view) + &actors::silent_peers(&view),
            Err(error) => format!("! its actors can't be read: {error}\n"),
        };
        if !troubles.is_empty() {
            text += &format!("\nAt {node}:\n{troubles}");
        }
    }
    text
}
