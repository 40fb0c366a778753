//! Tests custom messages between a framework and its executor.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use actors::executor_driver::{
    ExecutorActor, ExecutorDriver, ShutdownReason, Transport as ExecutorTransport,
};
use actors::framework::TaskSpec;
use actors::payload::Payload;
use actors::scheduler_driver::{Room, SchedulerActor, SchedulerConfig, SchedulerDriver, Transport};
use bytes::Bytes;
use client::http_client::ContentType;
use messages::v1::{
    AgentId, ExecutorId, FrameworkInfo, KillPolicy, Offer, TaskId, TaskInfo, TaskState, TaskStatus,
};
use model::Role;
use runtime::{Actor, Context, Declaration, Placement};
use serde::{Deserialize, Serialize};
use simulator::{MASTER, simulate};
use zookeeper::detector::FixedDetector;

const ROUNDS: u32 = 5;

#[derive(Serialize, Deserialize)]
struct Question {
    number: u32,
}

#[derive(Serialize, Deserialize)]
struct Answer {
    square: u32,
}

runtime::message!(Question = "test.Question", Answer = "test.Answer");

/// An executor that responds with the square of each number.
struct Calculator {
    driver: ExecutorDriver,
}

impl Actor for Calculator {
    const KIND: &'static str = "calculator";

    fn declare(_: &mut Declaration<Self>) {}

    fn initialize(&mut self, context: &mut Context<'_, Self>) {
        self.driver.start(context);
    }
}

impl ExecutorActor for Calculator {
    fn driver(&mut self) -> &mut ExecutorDriver {
        &mut self.driver
    }

    fn launch(&mut self, task: TaskInfo, context: &mut Context<'_, Self>) {
        let status = TaskStatus {
            task_id: task.task_id,
            state: TaskState::TaskRunning.into(),
            ..TaskStatus::default()
        };
        self.driver.update(status, context).unwrap();
    }

    fn kill(&mut self, _: TaskId, _: Option<KillPolicy>, _: &mut Context<'_, Self>) {}

    fn message(&mut self, data: Bytes, context: &mut Context<'_, Self>) {
        let payload = Payload::read(&data).unwrap();
        assert!(payload.get::<Answer>().is_none());
        let question: Question = payload.get().unwrap().unwrap();
        let square = question.number * question.number;
        self.driver.send(&Answer { square }, context).unwrap();
    }

    fn shutdown(&mut self, _: ShutdownReason, context: &mut Context<'_, Self>) {
        context.stop();
    }
}

/// A framework that sends numbers and records the responses.
struct Pupil {
    driver: SchedulerDriver,
    is_launched: bool,
    heard: Arc<Mutex<Vec<u32>>>,
}

impl Actor for Pupil {
    const KIND: &'static str = "pupil";

    fn declare(_: &mut Declaration<Self>) {}

    fn initialize(&mut self, context: &mut Context<'_, Self>) {
        self.driver.start(context);
    }
}

impl SchedulerActor for Pupil {
    fn driver(&mut self) -> &mut SchedulerDriver {
        &mut self.driver
    }

    fn offers(&mut self, offers: Vec<Offer>, _: &mut Context<'_, Self>) {
        for offer in offers {
            if std::mem::replace(&mut self.is_launched, true) {
                continue;
            }
            let needs = || "cpus:0.1;mem:32".parse().unwrap();
            let task = TaskSpec::new(needs()).command("calculator");
            let task = task.executor("calculator", needs());
            let task = task
                .place("lesson", &mut Room::of(&offer, &Role::any()))
                .unwrap();
            self.driver
                .launch(vec![offer.id], vec![task], None)
                .unwrap();
        }
        self.driver.decline_held(None).unwrap();
    }

    fn update(&mut self, status: TaskStatus, _: &mut Context<'_, Self>) {
        assert_eq!(status.state(), TaskState::TaskRunning);
        let (agent, executor) = (status.agent_id.unwrap(), status.executor_id.unwrap());
        let question = Question { number: 1 };
        self.driver.send(agent, executor, &question).unwrap();
    }

    fn message(
        &mut self,
        agent: AgentId,
        executor: ExecutorId,
        data: Bytes,
        _: &mut Context<'_, Self>,
    ) {
        let answer: Answer = Payload::read(&data).unwrap().get().unwrap().unwrap();
        let count = {
            let mut heard = self.heard.lock().unwrap();
            heard.push(answer.square);
            u32::try_from(heard.len()).unwrap()
        };
        if count < ROUNDS {
            let question = Question { number: count + 1 };
            self.driver.send(agent, executor, &question).unwrap();
        }
    }
}

#[test]
fn executors_respond_over_all_transports() {
    let http = ExecutorTransport::Http(ContentType::Protobuf);
    for executor in [http, ExecutorTransport::Libprocess] {
        for framework in [Transport::default(), Transport::Libprocess { login: None }] {
            talk(framework, executor);
        }
    }
}

fn talk(transport: Transport, executor: ExecutorTransport) {
    simulate(0..1, |cluster| {
        cluster.add_agents(1, "cpus:2;mem:1024");
        cluster.executor("calculator", move |driver| Calculator {
            driver: ExecutorDriver::new(driver.environment(), executor),
        });
        let heard = Arc::new(Mutex::new(Vec::new()));
        let (transport, record) = (transport.clone(), Arc::clone(&heard));
        cluster.spawn(async move |node| {
            let info = FrameworkInfo {
                user: "sim".to_owned(),
                name: "pupil".to_owned(),
                ..FrameworkInfo::default()
            };
            let config = SchedulerConfig {
                transport: transport.clone(),
                ..SchedulerConfig::new(FixedDetector::at(MASTER)?, info)
            };
            let pupil = Pupil {
                driver: SchedulerDriver::new(config),
                is_launched: false,
                heard: Arc::clone(&record),
            };
            node.spawn("pupil", pupil, Placement::Here)?;
            std::future::pending().await
        });
        cluster.set_time_limit(Duration::from_secs(120));
        cluster.wait_until("the answers", |_| {
            heard.lock().unwrap().len() >= ROUNDS as usize
        });
        assert_eq!(*heard.lock().unwrap(), [1, 4, 9, 16, 25]);
    });
}
