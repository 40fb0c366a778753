//! Tests that a framework's panic fails its program.

use actors::framework::{Driver, Runner, Scheduler};
use actors::scheduler_driver::{SchedulerActor, SchedulerDriver};
use messages::v1::{FrameworkInfo, Offer, TaskStatus};
use runtime::{Actor, Context, Declaration};

fn runner() -> Runner {
    let runner = Runner::new("127.0.0.1:1", FrameworkInfo::default());
    runner.without_logging().without_signal_handlers()
}

struct PanickingScheduler;

impl Scheduler for PanickingScheduler {
    fn started(&mut self, _: &mut Driver<'_>) {
        panic!("at the start");
    }

    fn offers(&mut self, _: Vec<Offer>, _: &mut Driver<'_>) {}

    fn update(&mut self, _: &TaskStatus, _: &mut Driver<'_>) {}
}

#[test]
#[should_panic = "at the start"]
fn run_passes_a_panic_on() {
    let _ = runner().run(PanickingScheduler);
}

struct PanickingActor(SchedulerDriver);

impl Actor for PanickingActor {
    const KIND: &'static str = "panicking";

    fn declare(_: &mut Declaration<Self>) {}

    fn initialize(&mut self, _: &mut Context<'_, Self>) {
        panic!("at the start");
    }
}

impl SchedulerActor for PanickingActor {
    fn driver(&mut self) -> &mut SchedulerDriver {
        &mut self.0
    }

    fn offers(&mut self, _: Vec<Offer>, _: &mut Context<'_, Self>) {}

    fn update(&mut self, _: TaskStatus, _: &mut Context<'_, Self>) {}
}

#[test]
#[should_panic = "at the start"]
fn serve_passes_a_panic_on() {
    let _ = runner().serve(([127, 0, 0, 1], 0).into(), PanickingActor);
}
