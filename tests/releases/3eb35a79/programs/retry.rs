use std::time::Duration;

use actors::framework::{Driver, Room, Scheduler, TaskSpec, Timer, run};
use actors::messages::v1::{FrameworkInfo, Offer, TaskState, TaskStatus};
use actors::model::task_state::TaskStateExt as _;

const DELAY: Duration = Duration::from_secs(10);

#[derive(Default)]
struct Retry {
    attempts: u32,
    running: Option<String>,
    is_waiting: bool,
}

impl Scheduler for Retry {
    fn offers(&mut self, offers: Vec<Offer>, driver: &mut Driver<'_>) {
        let needs = "cpus:0.1;mem:32".parse().unwrap();
        let spec = TaskSpec::new(needs).command("test -e /tmp/ready");
        for offer in offers {
            let id = format!("attempt-{}", self.attempts + 1);
            if self.running.is_none()
                && !self.is_waiting
                && let Some(task) = spec.place(&id, &mut Room::of(&offer, &driver.role()))
                && driver.launch(vec![offer.id], vec![task], None).is_ok()
            {
                self.attempts += 1;
                self.running = Some(id);
            }
        }
    }

    fn update(&mut self, status: &TaskStatus, driver: &mut Driver<'_>) {
        // The end of a task can be reported twice.
        if !status.state().is_terminal() || self.running.as_ref() != Some(&status.task_id.value) {
            return;
        }
        self.running = None;
        if status.state() == TaskState::TaskFinished {
            driver.finish();
        } else {
            self.is_waiting = true;
            driver.after(DELAY);
        }
    }

    fn timer(&mut self, _: Timer, _: &mut Driver<'_>) {
        self.is_waiting = false;
    }
}

fn info() -> FrameworkInfo {
    FrameworkInfo {
        name: "retry".into(),
        // Otherwise a broken connection ends the framework.
        failover_timeout: Some(600.0),
        ..Default::default()
    }
}

fn main() -> Result<(), Box<dyn std::error::Error>> {
    run("127.0.0.1:5050", info(), Retry::default())?;
    Ok(())
}

#[test]
fn it_retries_after_a_delay() {
    use simulator::{Outcome, simulate};

    simulate(0..10, |cluster| {
        cluster.add_agents(2, "cpus:1;mem:256");
        cluster.commands(|task| match task.name.as_str() {
            "attempt-1" | "attempt-2" => Outcome::Fails(Duration::from_secs(1)),
            _ => Outcome::Finishes(Duration::from_secs(1)),
        });
        cluster.inject_faults(Duration::from_secs(30));
        let framework = cluster.start(info(), Retry::default());
        let retry = cluster.wait(framework).unwrap();
        assert!(retry.attempts >= 3);
        assert!(cluster.now() >= DELAY * (retry.attempts - 1));
    });
}
