//! A whole login in one variable, for programs that have no settings file, such as pipelines.

use std::fs;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::path::Path;

use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE_NO_PAD as BASE64;
use serde::{Deserialize, Serialize};

use super::{KnownCluster, MEMBER_FILE, Settings, SettingsError};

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

/// Returns the present servers, if this machine belongs to the cluster of this authority.
fn servers_of_this_machine(authority: &str) -> Option<Vec<Ipv4Addr>> {
    let own = fs::read_to_string(Path::new(MEMBER_FILE).with_file_name("authority.pem")).ok()?;
    let masters = fs::read_to_string(MEMBER_FILE)
        .ok()
        .filter(|_| own.trim() == authority.trim())?;
    let address = |master: &str| Some(*master.trim().parse::<SocketAddrV4>().ok()?.ip());
    masters.split(',').map(address).collect()
}

impl Settings {
    /// Returns these settings with the cluster in the variable, if that is set.
    pub(super) fn with_variable(&self) -> Result<Self, SettingsError> {
        let mut settings = self.clone();
        let Some(text) = std::env::var_os(LOGIN_VARIABLE).filter(|it| !it.is_empty()) else {
            return Ok(settings);
        };
        let mut value = decode(&text.to_string_lossy()).ok_or_else(|| SettingsError::Unusable {
            path: LOGIN_VARIABLE.into(),
            reason: format!("it must be all that `mesos logins add NAME --program` prints, one word from {PREFIX} on"),
        })?;
        // A restore may have moved the cluster since the login was stored, as for the driver of a detached batch.
        if let Some(servers) = servers_of_this_machine(&value.cluster.authority) {
            value.cluster.servers = servers;
        }
        let name = LOGIN_VARIABLE.to_owned();
        settings.clusters.insert(name.clone(), value.cluster);
        settings
            .gateways
            .extend(value.gateway.map(|it| (name.clone(), it)));
        settings.current = Some(name);
        Ok(settings)
    }
}
