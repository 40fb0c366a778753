//! Tests the framework and its executor on a simulated cluster.

use std::time::Duration;

use actors::messages::v1::FrameworkInfo;
use actors::state::{Kept, MemoryStore};
use example_primes::executor::Counter;
use example_primes::framework::{EXECUTOR, JobView, Primes, info};
use simulator::{Cluster, Fault, HttpError, simulate};

const JOBS: &str = "/primes/jobs";

fn start(cluster: &mut Cluster, info: FrameworkInfo) {
    let store = MemoryStore::default();
    cluster.add_agents(2, "cpus:1.5;mem:256");
    cluster.executor(EXECUTOR, Counter::new);
    cluster.serve(info, move |driver| {
        let state = Kept::load(store.clone()).unwrap();
        Primes::new(driver, state, "counter")
    });
}

/// Waits until `condition` holds for all jobs, and returns them.
fn wait_for_jobs(cluster: &mut Cluster, condition: fn(&JobView) -> bool) -> Vec<JobView> {
    let mut jobs = Vec::new();
    cluster.wait_until("the jobs", |cluster| {
        cluster.advance(Duration::from_secs(1));
        // There is no response while the framework is down.
        let Ok(text) = cluster.get(JOBS) else {
            return false;
        };
        jobs = serde_json::from_str(&text).unwrap();
        jobs.iter().all(condition)
    });
    jobs
}

#[test]
fn all_jobs_finish_despite_faults() {
    simulate(0..5, |cluster| {
        start(cluster, info());
        for below in ["100", "10000", "20000"] {
            cluster.post(JOBS, below).unwrap();
        }
        cluster.inject_faults(Duration::from_secs(40));
        let jobs = wait_for_jobs(cluster, |job| job.primes.is_some());
        let primes = Vec::from_iter(jobs.iter().filter_map(|job| job.primes));
        assert_eq!(primes, [25, 1229, 2262]);
    });
}

#[test]
fn a_task_goes_on_while_the_framework_restarts() {
    simulate(0..1, |cluster| {
        start(cluster, info());
        cluster.post(JOBS, "20000").unwrap();
        wait_for_jobs(cluster, |job| job.checked.is_some());
        cluster.inject(Fault::RestartFramework, Duration::from_secs(30));
        let jobs = wait_for_jobs(cluster, |job| job.primes.is_some());
        assert_eq!((jobs[0].attempts, jobs[0].primes), (1, Some(2262)));
    });
}

#[test]
fn a_framework_that_was_removed_starts_anew() {
    simulate(0..1, |cluster| {
        let mut info = info();
        info.failover_timeout = Some(5.0);
        start(cluster, info);
        cluster.post(JOBS, "10000").unwrap();
        wait_for_jobs(cluster, |job| job.checked.is_some());
        cluster.inject(Fault::RestartFramework, Duration::from_secs(20));
        let jobs = wait_for_jobs(cluster, |job| job.primes.is_some());
        assert_eq!((jobs[0].attempts, jobs[0].primes), (2, Some(1229)));
    });
}

#[test]
fn a_job_must_be_a_number() {
    simulate(0..1, |cluster| {
        start(cluster, info());
        assert!(matches!(
            cluster.post(JOBS, "many"),
            Err(HttpError::Status(400, _))
        ));
        assert_eq!(cluster.get(JOBS).unwrap(), "[]");
    });
}
