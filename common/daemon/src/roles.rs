//! Roles in certificates, which decide who may send which message.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use arc_swap::ArcSwap;
use messages::internal::FrameworkToExecutorMessage;
use messages::protocol::{AgentToMaster, ClientToAuthenticator, FrameworkToMaster};
use model::certificate_role::CertificateRole;
use model::usage::{HistoryReport, UsageReport};
use runtime::tls::PeerCertificate;
use runtime::{Message, MessageSet, MessageVisitor, Node};
use tracing::info;

use crate::flags::{Flag, FlagError, Flags};
use crate::reload::reload;
use crate::text_file;

pub(crate) const ROLES_FLAG: Flag = Flag::bool(
    "certificate_roles",
    "Authorize each message by the role in the sender's certificate: server, agent\n\
     or framework. Needs LIBPROCESS_SSL_REQUIRE_SENDER_CERT=true.",
)
.default("false");

pub(crate) const REVOKED_FLAG: Flag = Flag::path(
    "revoked_certificates",
    "File with the common name of a refused certificate on each line. It is reloaded\n\
     when it changes. Needs --certificate_roles.",
);

/// The names of the messages that a role may send.
#[derive(Debug, Default)]
struct Names(BTreeSet<&'static str>);

impl<S> MessageVisitor<S> for Names {
    fn visit<M: Message>(&mut self, _: &'static str, _: fn(M) -> S) {
        self.0.insert(M::NAME);
    }
}

/// The messages that agents and frameworks may send to a daemon.
#[derive(Debug, Default)]
struct Senders {
    agents: Names,
    frameworks: Names,
}

impl Senders {
    /// Returns the senders of the daemon with this main actor. The lists differ, since a message of one name can
    /// have several directions: agents take status updates from executors, but must not from other agents.
    fn of(actor: &str) -> Self {
        let mut senders = Self::default();
        let Self { agents, frameworks } = &mut senders;
        agents.0.extend(model::uploads::AGENT_MESSAGES);
        // The messages of the crate `extensions` with which agents answer a scheduler.
        (agents.0).extend(["mesos.networks.v1.Report", "mesos.volumes.v1.Described"]);
        (agents.0).extend(["mesos.images.v1.Resolved", "mesos.images.v1.Released"]);
        (agents.0).extend(["mesos.results.v1.Holdings", "mesos.results.v1.Found"]);
        (agents.0).extend(["mesos.storage.v1.Measured", "mesos.launches.v1.Recalled"]);
        if actor == "master" {
            AgentToMaster::visit(agents);
            ClientToAuthenticator::visit(agents);
            agents.0.extend([UsageReport::NAME, HistoryReport::NAME]);
            agents.0.insert(runtime::TRACE_REPORT);
            FrameworkToMaster::visit(frameworks);
            ClientToAuthenticator::visit(frameworks);
        } else {
            frameworks.0.insert(FrameworkToExecutorMessage::NAME);
        }
        senders
    }

    fn check(&self, unit: &str, message: &str) -> Result<(), String> {
        let is_allowed = match CertificateRole::parse(unit) {
            Some(CertificateRole::Server) => true,
            Some(CertificateRole::Agent) => self.agents.0.contains(message),
            Some(CertificateRole::Framework) => self.frameworks.0.contains(message),
            None => false,
        };
        match is_allowed {
            true => Ok(()),
            false => Err(format!("The role '{unit}' may not send this message.")),
        }
    }
}

/// Checks that a role may take part in links. Schedulers link to each other and to agents. The drivers of frameworks
/// only watch their connection, which needs no message.
fn check_links(unit: &str) -> Result<(), String> {
    match CertificateRole::parse(unit) {
        Some(CertificateRole::Server | CertificateRole::Agent) => Ok(()),
        Some(CertificateRole::Framework) | None => {
            Err(format!("The role '{unit}' may not link to actors."))
        }
    }
}

/// The settings of a daemon that checks the roles in certificates.
#[derive(Debug, Clone)]
pub struct CertificateRoles {
    file: Option<PathBuf>,
    revoked: Arc<ArcSwap<BTreeSet<String>>>,
}

impl CertificateRoles {
    /// Reads the flags. Returns `None` if roles are not checked.
    pub(crate) fn read(flags: &Flags) -> Result<Option<Self>, FlagError> {
        let file: Option<PathBuf> = flags.get("revoked_certificates")?;
        if !flags.get::<bool>("certificate_roles")? {
            return match file {
                Some(file) => Err(FlagError::Configuration(
                    file,
                    std::io::Error::other("--revoked_certificates needs --certificate_roles"),
                )),
                None => Ok(None),
            };
        }
        let revoked = file.as_deref().map(read_revoked).transpose()?;
        Ok(Some(Self {
            file,
            revoked: Arc::new(ArcSwap::from_pointee(revoked.unwrap_or_default())),
        }))
    }

    /// Guards the messages of a daemon's node, and watches the revoked certificates for changes.
    pub(crate) fn protect(self, actor: &str, node: &Node) {
        let (senders, revoked) = (Senders::of(actor), Arc::clone(&self.revoked));
        // Machines are known, and removed, by the addresses in their pids.
        node.require_sender_ports();
        let check_revoked = move |certificate: &PeerCertificate| {
            if revoked.load().contains(&certificate.name) {
                return Err("The client's certificate is revoked.".to_owned());
            }
            Ok(())
        };
        let check = check_revoked.clone();
        node.guard_links(move |certificate| {
            check(certificate)?;
            check_links(&certificate.unit)
        });
        node.guard_messages(move |certificate, message| {
            check_revoked(certificate)?;
            senders.check(&certificate.unit, message)
        });
        if let Some(file) = self.file {
            let node = node.clone();
            tokio::spawn(async move {
                let read = || read_revoked(&file);
                let changed = |_| info!("the revoked certificates have changed");
                reload("revoked_certificates", &self.revoked, node, read, changed).await;
            });
        }
    }
}

fn read_revoked(path: &Path) -> Result<BTreeSet<String>, FlagError> {
    let read = || {
        let file = text_file::read(path)?;
        let names = file.lines()?.into_iter().map(|line| line.text.to_owned());
        Ok(names.collect())
    };
    read().map_err(|error| FlagError::Configuration(path.to_owned(), error))
}

#[cfg(test)]
mod tests {
    use messages::internal::{
        RegisterFrameworkMessage, RegisterSlaveMessage, RunTaskMessage, StatusUpdateMessage,
    };

    use super::*;

    #[test]
    fn each_role_sends_only_its_own_messages() {
        for (actor, message, allowed) in [
            ("master", RegisterSlaveMessage::NAME, "server agent"),
            ("master", RegisterFrameworkMessage::NAME, "server framework"),
            ("master", StatusUpdateMessage::NAME, "server agent"),
            ("slave(1)", StatusUpdateMessage::NAME, "server"),
            ("slave(1)", RunTaskMessage::NAME, "server"),
        ] {
            let senders = Senders::of(actor);
            let roles = ["server", "agent", "framework", "Server", ""].into_iter();
            let roles = roles.filter(|role| senders.check(role, message).is_ok());
            assert_eq!(Vec::from_iter(roles).join(" "), allowed, "{message}");
        }
    }
}
