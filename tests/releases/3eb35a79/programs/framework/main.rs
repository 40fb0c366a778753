//! A framework that runs a shell command several times, wherever the cluster has room:
//!
//! ```sh
//! cargo run -p example-framework -- 10 'echo hello; sleep 1'
//! ```
//!
//! It uses the cluster and the login of the command `mesos`, or the master at an address before the count.

use std::collections::BTreeSet;
use std::error::Error;

use actors::connection::Login;
use actors::framework::{Driver, Room, Runner, Scheduler, TaskSpec};
use actors::messages::v1::{FrameworkInfo, Offer, TaskState, TaskStatus};
use actors::model::task_state::TaskStateExt as _;

struct Repeater {
    task: TaskSpec,
    /// Number of tasks that still have to be launched.
    missing: usize,
    /// Number of tasks launched so far, which is also the ID of the last one.
    launched: usize,
    /// Launched tasks that have not ended.
    running: BTreeSet<String>,
    /// Number of tasks that failed.
    failed: usize,
}

impl Scheduler for Repeater {
    fn offers(&mut self, offers: Vec<Offer>, driver: &mut Driver<'_>) {
        for offer in offers {
            let mut room = Room::of(&offer, &driver.role());
            let mut tasks = Vec::new();
            while tasks.len() < self.missing {
                let id = (self.launched + tasks.len() + 1).to_string();
                let task = self.task.place(&id, &mut room);
                let Some(task) = task else { break };
                tasks.push(task);
            }
            let ids: Vec<_> = tasks
                .iter()
                .map(|task| task.task_id.value.clone())
                .collect();
            // If this fails, the connection is lost. There will be other offers.
            if !tasks.is_empty() && driver.launch(vec![offer.id], tasks, None).is_ok() {
                self.launched += ids.len();
                self.missing -= ids.len();
                self.running.extend(ids);
            }
        }
    }

    fn update(&mut self, status: &TaskStatus, driver: &mut Driver<'_>) {
        let (id, state) = (&status.task_id.value, status.state());
        println!("task {id}: {} {}", state.name(), status.message());
        if !state.is_terminal() || !self.running.remove(id) {
            return;
        }
        match state {
            TaskState::TaskFinished => {}
            TaskState::TaskFailed | TaskState::TaskKilled | TaskState::TaskError => {
                self.failed += 1;
            }
            // The task was lost, for example with its agent. Launch another one.
            _ => self.missing += 1,
        }
        if self.missing == 0 && self.running.is_empty() {
            driver.finish();
        }
    }
}

fn main() -> Result<(), Box<dyn Error>> {
    let arguments: Vec<_> = std::env::args().skip(1).collect();
    let ([_, count, command] | [count, command]) = &arguments[..] else {
        return Err("usage: example-framework [MASTER_HOST:PORT] COUNT COMMAND".into());
    };
    let info = FrameworkInfo {
        name: "example".to_owned(),
        ..Default::default()
    };
    let repeater = Repeater {
        task: TaskSpec::new("cpus:0.1;mem:32".parse()?).command(command),
        missing: count.parse()?,
        launched: 0,
        running: BTreeSet::new(),
        failed: 0,
    };
    let runner = match &arguments[..] {
        [master, _, _] => Runner::new(master, info).login(Login::new(None, None)?),
        _ => Runner::from_settings(info)?,
    };
    match runner.run(repeater)?.failed {
        0 => Ok(()),
        failed => Err(format!("{failed} tasks failed").into()),
    }
}
