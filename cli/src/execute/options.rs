//! Validates the flags and converts them to options.

use std::sync::Arc;
use std::time::Duration;

use actors::framework::needs_labels;
use actors::scheduler_driver::Transport;
use client::detector::{Detector, detector_with_login};
use client::http_client::{Authorization, ContentType};
use client::login::{Login, LoginError};
use client::settings::{Settings, SettingsError};
use daemon::flags::{FlagError, Flags, LocatorError, MasterLocator};
use messages::v1::FrameworkInfo;
use messages::v1::framework_info::{Capability, capability::Type};
use model::Role;
use model::role::RoleError;
use thiserror::Error;

use crate::execute::flags::UNSUPPORTED;
use crate::execute::work::{Work, WorkError};

/// Options of the program.
#[derive(Debug)]
pub(crate) struct Options {
    /// Address of the master, as it was given.
    pub(crate) master: String,
    pub(crate) detector: Arc<dyn Detector>,
    /// Description of the framework, without its user.
    pub(crate) framework_info: FrameworkInfo,
    pub(crate) work: Work,
    pub(crate) transport: Transport,
    /// The credentials for HTTP requests.
    pub(crate) authorization: Option<Authorization>,
    pub(crate) kill_after: Option<Duration>,
}

/// The reason why the flags are invalid.
#[derive(Debug, Error)]
pub(crate) enum OptionsError {
    #[error(transparent)]
    Flag(#[from] FlagError),
    #[error(transparent)]
    Locator(#[from] LocatorError),
    #[error("'--{0}' is not supported yet")]
    Unsupported(&'static str),
    #[error("Invalid content type '{0}'")]
    ContentType(String),
    #[error("Flags '--framework_capabilities' specifies an unknown capability '{0}'")]
    UnknownCapability(String),
    #[error("Flags '--framework_capabilities' specifies an unsupported capability '{0}'")]
    UnsupportedCapability(String),
    #[error("Invalid role '{role}': {error}")]
    Role { role: String, error: RoleError },
    #[error(transparent)]
    Login(#[from] LoginError),
    #[error(transparent)]
    Work(#[from] WorkError),
    #[error(transparent)]
    Settings(#[from] SettingsError),
}

impl Options {
    /// Validates the flags.
    pub(crate) fn read(flags: &Flags) -> Result<Self, OptionsError> {
        if let Some(flag) = UNSUPPORTED.iter().find(|flag| flags.is_given(flag.name())) {
            return Err(OptionsError::Unsupported(flag.name()));
        }
        let role: String = flags.get("role")?;
        let role = match Role::parse(&role) {
            Ok(role) => role,
            Err(error) => return Err(OptionsError::Role { role, error }),
        };
        let master = Settings::load()?.select(flags.get("master")?)?;
        let login = Login::new(flags.get("principal")?, flags.get("secret")?)?;
        let work = Work::read(flags, role.clone())?;
        Ok(Self {
            detector: detector_with_login(
                &MasterLocator::read(&master)?,
                login.authorization.as_ref(),
            ),
            master,
            transport: Transport::Http {
                content_type: content_type(flags)?,
                authorization: login.authorization.clone(),
            },
            kill_after: flags.get("kill_after")?,
            framework_info: FrameworkInfo {
                name: work.name().to_owned(),
                labels: Some(needs_labels([work.total().to_string()])),
                role: Some(role.as_str().to_owned()),
                checkpoint: Some(flags.get("checkpoint")?),
                capabilities: capabilities(flags)?,
                principal: login.principal,
                ..FrameworkInfo::default()
            },
            authorization: login.authorization,
            work,
        })
    }
}

fn content_type(flags: &Flags) -> Result<ContentType, OptionsError> {
    let name: String = flags.get("content_type")?;
    match name.as_str() {
        "json" | "application/json" => Ok(ContentType::Json),
        "protobuf" | "application/x-protobuf" => Ok(ContentType::Protobuf),
        _ => Err(OptionsError::ContentType(name)),
    }
}

fn capabilities(flags: &Flags) -> Result<Vec<Capability>, OptionsError> {
    let mut types = vec![
        Type::ReservationRefinement,
        Type::TaskKillingState,
        Type::RevocableResources,
    ];
    if flags.get("partition_aware")? {
        types.push(Type::PartitionAware);
    }
    let names: Option<String> = flags.get("framework_capabilities")?;
    for name in names
        .iter()
        .flat_map(|names| names.split(','))
        .filter(|name| !name.is_empty())
    {
        match Type::from_str_name(name) {
            Some(Type::GpuResources) => types.push(Type::GpuResources),
            Some(_) => return Err(OptionsError::UnsupportedCapability(name.to_owned())),
            None => return Err(OptionsError::UnknownCapability(name.to_owned())),
        }
    }
    Ok(types
        .into_iter()
        .map(|one| Capability {
            r#type: Some(one.into()),
        })
        .collect())
}

#[cfg(test)]
mod tests {
    use daemon::flags::Loaded;

    use super::*;
    use crate::execute::flags::PROGRAM;

    fn read(more: &[&str]) -> Result<Options, OptionsError> {
        let always = ["--master=127.0.0.1:5050", "--name=n", "--command=true"];
        let args = always.iter().chain(more).map(|&arg| arg.to_owned());
        match PROGRAM.load(args, [])? {
            Loaded::Run(flags) => Options::read(&flags),
            Loaded::Print(text) => panic!("{text}"),
        }
    }

    fn refusal(arg: &str) -> String {
        read(&[arg]).unwrap_err().to_string()
    }

    #[test]
    fn flags_set_the_framework_info() {
        let options = read(&["--role=ads", "--checkpoint", "--kill_after=2mins"]).unwrap();
        let info = &options.framework_info;
        assert_eq!((info.name.as_str(), info.role()), ("n", "ads"));
        assert!(info.checkpoint());
        assert_eq!(info.capabilities.len(), 4);
        let Transport::Http { content_type, .. } = options.transport else {
            panic!()
        };
        assert_eq!(content_type, ContentType::Protobuf);
        assert_eq!(options.kill_after, Some(Duration::from_secs(120)));
    }

    #[test]
    fn unsupported_flags_are_reported() {
        assert_eq!(
            refusal("--appc_image=busybox"),
            "'--appc_image' is not supported yet"
        );
    }

    #[test]
    fn capabilities_are_checked() {
        assert!(refusal("--framework_capabilities=NOSUCH").contains("unknown capability"));
        assert!(refusal("--framework_capabilities=MULTI_ROLE").contains("unsupported"));
        let options = read(&[
            "--framework_capabilities=GPU_RESOURCES",
            "--no-partition_aware",
        ])
        .unwrap();
        let last = options.framework_info.capabilities.last().unwrap();
        assert_eq!(last.r#type(), Type::GpuResources);
        assert_eq!(options.framework_info.capabilities.len(), 4);
    }

    #[test]
    fn invalid_values_are_reported() {
        assert_eq!(refusal("--content_type=xml"), "Invalid content type 'xml'");
        assert!(refusal("--role=a//b").starts_with("Invalid role 'a//b'"));
        assert!(refusal("--secret=s").contains("--principal"));
        assert!(refusal("--kill_after=soon").contains("kill_after"));
        assert!(refusal("--resources=cpus:many").contains("cpus:many"));
    }
}
