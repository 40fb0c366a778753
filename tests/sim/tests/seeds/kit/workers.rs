//! Tests the pool of workers, and the map over them.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use actors::framework::TaskSpec;
use actors::messages::v1::{FrameworkInfo, TaskState};
use actors::model::claims::{PREEMPTIBLE_LABEL, has_label};
use actors::runtime::{self, Actor, Context, Declaration, Pid, Request};
use actors::workers::{self, MapError, Workers};
use serde::{Deserialize, Serialize};
use simulator::{Cluster, Fault, simulate};

/// Time between the steps of a [`Director`]. It suffices for all launches and kills.
const STEP: Duration = Duration::from_secs(20);

#[derive(Serialize, Deserialize)]
struct Hello;

/// Makes a worker take no further message.
#[derive(Serialize, Deserialize)]
struct Hang;

runtime::message!(Hello = "test.Hello", Hang = "test.Hang");

impl Request for Hang {
    type Response = ();
}

type Step = fn(&[Pid], &mut Context<'_, Director>);

/// A coordinator that takes its steps one by one, and then stays.
struct Director {
    steps: Vec<Step>,
    /// In the order in which they have joined.
    workers: Vec<Pid>,
}

impl Actor for Director {
    const KIND: &'static str = "director";

    fn declare(declaration: &mut Declaration<Self>) {
        declaration.on("", |it, from, Hello, _| it.workers.push(from.clone()));
    }

    fn initialize(&mut self, context: &mut Context<'_, Self>) {
        for (step, number) in self.steps.drain(..).zip(1..) {
            context.after(STEP * number, move |it, context| step(&it.workers, context));
        }
    }
}

struct Greeter(Pid);

impl Actor for Greeter {
    const KIND: &'static str = "greeter";

    fn declare(declaration: &mut Declaration<Self>) {
        declaration.on_request_later("", |_, _, Hang, reply, context| {
            context.hold_mailbox(&reply);
            context.after(Duration::MAX, |_, _| reply.send(()));
        });
    }

    fn initialize(&mut self, context: &mut Context<'_, Self>) {
        context.send(&self.0, Hello);
    }
}

fn pool(count: usize) -> Workers {
    Workers::new(count, "cpus:0.25;mem:64".parse().unwrap())
}

fn direct(cluster: &mut Cluster, workers: Workers, steps: &[Step]) -> simulator::StartedWorkers {
    cluster.add_agents(1, "cpus:1;mem:256");
    let director = Director {
        steps: steps.to_vec(),
        workers: Vec::new(),
    };
    cluster.start_workers(FrameworkInfo::default(), workers, director, Greeter)
}

#[track_caller]
fn await_running(cluster: &mut Cluster, numbers: &[u32]) {
    let wanted: Vec<_> = numbers.iter().map(|it| format!("worker-{it}")).collect();
    cluster.wait_until(&wanted.join(", "), |cluster| {
        let tasks = cluster.tasks().into_iter().filter(|it| it.ended.is_none());
        let mut names: Vec<_> = tasks.map(|it| it.info.name).collect();
        names.sort();
        names == wanted
    });
}

#[test]
fn the_coordinator_replaces_a_worker_and_changes_their_number() {
    let steps: [Step; 4] = [
        |all, context| workers::replace(context, &all[0]),
        |_, context| workers::resize(context, 3),
        |_, context| workers::resize(context, 2),
        |_, context| context.stop(),
    ];
    simulate(0..1, |cluster| {
        let framework = direct(cluster, pool(1), &steps);
        for numbers in [&[1][..], &[2], &[2, 3, 4], &[2, 3]] {
            await_running(cluster, numbers);
        }
        cluster.wait_for_workers(framework).unwrap();
        await_running(cluster, &[]);
    });
}

#[test]
fn a_worker_that_exceeds_its_timeout_is_replaced() {
    let hang: Step = |all, context| context.ask(&all[0], Hang, Duration::MAX, |_, _, _| {});
    simulate(0..1, |cluster| {
        direct(cluster, pool(1).timeout(Duration::from_secs(5)), &[hang]);
        await_running(cluster, &[2]);
        let first = cluster.tasks().remove(0);
        assert_eq!(first.state, TaskState::TaskFailed);
        assert!(first.ended > Some(STEP), "it has ended while it was idle");
    });
}

#[test]
fn workers_are_preemptible_unless_their_task_says_otherwise() {
    let task = TaskSpec::new("cpus:0.25;mem:64".parse().unwrap())
        .image("debian")
        .env("LANG", "C");
    for (task, expected) in [(task.clone(), true), (task.preemptible(false), false)] {
        simulate(0..1, |cluster| {
            direct(cluster, Workers::from_spec(1, task.clone()), &[]);
            await_running(cluster, &[1]);
            let task = cluster.tasks().remove(0).info;
            assert_eq!(has_label(task.labels.as_ref(), PREEMPTIBLE_LABEL), expected);
            let image = task.container.unwrap().mesos.unwrap().image.unwrap();
            assert_eq!(image.docker.unwrap().name, "debian");
            let variables = task.command.unwrap().environment.unwrap().variables;
            assert!(variables.iter().any(|it| it.name == "LANG"));
        });
    }
}

#[test]
fn a_framework_that_no_worker_reaches_says_so() {
    simulate(0..1, |cluster| {
        let framework = direct(cluster, pool(3), &[]);
        cluster.inject(Fault::DisconnectWorkers(0), Duration::MAX);
        let error = cluster.wait_for_workers(framework).unwrap_err().to_string();
        assert!(error.contains("can't reach its framework at"), "{error}");
    });
}

#[test]
fn the_inputs_of_workers_that_are_cut_off_are_repeated() {
    simulate(0..1, |cluster| {
        cluster.add_agents(1, "cpus:1;mem:256");
        let map = cluster.start_map(FrameworkInfo::default(), pool(3), |it: u32| it * 2, 0..200);
        await_running(cluster, &[1, 2, 3]);
        cluster.advance(Duration::from_secs(2));
        cluster.inject(Fault::DisconnectWorkers(0), Duration::from_secs(150));
        let outcomes = cluster.wait_for_map(map).into_iter();
        let mut outputs: Vec<_> = outcomes.map(Result::unwrap).collect();
        outputs.sort_unstable();
        assert!(outputs.into_iter().eq((0..200).map(|it| (it, it * 2))));
        assert!(cluster.tasks().len() >= 6);
        await_running(cluster, &[]);
    });
}

#[test]
fn a_bad_input_fails_by_itself() {
    simulate(0..1, |cluster| {
        cluster.add_agents(1, "cpus:1;mem:256");
        let mut inputs = ["good", "panic", "flaky", "large"]
            .map(str::to_owned)
            .to_vec();
        inputs.push("x".repeat(17 << 20));
        let has_flaked = AtomicU32::new(0);
        let function = move |input: String| match input.as_str() {
            "panic" => panic!("out of luck"),
            "flaky" if has_flaked.fetch_add(1, Ordering::Relaxed) < 2 => panic!("not yet"),
            "large" => "x".repeat(17 << 20),
            _ => input,
        };
        let map = cluster.start_map(
            FrameworkInfo::default(),
            pool(2).retries(2),
            function,
            inputs,
        );
        let outcomes = cluster.wait_for_map(map).into_iter();
        let mut texts: Vec<_> = outcomes
            .map(|it| it.map_or_else(|it| it.to_string(), |it| it.1))
            .collect();
        texts.sort();
        let expected = [
            "flaky",
            "good",
            "input 1 has failed 3 times: the function has panicked: out of luck",
            "input 3 has failed 3 times: the output has 17825797 bytes, and the limit is 16 MB",
            "input 4 has failed: the input has 17825797 bytes, and the limit is 16 MB",
        ];
        assert_eq!(texts.len(), expected.len(), "{texts:?}");
        for (text, start) in texts.iter().zip(expected) {
            assert!(text.starts_with(start), "{text}");
        }
    });
}

#[test]
fn a_crash_counts_against_an_input_and_the_loss_of_an_agent_does_not() {
    for (fault, expected) in [(Fault::KillContainer(0), 1), (Fault::ReplaceAgent(0), 0)] {
        simulate(0..1, |cluster| {
            cluster.add_agents(1, "cpus:1;mem:256");
            let map = cluster.start_map(
                FrameworkInfo::default(),
                pool(1).retries(0),
                |it: u32| it,
                0..50,
            );
            await_running(cluster, &[1]);
            cluster.advance(Duration::from_secs(3));
            cluster.inject(fault, Duration::ZERO);
            let outcomes = cluster.wait_for_map(map);
            let failures = outcomes
                .iter()
                .filter(|it| matches!(it, Err(MapError::Input { .. })));
            assert_eq!(
                (outcomes.len(), failures.count()),
                (50, expected),
                "{outcomes:?}"
            );
        });
    }
}

#[test]
fn endless_inputs_are_taken_only_as_workers_become_free() {
    simulate(0..1, |cluster| {
        cluster.add_agents(1, "cpus:1;mem:256");
        let [taken, applied] = [(); 2].map(|()| Arc::new(AtomicU32::new(0)));
        let (counter, applications) = (Arc::clone(&taken), Arc::clone(&applied));
        let inputs = std::iter::repeat_with(move || counter.fetch_add(1, Ordering::Relaxed));
        let function = move |_| applications.fetch_add(1, Ordering::Relaxed);
        cluster.start_map(FrameworkInfo::default(), pool(2), function, inputs);
        cluster.wait_until("50 outputs", |_| {
            let applied = applied.load(Ordering::Relaxed);
            // One is on its way to each worker, and three wait.
            assert!(taken.load(Ordering::Relaxed) <= applied + 2 + 3);
            applied >= 50
        });
    });
}
