//! A version is the same everywhere and later: all its instances run one image, and so does a rollback to it. The files of a
//! container stay with its version and its machine.

use std::collections::{BTreeMap, BTreeSet};

use extensions::images::FilesId;

use super::Rule;
use crate::events::Event;
use crate::scheduler::facts::{Fact, Launch};
use crate::scheduler::images::MISSING;
use crate::scheduler::truth::Truth;
use crate::scheduler::workloads::Program;

#[derive(Default)]
pub struct Images {
    /// The images with which each program was launched.
    launched: BTreeMap<Program, BTreeSet<String>>,
    /// The number of requests that have defined each program. Each may have found another image.
    definitions: BTreeMap<Program, usize>,
    last_request: Vec<Program>,
    files: BTreeMap<FilesId, (Program, usize)>,
}

impl Images {
    fn check(&mut self, launch: &Launch, truth: &Truth) -> Option<String> {
        let (task, program, image) = (&launch.task, launch.program, launch.image.as_ref()?);
        truth.count_judged("images");
        if !image.contains('@') {
            return Some(format!("{task} runs {image}, which has no digest"));
        }
        let images = self.launched.entry(program).or_default();
        images.insert(image.clone());
        if image.starts_with(MISSING) || images.len() > self.definitions[&program] {
            return Some(format!("'{program}' has run {images:?}"));
        }
        let place = (program, launch.agent);
        let first = *self.files.entry(launch.files.clone()?).or_insert(place);
        (first != place).then(|| format!("{task} gets the files of {first:?}"))
    }
}

impl Rule for Images {
    fn name(&self) -> &'static str {
        "images"
    }

    fn event(&mut self, event: &Event, truth: &Truth) -> Option<String> {
        match event {
            Event::Fact(Fact::Sent(launch)) => return self.check(launch, truth),
            Event::Fact(Fact::Asked(changes)) => {
                self.last_request = changes.iter().filter_map(|it| it.1.program()).collect();
            }
            Event::Fact(Fact::Repeated) => {}
            _ => return None,
        }
        for program in &self.last_request {
            *self.definitions.entry(*program).or_default() += 1;
        }
        None
    }
}
