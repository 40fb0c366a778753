//! The choice of credentials for a registry.

use std::io::{self, Read as _};
use std::path::Path;
use std::process::Command;
use std::sync::mpsc;
use std::time::Duration;
use std::{env, thread};

use docker::DockerCredentials;
use docker::credentials::{self, DEFAULT_REGISTRY, HUB_ADDRESS, Helper};
use images::Registry;
use images::protocol::PullOrder;
use serde::Deserialize;
use serde_json::Value;

use super::json;
use crate::tool::{self, Input};

/// The user by which a helper says that its secret is an identity token.
const TOKEN_USER: &str = "<token>";
/// Maximum size of a helper's answer.
const MAX_ANSWER_BYTES: u64 = 1 << 20;

/// The credentials for a registry. They are empty for an anonymous pull.
#[derive(Clone)]
pub(super) struct Login {
    pub(super) credentials: DockerCredentials,
    /// The explanation for the case that the registry refuses them.
    pub(super) refusal: String,
}

impl Login {
    pub(super) fn anonymous(refusal: &str) -> Self {
        Self {
            credentials: DockerCredentials::default(),
            refusal: refusal.to_owned(),
        }
    }
}

/// Finds the credentials in the image's secret, in `--docker_config`, or in the agent's `DOCKER_CONFIG`.
pub(super) fn find(registry: &Registry, order: &PullOrder) -> io::Result<Login> {
    const SECRET: &str = "the image's secret";
    let host = match registry.is_docker_hub() {
        true => DEFAULT_REGISTRY,
        false => registry.address.as_str(),
    };
    let folder = env::var_os("DOCKER_CONFIG");
    let file = folder.and_then(|it| credentials::read(&Path::new(&it).join("config.json")));
    let configs = [
        (SECRET, parse(SECRET, order.secret.as_deref())?),
        (
            "--docker_config",
            parse("--docker_config", order.docker_config.as_deref())?,
        ),
        ("the agent's DOCKER_CONFIG", file),
    ];
    let mut notes = String::new();
    for (place, config) in configs {
        let select = |config| credentials::select(&config, host, None);
        let Some(login) = config.and_then(select) else {
            continue;
        };
        let accept = |credentials, place: &str| Login {
            credentials,
            refusal: format!(
                "refuses the credentials from {place}: check them, the image's name, and that they may read it"
            ),
        };
        match &login.helper {
            // It would run as root, with the machine's identity.
            Some(_) if place == SECRET => notes += "; helpers in an image's secret are not run",
            Some(helper) => match ask(helper, registry, order.stall_timeout) {
                Ok(credentials) => return Ok(accept(credentials, &helper.program())),
                // Public images need no credentials, and a `credsStore` is asked for all registries.
                Err(error) => notes += &format!("; {error}"),
            },
            None => {}
        }
        if let Some(credentials) = login.credentials {
            return Ok(accept(credentials, place));
        }
    }
    Ok(Login::anonymous(&format!(
        "needs credentials, or has no such image: check the name, or add credentials for '{host}' to the image's secret, \
         such as TEAM/registry-login, or to the agent's --docker_config{notes}"
    )))
}

fn parse(place: &str, config: Option<&str>) -> io::Result<Option<Value>> {
    let config =
        config.map(|text| serde_json::from_str(&runtime_core::text_file::decode(text.as_bytes())));
    config.transpose().map_err(|error| {
        io::Error::other(format!(
            "{place} is not JSON like Docker's config.json: {error}"
        ))
    })
}

/// The output of a credential helper's command `get`.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Answer {
    username: String,
    secret: String,
}

/// Asks a credential helper. One that hangs is killed when the pull ends.
fn ask(helper: &Helper, registry: &Registry, limit: Duration) -> io::Result<DockerCredentials> {
    let address = match registry.is_docker_hub() {
        true => HUB_ADDRESS.to_owned(),
        false => registry.address.clone(),
    };
    let (program, (sender, result)) = (helper.program(), mpsc::channel());
    thread::Builder::new().spawn(move || drop(sender.send(run(&program, &address))))?;
    let limit = if limit.is_zero() {
        Duration::MAX
    } else {
        limit
    };
    let silent = |_| io::Error::other(format!("'{}' doesn't answer", helper.program()));
    let Answer { username, secret } = result.recv_timeout(limit).map_err(silent)??;
    let mut credentials = DockerCredentials::default();
    match username == TOKEN_USER {
        true => credentials.identitytoken = Some(secret),
        false => (credentials.username, credentials.password) = (Some(username), Some(secret)),
    }
    Ok(credentials)
}

fn run(program: &str, address: &str) -> io::Result<Answer> {
    let (mut output, advice) = (Vec::new(), "install it in the agent's PATH");
    let read = |stdout: &mut dyn io::Read| {
        let read = stdout.take(MAX_ANSWER_BYTES).read_to_end(&mut output);
        read.map(drop)
    };
    let ended = tool::run(
        Command::new(program).arg("get"),
        Input::Text(address),
        advice,
        read,
    );
    if let Err(error) = ended {
        // Helpers print their errors to the standard output.
        let text = String::from_utf8_lossy(&output);
        let text = if text.contains('{') { "" } else { text.trim() };
        return Err(io::Error::other(format!("{error}{text:.200}")));
    }
    let invalid = |_| io::Error::other(format!("'{program}' prints no Username and Secret"));
    json::parse(&output).map_err(invalid)
}
