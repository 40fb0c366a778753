#![expect(unreachable_pub, reason = "a public method is a request")]

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use runtime::{Context, Node, Placement, Reply, World, actor};
use tokio::time::sleep;

const DELAY: Duration = Duration::from_millis(1);

#[derive(Clone)]
struct Disk(Arc<AtomicU64>);

impl Disk {
    fn load(&self) -> u64 {
        self.0.load(Ordering::SeqCst)
    }

    fn save(&self, total: u64) {
        self.0.store(total, Ordering::SeqCst);
    }
}

struct Ledger {
    disk: Disk,
    total: u64,
}

#[actor]
impl Ledger {
    async fn initialize(&mut self, context: &mut Context<'_, Self>) {
        let disk = self.disk.clone();
        self.total = context.blocking(move || disk.load()).await;
    }

    /// Adds an amount, and returns the total once it is stored.
    pub async fn add(&mut self, amount: u64, context: &mut Context<'_, Self>) -> u64 {
        let (disk, total) = (self.disk.clone(), self.total + amount);
        context.blocking(move || disk.save(total)).await;
        self.total = total;
        total
    }

    /// Adds an amount after a delay, and meanwhile takes other calls.
    pub fn add_later(&mut self, amount: u64, reply: Reply<u64>, context: &mut Context<'_, Self>) {
        let ledger = context.node().client::<Self>(context.me());
        context.task("delay", async move |_| {
            sleep(DELAY).await;
            if let Ok(total) = ledger.add(amount).await {
                reply.send(total);
            }
        });
    }
}

#[test]
fn the_ledger_loses_no_amount() {
    runtime::run(async {
        let (node, disk) = (Node::offline(World::Real), Disk(Arc::new(1000.into())));
        let ledger = Ledger {
            disk: disk.clone(),
            total: 0,
        };
        let ledger = node.spawn("ledger", ledger, Placement::Here).unwrap();
        let ledger = node.client::<Ledger>(ledger.pid());
        let totals = tokio::join!(ledger.add_later(100), ledger.add(1), ledger.add(10));
        let totals = <[_; 3]>::from(totals).map(Result::unwrap);
        assert_eq!((totals.iter().max(), disk.load()), (Some(&1111), 1111));
    });
}
