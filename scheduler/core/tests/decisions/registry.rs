//! A model of a registry, and of the agents' stores of images.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use extensions::images::{FilesId, Image, Mode, Outcome, Resolve, Resolved};

#[derive(Default)]
pub(crate) struct Registry {
    /// The image that each tag stands for now.
    pub(crate) tags: BTreeMap<String, Image>,
    /// The images that each agent has seen, by their tags.
    stored: BTreeMap<(SocketAddr, String), Image>,
    /// The names that agents have pulled.
    pub(crate) pulled: Vec<String>,
    /// Whether pulls don't end.
    pub(crate) is_slow: bool,
    /// The agents that answer nothing.
    pub(crate) silent: BTreeSet<SocketAddr>,
    /// The agents of release 1.13.
    pub(crate) old: BTreeSet<String>,
    pub(crate) released: BTreeSet<FilesId>,
}

impl Registry {
    /// Puts an image with this digest under a tag, and returns it.
    pub(crate) fn push(&mut self, tag: &str, digest: &str) -> &mut Image {
        let image = self.tags.entry(tag.to_owned()).or_default();
        image.name = format!("{tag}@{digest}");
        image.id = format!("id of {}", image.name);
        image
    }

    pub(crate) fn answer(&mut self, agent: SocketAddr, request: Resolve) -> Option<Resolved> {
        let key = (agent, request.image.clone());
        let stored = self.stored.get(&key).filter(|_| request.mode == Mode::Find);
        let outcome = match (
            request.mode,
            stored.or(self.tags.get(&request.image)).cloned(),
        ) {
            (Mode::Pull, _) if self.is_slow => Outcome::Pending("1 of 2 layers".to_owned()),
            (Mode::Pull, _) => {
                self.pulled.push(request.image);
                Outcome::Found(Image::default())
            }
            (_, Some(image)) => {
                self.stored.insert(key, image.clone());
                Outcome::Found(image)
            }
            (_, None) => Outcome::Failed("no such tag".to_owned()),
        };
        let id = request.id;
        (!self.silent.contains(&agent)).then_some(Resolved { id, outcome })
    }
}
