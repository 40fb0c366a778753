//! The actor of a store. It has a thread of its own, since it waits for the disk.

use std::collections::BTreeSet;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use extensions::team_usage::{Item, megabytes};
use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use model::uploads::{Upload, UploadProgress};
use runtime::{Actor, Context, Declaration, Node, Pid, Request, local_message};
use serde::{Deserialize, Serialize};
use tokio::sync::oneshot;
use tracing::warn;
use uploads::{Part, READ_TIMEOUT, Read, ReadRefusal, Verify, store_at};

use super::holdings::{Holdings, PutError};
use super::metrics::StoreMetrics;
use super::{Disk, Named, Settings};
use crate::server::candidate::GroupsChanged;

/// Interval at which a store compares its uploads with the wanted ones.
pub const ROUND_INTERVAL: Duration = Duration::from_secs(10);

/// The size up to which only a team's other uploads count against an upload. It may be the setting that ends the growth
/// of a volume.
const SMALL_MEGABYTES: f64 = 1.0;

/// Maximum time for the response to [`Keep`]. The client asks again.
const KEEP_TIMEOUT: Duration = Duration::from_secs(2);

/// Maximum number of copies in progress. Each has one part in memory.
const MAX_COPIES: usize = 16;

/// The number of copies from which repairs wait, so that new uploads come first.
const MAX_REPAIRS: usize = 2;

/// A part of an upload from a client that may write it. An empty one only asks for the progress.
pub struct Put {
    /// The upload that the part belongs to.
    pub upload: Upload,
    /// The part's position in the archive.
    pub offset: u64,
    /// The part's content.
    pub part: Bytes,
    /// Receives the response.
    pub reply: oneshot::Sender<Result<UploadProgress, PutError>>,
}

local_message!(Put = "uploads.Put");

/// The leader's request to copy an upload, and to keep it for a client.
#[derive(Serialize, Deserialize)]
struct Keep(Upload);

#[derive(Serialize, Deserialize)]
enum CopyState {
    /// The whole upload is on the disk.
    Stored,
    /// This many bytes have arrived.
    Partial(u64),
    /// The store can't make a copy, for this reason.
    Refused(String),
}

/// A request for the uploads that all servers should have.
#[derive(Serialize, Deserialize)]
struct ListWanted;

/// Those uploads, or `None` from a scheduler that does not lead.
#[derive(Serialize, Deserialize)]
struct Wanted(Option<BTreeSet<Upload>>);

/// A request for the spare ones among them. The answer of a scheduler that does not lead is `None`.
#[derive(Serialize, Deserialize)]
struct ListSpare;

#[derive(Serialize, Deserialize)]
struct Spare(Option<BTreeSet<Upload>>);

runtime::message!(
    ListSpare = "mesos.uploads.v1.ListSpare",
    Spare = "mesos.uploads.v1.Spare",
    Keep = "mesos.uploads.v1.Keep",
    CopyState = "mesos.uploads.v1.CopyState",
    ListWanted = "mesos.uploads.v1.ListWanted",
    Wanted = "mesos.uploads.v1.Wanted",
);

impl Request for Keep {
    type Response = CopyState;
}

impl Request for ListWanted {
    type Response = Wanted;
}

impl Request for ListSpare {
    type Response = Spare;
}

/// The actor [`uploads::STORE`].
pub struct UploadStore {
    settings: Settings,
    holdings: Holdings,
    /// The uploads for which a [`Read`] is under way.
    copying: BTreeSet<Upload>,
    /// The missing uploads whose copies have yet to begin.
    repairs: Vec<Upload>,
    /// Whether this scheduler has led in the latest round.
    is_leading: bool,
    metrics: StoreMetrics,
}

impl UploadStore {
    /// Creates a store with the uploads on a disk.
    ///
    /// # Errors
    ///
    /// If they can't be listed.
    pub fn new(settings: Settings, disk: Box<dyn Disk>) -> io::Result<Self> {
        Ok(Self {
            holdings: Holdings::recover(disk, settings.grace_rounds)?,
            settings,
            copying: BTreeSet::new(),
            repairs: Vec::new(),
            is_leading: false,
            metrics: StoreMetrics::default(),
        })
    }

    // === requests ===

    fn put(&mut self, _: &Pid, put: Put, context: &mut Context<'_, Self>) {
        let Put {
            upload,
            offset,
            part,
            reply,
        } = put;
        let allowed = self.admit(&upload);
        // In each case, the client may have left.
        if let Err(error) = allowed.and_then(|()| self.holdings.add_part(&upload, offset, &part)) {
            self.metrics.refused.increment();
            let _ = reply.send(Err(error));
        } else if self.holdings.lease(&upload) {
            let progress = replicate(context.node().clone(), self.settings.peers.clone(), upload);
            context.run(progress, move |_, progress, _| _ = reply.send(Ok(progress)));
        } else {
            let received = self.holdings.received(&upload);
            let _ = reply.send(Ok(UploadProgress {
                received,
                ..UploadProgress::default()
            }));
        }
    }

    /// Checks the limits before the first part of an upload, and makes room for it.
    fn admit(&mut self, upload: &Upload) -> Result<(), PutError> {
        if self.holdings.received(upload) > 0 {
            return Ok(());
        }
        let is_in_use = self.review().is_some_and(|it| it.in_use.contains(upload));
        let (teams, size) = (
            self.settings.teams.load(),
            megabytes(upload.archive().bytes()),
        );
        // A lost copy of an upload in use may always be sent again.
        let group = upload.group().filter(|_| !is_in_use);
        if let Some((team, usage)) = group.and_then(|it| teams.get_key_value(it)) {
            // The table may lack the latest uploads.
            let counted = self.settings.team_bytes.load().get(team).copied();
            let (mut usage, counted) = (usage.clone(), counted.map_or(0.0, megabytes));
            usage[Item::Disk].used += counted - usage.stored.uploads;
            if size <= SMALL_MEGABYTES {
                usage[Item::Disk].used = counted;
            }
            (usage.check(team, Item::Disk, size)).map_err(PutError::TeamFull)?;
        }
        let admitted = self.holdings.admit(upload, self.settings.max_group_bytes);
        self.publish_evicted();
        admitted
    }

    fn publish_evicted(&self) {
        let spare = self.holdings.spare().iter();
        let evicted = spare.filter(|it| !self.holdings.has(it)).cloned();
        self.settings.evicted.store(Arc::new(evicted.collect()));
    }

    fn keep(&mut self, from: &Pid, Keep(upload): Keep, context: &mut Context<'_, Self>) {
        if self.is_peer(from) && self.holdings.received(&upload) == 0 {
            self.holdings.make_room(upload.archive().bytes());
        }
        let state = if !self.is_peer(from) {
            CopyState::Refused("its --upload_servers lacks the leader".to_owned())
        } else if self.holdings.lease(&upload) {
            CopyState::Stored
        } else if let Err(error) = self.holdings.check_space(&upload) {
            CopyState::Refused(error.to_string())
        } else {
            self.start_copy(upload.clone(), vec![from.address], context);
            CopyState::Partial(self.holdings.received(&upload))
        };
        context.send(from, state);
    }

    fn read(
        &mut self,
        from: &Pid,
        Read {
            upload,
            offset,
            role,
        }: Read,
        context: &mut Context<'_, Self>,
    ) {
        let is_allowed = match &role {
            Some(role) => self.settings.readers.allow(role, upload.group()),
            None => self.is_peer(from),
        };
        let part = if is_allowed {
            let bytes = self.holdings.read(&upload, offset);
            bytes.map_or(Part::Refused(ReadRefusal::Missing), Part::Bytes)
        } else {
            warn!(%upload, ?role, reader = %from.address, "audit: refused to read an upload");
            Part::Refused(ReadRefusal::Forbidden)
        };
        context.send(from, part);
    }

    fn is_peer(&self, sender: &Pid) -> bool {
        self.settings.peers.contains(&sender.address)
    }

    // === rounds ===

    /// Finds the spare uploads and the bytes of each team, if this scheduler leads.
    fn review(&mut self) -> Option<Named> {
        let named = (self.settings.named)();
        self.is_leading = named.is_some();
        let bytes = self.holdings.review(named.as_ref()?);
        self.settings.team_bytes.store(Arc::new(bytes));
        named
    }

    /// Returns the uploads that all servers should have, if this one leads.
    fn wanted(&self) -> Option<BTreeSet<Upload>> {
        let mut wanted = (self.settings.named)()?.all();
        wanted.extend(self.holdings.leased().cloned());
        Some(wanted)
    }

    fn round(&mut self, context: &mut Context<'_, Self>) {
        context.after(ROUND_INTERVAL, Self::round);
        self.holdings.expire_incoming();
        self.holdings.publish(&self.metrics);
        self.review();
        if let Some(wanted) = self.wanted() {
            self.holdings.make_room(0);
            return self.align_with(wanted, context);
        }
        // An old list may have an upload that a rollback has brought back.
        self.holdings.set_spare(BTreeSet::new());
        for &peer in &self.settings.peers {
            context.ask(
                &store_at(peer),
                ListSpare,
                ROUND_INTERVAL,
                |store, response, _| {
                    if let Ok(Spare(Some(spare))) = response {
                        store.holdings.set_spare(spare);
                        store.holdings.make_room(0);
                    }
                },
            );
            context.ask(
                &store_at(peer),
                ListWanted,
                ROUND_INTERVAL,
                |store, response, context| {
                    if let Ok(Wanted(Some(wanted))) = response {
                        store.align_with(wanted, context);
                    }
                },
            );
        }
    }

    fn align_with(&mut self, mut wanted: BTreeSet<Upload>, context: &mut Context<'_, Self>) {
        self.holdings.expire_unwanted(&wanted);
        self.publish_evicted();
        wanted.retain(|it| !self.holdings.has(it));
        let spare = self.holdings.spare();
        self.metrics
            .missing
            .set(wanted.difference(spare).count() as f64);
        wanted.retain(|it| !spare.contains(it) || self.holdings.check_space(it).is_ok());
        // Each gets its turn before any is tried again, since some may be lost for good.
        if self.repairs.is_empty() {
            self.repairs.extend(wanted);
        }
        self.start_repairs(context);
    }

    // === copies ===

    fn start_repairs(&mut self, context: &mut Context<'_, Self>) {
        while self.copying.len() < MAX_REPAIRS
            && let Some(upload) = self.repairs.pop()
        {
            self.start_copy(upload, self.settings.peers.clone(), context);
        }
    }

    fn start_copy(
        &mut self,
        upload: Upload,
        sources: Vec<SocketAddr>,
        context: &mut Context<'_, Self>,
    ) {
        if self.copying.len() < MAX_COPIES && self.copying.insert(upload.clone()) {
            self.copy_part(upload, sources, context);
        }
    }

    /// Reads the next part from the last of `sources`. Ends the copy if it is complete, or no source is left.
    fn copy_part(
        &mut self,
        upload: Upload,
        mut sources: Vec<SocketAddr>,
        context: &mut Context<'_, Self>,
    ) {
        let Some(&source) = sources.last().filter(|_| !self.holdings.has(&upload)) else {
            self.copying.remove(&upload);
            return;
        };
        let offset = self.holdings.received(&upload);
        let read = Read {
            upload: upload.clone(),
            offset,
            role: None,
        };
        context.ask(
            &store_at(source),
            read,
            READ_TIMEOUT,
            move |store, response, context| {
                match response {
                    Ok(Part::Bytes(part)) if !part.is_empty() => {
                        match store.holdings.add_part(&upload, offset, &part) {
                            Ok(()) => {}
                            Err(PutError::Mismatch) => {
                                context.send(&store_at(source), Verify(upload.clone()));
                                sources.pop();
                            }
                            Err(error) => {
                                warn!(%upload, %error, "can't copy an upload");
                                sources.clear();
                            }
                        }
                    }
                    _ => {
                        // Further repairs try this peer last, and so don't wait for a dead one.
                        store.settings.peers.sort_by_key(|it| *it != source);
                        sources.pop();
                    }
                }
                store.copy_part(upload, sources, context);
                store.start_repairs(context);
            },
        );
    }
}

/// Asks the peers to copy an upload that this server has. Only their present responses count towards the majority, since
/// a peer may have lost its disk after an earlier one.
async fn replicate(node: Node, peers: Vec<SocketAddr>, upload: Upload) -> UploadProgress {
    let (node, upload) = (&node, &upload);
    let ask = |peer: SocketAddr| async move {
        (
            peer,
            node.ask(&store_at(peer), Keep(upload.clone()), KEEP_TIMEOUT)
                .await,
        )
    };
    let mut responses: FuturesUnordered<_> = peers.iter().copied().map(ask).collect();
    let mut progress = UploadProgress {
        received: upload.archive().bytes(),
        ..UploadProgress::default()
    };
    let mut copies_needed = peers.len().div_ceil(2);
    while copies_needed > 0
        && let Some((peer, response)) = responses.next().await
    {
        match response.unwrap_or_else(|error| CopyState::Refused(error.to_string())) {
            CopyState::Stored => {
                progress.copied += progress.received;
                copies_needed -= 1;
            }
            CopyState::Partial(bytes) => {
                progress.copied += bytes.min(progress.received);
                progress
                    .obstacles
                    .push(format!("{peer} has only {bytes} bytes, see its log"));
            }
            CopyState::Refused(reason) => progress.obstacles.push(format!("{peer}: {reason}")),
        }
    }
    progress.is_confirmed = copies_needed == 0;
    progress
}

impl Actor for UploadStore {
    const KIND: &'static str = "upload-store";

    // `on_request` would also serve these over HTTP, where a client could claim any role.
    fn declare(declaration: &mut Declaration<Self>) {
        declaration
            .on_local("A part of an upload from a client.", Self::put)
            .on("Copies an upload from the leader.", Self::keep)
            .on("Reads a part of an upload.", Self::read)
            .on(
                "Checks the hash of an upload.",
                |store, _, Verify(upload), _| store.holdings.verify(&upload),
            )
            .on(
                "Lists the uploads that all servers should have.",
                |store, from, ListWanted, context| {
                    let wanted = store.is_peer(from).then(|| store.wanted());
                    context.send(from, Wanted(wanted.flatten()));
                },
            )
            .on(
                "Lists the uploads that only old versions name.",
                |store, from, ListSpare, context| {
                    let tells = store.is_leading && store.is_peer(from);
                    context.send(from, Spare(tells.then(|| store.holdings.spare().clone())));
                },
            )
            .on_local(
                "The roles of the groups have changed.",
                |store, _, GroupsChanged(groups), _| {
                    store.settings.readers.group_roles = groups.roles;
                },
            );
    }

    fn initialize(&mut self, context: &mut Context<'_, Self>) {
        self.metrics = StoreMetrics::new(context.metrics());
        self.round(context);
    }
}
