//! Tests of the registrar with a log whose operations wait for the test.

use master_core::registry::Ticket;
use runtime::{Actor, Declaration, LocalMessage, Node, Placement, World};
use tokio::sync::Semaphore;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};

use super::*;

const SECOND: Duration = Duration::from_secs(1);
/// A limit that no operation reaches.
const NO_LIMIT: Duration = Duration::from_secs(600);

/// A message of the registrar.
#[derive(Debug, PartialEq)]
enum Response {
    Recovered,
    Applied(u64),
    Failed(String),
}

/// An actor in the place of the master.
struct Probe(UnboundedSender<Response>);

impl Actor for Probe {
    const KIND: &'static str = "probe";

    fn declare(declaration: &mut Declaration<Self>) {
        declaration
            .on_local("", |probe: &mut Self, _, _: Recovered, _| {
                let _ = probe.0.send(Response::Recovered);
            })
            .on_local("", |probe, _, applied: Applied, _| {
                let _ = probe.0.send(Response::Applied(applied.ticket.0));
            })
            .on_local("", |probe, _, failed: Failed, _| {
                let _ = probe.0.send(Response::Failed(failed.reason));
            });
    }
}

/// A log in memory. Each operation takes a permit.
#[derive(Clone)]
struct GatedLog {
    log: MemoryLog,
    lease: Option<Duration>,
    elections: Arc<Semaphore>,
    appends: Arc<Semaphore>,
    snapshots: Arc<Semaphore>,
    renewals: Arc<Semaphore>,
}

impl GatedLog {
    /// Creates a log that lets everything pass.
    fn open() -> Self {
        let open = || Arc::new(Semaphore::new(1000));
        Self {
            log: MemoryLog::default(),
            lease: None,
            elections: open(),
            appends: open(),
            snapshots: open(),
            renewals: open(),
        }
    }
}

/// Runs an operation when there is a permit.
fn gated<T: 'static>(gate: &Arc<Semaphore>, operation: Pending<T>) -> Pending<T> {
    let gate = Arc::clone(gate);
    Box::pin(async move {
        gate.acquire().await.unwrap().forget();
        operation.await
    })
}

impl Log for GatedLog {
    fn take_over(&self, leader: &MasterInfo) -> Pending<Vec<Vec<u8>>> {
        gated(&self.elections, self.log.take_over(leader))
    }

    fn append(&self, entry: Vec<u8>) -> Pending<Position> {
        gated(&self.appends, self.log.append(entry))
    }

    fn compact(&self, snapshot: Vec<u8>, up_to: Position) -> Pending<()> {
        gated(&self.snapshots, self.log.compact(snapshot, up_to))
    }

    fn lease(&self) -> Option<Duration> {
        self.lease
    }

    fn renew(&self) -> Pending<()> {
        gated(&self.renewals, Box::pin(async { Ok(()) }))
    }
}

/// A registrar with its master.
struct Setup {
    node: Node,
    registrar: Pid,
    responses: UnboundedReceiver<Response>,
}

impl Setup {
    /// Starts a registrar that recovers the registry.
    fn start(log: &GatedLog, fetch: Duration, store: Duration) -> Self {
        let node = Node::offline(World::simulated(1, Duration::ZERO));
        let registrar = Registrar::new(Arc::new(log.clone()), Timeouts { fetch, store });
        let registrar = node.spawn("registrar", registrar, Placement::Here);
        let (sender, responses) = unbounded_channel();
        node.spawn("probe", Probe(sender), Placement::Here).unwrap();
        let setup = Self {
            registrar: registrar.unwrap().pid().clone(),
            node,
            responses,
        };
        setup.send(Recover {
            master: Box::default(),
        });
        setup
    }

    fn send<M: LocalMessage>(&self, message: M) {
        let master = self.node.pid("probe");
        self.node.send_local(&master, &self.registrar, message);
    }

    /// Changes the registry.
    fn apply(&self, ticket: u64) {
        let role = model::Role::parse("role").unwrap();
        self.send(Apply {
            ticket: Ticket(ticket),
            operation: Operation::SetWeights {
                weights: vec![(role, ticket as f64)],
            },
        });
    }

    async fn next(&mut self) -> Response {
        self.responses.recv().await.unwrap()
    }

    /// Returns the reason of the next response, a failure.
    async fn failure(&mut self) -> String {
        match self.next().await {
            Response::Failed(reason) => reason,
            response => panic!("{response:?}"),
        }
    }
}

/// Runs a test on virtual time.
fn simulate(test: impl Future<Output = ()> + 'static) {
    let mut simulation = turmoil::Builder::new()
        .simulation_duration(2 * NO_LIMIT)
        .build();
    simulation.client("master", async {
        test.await;
        Ok(())
    });
    simulation.run().unwrap();
}

#[test]
fn operations_do_not_wait_for_a_snapshot() {
    simulate(async {
        let mut log = GatedLog::open();
        log.snapshots = Arc::new(Semaphore::new(0));
        let mut setup = Setup::start(&log, NO_LIMIT, NO_LIMIT);
        assert_eq!(setup.next().await, Response::Recovered);
        for ticket in 1..4 {
            setup.apply(ticket);
            assert_eq!(setup.next().await, Response::Applied(ticket));
        }
    });
}

#[test]
fn a_late_write_is_not_acknowledged() {
    simulate(async {
        let mut log = GatedLog::open();
        log.appends = Arc::new(Semaphore::new(1));
        let mut setup = Setup::start(&log, NO_LIMIT, SECOND);
        assert_eq!(setup.next().await, Response::Recovered);
        setup.apply(1);
        let reason = setup.failure().await;
        let expected = "Failed to perform store within 1secs. Check the disk";
        assert!(reason.starts_with(expected), "{reason}");
        log.appends.add_permits(2);
        setup.apply(2);
        let response = tokio::time::timeout(10 * SECOND, setup.next()).await;
        assert!(response.is_err(), "{response:?}");
    });
}

#[test]
fn a_registry_that_cannot_be_read_in_time_is_reported() {
    simulate(async {
        let mut log = GatedLog::open();
        log.elections = Arc::new(Semaphore::new(0));
        let mut setup = Setup::start(&log, SECOND, NO_LIMIT);
        let reason = setup.failure().await;
        let expected = "Failed to perform fetch within 1secs. Check the disk";
        assert!(reason.starts_with(expected), "{reason}");
    });
}

#[test]
fn an_idle_leader_renews_its_lease_until_that_fails() {
    simulate(async {
        let mut log = GatedLog::open();
        log.lease = Some(SECOND);
        log.renewals = Arc::new(Semaphore::new(100));
        let mut setup = Setup::start(&log, NO_LIMIT, NO_LIMIT);
        assert_eq!(setup.next().await, Response::Recovered);
        let reason = setup.failure().await;
        let expected = "no write to its registry was acknowledged for 1.0s";
        assert!(reason.contains(expected), "{reason}");
        assert_eq!(log.renewals.available_permits(), 0);
    });
}
