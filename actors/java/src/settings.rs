//! The settings of the drivers, which come from environment variables.

use std::time::Duration;

use daemon::flags::{Flag, FlagError, Flags, Loaded, Program};
use daemon::logging::{self, LoggingError};
use daemon::{Address, AddressError, COMMON};
use runtime::NodeConfig;
use thiserror::Error;

/// Prefix of the environment variables.
const PREFIX: &str = "MESOS_";

const DRIVER_FLAGS: &[Flag] = &[
    Flag::duration(
        "registration_backoff_factor",
        "Maximum delay before the first attempt to register again.",
    )
    .default("2secs"),
    Flag::text(
        "transport",
        "The protocol between scheduler and master: 'libprocess' or 'http'.",
    )
    .default("libprocess"),
];

const PROGRAM: Program = Program {
    name: "libmesos.so",
    version: env!("CARGO_PKG_VERSION"),
    environment_prefix: PREFIX,
    arguments: "",
    flags: &[
        logging::FLAGS,
        DRIVER_FLAGS,
        COMMON,
        &[Flag::integer("port", "Port to listen on.").default("0")],
    ],
};

/// The reason why the environment is not valid for a driver.
#[derive(Debug, Error)]
pub(crate) enum SettingsError {
    #[error(transparent)]
    Flag(#[from] FlagError),
    #[error(transparent)]
    Address(#[from] AddressError),
    #[error(transparent)]
    Logging(#[from] LoggingError),
    #[error("Invalid MESOS_TRANSPORT '{0}': expecting 'libprocess' or 'http'")]
    Transport(String),
}

/// Reads the variables of drivers, and starts to log as they say.
pub(crate) fn load() -> Result<Flags, SettingsError> {
    let variables = std::env::vars_os();
    let variables = variables
        .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)));
    let flags = parse(variables)?;
    let level = logging::level(&flags)?;
    if !flags.get::<bool>("quiet")? {
        // Fails if another driver has done it.
        let _ = logging::to_stderr(level);
    }
    Ok(flags)
}

fn parse(variables: impl Iterator<Item = (String, String)>) -> Result<Flags, SettingsError> {
    // The names of other flags, such as MESOS_PORT, are those of daemons.
    let is_read = |name: &str| {
        let mut flags = logging::FLAGS.iter().chain(DRIVER_FLAGS);
        name.strip_prefix(PREFIX)
            .is_some_and(|name| flags.any(|flag| flag.name().eq_ignore_ascii_case(name)))
    };
    let variables = variables.filter(|(name, _)| is_read(name));
    match PROGRAM.load([], variables)? {
        Loaded::Run(flags) => Ok(flags),
        Loaded::Print(_) => Ok(Flags::default()),
    }
}

/// The settings of a scheduler driver.
#[derive(Debug)]
pub(crate) struct Settings {
    /// The node's address, if the driver uses libprocess. Otherwise it uses HTTP, and needs none.
    pub(crate) listen: Option<NodeConfig>,
    /// Maximum delay before the first attempt to register again.
    pub(crate) registration_backoff: Duration,
}

impl Settings {
    /// Reads the settings. `master` is the address of the master, or of ZooKeeper.
    pub(crate) fn read(master: &str) -> Result<Self, SettingsError> {
        let flags = load()?;
        let transport: String = flags.get("transport")?;
        let listen = match transport.to_ascii_lowercase().as_str() {
            "libprocess" => {
                let variable = |name: &str| std::env::var(name).ok();
                let address = Address::resolve(&flags, Some(master), variable)?;
                address.warn_if_unreachable(master);
                Some(NodeConfig {
                    advertise: address.advertise,
                    require_peer_address_match: address.require_peer_address_match,
                    ..NodeConfig::new(address.listen)
                })
            }
            "http" => None,
            _ => return Err(SettingsError::Transport(transport)),
        };
        Ok(Self {
            listen,
            registration_backoff: flags.get("registration_backoff_factor")?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn variables_of_daemons_are_ignored() {
        let variables = [
            ("MESOS_TRANSPORT", "http"),
            ("MESOS_LOGGING_LEVEL", "WARNING"),
            ("MESOS_PORT", "5050"),
            ("MESOS_IP", "10.0.0.1"),
            ("MESOS_SLAVE_ID", "S0"),
        ];
        let variables = variables.map(|(name, value)| (name.to_owned(), value.to_owned()));
        let flags = parse(variables.into_iter()).unwrap();
        assert_eq!(flags.get::<String>("transport").unwrap(), "http");
        assert_eq!(flags.get::<String>("logging_level").unwrap(), "WARNING");
        assert_eq!(flags.get::<u16>("port").unwrap(), 0);
        assert!(!flags.is_given("ip"));
    }
}
