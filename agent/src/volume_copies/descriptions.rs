//! Stores a scheduler's descriptions of its copies, and answers with all that the agent has. In a closed cluster, only a
//! server's certificate may send them.

use std::collections::{BTreeMap, BTreeSet};
use std::mem;

use extensions::descriptions::{Describe, Described, Description};
use model::Resource;
use model::release::check_format;
use runtime::{Context, Pid};
use serde::{Deserialize, Serialize};
use tracing::warn;

use super::{Volume, VolumeCopies};

/// The version of the file.
const FORMAT: u32 = 1;

/// Maximum number of senders that wait for an answer. A scheduler repeats a request that gets none.
const MAX_WAITING: usize = 16;

#[derive(Default)]
pub(super) struct Descriptions {
    /// The descriptions on the disk, once they are read.
    stored: Option<BTreeMap<String, Description>>,
    /// The latest request of each sender that has no answer yet.
    waiting: BTreeMap<Pid, Describe>,
    is_busy: bool,
}

#[derive(Serialize, Deserialize)]
struct File {
    format: u32,
    #[serde(default)]
    copies: BTreeMap<String, Description>,
}

impl VolumeCopies {
    pub(super) fn describe(
        &mut self,
        from: &Pid,
        request: Describe,
        context: &mut Context<'_, Self>,
    ) {
        let waiting = &mut self.descriptions.waiting;
        if waiting.len() < MAX_WAITING || waiting.contains_key(from) {
            waiting.insert(from.clone(), request);
        }
        self.store_descriptions(context);
    }

    /// Writes what the waiting requests add, and then answers them. One read or write is under way at a time.
    fn store_descriptions(&mut self, context: &mut Context<'_, Self>) {
        if self.descriptions.is_busy || self.descriptions.waiting.is_empty() {
            return;
        }
        let Some(stored) = &self.descriptions.stored else {
            return self.read_descriptions(context);
        };
        let (present, mut copies) = (self.volume_ids(), stored.clone());
        let mut senders = mem::take(&mut self.descriptions.waiting);
        let mut has_news = false;
        for (id, description) in senders
            .values_mut()
            .flat_map(|request| mem::take(&mut request.copies))
        {
            if present.contains(&id) && copies.get(&id).is_none_or(|it| description.adds_to(it)) {
                copies.insert(id, description);
                has_news = true;
            }
        }
        if !has_news {
            return self.answer(&senders, context);
        }
        copies.retain(|id, _| present.contains(id));
        let file = File {
            format: FORMAT,
            copies,
        };
        self.descriptions.is_busy = true;
        let writing =
            (self.files).write_descriptions(serde_json::to_vec_pretty(&file).unwrap_or_default());
        context.run_as(
            "store descriptions",
            writing,
            move |actor, result, context| {
                match result {
                    Ok(()) => actor.descriptions.stored = Some(file.copies),
                    Err(error) => warn!("cannot store the descriptions of volumes: {error}"),
                }
                actor.descriptions.is_busy = false;
                actor.answer(&senders, context);
                actor.store_descriptions(context);
            },
        );
    }

    fn read_descriptions(&mut self, context: &mut Context<'_, Self>) {
        self.descriptions.is_busy = true;
        context.run(self.files.read_descriptions(), |actor, text, context| {
            actor.descriptions.is_busy = false;
            match text.and_then(|it| it.as_deref().map_or(Ok(BTreeMap::new()), parse)) {
                Ok(copies) => actor.descriptions.stored = Some(copies),
                Err(error) => {
                    warn!(
                        "cannot read volumes/descriptions.json in --work_dir: {error}. Tasks may wait for their \
                         volumes until it is repaired. If you remove it, the scheduler writes it again"
                    );
                    actor.descriptions.waiting.clear();
                }
            }
            actor.store_descriptions(context);
        });
    }

    fn answer(&self, senders: &BTreeMap<Pid, Describe>, context: &mut Context<'_, Self>) {
        let stored = self.descriptions.stored.as_ref();
        let entry = |id: String| (id.clone(), stored.and_then(|it| it.get(&id).cloned()));
        let copies = self.volume_ids().into_iter().map(entry).collect();
        let described = Described {
            copies,
            lost: BTreeSet::new(),
        };
        for (sender, request) in senders {
            let (sender, mut described, snapshot) =
                (sender.clone(), described.clone(), self.published.load());
            let find =
                |id: &String| Some((id.clone(), Volume::find(&snapshot, &self.files, id, None)?));
            let suspects: Vec<_> = request.suspects.iter().filter_map(find).collect();
            let looking = async move {
                for (id, volume) in suspects {
                    described.lost.extend(volume.is_lost().await.then_some(id));
                }
                described
            };
            context.run(looking, move |_, described, context| {
                context.send(&sender, described)
            });
        }
    }

    fn volume_ids(&self) -> BTreeSet<String> {
        let snapshot = self.published.load();
        let ids = snapshot
            .state
            .total
            .iter()
            .filter_map(Resource::persistence_id);
        ids.map(str::to_owned).collect()
    }
}

fn parse(text: &[u8]) -> Result<BTreeMap<String, Description>, String> {
    #[derive(Deserialize)]
    struct Header {
        format: u32,
    }
    let header: Header = serde_json::from_slice(text).map_err(|error| error.to_string())?;
    check_format(header.format, FORMAT).map_err(|error| error.to_string())?;
    let file: File = serde_json::from_slice(text).map_err(|error| error.to_string())?;
    Ok(file.copies)
}
