//! The start that all kinds of frameworks share: the choice of the team, and the upload.

use std::path::PathBuf;
use std::thread;
use std::time::Duration;

use client::cluster::{Cluster, ClusterError};
use messages::v1::FrameworkInfo;
use messages::v1::command_info::Uri;
use messages::v1::framework_info::capability::Type as Capability;
use model::capabilities::{framework_has, framework_roles};
use model::teams;
use thiserror::Error;
use tokio::sync::oneshot;
use tokio::time::sleep;
use tracing::warn;

use super::errors::RunError;
use super::runner::Runner;
use crate::scheduler_driver::Refusal;

/// Delay before the master is asked again for the user's teams.
const RETRY_DELAY: Duration = Duration::from_secs(2);

/// The reason why a framework has not come as far as its subscription.
#[derive(Debug, Error)]
pub(crate) enum StartError {
    #[error(transparent)]
    Master(#[from] ClusterError),
    #[error("you are in several teams: {}. Choose one by MESOS_ROLE=teams/TEAM", .0.join(", "))]
    SeveralTeams(Vec<String>),
    #[error("can't upload the framework's files: {0}")]
    #[cfg_attr(not(feature = "tls"), expect(dead_code))]
    Upload(String),
    #[error("the framework was interrupted")]
    Interrupted,
}

impl From<StartError> for RunError {
    fn from(error: StartError) -> Self {
        match error {
            StartError::Interrupted => Self::Interrupted,
            // Programs match all variants of `RunError`, so it can't get a new one.
            error => Self::Refused(Refusal::Error(error.to_string())),
        }
    }
}

/// Keeps a framework's upload in the cluster's store until it is dropped.
#[must_use]
pub(crate) struct UploadGuard {
    _alive: oneshot::Sender<()>,
}

/// The framework's description with its team, and its upload.
type Prepared = Result<(FrameworkInfo, Option<Uri>), StartError>;

impl Runner {
    /// Gives the framework of a member her team's role and user, and uploads the framework's files.
    pub(crate) async fn start(&mut self) -> Result<UploadGuard, StartError> {
        let (_alive, dropped) = oneshot::channel();
        let (master, login) = (self.master.clone(), self.login.authorization.clone());
        // Only clusters from `mesos init` have teams.
        if self.files.is_empty() && !login.as_ref().is_some_and(|it| it.is_scoped()) {
            return Ok(UploadGuard { _alive });
        }
        let (info, files) = (self.framework_info.clone(), self.files.clone());
        let (report, prepared) = oneshot::channel();
        // Packing blocks, and the client of the store can't move between the threads of the caller's runtime.
        thread::spawn(move || {
            runtime::run(async {
                let cluster = Cluster::new(&master, login);
                tokio::select! {
                    biased;
                    _ = dropped => {}
                    () = prepare(&cluster, info, files, report) => {}
                }
            });
        });
        (self.framework_info, self.upload) = tokio::select! {
            biased;
            () = self.interrupted() => return Err(StartError::Interrupted),
            prepared = prepared => prepared.map_err(|_| StartError::Interrupted)??,
        };
        Ok(UploadGuard { _alive })
    }
}

/// Reports the outcome of the start, and then renews the upload. Reporting fails only if the framework was interrupted.
async fn prepare(
    cluster: &Cluster,
    mut info: FrameworkInfo,
    files: Vec<(PathBuf, PathBuf)>,
    report: oneshot::Sender<Prepared>,
) {
    let joined = async { join_team(&mut info, own_teams(cluster).await?) }.await;
    if joined.is_err() || files.is_empty() {
        let _ = report.send(joined.map(|()| (info, None)));
    } else {
        #[cfg(feature = "tls")]
        upload(cluster, info, files, report).await;
    }
}

#[cfg(feature = "tls")]
async fn upload(
    cluster: &Cluster,
    info: FrameworkInfo,
    files: Vec<(PathBuf, PathBuf)>,
    report: oneshot::Sender<Prepared>,
) {
    use uploads::sending::{Archive, Item, keep, send};

    tracing::info!("uploading the framework's files to the scheduler");
    let scheduler = client::scheduler::Scheduler::new(cluster);
    let roles = framework_roles(&info).unwrap_or_default();
    let group = roles.first().and_then(|it| teams::of_role(it.as_str()));
    let items = files
        .into_iter()
        .map(|(source, name)| Item { source, name });
    let sent = async {
        let archive = Archive::pack(&items.collect::<Vec<_>>()).map_err(|it| it.to_string())?;
        let upload = send(&scheduler, group, &archive).await;
        Ok((upload.map_err(|it| it.to_string())?, archive))
    };
    match sent.await {
        Ok((upload, archive)) => {
            let _ = report.send(Ok((info, Some(upload.uri()))));
            match keep(&scheduler, &upload, &archive).await {}
        }
        Err(reason) => _ = report.send(Err(StartError::Upload(reason))),
    }
}

/// Returns the user's teams. Like the driver, it waits for a master that is away.
async fn own_teams(cluster: &Cluster) -> Result<Vec<String>, ClusterError> {
    loop {
        match cluster.own_teams().await {
            Err(error) if error.is_temporary() => {
                warn!(reason = %error, "not connected to a master; trying again");
            }
            result => return result,
        }
        sleep(RETRY_DELAY).await;
    }
}

/// Gives the framework of a team's member the role and the user of that team, unless it names others.
fn join_team(info: &mut FrameworkInfo, own_teams: Vec<String>) -> Result<(), StartError> {
    match &own_teams[..] {
        [team] => set_default_role(info, teams::role(team)),
        [_, _, ..] if !names_role(info) => return Err(StartError::SeveralTeams(own_teams)),
        _ => {}
    }
    // The master explains an invalid role.
    let roles = framework_roles(info).unwrap_or_default();
    let is_chosen = |team: &&String| roles.iter().any(|it| it.as_str() == teams::role(team));
    if let Some(team) = own_teams.iter().find(is_chosen)
        && info.user.is_empty()
    {
        info.user = teams::user(team);
    }
    Ok(())
}

fn names_role(info: &FrameworkInfo) -> bool {
    info.role.is_some() || !info.roles.is_empty()
}

/// Sets the role of a framework that names none.
pub(super) fn set_default_role(info: &mut FrameworkInfo, role: String) {
    if names_role(info) {
        return;
    }
    if framework_has(info, Capability::MultiRole) {
        info.roles.push(role);
    } else {
        info.role = Some(role);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_member_of_several_teams_must_choose_one() {
        let joined = |role: Option<&str>, teams: &[&str]| {
            let mut info = FrameworkInfo {
                role: role.map(str::to_owned),
                ..FrameworkInfo::default()
            };
            match join_team(&mut info, teams.iter().map(ToString::to_string).collect()) {
                Ok(()) => format!("{} {}", info.role(), info.user),
                Err(error) => error.to_string(),
            }
        };
        assert_eq!(joined(None, &[]), "* ");
        assert_eq!(joined(None, &["shop"]), "teams/shop team-shop");
        assert_eq!(
            joined(Some("teams/blog"), &["shop", "blog"]),
            "teams/blog team-blog"
        );
        assert!(joined(None, &["shop", "blog"]).contains("shop, blog. Choose one by MESOS_ROLE"));
    }
}
