//! Pulling of images, with progress in the task's log.

use std::collections::BTreeMap;
use std::io::{self, Write as _};
use std::time::{Duration, Instant};

use docker::query_parameters::{CreateImageOptionsBuilder, InspectImageOptions};
use docker::settings::ExecutorSettings;
use docker::{Docker, DockerCredentials, explain, is_missing};
use futures_util::StreamExt as _;
use tokio::time::timeout;
use tracing::warn;

use super::client::{Client, stalled};
use super::description::{Description, PullPolicy};
use super::{Options, credentials};

/// Time between two lines about the amount that has arrived.
const REPORT_INTERVAL: Duration = Duration::from_secs(10);

/// A pull of one image.
struct Pull<'a> {
    image: &'a str,
    /// The task's parameter `platform`.
    platform: Option<&'a str>,
    /// Time after which the pull fails if nothing arrives.
    stall_timeout: Duration,
}

/// Pulls a container's image if its policy asks for that.
pub(super) async fn provide(
    engine: &Docker,
    description: &Description,
    options: &Options,
    agent: &ExecutorSettings,
) -> Result<(), String> {
    let image = &description.image;
    let found = engine
        .inspect_image(image, None::<InspectImageOptions>)
        .await;
    let is_needed = match description.pull {
        PullPolicy::Always => true,
        PullPolicy::Missing => found.as_ref().is_err_and(is_missing),
        PullPolicy::Never => false,
    };
    if !is_needed {
        return found.map(drop).map_err(|error| explain(&error));
    }
    let pull = Pull {
        image,
        platform: description.get("platform"),
        stall_timeout: options.pull_timeout,
    };
    let pulled = pull.run(engine, options, agent).await;
    pulled.map_err(|reason| format!("cannot pull the image '{image}': {reason}"))
}

impl Pull<'_> {
    /// Pulls by Docker's client if a helper has the credentials, and otherwise by the engine's API.
    async fn run(
        &self,
        engine: &Docker,
        options: &Options,
        agent: &ExecutorSettings,
    ) -> Result<(), String> {
        let setting = &options.setting;
        let login = credentials::find(
            self.image,
            &setting.sandbox,
            options.config.as_deref(),
            agent,
        );
        let Some(helper) = login.helper else {
            return self.request(engine, login.credentials).await;
        };
        let program = helper.program();
        // With a slash, a task's configuration could name any program.
        let is_installed = !program.contains('/') && agent.find_program(&program).is_some();
        let lack = match Client::find(agent, &options.socket) {
            Some(client) if is_installed => {
                print(&format!(
                    "Pulling '{}' with the credentials of {program}",
                    self.image
                ));
                return client
                    .pull(
                        self.image,
                        self.platform,
                        self.stall_timeout,
                        &helper,
                        &setting.name,
                    )
                    .await;
            }
            Some(_) => format!("the credential helper {program} is not in the agent's PATH"),
            None => format!(
                "the credential helper {program} needs Docker's client, which the agent lacks (--docker)"
            ),
        };
        // The image may be public.
        warn!("{lack}");
        let pulled = self.request(engine, login.credentials).await;
        pulled.map_err(|reason| format!("{reason}; {lack}"))
    }

    async fn request(
        &self,
        engine: &Docker,
        credentials: Option<DockerCredentials>,
    ) -> Result<(), String> {
        let options = CreateImageOptionsBuilder::new().from_image(&with_tag(self.image));
        let options = options.platform(self.platform.unwrap_or_default());
        let mut news = engine.create_image(Some(options.build()), None, credentials);
        let mut layers: BTreeMap<String, i64> = BTreeMap::new();
        let mut reported = Instant::now();
        loop {
            let next = timeout(self.stall_timeout, news.next()).await;
            let next = next.map_err(|_| stalled(self.stall_timeout))?;
            let Some(info) = next else { return Ok(()) };
            let info = info.map_err(|error| explain(&error))?;
            let (layer, status) = (info.id.unwrap_or_default(), info.status.unwrap_or_default());
            let arrived = info.progress_detail.and_then(|progress| progress.current);
            match arrived {
                None => print(&format!("{layer} {status}")),
                Some(arrived) => {
                    layers.insert(layer, arrived);
                    if reported.elapsed() >= REPORT_INTERVAL {
                        let (image, sum) = (self.image, layers.values().sum::<i64>());
                        print(&format!("Pulling '{image}': {} MB have arrived", sum >> 20));
                        reported = Instant::now();
                    }
                }
            }
        }
    }
}

/// Prints a line to the task's log.
fn print(line: &str) {
    let _ = writeln!(io::stdout(), "{}", line.trim());
}

/// Adds the default tag to an image without a tag or digest. Docker would pull all tags otherwise.
fn with_tag(image: &str) -> String {
    let name = image.rsplit('/').next().unwrap_or(image);
    match name.contains([':', '@']) {
        true => image.to_owned(),
        false => format!("{image}:latest"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_one_tag_is_pulled() {
        assert_eq!(with_tag("busybox"), "busybox:latest");
        assert_eq!(with_tag("host:5000/app"), "host:5000/app:latest");
        assert_eq!(with_tag("host:5000/app:1"), "host:5000/app:1");
        assert_eq!(with_tag("app@sha256:ab"), "app@sha256:ab");
    }
}
