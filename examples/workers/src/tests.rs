//! Tests the framework and its workers on a simulated cluster.

use actors::messages::v1::TaskState;
use simulator::{Cluster, Fault, StartedWorkers, simulate};

use super::*;

const LIMIT: u64 = 1000;
const LONGEST: Longest = Longest {
    steps: 178,
    start: 871,
};

fn start(cluster: &mut Cluster, agents: usize) -> (StartedWorkers, oneshot::Receiver<Longest>) {
    cluster.add_agents(agents, "cpus:1;mem:256");
    let (coordinator, result) = Coordinator::new(LIMIT);
    let (info, workers) = describe().unwrap();
    (
        cluster.start_workers(info, workers, coordinator, Searcher),
        result,
    )
}

#[test]
fn the_search_ends_despite_faults() {
    simulate(0..10, |cluster| {
        let (framework, mut result) = start(cluster, 2);
        cluster.inject_faults(Duration::from_secs(40));
        cluster.wait_for_workers(framework).unwrap();
        assert_eq!(result.try_recv(), Ok(LONGEST));
    });
}

#[test]
fn workers_that_are_cut_off_are_replaced() {
    simulate(0..1, |cluster| {
        let (framework, mut result) = start(cluster, 1);
        cluster.wait_until("the workers", |it| it.tasks().len() == 3);
        cluster.advance(Duration::from_secs(5));
        cluster.inject(Fault::DisconnectWorkers(0), Duration::from_secs(150));
        cluster.wait_for_workers(framework).unwrap();
        assert_eq!(result.try_recv(), Ok(LONGEST));
        assert!(cluster.tasks().len() >= 6);
        cluster.wait_until("the end of all workers", |it| {
            it.tasks()
                .iter()
                .all(|task| task.state != TaskState::TaskRunning)
        });
    });
}

#[test]
fn a_framework_that_no_worker_reaches_says_so() {
    simulate(0..1, |cluster| {
        let (framework, _) = start(cluster, 1);
        cluster.inject(Fault::DisconnectWorkers(0), Duration::MAX);
        let error = cluster.wait_for_workers(framework).unwrap_err().to_string();
        assert!(error.contains("can't reach its framework at"), "{error}");
    });
}
