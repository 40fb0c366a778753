//! `mesos registry`.

use std::error::Error;

use clap::Subcommand;
use master::registrar::Export;
use master_core::registry;

use crate::commands::backup;

/// Shows, exports or restores a registry.
#[derive(Debug, Subcommand)]
pub(crate) enum Registry {
    /// Summarizes a registry.
    Show(backup::Show),
    /// Writes a registry as JSON.
    Export(backup::Export),
    /// Writes a registry back after it was lost, or moves that of a single master to ZooKeeper.
    Restore(backup::Restore),
}

impl Registry {
    pub(crate) async fn run(self) -> Result<(), Box<dyn Error>> {
        match self {
            Self::Show(command) => show(&command, command.source.read().await?),
            Self::Export(export) => export.write(&export.source.read::<Export>().await?),
            Self::Restore(restore) => restore.write(restore.read::<Export>()?.for_restore()).await,
        }
    }
}

fn show(command: &backup::Show, export: Export) -> Result<(), Box<dyn Error>> {
    let size = serde_json::to_vec(&export.registry)?.len();
    let registry = registry::Registry::from_proto(export.registry);
    let leader = registry.master();
    let leader = leader.map(|master| format!("{}:{}", master.hostname(), master.port));
    let agents = format!(
        "{} ({} unreachable, {} gone)",
        registry.admitted().len(),
        registry.unreachable().len(),
        registry.gone().len()
    );
    let rows = [
        ("Cluster", export.cluster),
        ("Last leader", leader.unwrap_or_default()),
        ("Epoch", export.epoch.to_string()),
        ("Agents", agents),
    ];
    command.print(&rows, size, export.saved)
}
