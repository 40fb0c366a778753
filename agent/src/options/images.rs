//! The flags for images in containers of the type `MESOS`.

use std::path::PathBuf;
use std::str::FromStr;

use agent_core::Config;
use containerizer::ImageOptions;
use daemon::flags::{Flag, Flags};
use serde_json::Value;
use tracing::warn;

use super::{OptionError, unfit};

pub(crate) const FLAGS: &[Flag] = &[
    Flag::path(
        "docker_certs_dir",
        "Directory with a subdirectory HOST[:PORT] for each registry that has a private CA\n\
         (NAME.crt) or needs a client certificate (NAME.cert and NAME.key).",
    )
    .default("/etc/docker/certs.d"),
    Flag::text(
        "docker_http_registries",
        "Comma-separated registries that speak plain HTTP, each as HOST[:PORT].",
    ),
    Flag::bool(
        "docker_ignore_runtime",
        "Take only the files of images, and not their entry point, command, variables, user and\n\
         working directory.",
    )
    .default("false"),
    Flag::duration(
        "docker_pull_retry_timeout",
        "Time for which a pull without progress is retried after a rate limit, a server error or\n\
         a broken connection.",
    )
    .default("1mins"),
    Flag::text(
        "docker_registry",
        "Source of images whose names have no registry: the URL of a registry, a directory with\n\
         files from docker save, or an hdfs:// URI of such a directory.",
    )
    .default(images::DEFAULT_REGISTRY),
    Flag::text(
        "docker_registry_mirrors",
        "Comma-separated mirrors to ask before a registry, each as REGISTRY=URL, or as a URL alone\n\
         for Docker Hub.",
    ),
    Flag::path(
        "docker_store_dir",
        "Directory for the layers of images, absolute or relative to --work_dir. Each agent\n\
         needs its own.",
    )
    .default("images"),
    Flag::json(
        "image_gc_config",
        "JSON that makes the agent remove unused images when their disk fills, such as\n\
         {\"image_disk_headroom\": 0.1, \"image_disk_watch_interval\": {\"nanoseconds\": 300000000000}}.",
    ),
    Flag::text(
        "image_providers",
        "Set to docker to run Docker and OCI images in containers of the type MESOS. Needs root,\n\
         but no Docker engine.",
    ),
    Flag::text(
        "image_provisioner_backend",
        "Way in which containers get the files of their image: overlay shares them, and copy\n\
         works on every file system. By default, overlay where it works.",
    ),
];

/// Backends of Apache Mesos for kernels without overlayfs. They count as no choice.
const FORMER_BACKENDS: [&str; 2] = ["aufs", "bind"];

/// Returns the names in `--image_providers`, in lower case.
fn providers(flags: &Flags) -> Result<Vec<String>, OptionError> {
    let value = flags.get::<Option<String>>("image_providers")?;
    let value = value.unwrap_or_default();
    let names = value.split(',').map(|name| name.trim().to_lowercase());
    let names: Vec<_> = names.filter(|name| !name.is_empty()).collect();
    match names.iter().all(|name| name == "docker" || name == "appc") {
        true => Ok(names),
        false => unfit("image_providers", value, "expected docker"),
    }
}

fn parse<T: FromStr<Err: ToString>>(flag: &'static str, text: &str) -> Result<T, OptionError> {
    text.parse().map_err(|error: T::Err| OptionError::Invalid {
        flag,
        reason: error.to_string(),
    })
}

/// Parses the comma-separated items of a flag.
fn parse_list<T: FromStr<Err: ToString>>(
    flags: &Flags,
    flag: &'static str,
) -> Result<Vec<T>, OptionError> {
    let value = flags.get::<Option<String>>(flag)?.unwrap_or_default();
    let items = value.split([',', '\n']).map(str::trim);
    let items = items.filter(|item| !item.is_empty());
    items.map(|item| parse(flag, item)).collect()
}

/// Returns the settings for images, or `None` if the agent provides none.
pub(super) fn read(
    flags: &Flags,
    core: &Config,
    containers: &containerizer::Options,
) -> Result<Option<ImageOptions>, OptionError> {
    if !providers(flags)?.iter().any(|name| name == "docker") {
        return Ok(None);
    }
    let sandbox_directory = PathBuf::from(&core.sandbox_directory);
    if sandbox_directory.is_relative() || sandbox_directory.file_name().is_none() {
        let value = core.sandbox_directory.clone();
        return unfit(
            "sandbox_directory",
            value,
            "expected an absolute path below /",
        );
    }
    let backend = flags.get::<Option<String>>("image_provisioner_backend")?;
    let backend = backend.filter(|name| !FORMER_BACKENDS.contains(&name.as_str()));
    let backend = backend.map(|name| parse("image_provisioner_backend", &name));
    let json =
        |name| Ok::<_, OptionError>(flags.get::<Option<Value>>(name)?.map(|it| it.to_string()));
    let gc = json("image_gc_config")?.map(|text| parse("image_gc_config", &text));
    let store = images::Options {
        folder: core
            .work_dir
            .join(flags.get::<PathBuf>("docker_store_dir")?),
        source: parse("docker_registry", &flags.get::<String>("docker_registry")?)?,
        registries: images::Registries {
            mirrors: parse_list(flags, "docker_registry_mirrors")?,
            plain: parse_list(flags, "docker_http_registries")?,
            certs_dir: Some(flags.get("docker_certs_dir")?),
            retry_timeout: flags.get("docker_pull_retry_timeout")?,
        },
        docker_config: json("docker_config")?,
        fetcher: core.launcher_dir.join("mesos-fetcher"),
        hadoop_home: containers.hadoop_home.clone(),
        stall_timeout: containers.fetcher_stall_timeout,
        gc: gc.transpose()?,
        reserve: Some((core.work_dir.clone(), core.disk_reserve_bytes)).filter(|it| it.1 > 0),
    };
    Ok(Some(ImageOptions {
        store,
        backend: backend.transpose()?,
        sandbox_directory,
        ignores_runtime: flags.get("docker_ignore_runtime")?,
        domain_socket: core.domain_socket.as_ref().map(|it| it.path.clone()),
    }))
}

/// Logs warnings about settings that can't take effect.
pub(crate) fn advise(flags: &Flags) {
    let providers = providers(flags).unwrap_or_default();
    if providers.iter().any(|name| name == "appc") {
        warn!("appc in --image_providers is not supported: tasks with appc images fail");
    }
    if !providers.iter().any(|name| name == "docker") {
        let given = FLAGS.iter().map(Flag::name).filter(|it| flags.is_given(it));
        for flag in given.filter(|flag| *flag != "image_providers") {
            warn!("--{flag} has no effect without --image_providers=docker");
        }
    } else if let Ok(Some(name)) = flags.get::<Option<String>>("image_provisioner_backend")
        && FORMER_BACKENDS.contains(&name.as_str())
    {
        warn!("--image_provisioner_backend={name} is not supported: using overlay, or else copy");
    }
}
