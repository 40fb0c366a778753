//! A member's names begin below her team: `blog` means `shop/blog`, unless she sees a `blog` at the top.

use client::cluster::Cluster;
use scheduler_core::Name;

use crate::scheduler::owners::Owners;
use crate::scheduler::volumes::ServiceVolumes;

/// An argument that names a service, job, group or instance.
pub(super) trait Relative {
    fn text(&self) -> &str;

    fn move_below(&mut self, team: &str);
}

impl Relative for String {
    fn text(&self) -> &str {
        self
    }

    fn move_below(&mut self, team: &str) {
        *self = format!("{team}/{self}");
    }
}

impl Relative for Name {
    fn text(&self) -> &str {
        self.as_str()
    }

    fn move_below(&mut self, team: &str) {
        if let Ok(name) = format!("{team}/{self}").parse() {
            *self = name;
        }
    }
}

/// Returns the user's team, if she is in exactly one.
pub(super) async fn only(cluster: &Cluster) -> Option<String> {
    let [team] = cluster.own_teams().await.ok()?.try_into().ok()?;
    Some(team)
}

/// Adds the user's team to a name that exists only there. In doubt it stays, and the command reports the error.
pub(super) async fn resolve(cluster: &Cluster, name: &mut dyn Relative) {
    let Some(team) = only(cluster).await else {
        return;
    };
    if name.text().split('/').next() == Some(&team) {
        return;
    }
    let in_team = format!("{team}/{}", name.text());
    let (as_written, in_team) = tokio::join!(
        Owners::of(cluster, name.text()),
        Owners::of(cluster, &in_team)
    );
    if as_written.found.is_empty() && as_written.errors.is_empty() && !in_team.found.is_empty() {
        name.move_below(&team);
    }
}

/// Does the same for the name of a volume, or of a service or group that has volumes.
pub(super) async fn resolve_volume(cluster: &Cluster, name: &mut String) {
    let Some(team) = only(cluster).await else {
        return;
    };
    let volumes = ServiceVolumes::read(cluster).await;
    if !volumes.has_name(name) && volumes.has_name(&format!("{team}/{name}")) {
        name.move_below(&team);
    }
}
