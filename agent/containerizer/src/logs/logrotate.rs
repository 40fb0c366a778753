//! Apache Mesos' module for log rotation, which is built in under its name.

use messages::v1::CommandInfo;
use runtime_core::units::Bytes;

use super::{LogLimit, Rotation};

/// The limit of a log for which the module has no parameters.
const DEFAULT_LIMIT: LogLimit = LogLimit {
    max_bytes: 10 << 20,
    parts: 1,
};
/// Minimum size of a log, as in Apache Mesos.
const MIN_BYTES: u64 = 4096;
/// Maximum number of previous parts of a log.
const MAX_PARTS: u32 = 1000;
/// Parameters that only say how Apache Mesos starts its helpers.
const NEEDLESS_PARAMETERS: [&str; 3] = [
    "launcher_dir",
    "libprocess_num_worker_threads",
    "logrotate_path",
];
/// Options of `logrotate` that describe what happens here in any case, or that the module overrides.
const NEEDLESS_OPTIONS: [&str; 6] = [
    "copytruncate",
    "create",
    "missingok",
    "nocompress",
    "notifempty",
    "size",
];

/// The settings of the module.
#[derive(Debug, Clone)]
pub struct Logrotate {
    pub(crate) rotation: Rotation,
    /// Beginning of the variables by which a container overrides the parameters.
    variable_prefix: String,
}

/// A parameter of the module that can't be used.
#[derive(Debug, thiserror::Error)]
#[error("'{key}' of log rotation: {reason}")]
pub struct ParameterError {
    key: String,
    reason: String,
}

impl Logrotate {
    /// The name in `--modules` and `--container_logger`.
    pub const NAME: &str = "org_apache_mesos_LogrotateContainerLogger";

    /// Reads the module's parameters. Logs a warning for those that have no effect.
    ///
    /// # Errors
    ///
    /// Fails if a size or a number of parts is invalid.
    pub fn new<'a>(
        parameters: impl IntoIterator<Item = (&'a str, &'a str)>,
    ) -> Result<Self, ParameterError> {
        let mut module = Self {
            rotation: Rotation::both(DEFAULT_LIMIT),
            variable_prefix: "CONTAINER_LOGGER_".to_owned(),
        };
        for (key, value) in parameters {
            match key {
                "environment_variable_prefix" => value.clone_into(&mut module.variable_prefix),
                _ if NEEDLESS_PARAMETERS.contains(&key) => {}
                _ => set(&mut module.rotation, key, value)?,
            }
        }
        Ok(module)
    }

    /// Returns the rotation of a container, if its variables ask for one of its own.
    pub(crate) fn overridden_by(
        &self,
        command: &CommandInfo,
    ) -> Result<Option<Rotation>, ParameterError> {
        let mut rotation = self.rotation;
        for variable in command.environment.iter().flat_map(|all| &all.variables) {
            if let Some(key) = variable.name.strip_prefix(&self.variable_prefix) {
                set(&mut rotation, &key.to_lowercase(), variable.value())?;
            }
        }
        Ok((rotation != self.rotation).then_some(rotation))
    }
}

fn set(rotation: &mut Rotation, key: &str, value: &str) -> Result<(), ParameterError> {
    let Rotation { stdout, stderr } = rotation;
    let result = match key {
        "max_stdout_size" => size(value).map(|bytes| stdout.max_bytes = bytes),
        "max_stderr_size" => size(value).map(|bytes| stderr.max_bytes = bytes),
        "logrotate_stdout_options" => parts(value).map(|parts| stdout.parts = parts),
        "logrotate_stderr_options" => parts(value).map(|parts| stderr.parts = parts),
        _ => {
            tracing::warn!(key, "ignoring an unknown parameter of log rotation");
            Ok(())
        }
    };
    let key = key.to_owned();
    result.map_err(|reason| ParameterError { key, reason })
}

fn size(text: &str) -> Result<u64, String> {
    match text.trim().parse::<Bytes>().map(Bytes::get) {
        Ok(bytes) if bytes >= MIN_BYTES => Ok(bytes),
        _ => Err("expected a size of 4KB or more, such as 10MB".to_owned()),
    }
}

/// Returns the number of previous parts that options of `logrotate` ask for.
fn parts(options: &str) -> Result<u32, String> {
    let mut parts = DEFAULT_LIMIT.parts;
    for line in options.lines() {
        let mut words = line.split(['=', ' ', '\t']).filter(|it| !it.is_empty());
        match words.next() {
            Some("rotate") => {
                let number = words.next().and_then(|number| number.parse().ok());
                parts = number
                    .filter(|&number| number <= MAX_PARTS)
                    .ok_or(format!("expected 'rotate' and a number up to {MAX_PARTS}"))?;
            }
            Some(option) if !NEEDLESS_OPTIONS.contains(&option) && !option.starts_with('#') => {
                tracing::warn!(
                    option,
                    "ignoring an option of logrotate: only 'rotate' is built in"
                );
            }
            _ => {}
        }
    }
    Ok(parts)
}

#[cfg(test)]
mod tests {
    use messages::v1::Environment;
    use messages::v1::environment::Variable;

    use super::*;

    fn command(name: &str, value: &str) -> CommandInfo {
        let variables = vec![Variable {
            name: name.to_owned(),
            value: Some(value.to_owned()),
            ..Variable::default()
        }];
        CommandInfo {
            environment: Some(Environment { variables }),
            ..CommandInfo::default()
        }
    }

    #[test]
    fn variables_of_a_container_override_the_parameters() {
        let options = ("logrotate_stdout_options", "missingok\nrotate 9");
        let module = Logrotate::new([("max_stdout_size", "2MB"), options]).unwrap();
        let stdout = LogLimit {
            max_bytes: 2 << 20,
            parts: 9,
        };
        assert_eq!(
            (module.rotation.stdout, module.rotation.stderr),
            (stdout, DEFAULT_LIMIT)
        );
        let own = |name, value| module.overridden_by(&command(name, value));
        assert_eq!(own("MAX_STDERR_SIZE", "8KB").unwrap(), None);
        let rotation = own("CONTAINER_LOGGER_MAX_STDERR_SIZE", "8KB")
            .unwrap()
            .unwrap();
        assert_eq!((rotation.stdout, rotation.stderr.max_bytes), (stdout, 8192));
        assert!(own("CONTAINER_LOGGER_MAX_STDERR_SIZE", "1B").is_err());
        assert!(own("CONTAINER_LOGGER_LOGROTATE_STDERR_OPTIONS", "rotate -1").is_err());
    }
}
