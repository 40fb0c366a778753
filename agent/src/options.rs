//! The agent's options, parsed from its flags.

mod container_settings;
pub(crate) mod containers;
pub(crate) mod docker;
pub(crate) mod images;
pub(crate) mod isolation;
pub(crate) mod modules;
pub(crate) mod networks;
pub(crate) mod oversubscription;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use agent_core::{COMMAND_EXECUTOR_PROGRAM, Config, LoginTimeout, ReconfigurationPolicy};
use containerizer::{DockerOptions, ImageOptions, IsolationError, LauncherError};
use daemon::flags::{FlagError, Flags, LocatorError, MasterLocator};
use daemon::{
    Address, AddressError, Authentication, AuthenticationError, AuthorizationError, Common,
    CredentialsFile,
};
use messages::internal::SlaveCapabilities;
use messages::json::{self, JsonError};
use messages::table::Described;
use messages::v1::agent_info::{Capability, capability};
use model::abilities::Ability;
use model::attributes::{self, AttributeError};
use model::{ResourceError, Role};
use runtime::tls::{self, TlsError};
use runtime::units::Bytes;
use runtime::units::DurationText;
use serde_json::Value;
use thiserror::Error;

use self::container_settings::container_settings;
use crate::executor_tokens::ExecutorTokens;
use crate::machine::Machine;
use crate::resources::{resources, warn_of_attributes};

/// Maximum for `--executor_reregistration_timeout`, as in Apache Mesos.
const MAX_REREGISTRATION_TIMEOUT: Duration = Duration::from_secs(15);

/// The reason why a flag's value is invalid.
#[derive(Debug, Error)]
pub enum OptionError {
    /// The value has the wrong format.
    #[error(transparent)]
    Flag(#[from] FlagError),
    /// The agent's address can't be determined.
    #[error(transparent)]
    Address(#[from] AddressError),
    /// The agent's connections can't be encrypted as its environment asks for.
    #[error(transparent)]
    Tls(#[from] TlsError),
    /// The value has the right format, but is not allowed.
    #[error("--{flag}={value}: {expected}")]
    Unfit {
        /// The flag.
        flag: &'static str,
        /// Its value.
        value: String,
        /// The expected value.
        expected: &'static str,
    },
    /// The value can't be parsed. The error doesn't show it, since it may contain a password.
    #[error("--{flag}: {reason}")]
    Invalid {
        /// The flag.
        flag: &'static str,
        /// The mistake.
        reason: String,
    },
    /// `--master` is invalid.
    #[error("--master: {0}")]
    Master(#[from] LocatorError),
    /// `--isolation` contains an unknown isolator.
    #[error(transparent)]
    Isolation(#[from] IsolationError),
    /// The flags about GPUs don't fit the machine.
    #[error("{0}")]
    Gpus(String),
    /// `--launcher` is unknown.
    #[error(transparent)]
    Launcher(#[from] LauncherError),
    /// A parameter of a module is invalid.
    #[error("--modules: {0}")]
    Module(#[from] containerizer::ParameterError),
    /// A parameter of the resource estimator or of the QoS controller is missing or invalid.
    #[error("--modules: {module} {problem}")]
    Parameter {
        /// Name of the module.
        module: &'static str,
        /// The mistake.
        problem: String,
    },
    /// `--resources` can't be parsed.
    #[error("--resources: {0}")]
    Resources(#[from] ResourceError),
    /// `--attributes` can't be parsed.
    #[error("--attributes: {0}")]
    Attributes(#[from] AttributeError),
    /// The flag's JSON is invalid.
    #[error("--{flag}: {error}")]
    Json {
        /// The flag.
        flag: &'static str,
        /// The error.
        error: JsonError,
    },
    /// Authorization can't be set up.
    #[error(transparent)]
    Authorization(#[from] AuthorizationError),
    /// Authentication can't be set up.
    #[error(transparent)]
    Authentication(#[from] AuthenticationError),
    /// The directory of this program can't be determined, and `--launcher_dir` is not set.
    #[error("--launcher_dir: cannot determine this program's directory; set --launcher_dir: {0}")]
    OwnDirectory(std::io::Error),
    /// `--work_dir` can't be made absolute.
    #[error("--work_dir: {0}")]
    WorkDir(std::io::Error),
}

/// The options of an agent.
#[derive(Debug)]
pub struct Options {
    /// The options that all daemons have.
    pub common: Common,
    /// Creates and checks the tokens of executors, if there is a key for them.
    pub executor_tokens: Option<ExecutorTokens>,
    /// Whether executors that use HTTP need their token.
    pub authenticates_executors: bool,
    /// The principal and the secret with which the agent logs in to the master.
    pub credential: Option<(String, String)>,
    /// The master, or the ensemble that elects it.
    pub master: MasterLocator,
    /// Session timeout with this ensemble.
    pub zk_session_timeout: Duration,
    /// Options of the containerizer.
    pub containers: containerizer::Options,
    /// Options for images without Docker. `None` if the agent provides none.
    pub images: Option<ImageOptions>,
    /// Options for Docker. `None` if it isn't used.
    pub docker: Option<DockerOptions>,
    /// Settings of the core. Its pid is set when the agent listens.
    pub core: Config,
    /// Whether the agent kills the tasks of its former process and exits.
    pub cleans_up: bool,
    /// Whether damaged checkpoints end the agent.
    pub is_strict: bool,
    /// Deprecated values in flags, each with its replacement.
    pub deprecated: Vec<(&'static str, &'static str)>,
}

impl Options {
    /// Returns the agent's resources as text.
    pub fn resources(&self) -> String {
        self.core.resources.to_string()
    }

    /// Parses the flags. `variable` reads environment variables, for those of libprocess. `machine`
    /// has the values for resources that are not specified.
    ///
    /// # Errors
    ///
    /// Fails if a flag's value is invalid.
    pub fn read(
        flags: &Flags,
        variable: impl Fn(&str) -> Option<String>,
        machine: &Machine,
    ) -> Result<Self, OptionError> {
        let isolators = isolation::read(flags)?;
        let master: String = flags.get("master")?;
        let authentication = Authentication::read("mesos-agent", "http_credentials", None, flags)?;
        let common = Common::read::<OptionError>(flags, authentication, Some(&master), &variable)?;
        let launcher_dir = launcher_dir(flags)?;
        let given_ip = flags
            .get::<Option<String>>("ip")?
            .filter(|ip| ip != "auto")
            .or_else(|| variable("LIBPROCESS_IP"));
        let mut core = core(flags, &common.address, &launcher_dir, given_ip, machine)?;
        let gpus = isolators.gpus.count();
        crate::resources::add_gpus(&mut core.resources, gpus, &default_role(flags)?)?;
        core.cpu_limits = isolators.isolation.limits_cpus();
        core.mem_limits = isolators.isolation.limits_mem();
        core.isolators.clone_from(isolators.isolation.names());
        let docker = core.docker.as_ref();
        let docker = docker.map(|docker| docker::options(flags, &core, docker));
        let credential: Option<PathBuf> = flags.get("credential")?;
        let credential = credential.as_deref().map(CredentialsFile::read_one);
        let mut options = Self {
            credential: credential.transpose().map_err(AuthenticationError::from)?,
            authenticates_executors: authenticates_executors(flags)?,
            executor_tokens: executor_tokens(flags)?,
            docker: docker.transpose()?,
            images: None,
            master: master.parse()?,
            zk_session_timeout: flags.get("zk_session_timeout")?,
            cleans_up: cleans_up(flags)?,
            is_strict: flags.get("strict")?,
            deprecated: isolators.isolation.deprecated.clone(),
            containers: containers::read(flags, &core, isolators)?,
            core,
            common,
        };
        options.images = images::read(flags, &options.core, &options.containers)?;
        let isolators = &options.containers.isolators;
        let mut missing = isolators.missing_abilities(options.images.is_some());
        missing.extend(options.docker.is_none().then_some(Ability::Docker));
        options.core.missing_abilities = missing;
        modules::warn_of_others(flags)?;
        options.core.container_settings = container_settings(flags, &options);
        Ok(options)
    }
}

fn executor_tokens(flags: &Flags) -> Result<Option<ExecutorTokens>, OptionError> {
    let key: Option<PathBuf> = flags.get("jwt_secret_key")?;
    let tokens = key.as_deref().map(ExecutorTokens::read).transpose();
    Ok(tokens.map_err(AuthenticationError::from)?)
}

fn authenticates_executors(flags: &Flags) -> Result<bool, OptionError> {
    let (flag, credentials) = ("authenticate_http_executors", "jwt_secret_key");
    match flags.get(flag)? {
        true if !flags.is_given(credentials) => {
            Err(AuthenticationError::NoCredentials { flag, credentials }.into())
        }
        authenticates => Ok(authenticates),
    }
}

/// Returns `--work_dir` as an absolute path.
///
/// # Errors
///
/// Fails if the path is relative and the current directory is unknown.
pub(crate) fn work_dir(flags: &Flags) -> Result<PathBuf, OptionError> {
    std::path::absolute(flags.get::<PathBuf>("work_dir")?).map_err(OptionError::WorkDir)
}

/// Parses the flags of the executors' socket. Returns `None` if it is turned off.
fn domain_socket(flags: &Flags) -> Result<Option<agent_core::DomainSocket>, OptionError> {
    let is_wanted: Option<bool> = flags.get("http_executor_domain_sockets")?;
    if is_wanted == Some(false) {
        return Ok(None);
    }
    Ok(Some(agent_core::DomainSocket {
        path: work_dir(flags)?.join(flags.get::<PathBuf>("domain_socket_location")?),
        is_for_all_executors: is_wanted == Some(true),
    }))
}

fn unfit<T>(flag: &'static str, value: String, expected: &'static str) -> Result<T, OptionError> {
    Err(OptionError::Unfit {
        flag,
        value,
        expected,
    })
}

/// Returns the folder of this program.
fn own_dir() -> Result<PathBuf, OptionError> {
    let program = std::env::current_exe().map_err(OptionError::OwnDirectory)?;
    Ok(program.parent().unwrap_or(Path::new("/")).to_owned())
}

fn launcher_dir(flags: &Flags) -> Result<PathBuf, OptionError> {
    if let Some(given) = flags.get::<Option<PathBuf>>("launcher_dir")? {
        return std::path::absolute(given).map_err(OptionError::OwnDirectory);
    }
    let own = own_dir()?;
    let installed = own.with_file_name("libexec").join("mesos");
    Ok(if installed.is_dir() { installed } else { own })
}

fn core(
    flags: &Flags,
    address: &Address,
    launcher_dir: &Path,
    libprocess_ip: Option<String>,
    machine: &Machine,
) -> Result<Config, OptionError> {
    let role = default_role(flags)?;
    let given: Option<String> = flags.get("resources")?;
    let attributes = flags.get::<Option<String>>("attributes")?;
    warn_of_attributes(attributes.as_deref().unwrap_or_default());
    let mut attributes = attributes::parse(attributes.as_deref().unwrap_or_default())?;
    let name: Option<String> = flags.get("machine_name")?;
    attributes.extend(name.and_then(crate::machine_name::attribute));
    Ok(Config {
        pid: runtime::Pid::new("slave(1)", address.advertise.unwrap_or(address.listen)),
        hostname: address.hostname.clone(),
        version: model::release::RELEASE.to_owned(),
        work_dir: work_dir(flags)?,
        launcher_dir: launcher_dir.to_owned(),
        command_executor: command_executor(launcher_dir),
        sandbox_directory: flags
            .get::<PathBuf>("sandbox_directory")?
            .display()
            .to_string(),
        docker: docker::config(flags)?,
        resources: resources(given.as_deref(), &role, machine)?,
        oversubscription: oversubscription::read(flags)?,
        resizes_volumes: resizes_volumes(flags)?,
        attributes,
        domain: message(flags, "domain")?,
        default_container_info: message(flags, "default_container_info")?,
        executor_environment: executor_environment(flags)?,
        domain_socket: domain_socket(flags)?,
        executor_encryption: tls::executor_variables()?,
        libprocess_ip,
        switch_user: flags.get("switch_user")?,
        framework_users: flags.get("framework_users")?,
        http_command_executor: flags.get("http_command_executor")?,
        cpu_limits: false,
        mem_limits: false,
        isolators: BTreeSet::new(),
        missing_abilities: Vec::new(),
        registration_backoff_factor: flags.get("registration_backoff_factor")?,
        login_timeout: login_timeout(flags)?,
        executor_registration_timeout: flags.get("executor_registration_timeout")?,
        executor_shutdown_grace_period: flags.get("executor_shutdown_grace_period")?,
        executor_reregistration_timeout: executor_reregistration_timeout(flags)?,
        reconfiguration_policy: reconfiguration_policy(flags)?,
        container_settings: Vec::new(),
        boot_id: machine.boot_id.clone(),
        recovery_timeout: flags.get("recovery_timeout")?,
        gc_delay: flags.get("gc_delay")?,
        gc_disk_headroom: gc_disk_headroom(flags)?,
        disk_reserve_bytes: flags
            .get::<Option<Bytes>>("disk_reserve")?
            .map_or(0, Bytes::get),
        disk_watch_interval: flags.get("disk_watch_interval")?,
        max_completed_executors_per_framework: flags
            .get("max_completed_executors_per_framework")?,
        flags: shown(flags, launcher_dir),
    })
}

/// Returns the flags for `/flags`, including those whose default is only known now.
fn shown(flags: &Flags, launcher_dir: &Path) -> BTreeMap<String, String> {
    let mut shown = flags.shown();
    let launcher_dir = launcher_dir.display().to_string();
    shown.insert("launcher_dir".to_owned(), launcher_dir);
    // Without this flag, the executors of frameworks get no socket.
    let sockets = shown.entry("http_executor_domain_sockets".to_owned());
    sockets.or_insert_with(|| "false".to_owned());
    shown
}

fn login_timeout(flags: &Flags) -> Result<Option<LoginTimeout>, OptionError> {
    let timeout = LoginTimeout {
        min: flags.get("authentication_timeout_min")?,
        max: flags.get("authentication_timeout_max")?,
        backoff_factor: flags.get("authentication_backoff_factor")?,
    };
    if timeout.min > timeout.max {
        let value = DurationText(timeout.min).to_string();
        return unfit(
            "authentication_timeout_min",
            value,
            "expected at most --authentication_timeout_max",
        );
    }
    let credential: Option<PathBuf> = flags.get("credential")?;
    Ok(credential.map(|_| timeout))
}

fn resizes_volumes(flags: &Flags) -> Result<bool, OptionError> {
    let features: Option<SlaveCapabilities> = message(flags, "agent_features")?;
    let resizes = |capability: &Capability| capability.r#type() == capability::Type::ResizeVolume;
    Ok(features.is_none_or(|features| features.capabilities.iter().any(resizes)))
}

fn cleans_up(flags: &Flags) -> Result<bool, OptionError> {
    match flags.get::<String>("recover")?.as_str() {
        "reconnect" => Ok(false),
        "cleanup" => Ok(true),
        other => unfit("recover", other.to_owned(), "expected reconnect or cleanup"),
    }
}

fn reconfiguration_policy(flags: &Flags) -> Result<ReconfigurationPolicy, OptionError> {
    const FLAG: &str = "reconfiguration_policy";
    match flags.get::<String>(FLAG)?.as_str() {
        "equal" => Ok(ReconfigurationPolicy::Equal),
        "additive" => Ok(ReconfigurationPolicy::Additive),
        "any" => Ok(ReconfigurationPolicy::Any),
        other => unfit(FLAG, other.to_owned(), "expected equal, additive or any"),
    }
}

fn default_role(flags: &Flags) -> Result<Role, OptionError> {
    let value: String = flags.get("default_role")?;
    match Role::parse(&value) {
        Ok(role) => Ok(role),
        Err(_) => unfit("default_role", value, "expected the name of a role, or *"),
    }
}

fn gc_disk_headroom(flags: &Flags) -> Result<f64, OptionError> {
    let value: f64 = flags.get("gc_disk_headroom")?;
    if (0.0..=1.0).contains(&value) {
        Ok(value)
    } else {
        unfit(
            "gc_disk_headroom",
            value.to_string(),
            "expected a part, 0 to 1",
        )
    }
}

fn executor_reregistration_timeout(flags: &Flags) -> Result<Duration, OptionError> {
    let value: Duration = flags.get("executor_reregistration_timeout")?;
    if value <= MAX_REREGISTRATION_TIMEOUT {
        return Ok(value);
    }
    let value = DurationText(value).to_string();
    unfit(
        "executor_reregistration_timeout",
        value,
        "expected 15secs or less",
    )
}

fn message<M: Described>(flags: &Flags, flag: &'static str) -> Result<Option<M>, OptionError> {
    flags
        .get::<Option<Value>>(flag)?
        .map(|value| json::from_value(&value))
        .transpose()
        .map_err(|error| OptionError::Json { flag, error })
}

/// Returns the library by which executors in Java reach the agent, if it is installed with this program.
fn native_library(own: &Path) -> Option<PathBuf> {
    let folders = [own.with_file_name("lib"), own.to_owned()];
    let libraries = folders.map(|folder| folder.join("libmesos.so"));
    libraries.into_iter().find(|library| library.exists())
}

fn executor_environment(flags: &Flags) -> Result<BTreeMap<String, String>, OptionError> {
    let mut variables = given_environment(flags)?;
    if let Some(library) = native_library(&own_dir()?) {
        let library = library.display().to_string();
        variables
            .entry("MESOS_NATIVE_JAVA_LIBRARY".to_owned())
            .or_insert(library);
    }
    Ok(variables)
}

fn given_environment(flags: &Flags) -> Result<BTreeMap<String, String>, OptionError> {
    const FLAG: &str = "executor_environment_variables";
    let Some(value) = flags.get::<Option<Value>>(FLAG)? else {
        return Ok(BTreeMap::new());
    };
    let variables: Option<BTreeMap<_, _>> = value.as_object().and_then(|variables| {
        variables
            .iter()
            .map(|(name, value)| Some((name.clone(), value.as_str()?.to_owned())))
            .collect()
    });
    match variables {
        Some(variables) => Ok(variables),
        None => unfit(
            FLAG,
            value.to_string(),
            "expected a JSON object whose values are texts",
        ),
    }
}

/// Returns the path of the command executor, or the reason why it can't be run. The reason is
/// printed in the sandboxes of tasks.
fn command_executor(launcher_dir: &Path) -> Result<PathBuf, String> {
    let program = launcher_dir.join(COMMAND_EXECUTOR_PROGRAM);
    match fs::metadata(&program) {
        Ok(found) if found.is_file() && found.permissions().mode() & 0o111 != 0 => Ok(program),
        Ok(_) => Err(format!("{} cannot be executed", program.display())),
        Err(error) => Err(format!("cannot run {}: {error}", program.display())),
    }
}

#[cfg(test)]
mod tests {
    use daemon::flags::Loaded;

    use super::*;
    use crate::flags::PROGRAM;

    const MACHINE: Machine = Machine {
        cpus: Some(4),
        mem: Some(8 << 30),
        disk: Some(100 << 30),
        boot_id: None,
    };

    fn read(args: &[&str]) -> Result<Options, String> {
        let args = args.iter().map(|&arg| arg.to_owned());
        let none: [(String, String); 0] = [];
        let loaded = PROGRAM
            .load_all(args, none)
            .map_err(|error| error.to_string())?;
        let Loaded::Run(flags) = loaded else {
            panic!("help was not asked for")
        };
        // With it, the tests need no network.
        let variable = |name: &str| (name == "LIBPROCESS_IP").then(|| "127.0.0.1".to_owned());
        Options::read(&flags, variable, &MACHINE).map_err(|error| error.to_string())
    }

    fn with(more: &[&str]) -> Result<Options, String> {
        let mut args = vec!["--master=127.0.0.1:5050", "--work_dir=/w", "--ip=127.0.0.1"];
        args.extend(more);
        read(&args)
    }

    #[test]
    fn defaults_match_apache_mesos() {
        let options = with(&[]).unwrap();
        assert_eq!(options.common.address.listen, ([127, 0, 0, 1], 5051).into());
        assert_eq!(options.master.to_string(), "master@127.0.0.1:5050");
        let core = &options.core;
        assert_eq!(core.gc_delay, Duration::from_secs(7 * 24 * 3600));
        assert_eq!(core.executor_shutdown_grace_period, Duration::from_secs(5));
        assert_eq!(core.max_completed_executors_per_framework, 150);
        assert_eq!(core.libprocess_ip.as_deref(), Some("127.0.0.1"));
        assert_eq!(
            core.resources.to_string(),
            "cpus:4; mem:7168; disk:97280; ports:[31000-32000]"
        );
        assert!(core.switch_user && core.attributes.is_empty());
        assert_eq!(options.containers.frameworks_home, None);
        assert_eq!(core.flags["isolation"], "posix/cpu,posix/mem");
    }

    #[test]
    fn helpers_are_expected_beside_the_program() {
        let own = std::env::current_exe().unwrap();
        let options = with(&[]).unwrap();
        assert_eq!(options.containers.launcher_dir, own.parent().unwrap());
        let missing = with(&["--launcher_dir=/nowhere"])
            .unwrap()
            .core
            .command_executor;
        assert!(missing.unwrap_err().contains("/nowhere/mesos-executor"));
    }

    #[test]
    fn the_java_library_is_found_where_it_is_installed() {
        let folder = tempfile::tempdir().unwrap();
        let own = folder.path().join("sbin");
        assert_eq!(native_library(&own), None);
        let installed = folder.path().join("lib/libmesos.so");
        std::fs::create_dir(folder.path().join("lib")).unwrap();
        std::fs::write(&installed, "").unwrap();
        assert_eq!(native_library(&own), Some(installed));
        let variable = "MESOS_NATIVE_JAVA_LIBRARY";
        let given = format!(r#"--executor_environment_variables={{"{variable}":"/mine"}}"#);
        let options = with(&[&given]).unwrap();
        assert_eq!(options.core.executor_environment[variable], "/mine");
    }

    #[test]
    fn the_master_can_be_given_in_several_ways() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("master");
        std::fs::write(&file, "10.0.0.1:5050\n").unwrap();
        let url = format!("file://{}", file.display());
        for text in ["10.0.0.1:5050", "master@10.0.0.1:5050", &url] {
            let master = format!("--master={text}");
            let options = read(&[&master, "--work_dir=/w"]).unwrap();
            assert_eq!(options.master.to_string(), "master@10.0.0.1:5050", "{text}");
        }
        let options = read(&["--master=zk://u:p@a:1/mesos", "--work_dir=/w"]).unwrap();
        assert_eq!(options.master.to_string(), "zk://****@a:1/mesos");
    }

    #[test]
    fn resources_attributes_and_environment_are_read() {
        let options = with(&[
            "--resources=cpus:2;mem(web):64",
            "--attributes=rack:r1;n:5",
            r#"--executor_environment_variables={"A":"1"}"#,
            r#"--domain={"fault_domain":{"region":{"name":"r"},"zone":{"name":"z"}}}"#,
        ])
        .unwrap();
        assert_eq!(options.core.resources.cpus().to_f64(), 2.0);
        assert_eq!(options.core.attributes.len(), 2);
        assert_eq!(options.core.executor_environment["A"], "1");
        assert!(options.core.domain.unwrap().fault_domain.is_some());
    }

    #[test]
    fn the_modules_for_revocable_resources_take_their_parameters() {
        let with_parameters = |resources: &str, threshold: &str| {
            let modules = serde_json::json!({"libraries": [{"file": "/lib/any.so", "modules": [
                {"name": modules::FIXED_ESTIMATOR,
                 "parameters": [{"key": "resources", "value": resources}]},
                {"name": modules::LOAD_CONTROLLER,
                 "parameters": [{"key": "load_threshold_5min", "value": threshold}]},
            ]}]});
            with(&[
                &format!("--modules={modules}"),
                "--resource_estimator=org_apache_mesos_FixedResourceEstimator",
                "--qos_controller=org_apache_mesos_LoadQoSController",
            ])
        };
        let settings = with_parameters("cpus:14", "6")
            .unwrap()
            .core
            .oversubscription;
        assert_eq!(settings.resources.revocable().cpus().to_f64(), 14.0);
        let load = settings.max_load.unwrap();
        assert_eq!(
            (load.five_minutes, load.fifteen_minutes),
            (6.0, f64::INFINITY)
        );
        let error = with_parameters("cpus", "6").unwrap_err();
        assert!(error.contains("invalid resources"), "{error}");
        let error = with_parameters("cpus:1", "high").unwrap_err();
        assert!(error.contains("expected a number"), "{error}");
    }

    #[test]
    fn the_resizing_of_volumes_can_be_turned_off() {
        assert!(with(&[]).unwrap().core.resizes_volumes);
        let features = r#"--agent_features={"capabilities":[{"type":"MULTI_ROLE"}]}"#;
        assert!(!with(&[features]).unwrap().core.resizes_volumes);
    }

    #[test]
    fn invalid_values_are_refused_with_the_flags_name() {
        for (arg, words) in [
            ("--containerizers=lxc", "expected mesos, or docker,mesos"),
            ("--launcher=other", "--launcher=linux"),
            ("--isolation=gpu/other", "cgroups/cpu"),
            ("--resources=cpus", "'resources'"),
            ("--attributes=rack", "'attributes'"),
            ("--gc_disk_headroom=2", "0 to 1"),
            ("--gc_delay=5m", "gc_delay"),
            ("--executor_reregistration_timeout=20secs", "15secs or less"),
            (
                "--executor_environment_variables={\"A\":1}",
                "values are texts",
            ),
            ("--domain={\"fault_domain\":5}", "--domain"),
            ("--default_role=a b", "default_role"),
            ("--recover=clean", "reconnect or cleanup"),
            (
                "--qos_controller=org_apache_mesos_LoadQoSController",
                "load_threshold_5min or",
            ),
            ("--authentication_timeout_min=2mins", "at most"),
            ("--nonsense=1", "nonsense"),
        ] {
            let error = with(&[arg]).unwrap_err();
            assert!(error.contains(words), "{arg}: {error}");
        }
        assert!(read(&["--master=a:1"]).unwrap_err().contains("work_dir"));
        assert!(read(&["--work_dir=/w"]).unwrap_err().contains("master"));
        assert!(
            read(&["--work_dir=/w", "--master=a"])
                .unwrap_err()
                .contains("--master")
        );
    }
}
