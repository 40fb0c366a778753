//! Tests the timers, messages and tasks of a simple scheduler.

use std::time::Duration;

use actors::framework::{Check, Driver, Receive, Scheduler, TaskSpec, Timer, channel, port_of};
use messages::v1::{Offer, TaskState, TaskStatus};
use runtime::Instant;
use simulator::{Fault, Outcome, simulate};

use super::recorder::{AGENT, Recorder, SECOND, command, info};

/// Sets timers at its start, and records the seconds after which they fire.
#[derive(Default)]
struct Clock {
    started: Option<Instant>,
    timers: Vec<Timer>,
    fired: Vec<(Timer, u64)>,
}

impl Scheduler for Clock {
    fn offers(&mut self, _: Vec<Offer>, _: &mut Driver<'_>) {}

    fn update(&mut self, _: &TaskStatus, _: &mut Driver<'_>) {}

    fn started(&mut self, driver: &mut Driver<'_>) {
        self.started = Some(driver.now());
        self.timers = Vec::from([9, 3, 5, 1].map(|seconds| driver.after(seconds * SECOND)));
        driver.cancel(self.timers[3]);
        driver.after(Duration::MAX);
    }

    fn timer(&mut self, timer: Timer, driver: &mut Driver<'_>) {
        let age = driver.now() - self.started.unwrap();
        self.fired.push((timer, age.as_secs()));
        driver.cancel(self.timers[2]);
        if timer == self.timers[0] {
            driver.finish();
        }
    }
}

#[test]
fn timers_fire_without_a_master_unless_they_are_cancelled() {
    simulate(0..1, |cluster| {
        cluster.inject(Fault::RestartMaster, 60 * SECOND);
        let clock = cluster.start(info(), Clock::default());
        let Clock { timers, fired, .. } = cluster.wait(clock).unwrap();
        assert_eq!(fired, [(timers[1], 3), (timers[0], 9)]);
    });
}

/// Records numbers until it gets `None`.
struct List(Vec<u32>);

impl Scheduler for List {
    fn offers(&mut self, _: Vec<Offer>, _: &mut Driver<'_>) {}

    fn update(&mut self, _: &TaskStatus, _: &mut Driver<'_>) {}
}

impl Receive<Option<u32>> for List {
    fn receive(&mut self, message: Option<u32>, driver: &mut Driver<'_>) {
        match message {
            Some(number) => self.0.push(number),
            None => driver.finish(),
        }
    }
}

#[test]
fn messages_arrive_in_order_and_are_bounded() {
    simulate(0..1, |cluster| {
        let (sender, inbox) = channel(2);
        let list = cluster.start_with(info(), List(Vec::new()), inbox);
        let sent = [1, 2, 3].map(|number| sender.try_send(Some(number)).is_ok());
        assert_eq!(sent, [true, true, false]);
        cluster.advance(SECOND);
        sender.try_send(Some(4)).unwrap();
        sender.try_send(None).unwrap();
        assert_eq!(cluster.wait(list).unwrap().0, [1, 2, 4]);
        assert!(sender.is_closed());
    });
}

impl Receive<()> for Recorder {
    fn receive(&mut self, (): (), driver: &mut Driver<'_>) {
        driver.finish();
    }
}

#[test]
fn finishing_waits_a_minute_for_a_master_to_end_the_tasks() {
    for (outage, state) in [(10, TaskState::TaskKilled), (600, TaskState::TaskRunning)] {
        simulate(0..1, |cluster| {
            cluster.add_agents(1, AGENT);
            cluster.commands(|_| Outcome::KeepsRunning);
            let (sender, inbox) = channel(1);
            let recorder = cluster.start_with(info(), Recorder::new(command()), inbox);
            cluster.wait_until("the task", |cluster| !cluster.tasks().is_empty());
            cluster.inject(Fault::RestartMaster, outage * SECOND);
            cluster.advance(2 * SECOND);
            sender.try_send(()).unwrap();
            cluster.set_time_limit(61 * SECOND);
            cluster.wait(recorder).unwrap();
            cluster.advance(60 * SECOND);
            assert_eq!(cluster.tasks()[0].state, state);
        });
    }
}

#[test]
fn a_task_has_an_image_a_port_and_a_check() {
    simulate(0..1, |cluster| {
        let needs = "cpus:0.1;mem:64".parse().unwrap();
        let web = TaskSpec::new(needs)
            .image("python:3")
            .command("python3 -m http.server $PORT_WEB")
            .port("web")
            .check(Check::http("web", "/"));
        cluster.add_agents(1, AGENT);
        cluster.commands(|_| Outcome::TurnsUnhealthy(5 * SECOND));
        let recorder = cluster.start(info(), Recorder::new(web));
        let updates = cluster.wait(recorder).unwrap().updates;
        let states = Vec::from_iter(updates.iter().map(|it| (it.state(), it.healthy)));
        let expected = [
            (TaskState::TaskStarting, None),
            (TaskState::TaskRunning, None),
            (TaskState::TaskRunning, Some(true)),
            (TaskState::TaskRunning, Some(false)),
            (TaskState::TaskKilled, Some(false)),
        ];
        assert_eq!(states, expected, "{updates:#?}");
        let port = port_of(&cluster.tasks()[0].info, "web").unwrap();
        assert!((31000..=32000).contains(&port), "{port}");
    });
}

#[test]
fn a_task_with_nothing_to_run_is_refused() {
    simulate(0..1, |cluster| {
        cluster.add_agents(1, AGENT);
        let empty = TaskSpec::new("cpus:0.1;mem:32".parse().unwrap());
        let recorder = cluster.start(info(), Recorder::new(empty));
        assert_eq!(
            cluster.wait(recorder).unwrap().last_state(),
            TaskState::TaskError
        );
    });
}
