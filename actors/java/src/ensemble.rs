//! The ZooKeeper ensemble of a state or a log, from the arguments of its constructor.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use daemon::flags::ZkUrl;
use jni::errors::Error;
use jni::objects::{JByteArray, JObject, JString};
use jni::sys::jlong;
use jni::{Env, jni_str};
use zookeeper::ZooKeeper;

use crate::convert::{duration, throw, throw_new};
use crate::settings::{self, SettingsError};

/// Limits of the session timeout. No node depends on the session, but the timeout also limits the time
/// to connect, and frameworks pass values down to zero.
const MIN_SESSION_TIMEOUT: Duration = Duration::from_secs(4);
const MAX_SESSION_TIMEOUT: Duration = Duration::from_secs(60);

/// The reason why a constructor fails.
#[derive(Debug, thiserror::Error)]
pub(crate) enum OpenError {
    #[error("expecting the servers of ZooKeeper as 'host1:port1,host2:port2', without 'zk://'")]
    Servers,
    #[error("the path '{0}' in ZooKeeper must begin with '/'")]
    Path(String),
    #[error("the scheme '{0}' is not supported: authenticate with ZooKeeper by 'digest'")]
    Scheme(String),
    #[error("expecting the credentials for ZooKeeper as 'user:password' in UTF-8")]
    Credentials,
    #[error(
        "{0} has the log of Apache Mesos, which this libmesos.so can't read. Make a backup with the \
         framework on Apache's library, move the folder away, and restore the backup with this library"
    )]
    ApacheLog(String),
    #[error(transparent)]
    Settings(#[from] SettingsError),
    #[error("can't start a thread: {0}")]
    Thread(#[from] io::Error),
}

impl OpenError {
    /// Throws the exception, and returns the error that says so.
    pub(crate) fn throw(&self, env: &mut Env<'_>) -> Error {
        let class = match self {
            Self::Settings(_) | Self::Thread(_) => return throw(env, self),
            _ => jni_str!("java/lang/IllegalArgumentException"),
        };
        throw_new(env, class, &self.to_string())
    }
}

/// The servers of ZooKeeper, and the path of a framework's nodes.
#[derive(Debug, Clone)]
pub(crate) struct Ensemble {
    pub(crate) zookeeper: Arc<dyn ZooKeeper>,
    pub(crate) url: ZkUrl,
}

impl Ensemble {
    /// Converts a constructor's arguments, and starts to log. Doesn't connect yet. `login` is the scheme
    /// and the credentials, which may be null.
    pub(crate) fn from_java(
        env: &mut Env<'_>,
        servers: &JString<'_>,
        (timeout, unit): (jlong, &JObject<'_>),
        znode: &JString<'_>,
        (scheme, credentials): (JString<'_>, JByteArray<'_>),
    ) -> Result<Self, Error> {
        let (servers, znode) = (servers.try_to_string(env)?, znode.try_to_string(env)?);
        let timeout = duration(env, timeout, unit)?;
        let login = match scheme.is_null() || credentials.is_null() {
            true => None,
            false => Some((
                scheme.try_to_string(env)?,
                env.convert_byte_array(&credentials)?,
            )),
        };
        let ensemble = url(&servers, &znode, login).and_then(|url| Self::new(url, timeout));
        ensemble.map_err(|error| error.throw(env))
    }

    fn new(url: ZkUrl, timeout: Duration) -> Result<Self, OpenError> {
        settings::load()?;
        let timeout = timeout.clamp(MIN_SESSION_TIMEOUT, MAX_SESSION_TIMEOUT);
        let zookeeper = zookeeper::open(&url, timeout);
        Ok(Self { zookeeper, url })
    }
}

/// Returns the URL of a path.
/// As for ZooKeeper's own clients, a path may follow the servers.
fn url(servers: &str, znode: &str, login: Option<(String, Vec<u8>)>) -> Result<ZkUrl, OpenError> {
    let servers = servers.trim();
    let (hosts, root) = servers.split_at(servers.find('/').unwrap_or(servers.len()));
    let hosts: Vec<_> = hosts.split(',').map(str::trim).collect();
    if servers.contains("://") || servers.contains('@') || hosts.contains(&"") {
        return Err(OpenError::Servers);
    }
    if !znode.is_empty() && !znode.starts_with('/') {
        return Err(OpenError::Path(znode.to_owned()));
    }
    let credentials = match login {
        None => None,
        Some((scheme, _)) if scheme != "digest" => return Err(OpenError::Scheme(scheme)),
        Some((_, login)) => Some(String::from_utf8(login).map_err(|_| OpenError::Credentials)?),
    };
    Ok(ZkUrl {
        credentials,
        servers: hosts.into_iter().map(str::to_owned).collect(),
        path: format!("{}{znode}", root.trim_end_matches('/')),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn arguments_become_a_url() {
        for (servers, znode, expected) in [
            ("a:1,b:2", "/chronos/state", "zk://a:1,b:2/chronos/state"),
            ("a:1, b:2\n", "/state", "zk://a:1,b:2/state"),
            ("a:1,b:2/site/", "/state", "zk://a:1,b:2/site/state"),
            ("a", "", "zk://a"),
        ] {
            assert_eq!(url(servers, znode, None).unwrap().to_string(), expected);
        }
        for servers in ["", "a,", "/path", "zk://a:1", "user:secret@a:1"] {
            assert!(matches!(url(servers, "/", None), Err(OpenError::Servers)));
        }
        assert!(matches!(url("a", "state", None), Err(OpenError::Path(_))));
    }
}
