//! `filesystem/home`: a task without an image has its sandbox as `HOME`, and a `/tmp` of its own.

use std::future::ready;
use std::path::Path;

use launch::Volume;

use crate::container::Kind;
use crate::isolator::{Additions, Isolator, IsolatorFuture, NewContainer};

const TMP: &str = "/tmp";

/// The folder in the sandbox that appears as `/tmp`. So it counts for the task's `disk`, and goes with the sandbox.
const TMP_IN_SANDBOX: &str = ".tmp";

#[derive(Debug)]
pub(super) struct Home;

impl Isolator for Home {
    fn prepare<'a>(&'a self, new: NewContainer<'a>) -> IsolatorFuture<'a, Additions> {
        let mut additions = Additions::default();
        if new.image.is_some() || new.container.record.get().images.inside.is_some() {
            return Box::pin(ready(Ok(additions)));
        }
        let sandbox = &new.launch.directory;
        if !new
            .config
            .environment
            .iter()
            .any(|(name, _)| name == "HOME")
        {
            additions
                .environment
                .push(("HOME".to_owned(), sandbox.display().to_string()));
        }
        // Nested containers and sessions see the mounts of their parent.
        if new.container.kind == Kind::Plain && !needs_tmp_of_host(new) {
            let own = Volume::of_sandbox(sandbox.clone(), TMP_IN_SANDBOX.into(), true, TMP.into());
            additions.volumes.push(own);
        }
        Box::pin(ready(Ok(additions)))
    }
}

/// Returns whether another `/tmp` would hide the container's sandbox, or one of its volumes.
fn needs_tmp_of_host(new: NewContainer<'_>) -> bool {
    let targets = new.launch.volumes.iter().map(|it| &it.target);
    targets
        .chain([&new.launch.directory])
        .any(|it| it.starts_with(Path::new(TMP)))
}
