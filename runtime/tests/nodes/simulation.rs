//! Tests of `runtime::simulation`, with a store that has a primary and a replica. The manual quotes the first.

#![expect(unreachable_pub, reason = "a public method is a request")]

use std::cell::Cell;
use std::panic::catch_unwind;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use runtime::simulation::simulate;
use runtime::{Context, Node, Pid, Placement, actor};
use tokio::time::sleep;

const TIMEOUT: Duration = Duration::from_secs(2);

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

#[actor]
impl Store {
    /// Raises the stored number to at least this one. Returns the stored number, or `None` if the replica may lack it.
    pub async fn raise(&mut self, number: u64, context: &mut Context<'_, Self>) -> Option<u64> {
        let stored = self.disk.fetch_max(number, Ordering::SeqCst).max(number);
        let Some(replica) = &self.replica else {
            return Some(stored);
        };
        let replica = context
            .node()
            .client_with_timeout::<Self>(replica, TIMEOUT / 2);
        let is_copied = replica.raise(number).await.is_ok();
        (is_copied || BUG.get() == Some(Bug::ConfirmsWithoutCopy)).then_some(stored)
    }

    fn initialize(&mut self) {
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
        hosts.run(async move |node, faults| {
            let client = |pid| node.client_with_timeout::<Store>(pid, TIMEOUT);
            let mut confirmed = 0;
            while !faults.have_ended() {
                if let Ok(Some(stored)) = client(&primary).raise(confirmed + 1).await {
                    confirmed = stored;
                }
                if let Ok(Some(copy)) = client(&replica).raise(0).await {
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
        hosts.partitions(6).run(async move |node, faults| {
            let client = |pid| node.client_with_timeout::<Store>(pid, TIMEOUT);
            let mut has_failed = false;
            while !faults.have_ended() {
                has_failed |= client(&primary).raise(1).await == Ok(None);
                client(&replica).raise(1).await.unwrap();
            }
            assert!(has_failed);
            sleep(Duration::from_secs(60)).await;
            assert_eq!(client(&primary).raise(2).await, Ok(Some(2)));
        });
    });
}
