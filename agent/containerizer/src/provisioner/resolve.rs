//! The answers to a scheduler's requests for images.

use extensions::images::{Image, Mode, Outcome, Resolve};
use images::{Name, Progress, Pull, Source};

use super::{Provider, Provisioner};
use crate::containerizer::ReportProgress;

impl Provisioner {
    /// Finds or pulls an image. Blocks briefly.
    pub(crate) async fn resolve(&self, request: &Resolve, report: ReportProgress) -> Outcome {
        // An agent that ignores the settings of images must not pass them on.
        let Some(provider) = self
            .provider
            .as_ref()
            .filter(|it| !it.options.ignores_runtime)
        else {
            return Outcome::NoStore;
        };
        let found = find(provider, request, report).await;
        found.unwrap_or_else(|error| Outcome::Failed(error.to_string()))
    }
}

async fn find(
    Provider { store, options, .. }: &Provider,
    request: &Resolve,
    report: ReportProgress,
) -> Result<Outcome, images::Error> {
    let name: Name = request.image.parse()?;
    let pull = Pull {
        name: &request.image,
        cached: request.mode != Mode::Refresh,
        secret: request.login.as_ref().map(|it| &*it.0),
    };
    let report = |progress: Progress| report(progress.to_string());
    let image = match request.mode {
        Mode::Find | Mode::Refresh => store.describe(pull, report).await?,
        Mode::Pull => store.pull(pull, report).await?.image().clone(),
    };
    let has_digest = image.digest.is_some() || name.digest().is_some();
    if !has_digest && matches!(options.store.source, Source::Registry(_)) {
        return Ok(Outcome::NoDigest);
    }
    Ok(Outcome::Found(Image {
        name: image.pinned_name(&name).to_string(),
        id: image.id.to_string(),
        volumes: image.config.volumes.into_iter().collect(),
        health_check: image.config.health_check,
    }))
}
