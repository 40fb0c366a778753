//! The flags of the containerizer and its fetcher.

use std::path::PathBuf;

use agent_core::Config;
use containerizer::IsolatorOptions;
use daemon::flags::{Flag, Flags};
use runtime::units::Bytes;

use super::OptionError;

pub(crate) const FLAGS: &[Flag] = &[
    Flag::path(
        "fetcher_cache_dir",
        "Directory of the fetcher's cache, absolute or relative to --work_dir.",
    )
    .default("fetch"),
    Flag::bytes(
        "fetcher_cache_size",
        "Maximum size of the cached files of each user.",
    )
    .default("2GB"),
    Flag::duration(
        "fetcher_stall_timeout",
        "Abort a download that receives no data for this long.",
    )
    .default("1mins"),
    Flag::text(
        "frameworks_home",
        "Base directory for relative URIs of commands.",
    )
    .free_text()
    .default(""),
    Flag::text(
        "hadoop_home",
        "Directory with bin/hadoop, which fetches URIs such as hdfs:// and s3a://. Without it, HADOOP_HOME and then PATH are used.",
    )
    .default(""),
    Flag::bytes(
        "max_container_log_size",
        "Size at which a container's stdout or stderr is rotated. One old file is kept,\n\
         as stdout.1 or stderr.1. The output of a batch is never rotated.",
    )
    .default("100MB"),
    Flag::path(
        "runtime_dir",
        "Directory for the records of running containers, absolute or relative to\n\
         --work_dir.",
    )
    .default("run"),
];

/// Returns the settings of the containerizer.
pub(super) fn read(
    flags: &Flags,
    core: &Config,
    isolators: IsolatorOptions,
) -> Result<containerizer::Options, OptionError> {
    let home: String = flags.get("frameworks_home")?;
    let hadoop_home: String = flags.get("hadoop_home")?;
    Ok(containerizer::Options {
        launcher_dir: core.launcher_dir.clone(),
        frameworks_home: Some(home).filter(|home| !home.is_empty()),
        hadoop_home: (!hadoop_home.is_empty()).then(|| hadoop_home.into()),
        fetcher_stall_timeout: flags.get("fetcher_stall_timeout")?,
        runtime_dir: core.work_dir.join(flags.get::<PathBuf>("runtime_dir")?),
        fetcher_cache_dir: core
            .work_dir
            .join(flags.get::<PathBuf>("fetcher_cache_dir")?),
        fetcher_cache_bytes: bytes(flags, "fetcher_cache_size")?,
        max_log_bytes: bytes(flags, "max_container_log_size")?,
        logrotate: super::modules::logrotate(flags)?,
        isolators,
        open_files: runtime::open_files::inherited_limit(),
    })
}

fn bytes(flags: &Flags, name: &str) -> Result<u64, OptionError> {
    Ok(flags.get::<Bytes>(name)?.get())
}
