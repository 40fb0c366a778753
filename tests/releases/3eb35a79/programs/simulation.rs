//! Tests of `runtime::simulation`, with a store that has a primary and a replica. The manual quotes the first.

use std::cell::Cell;
use std::panic::catch_unwind;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use runtime::simulation::simulate;
use runtime::{Actor, Context, Declaration, Node, Pid, Placement, Request};
use serde::{Deserialize, Serialize};
use tokio::time::sleep;

const TIMEOUT: Duration = Duration::from_secs(2);

/// Raises the stored number to at least this one. The response is the stored number.
#[derive(Serialize, Deserialize)]
struct Raise(u64);

runtime::message!(Raise = "test.Raise");

impl Request for Raise {
    type Response = u64;
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Bug {
    ConfirmsWithoutCopy,
    HasNoDisk,
}

thread_local! {
    static BUG: Cell<Option<Bug>> = const { Cell::new(None) };
}

#[derive(Clone)]
struct Store {
    disk: Arc<AtomicU64>,
    replica: Option<Pid>,
}

impl Actor for Store {
    const KIND: &'static str = "store";

    fn declare(declaration: &mut Declaration<Self>) {
        declaration.on_request_later("Stores.", |store, _, Raise(number), reply, context| {
            let stored = store.disk.fetch_max(number, Ordering::SeqCst).max(number);
            let Some(replica) = &store.replica else {
                return reply.send(stored);
            };
            context.ask(replica, Raise(number), TIMEOUT / 2, move |_, copied, _| {
                if copied.is_ok() || BUG.get() == Some(Bug::ConfirmsWithoutCopy) {
                    reply.send(stored);
                }
            });
        });
    }

    fn initialize(&mut self, _: &mut Context<'_, Self>) {
        if BUG.get() == Some(Bug::HasNoDisk) {
            self.disk.store(0, Ordering::SeqCst);
        }
    }
}

/// Returns the function that spawns a host's store, with a disk that outlasts crashes.
fn store(replica: Option<Pid>) -> impl Fn(&Node) {
    let disk = Arc::default();
    let store = Store { disk, replica };
    move |node| _ = node.spawn("store", store.clone(), Placement::Here).unwrap()
}

#[test]
fn the_replica_has_each_confirmed_write() {
    simulate(0..10, |hosts| {
        let [primary, replica] = ["one", "two"].map(|host| hosts.pid("store", host));
        hosts.add("one", store(Some(replica.clone())));
        hosts.add("two", store(None));
        hosts.partitions(2).crashes(2);
        hosts.run(async move |client, faults| {
            let mut confirmed = 0;
            while !faults.have_ended() {
                let write = client.ask(&primary, Raise(confirmed + 1), TIMEOUT).await;
                confirmed += u64::from(write.is_ok());
                if let Ok(copy) = client.ask(&replica, Raise(0), TIMEOUT).await {
                    assert!(copy >= confirmed, "a write is lost");
                }
                sleep(Duration::from_secs(1)).await;
            }
        });
    });
}

fn report_of(test: fn()) -> String {
    *catch_unwind(test).unwrap_err().downcast().unwrap()
}

#[test]
fn planted_bugs_are_found_with_the_same_report_each_time() {
    for bug in [Bug::ConfirmsWithoutCopy, Bug::HasNoDisk] {
        BUG.set(Some(bug));
        let report = report_of(the_replica_has_each_confirmed_write);
        for part in [
            "a write is lost",
            "is down from",
            "one is at 192.168.",
            "SIM_SEED=",
        ] {
            assert!(report.contains(part), "{report}");
        }
        assert_eq!(report, report_of(the_replica_has_each_confirmed_write));
    }
    BUG.set(None);
}

#[test]
fn a_partition_parts_the_hosts_until_it_ends_and_spares_the_client() {
    simulate(0..2, |hosts| {
        let [primary, replica] = ["one", "two"].map(|host| hosts.pid("store", host));
        hosts.add("one", store(Some(replica.clone())));
        hosts.add("two", store(None));
        hosts.partitions(6).run(async move |client, faults| {
            let mut has_failed = false;
            while !faults.have_ended() {
                has_failed |= client.ask(&primary, Raise(1), TIMEOUT).await.is_err();
                client.ask(&replica, Raise(1), TIMEOUT).await.unwrap();
            }
            assert!(has_failed);
            sleep(Duration::from_secs(60)).await;
            assert_eq!(client.ask(&primary, Raise(2), TIMEOUT).await, Ok(2));
        });
    });
}
