//! The flags of the framework that hosts an attached batch.

use std::error::Error;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

use actors::framework::current_user;
use actors::scheduler_driver::{Acknowledgements, Backoff, SchedulerConfig, Transport};
use client::detector::detector_with_login;
use client::http_client::{Authorization, ContentType};
use client::login::Login;
use client::settings::Settings as UserSettings;
use daemon::flags::{Flag, Flags, MasterLocator, Secret};
use messages::v1::FrameworkInfo;
use messages::v1::framework_info::{Capability, capability::Type};
use model::Role;
use scheduler_core::spec::units::parse_duration;

use crate::commands::PROGRAM;
use crate::framework::Settings;

/// Time that the tasks live on without a framework that keeps no state, but may lose its connection.
const RECONNECTION_TIMEOUT: Duration = Duration::from_secs(30);

/// The flags that describe no command.
pub(crate) const COMMON: &[Flag] = &[
    Flag::text(
        "master",
        "The master, as host:port, a comma-separated list of these, or\n\
         zk://host:port/path. By default the cluster that `mesos` uses.",
    )
    .secret(Secret::Credentials),
    Flag::path(
        "state",
        "File for the framework's state. A restart with the same file resumes from that\n\
         state.",
    ),
    Flag::bool(
        "teardown",
        "Remove the framework in --state and kill its tasks, then exit.",
    )
    .default("false"),
    Flag::text(
        "transport",
        "The protocol: 'http' (the v1 API) or 'libprocess'.",
    )
    .default("http"),
    Flag::text(
        "content_type",
        "The encoding of calls and events over HTTP: 'json' or 'protobuf'.",
    )
    .default("protobuf"),
    Flag::text(
        "principal",
        "The principal to use for framework authentication.",
    ),
    Flag::text("secret", "The secret to use for framework authentication.").secret(Secret::All),
    Flag::text(
        "name",
        "Name of the batch and of its tasks. By default mesos-run.",
    ),
    Flag::text(
        "role",
        "Role whose resources to use. For a team's member, the team's.",
    )
    .default("*"),
    Flag::text(
        "user",
        "User that runs the tasks. By default the current user. For a team's member,\n\
         the team's.",
    ),
    Flag::text(
        "failover_timeout",
        "Time that tasks keep running while the framework is disconnected.",
    )
    .default("1weeks"),
    Flag::bool("checkpoint", "Let tasks outlive a restart of their agent.").default("true"),
    Flag::text(
        "unreachable_timeout",
        "Time after which a task on an unreachable agent is replaced. It is\n\
         killed if it comes back.",
    )
    .default("2mins"),
    Flag::text(
        "ip",
        "IP address to listen on, for `/state` and libprocess.",
    )
    .default("127.0.0.1"),
    Flag::integer("port", "Port to listen on. 0 selects a free port.").default("0"),
    Flag::bool("quiet", "Log only warnings and errors.").default("true"),
];

/// The values of the common flags.
#[derive(Debug)]
pub(crate) struct Common {
    pub(crate) settings: Settings,
    pub(crate) state: Option<PathBuf>,
    pub(crate) listen: SocketAddr,
    /// The credentials for HTTP requests.
    pub(crate) authorization: Option<Authorization>,
    /// Address of the master, as it was given.
    pub(crate) master: String,
}

impl Common {
    /// Reads the common flags.
    pub(crate) fn read(flags: &Flags) -> Result<Self, Box<dyn Error>> {
        let role: String = flags.get("role")?;
        let role = Role::parse(&role).map_err(|error| format!("Invalid role '{role}': {error}"))?;
        let locator = flags.get::<Option<String>>("master")?;
        let master = UserSettings::load()?.select(locator)?;
        let locator = MasterLocator::read(&master)?;
        let state: Option<PathBuf> = flags.get("state")?;
        // Without its state, only this process can take the tasks over.
        let failover = match state {
            Some(_) => duration(flags, "failover_timeout")?.unwrap_or_default(),
            None => RECONNECTION_TIMEOUT,
        };
        let login = Login::of_command(flags.get("principal")?, flags.get("secret")?)?;
        let transport = transport(flags, &login)?;
        let capabilities = [Type::PartitionAware, Type::ReservationRefinement];
        let name: Option<String> = flags.get("name")?;
        let framework_info = FrameworkInfo {
            user: match flags.get("user")? {
                Some(user) => user,
                None => current_user()?,
            },
            name: name.unwrap_or_else(|| PROGRAM.name.to_owned()),
            role: Some(role.as_str().to_owned()),
            failover_timeout: Some(failover.as_secs_f64()),
            checkpoint: Some(flags.get("checkpoint")?),
            capabilities: capabilities
                .map(|one| Capability {
                    r#type: Some(one.into()),
                })
                .to_vec(),
            principal: login.principal,
            ..FrameworkInfo::default()
        };
        let ip: String = flags.get("ip")?;
        let ip: IpAddr = ip
            .parse()
            .map_err(|_| invalid("ip", &ip, "an IP address"))?;
        Ok(Self {
            settings: Settings {
                scheduler: SchedulerConfig {
                    detector: detector_with_login(&locator, login.authorization.as_ref()),
                    framework_info,
                    suppressed_roles: Vec::new(),
                    transport,
                    acknowledgements: Acknowledgements::Automatic,
                    reconcile: true,
                    backoff: Backoff::default(),
                },
                role,
                unreachable_timeout: duration(flags, "unreachable_timeout")?.unwrap_or_default(),
                teardown: flags.get("teardown")?,
            },
            state,
            authorization: login.authorization,
            listen: SocketAddr::new(ip, flags.get("port")?),
            master,
        })
    }
}

/// Reads a time, as a definition or Apache Mesos writes it.
pub(crate) fn duration(flags: &Flags, name: &str) -> Result<Option<Duration>, Box<dyn Error>> {
    let Some(text) = flags.get::<Option<String>>(name)? else {
        return Ok(None);
    };
    let time =
        parse_duration(&text).map_err(|advice| format!("Invalid --{name} '{text}': {advice}"))?;
    Ok(Some(time))
}

fn invalid(flag: &str, value: &str, expected: &str) -> String {
    format!("Invalid --{flag} '{value}': expecting {expected}")
}

fn transport(flags: &Flags, login: &Login) -> Result<Transport, Box<dyn Error>> {
    let content_type: String = flags.get("content_type")?;
    let content_type = match content_type.as_str() {
        "json" => ContentType::Json,
        "protobuf" => ContentType::Protobuf,
        other => return Err(invalid("content_type", other, "'json' or 'protobuf'").into()),
    };
    let name: String = flags.get("transport")?;
    match name.as_str() {
        "http" => Ok(Transport::Http {
            content_type,
            authorization: login.authorization.clone(),
        }),
        "libprocess" => Ok(Transport::Libprocess {
            login: login.client.clone(),
        }),
        other => Err(invalid("transport", other, "'http' or 'libprocess'").into()),
    }
}
