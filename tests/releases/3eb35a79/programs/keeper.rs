//! A framework that keeps a number of servers running, which another thread can change.

use std::collections::BTreeSet;
use std::time::Duration;

use actors::framework::{Check, Driver, Receive, Room, Scheduler, TaskSpec, channel};
use actors::messages::v1::{FrameworkId, FrameworkInfo, Offer, TaskId, TaskState, TaskStatus};
use actors::model::{Role, task_state::TaskStateExt as _};
use simulator::{Outcome, simulate};

#[derive(Default)]
struct Keeper {
    wanted: usize,
    launches: u32,
    running: BTreeSet<String>,
}

impl Keeper {
    fn kill_surplus(&self, driver: &mut Driver<'_>) {
        for id in self.running.iter().skip(self.wanted) {
            let _ = driver.kill(TaskId { value: id.clone() }, None, None);
        }
    }
}

impl Scheduler for Keeper {
    fn offers(&mut self, offers: Vec<Offer>, driver: &mut Driver<'_>) {
        let spec = TaskSpec::new("cpus:0.1;mem:32".parse().unwrap())
            .command("python3 -m http.server $PORT_WEB")
            .check(Check::http("web", "/"));
        for offer in offers {
            let id = format!("web-{}", self.launches);
            if self.running.len() < self.wanted
                && let Some(task) = spec.place(&id, &mut Room::of(&offer, &Role::any()))
                && driver.launch(vec![offer.id], vec![task], None).is_ok()
            {
                self.launches += 1;
                self.running.insert(id);
            }
        }
    }

    fn update(&mut self, status: &TaskStatus, driver: &mut Driver<'_>) {
        let id = status.task_id.value.clone();
        if status.state().is_terminal() {
            self.running.remove(&id);
        } else {
            self.running.insert(id); // Also a lost task that has come back.
            self.kill_surplus(driver);
        }
    }

    fn subscribed(&mut self, _: &FrameworkId, driver: &mut Driver<'_>) {
        self.kill_surplus(driver);
    }
}

impl Receive<usize> for Keeper {
    fn receive(&mut self, wanted: usize, driver: &mut Driver<'_>) {
        self.wanted = wanted;
        self.kill_surplus(driver);
    }
}

#[test]
fn it_scales_despite_faults() {
    simulate(0..3, |cluster| {
        let info = FrameworkInfo {
            name: "keeper".into(),
            failover_timeout: Some(600.0),
            ..Default::default()
        };
        cluster.add_agents(2, "cpus:1;mem:256");
        cluster.commands(|_| Outcome::KeepsRunning);
        let (sender, inbox) = channel(1);
        cluster.start_with(info, Keeper::default(), inbox);
        for wanted in [3, 1] {
            cluster.inject_faults(Duration::from_secs(40));
            cluster.advance(Duration::from_secs(20));
            sender.try_send(wanted).unwrap();
            cluster.advance(Duration::from_secs(140));
            cluster.wait_until("the servers", |cluster| {
                let tasks = cluster.tasks();
                let running = tasks.iter().filter(|it| it.state == TaskState::TaskRunning);
                running.count() == wanted
            });
        }
    });
}
