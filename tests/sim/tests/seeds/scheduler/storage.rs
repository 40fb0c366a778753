//! An agent's actor that measures volumes. It reports the size that the operator has set.

use extensions::team_usage::{ACTOR, Measure, Measured};
use runtime::{Actor, Context, Declaration, Node, Pid, Placement};

use super::plan::BACKUP;
use super::site::Site;
use crate::hosts::Scene;
use crate::observer::Observer;

struct Storage {
    site: Site,
    observer: Observer,
}

pub fn start(node: &Node, site: &Site, scene: &Scene) {
    let (site, observer) = (site.clone(), scene.observer.clone());
    node.spawn(ACTOR, Storage { site, observer }, Placement::Here)
        .expect("simulated agents have no such actor");
}

impl Storage {
    fn measure(&mut self, from: &Pid, _: Measure, context: &mut Context<'_, Self>) {
        // The rules list the group's volumes with its job.
        let ids = self.observer.with_rules(|it| it.volumes_of(BACKUP));
        let bytes = self.site.volume_size() << 20;
        let measured = Measured {
            volumes: ids.into_iter().map(|it| (it, bytes)).collect(),
            ..Measured::default()
        };
        context.send(from, measured);
    }
}

impl Actor for Storage {
    const KIND: &'static str = ACTOR;

    fn declare(declaration: &mut Declaration<Self>) {
        declaration.on("A request for the sizes of volumes.", Self::measure);
    }
}
