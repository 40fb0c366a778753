//! The scheduler's seeds in which services have images, as those of a Compose file do. All rules apply.
//!
//! Somebody pushes to every tag all the time, the registry is often slow, and some tags don't exist.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;
use std::time::Duration;

use containerizer::Answer;
use containerizer::fake::FakeImages;
use extensions::images::{FilesId, Image, Mode, Outcome, Resolve};
use serde_json::{Value, json};
use tokio::time::sleep;

use super::cluster;
use super::plan::Plan;
use super::workloads::Program;
use crate::observer::Observer;
use crate::seams::{Fate, Memory, Seam, Seams};

const SEEDS: u64 = 25;

/// A run has one of these seeds for this many of the others.
const DIVISOR: u64 = 40;

/// The tag that the registry lacks.
pub const MISSING: &str = "app:missing";

/// The images of one machine, until it loses its power.
pub struct Store {
    observer: Observer,
    /// The digest of each tag.
    tags: Mutex<BTreeMap<String, String>>,
}

impl Store {
    pub fn new(observer: Observer) -> Self {
        let tags = Mutex::default();
        Self { observer, tags }
    }
}

impl FakeImages for Store {
    fn resolve(&self, request: Resolve) -> Answer<Outcome> {
        let (now, mut tags) = (self.observer.now(), self.tags.lock().unwrap());
        let (tag, digest) = request.image.split_once('@').unzip();
        let (tag, latest) = (
            tag.unwrap_or(&request.image),
            format!("sha256:{}", now.as_secs()),
        );
        if request.mode == Mode::Refresh {
            tags.remove(tag);
        }
        let digest = digest.unwrap_or(tags.entry(tag.to_owned()).or_insert(latest));
        let outcome = match tag {
            MISSING => Outcome::Failed("the registry has no such tag".to_owned()),
            _ => Outcome::Found(Image {
                name: format!("{tag}@{digest}"),
                ..Image::default()
            }),
        };
        let delay = Duration::from_millis([10, 10, 500, 3000][request.id as usize % 4]);
        Box::pin(async move {
            sleep(delay).await;
            outcome
        })
    }

    fn release(&self, _: BTreeSet<FilesId>) {}
}

/// Gives a service in the short form an image, with the rules of a Compose service.
pub fn add_image(definition: &mut Value, program: Program, is_mistyped: bool) {
    if definition.get("service").is_some() {
        let tag = format!("app:{}", program.generation);
        definition["image"] = json!(if is_mistyped { MISSING } else { &tag });
        definition["containerizer"] = json!("mesos");
        definition["keep_files"] = json!(true);
        definition["rollout"]["revert"] = json!("unless-written");
    }
}

fn plan(seed: u64) -> Plan {
    Plan {
        has_images: true,
        ..Plan::with_group_volumes(seed)
    }
}

#[test]
fn seeds() {
    crate::run(
        |seed| cluster::run(&plan(seed), Seams::default(), false),
        "scheduler::images::one",
        (SEEDS, DIVISOR),
        &[&["Crash of framework", "Deploy", "PowerLoss of agent"]],
        &["images", "written"],
    );
}

#[test]
fn one() {
    super::trace(plan);
}

fn always_reverts(seam: Seam<'_>, _: &mut Memory) -> Fate {
    if let Seam::Request(request) = seam {
        let definitions = request.body.as_array_mut().into_iter().flatten();
        let policies = definitions.filter_map(|it| it.pointer_mut("/rollout/revert"));
        policies.for_each(|it| *it = json!(true));
    }
    Fate::Passes
}

#[test]
fn planted_bugs_are_found() {
    assert!((0..SEEDS * DIVISOR).any(|seed| {
        let outcome = cluster::run(&plan(seed), Seams::with(always_reverts, seed), false);
        outcome
            .violations
            .iter()
            .any(|it| it.starts_with("written"))
    }));
}
