//! Executors in images.
//!
//! Apache Mesos runs its command executor outside of the image, as root, and lets it start the task and each check
//! inside. Ours is linked statically, so it can run in any image as the task's user. Whatever it starts is inside.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use extensions::declarations;
use images::{Config, Digest};
use launch::Volume;
use messages::json;
use messages::v1::{CommandInfo, Labels};
use model::image_rules::ImageRules;

use crate::containerizer::ContainerConfig;
use crate::provisioner::{ImageError, Provider, command, failed};

/// Folder in an image with the files that an executor needs of its agent.
const FOLDER: &str = "/.mesos";
const COMMAND_EXECUTOR: &str = "mesos-executor";
/// The flag by which the command executor gets a command that the image has to complete.
const TASK_COMMAND: &str = "--task_command=";
const SOCKET_VARIABLE: &str = "MESOS_DOMAIN_SOCKET";
/// The start of the variables with the TLS settings of the agent's own executors.
const TLS_PREFIX: &str = "MESOS_EXECUTOR_SSL_";

/// Changes the paths of the agent's files in a container's command and variables to places in the image. Returns the
/// mounts that put the files there. The command executor gets the `stop_signal` for its task's main process.
pub(super) fn move_into_image(
    config: &mut ContainerConfig,
    launcher_dir: &Path,
    provider: &Provider,
    (image, digest): (&Config, Option<&Digest>),
    stop_signal: Option<i32>,
) -> Result<Vec<Volume>, ImageError> {
    let mut mounts = Vec::new();
    let mut show = |source: &Path, name: &str| {
        let target = format!("{FOLDER}/{name}");
        mounts.push(Volume::of_host(source.to_owned(), target.clone().into()).read_only());
        target
    };
    for (name, value) in &mut config.environment {
        let setting = name.strip_prefix(TLS_PREFIX).unwrap_or_default();
        if name == SOCKET_VARIABLE
            && let Some((folder, socket)) = provider.shared_socket()
        {
            *value = format!("{}/{socket}", show(&folder, "socket"));
        } else if setting.ends_with("_FILE") || setting.ends_with("_DIR") {
            *value = show(Path::new(value), setting);
        }
    }
    let (own, program) = (&mut config.command, launcher_dir.join(COMMAND_EXECUTOR));
    let real = |path: &Path| path.canonicalize().ok();
    if !own.shell() && real(Path::new(own.value())).is_some_and(|it| Some(it) == real(&program)) {
        if needs_loader(&program).map_err(failed("read", &program))? {
            return Err(ImageError::Invalid(format!(
                "'{}' can't run in an image, since it is not linked statically; build it on a machine that has \
                 libc.a",
                program.display()
            )));
        }
        own.value = Some(show(&program, COMMAND_EXECUTOR));
        for argument in &mut own.arguments {
            let Some(text) = argument.strip_prefix(TASK_COMMAND) else {
                continue;
            };
            // As JSON, the command can be longer than the kernel allows for one argument.
            let (json, file) = (
                complete_task_command(text, image, config.rules)?,
                format!("{FOLDER}/command"),
            );
            *argument = format!("{TASK_COMMAND}file://{file}");
            mounts.push(Volume::of_secret(json, file.into()).read_only());
        }
        own.arguments
            .extend(stop_signal.map(|number| format!("--stop_signal={number}")));
        let digest = digest.filter(|_| config.looks_up_image);
        own.arguments
            .extend(status_labels(image, digest, config.rules));
    }
    Ok(mounts)
}

/// Returns the flag by which the command executor reports an image's `VOLUME`, `EXPOSE` and digest.
fn status_labels(image: &Config, digest: Option<&Digest>, rules: ImageRules) -> Option<String> {
    let mut labels = declarations::labels(&image.volumes, &image.exposed_ports);
    labels.extend(digest.map(|digest| declarations::digest_label(digest.to_string())));
    if rules != ImageRules::Docker || labels.is_empty() {
        return None;
    }
    let json = json::to_json(&Labels { labels }).ok()?;
    Some(format!(
        "--status_labels={}",
        String::from_utf8_lossy(&json)
    ))
}

/// Tells the command executor that its task is process 1, and returns the arguments of that process. The error is the
/// reason why it can't be.
pub(super) fn reserve_first_process(
    config: &mut ContainerConfig,
) -> Result<Vec<String>, &'static str> {
    if config.command.value() != format!("{FOLDER}/{COMMAND_EXECUTOR}") {
        return Err("it has an executor of its own");
    }
    // Such an executor can start no thread, and TLS needs some. With the socket, it has no use for TLS.
    let names = || config.environment.iter().map(|(name, _)| name);
    if names().any(|it| it.starts_with(TLS_PREFIX)) && !names().any(|it| it == SOCKET_VARIABLE) {
        return Err("with TLS, that needs an agent with --http_executor_domain_sockets");
    }
    let environment = &mut config.environment;
    environment.retain(|(name, _)| !name.starts_with(TLS_PREFIX));
    config.command.arguments.push("--first_process".to_owned());
    Ok([COMMAND_EXECUTOR, "become-task"].map(str::to_owned).into())
}

/// Completes a command from the image. Both are JSON.
fn complete_task_command(
    text: &str,
    image: &Config,
    rules: ImageRules,
) -> Result<Vec<u8>, ImageError> {
    let invalid = |error: String| ImageError::Invalid(format!("{TASK_COMMAND}: {error}"));
    let mut task: CommandInfo =
        json::from_json(text.as_bytes()).map_err(|error| invalid(error.to_string()))?;
    command::complete(&mut task, image, rules)?;
    json::to_json(&task).map_err(|error| invalid(error.to_string()))
}

/// Returns whether a 64-bit program names a loader for shared libraries, see elf(5).
fn needs_loader(program: &Path) -> io::Result<bool> {
    const TABLE_OFFSET: u64 = 32;
    const COUNT_OFFSET: u64 = 56;
    const ENTRY_BYTES: u64 = 56;
    const PT_INTERP: u32 = 3;
    let file = File::open(program)?;
    let (mut table, mut count, mut kind) = ([0; 8], [0; 2], [0; 4]);
    file.read_exact_at(&mut table, TABLE_OFFSET)?;
    file.read_exact_at(&mut count, COUNT_OFFSET)?;
    for number in 0..u64::from(u16::from_ne_bytes(count)) {
        let offset = u64::from_ne_bytes(table).saturating_add(number * ENTRY_BYTES);
        file.read_exact_at(&mut kind, offset)?;
        if u32::from_ne_bytes(kind) == PT_INTERP {
            return Ok(true);
        }
    }
    Ok(false)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_program_with_shared_libraries_is_recognised() {
        assert!(needs_loader(&std::env::current_exe().unwrap()).unwrap());
    }
}
