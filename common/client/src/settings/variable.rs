//! A whole login in one variable, for programs that have no settings file, such as pipelines.

use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE_NO_PAD as BASE64;
use serde::{Deserialize, Serialize};

use super::{KnownCluster, Settings, SettingsError};

/// The variable. Its cluster takes the place of the current one.
pub const LOGIN_VARIABLE: &str = "MESOS_LOGIN";

/// The start of its value, with the version of the format. The rest is [`Value`] as JSON in base64.
const PREFIX: &str = "mesos1-login-";

#[derive(Serialize, Deserialize)]
struct Value {
    cluster: KnownCluster,
    gateway: Option<String>,
}

impl KnownCluster {
    /// Returns the value of [`LOGIN_VARIABLE`] for this login, with the address of a gateway if it needs one.
    pub fn into_variable(self, gateway: Option<String>) -> String {
        let json = serde_json::to_vec(&Value {
            cluster: self,
            gateway,
        });
        format!("{PREFIX}{}", BASE64.encode(json.unwrap_or_default()))
    }
}

fn decode(text: &str) -> Option<Value> {
    // Forms and files of variables add quotes and line ends.
    let data = text.trim_matches(|it: char| it.is_whitespace() || "\u{feff}\"'".contains(it));
    serde_json::from_slice(&BASE64.decode(data.strip_prefix(PREFIX)?).ok()?).ok()
}

impl Settings {
    /// Returns these settings with the cluster in the variable, if that is set.
    pub(super) fn with_variable(&self) -> Result<Self, SettingsError> {
        let mut settings = self.clone();
        let Some(text) = std::env::var_os(LOGIN_VARIABLE).filter(|it| !it.is_empty()) else {
            return Ok(settings);
        };
        let value = decode(&text.to_string_lossy()).ok_or_else(|| SettingsError {
            path: LOGIN_VARIABLE.into(),
            reason: format!("it must be all that `mesos logins add NAME --program` prints, one word from {PREFIX} on"),
        })?;
        let name = LOGIN_VARIABLE.to_owned();
        settings.clusters.insert(name.clone(), value.cluster);
        settings
            .gateways
            .extend(value.gateway.map(|it| (name.clone(), it)));
        settings.current = Some(name);
        Ok(settings)
    }
}
