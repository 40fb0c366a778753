//! Imports into volumes that don't exist yet, or whose machine is lost. The scheduler creates the copies, and tasks get
//! them only when all are filled.

use std::collections::BTreeMap;
use std::error::Error;

use http::Method;
use scheduler_core::VolumeId;
use scheduler_core::request::Import;
use scheduler_formats::status::VolumeStatus;

use super::source::Source;
use super::steps::{self, ROOM_TIMEOUT, Steps, find_incoming};
use crate::output::some_of;
use crate::scheduler::Scheduler;

/// The data for new copies.
pub(super) enum Sources {
    /// That of the only one.
    One(Source),
    /// That of an instance's volumes, by their paths.
    ByPath(BTreeMap<String, Source>),
}

/// Fills new copies, and makes them the current ones. Returns one of them.
pub(super) async fn import(
    scheduler: &Scheduler<'_>,
    import: &Import,
    sources: Sources,
) -> Result<VolumeStatus, Box<dyn Error>> {
    let body = serde_json::to_vec(import)?.into();
    let begun = steps::call(scheduler, Method::POST, "imports", body).await?;
    let id = begun
        .ok_or("The scheduler has ended the import at once. Try again.")?
        .id;
    let waiting = Steps {
        scheduler,
        path: format!("imports/{id}"),
        id,
    };
    let status = waiting
        .wait_for_room()
        .await
        .map_err(|error| format!("Can't create the volume: {error}"))?;
    let seconds = ROOM_TIMEOUT.as_secs();
    let copies = status.ok_or_else(|| format!("No room for the volume was offered for {seconds} seconds. Check the quota, or name an agent with --host."))?.imported;
    let first = copies
        .values()
        .next()
        .ok_or("The scheduler has created no volume.")?;
    let steps = Steps {
        path: format!("volumes/{first}/move"),
        ..waiting
    };
    let result = steps.run(fill(&steps, &copies, sources)).await;
    if result.is_err() {
        // Otherwise the scheduler ends the import within a minute.
        let _ = steps.step(Method::DELETE, "").await;
    }
    // The last step may have been taken although its response was lost.
    let all = scheduler.get::<Vec<VolumeStatus>>("volumes").await;
    match (
        all.map(|all| all.into_iter().find(|it| it.id == *first)),
        result,
    ) {
        (Ok(Some(copy)), _) => Ok(copy),
        (_, Err(error)) => Err(error),
        (Ok(None), Ok(())) => Err("The volume was destroyed right after its import.".into()),
        (Err(error), Ok(())) => Err(format!(
            "The import is complete, but the scheduler does not answer now: {error}"
        )
        .into()),
    }
}

async fn fill(
    steps: &Steps<'_>,
    copies: &BTreeMap<String, VolumeId>,
    sources: Sources,
) -> Result<(), Box<dyn Error>> {
    let sources: Vec<_> = match sources {
        Sources::One(source) if copies.len() == 1 => vec![source],
        Sources::ByPath(sources) if sources.keys().eq(copies.keys()) => {
            sources.into_values().collect()
        }
        _ => {
            let paths = some_of(&copies.keys().cloned().collect::<Vec<_>>());
            return Err(format!(
                "An instance gets all its volumes at once, and this one has: {paths}. Import a folder that \
                 `mesos volumes export` has written for such a service."
            )
            .into());
        }
    };
    steps.step(Method::POST, "/stop").await?;
    for (id, source) in copies.values().zip(sources) {
        let (volume, usage) = find_incoming(steps.scheduler.cluster, id).await?;
        source.import(&volume, usage, false).await?;
    }
    steps.step(Method::POST, "/finish").await?;
    Ok(())
}
