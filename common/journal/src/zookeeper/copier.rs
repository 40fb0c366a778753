//! The actor that copies a log's contents to a daemon's disk.

use std::sync::Arc;
use std::time::Duration;

use daemon::flags::ZkUrl;
use runtime::{Actor, Context, Declaration, Node};
use tracing::{info, warn};
use zookeeper::ZooKeeper;

use super::{Head, LocalCopy, Nodes};
use crate::{Contents, LogError};

/// Time between looks at the log. It is copied if it has changed, or if the copy is damaged.
const REFRESH_INTERVAL: Duration = Duration::from_secs(30);
/// Maximum time for a session, for one node, or for a predecessor's contents.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);
/// Time between copies from a predecessor, which may stop for good at any time.
const PREDECESSOR_REFRESH_INTERVAL: Duration = Duration::from_secs(3);
/// Minimum pause after a copy, as a multiple of its duration. Large logs are copied less often.
const PAUSE_FACTOR: u32 = 10;

/// Keeps a [`LocalCopy`] up to date, on every daemon. Needs a thread of its own, since it blocks on
/// disk I/O.
pub struct Copier<C> {
    zookeeper: Arc<dyn ZooKeeper>,
    url: ZkUrl,
    copy: LocalCopy<C>,
    /// The source of the latest copy.
    copied: Option<Source>,
    review: Option<Review<C>>,
}

/// A function that sees each new state of the contents.
type Review<C> = Box<dyn Fn(&C) + Send>;

/// The place of the contents.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Source {
    /// ZooKeeper, with the log's head.
    ZooKeeper(Head),
    /// The predecessor at this address, while there is no log in ZooKeeper.
    Predecessor(String),
}

/// Reads the contents. Returns `None` if there are none, or if those in ZooKeeper have not changed.
async fn read<C: Contents>(
    node: &Node,
    zookeeper: &dyn ZooKeeper,
    url: &ZkUrl,
    copied: Option<&Source>,
    now: u64,
) -> Result<Option<(Source, C)>, LogError> {
    let known = match copied {
        Some(Source::ZooKeeper(head)) => Some(head),
        _ => None,
    };
    let nodes = in_time(Nodes::connect(zookeeper, url, C::SUBJECT)).await?;
    let nodes = nodes.with_read_timeout(RESPONSE_TIMEOUT);
    if let Some((head, entries)) = nodes.read_log_if(|head| Some(head) != known).await? {
        let contents = C::replay(head.stamp(now), &entries)?;
        return Ok((!contents.is_blank()).then_some((Source::ZooKeeper(head), contents)));
    }
    if known.is_some() {
        return Ok(None);
    }
    drop(nodes);
    let found = in_time(C::fetch_inherited(node, zookeeper, now)).await?;
    Ok(found.map(|(leader, contents)| (Source::Predecessor(leader), contents)))
}

async fn in_time<T>(request: impl Future<Output = Result<T, LogError>>) -> Result<T, LogError> {
    let result = tokio::time::timeout(RESPONSE_TIMEOUT, request).await;
    result.map_err(|_| LogError::Storage("ZooKeeper doesn't respond".to_owned()))?
}

impl<C: Contents> Copier<C> {
    /// Creates an actor that copies the log of the daemons with `--zk=url`.
    pub const fn new(zookeeper: Arc<dyn ZooKeeper>, url: ZkUrl, copy: LocalCopy<C>) -> Self {
        Self {
            zookeeper,
            url,
            copy,
            copied: None,
            review: None,
        }
    }

    /// Shows the contents to `review` whenever they have changed, so that a standby can tell whether it could use them.
    #[must_use]
    pub fn with_review(self, review: impl Fn(&C) + Send + 'static) -> Self {
        let review: Option<Review<C>> = Some(Box::new(review));
        Self { review, ..self }
    }

    fn refresh(&mut self, context: &mut Context<'_, Self>) {
        let (started, now) = (context.now(), context.wall_time().as_secs());
        let damaged = context.metrics().gauge("daemon/copy_damaged");
        let is_damaged = self.copy.is_damaged();
        damaged.set(f64::from(u8::from(is_damaged)));
        if is_damaged {
            warn!(
                "this machine's copy of the {} is damaged: copying it again",
                C::SUBJECT.name
            );
            self.copied = None;
        }
        let (zookeeper, url) = (Arc::clone(&self.zookeeper), self.url.clone());
        let (node, copied) = (context.node().clone(), self.copied.clone());
        let read = async move { read::<C>(&node, &*zookeeper, &url, copied.as_ref(), now).await };
        context.run(read, move |copier, found, context| {
            let saved = match found {
                Ok(Some((source, contents))) => {
                    if let Some(review) = &copier.review {
                        review(&contents);
                    }
                    copier
                        .save(source, &contents)
                        .inspect(|()| damaged.set(0.0))
                }
                Ok(None) => Ok(()),
                Err(error) => Err(error),
            };
            let mut interval = REFRESH_INTERVAL;
            if saved.is_ok() {
                interval = interval.max((context.now() - started) * PAUSE_FACTOR);
            }
            if let Err(error) = saved {
                warn!(%error, "the {} can't be copied to this machine", C::SUBJECT.name);
            }
            if let Some(Source::Predecessor(_)) = copier.copied {
                interval = PREDECESSOR_REFRESH_INTERVAL;
            }
            context.after(interval, Self::refresh);
        });
    }

    fn save(&mut self, source: Source, contents: &C) -> Result<(), LogError> {
        let name = C::SUBJECT.name;
        let progress = match (&source, &C::SUBJECT.predecessor) {
            (Source::ZooKeeper(head), _) => {
                self.copy.check_cluster(&head.cluster, &self.url)?;
                if self.copy.origin()?.is_some_and(|it| it.is_ahead_of(head)) {
                    return Err(LogError::Refused(format!(
                        "keeping the copy, which is newer than the {name} that ZooKeeper's server has"
                    )));
                }
                Some(head.progress())
            }
            (Source::Predecessor(leader), predecessor) => {
                self.copy.check_may_begin(&self.url)?;
                if self.copied.as_ref() != Some(&source) {
                    let system = predecessor.as_ref().map_or("", |it| it.name);
                    info!(leader, "copying the {name} of {system} to this machine");
                }
                None
            }
        };
        self.copy.save(contents, progress)?;
        if self.copied.replace(source).is_none() {
            info!("the {name} is copied to this machine");
        }
        Ok(())
    }
}

impl<C: Contents> Actor for Copier<C> {
    const KIND: &'static str = C::SUBJECT.copier;

    fn declare(_: &mut Declaration<Self>) {}

    fn initialize(&mut self, context: &mut Context<'_, Self>) {
        self.refresh(context);
    }
}

#[cfg(test)]
mod tests {
    use daemon::store::{MemoryStore, Store, StoreError};
    use runtime::{Placement, World};
    use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};

    use super::super::fake::FakeZooKeeper;
    use super::super::tests::{elect, leader, url};
    use super::super::{ZooKeeperLog, to_zookeeper};
    use super::*;
    use crate::Log as _;
    use crate::example::Notes;
    use crate::export::parse;

    /// A store that reports what it saves.
    #[derive(Debug)]
    struct ReportingStore(MemoryStore, UnboundedSender<Notes>);

    impl Store for ReportingStore {
        fn load(&self) -> Result<Option<Vec<u8>>, StoreError> {
            self.0.load()
        }

        fn save(&mut self, text: &[u8]) -> Result<(), StoreError> {
            let _ = self.1.send(parse(text, Notes::SUBJECT).unwrap());
            self.0.save(text)
        }
    }

    #[test]
    fn the_copy_follows_the_registry_of_its_cluster() {
        let mut simulation = turmoil::Builder::new()
            .simulation_duration(10 * REFRESH_INTERVAL)
            .build();
        simulation.client("master", async {
            let server = FakeZooKeeper::default();
            let (log, _) = elect(&server, "one").await;
            let (sender, mut saved) = unbounded_channel();
            let copy = LocalCopy::<Notes>::new(ReportingStore(MemoryStore::default(), sender), "");
            let copier = Copier::new(Arc::new(server.clone()), url(), copy);
            let node = Node::offline(World::simulated(1, Duration::ZERO));
            node.spawn("copier", copier, Placement::Here).unwrap();
            assert!(saved.recv().await.unwrap().text.is_empty());

            log.append("a".into()).await.unwrap();
            let export = saved.recv().await.unwrap();
            assert_eq!((export.cluster.as_str(), export.epoch), ("one", 1));
            assert_eq!(export.text, "a");

            // The copy is needed to restore this registry, so it is not replaced by another one.
            server.delete_all("/registry");
            elect(&server, "other").await;
            let next = tokio::time::timeout(3 * REFRESH_INTERVAL, saved.recv());
            assert!(next.await.is_err());
            Ok(())
        });
        simulation.run().unwrap();
    }

    #[test]
    fn a_damaged_copy_keeps_nobody_from_leading_and_is_replaced() {
        let mut simulation = turmoil::Builder::new()
            .simulation_duration(10 * REFRESH_INTERVAL)
            .build();
        simulation.client("master", async {
            let server = FakeZooKeeper::default();
            elect(&server, "one").await;
            let (mut disk, (sender, mut saved)) = (MemoryStore::default(), unbounded_channel());
            let copy = LocalCopy::<Notes>::new(ReportingStore(disk.clone(), sender), "");
            disk.save(b"{\"format").unwrap();
            let log = ZooKeeperLog::new(Arc::new(server.clone()), url(), copy.clone());
            log.take_over(&leader("two")).await.unwrap();

            let node = Node::offline(World::simulated(1, Duration::ZERO));
            let copier = Copier::new(Arc::new(server), url(), copy);
            node.spawn("copier", copier, Placement::Here).unwrap();
            // The second time, the log has not changed.
            for _ in 0..2 {
                assert_eq!(saved.recv().await.unwrap().cluster, "one");
                disk.save(b"").unwrap();
            }
            Ok(())
        });
        simulation.run().unwrap();
    }

    #[test]
    fn a_log_that_takes_minutes_to_read_is_copied() {
        let mut simulation = turmoil::Builder::new()
            .simulation_duration(10 * REFRESH_INTERVAL)
            .tick_duration(Duration::from_millis(100))
            .build();
        simulation.client("master", async {
            let server = FakeZooKeeper::default();
            let (log, _) = elect(&server, "one").await;
            for _ in 0..10 {
                log.append("a".into()).await.unwrap();
            }
            server.delay_responses(RESPONSE_TIMEOUT / 2);
            let (sender, mut saved) = unbounded_channel();
            let copy = LocalCopy::<Notes>::new(ReportingStore(MemoryStore::default(), sender), "");
            let node = Node::offline(World::simulated(1, Duration::ZERO));
            let copier = Copier::new(Arc::new(server), url(), copy);
            node.spawn("copier", copier, Placement::Here).unwrap();
            assert_eq!(saved.recv().await.unwrap().text.len(), 10);
            Ok(())
        });
        simulation.run().unwrap();
    }

    #[tokio::test]
    async fn an_older_log_neither_leads_nor_replaces_the_copy_until_it_is_restored() {
        let server = FakeZooKeeper::default();
        server.create_node("");
        let copy = LocalCopy::<Notes>::new(MemoryStore::default(), "/work/registry_copy");
        let mut copier = Copier::new(Arc::new(server.clone()), url(), copy.clone());
        let mut refresh = async || {
            let nodes = Nodes::connect(&server, &url(), Notes::SUBJECT).await?;
            let (head, entries) = nodes.read_log_if(|_| true).await?.unwrap();
            let notes = Notes::replay(head.stamp(0), &entries)?;
            copier.save(Source::ZooKeeper(head), &notes)
        };
        let own = ZooKeeperLog::new(Arc::new(server.clone()), url(), copy);
        let (log, _) = elect(&server, "one").await;
        log.append("a".into()).await.unwrap();
        let backup = server.data("/registry");
        log.append("b".into()).await.unwrap();
        refresh().await.unwrap();

        server.set_data("/registry", &backup);
        refresh().await.unwrap_err();
        let error = own.take_over(&leader("two")).await.unwrap_err().to_string();
        assert!(
            error.contains("restore /work/registry_copy --force"),
            "{error}"
        );
        assert_eq!(server.data("/registry"), backup);

        // An operator may choose an export that is older still, also after a complete loss.
        for _ in 0..2 {
            server.delete_all("/registry");
            to_zookeeper(&server, &url(), Notes::new("one", 1), false)
                .await
                .unwrap();
            assert_eq!(own.take_over(&leader("two")).await.unwrap(), [b"one"]);
            refresh().await.unwrap();
        }
    }
}
