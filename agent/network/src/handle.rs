//! The containerizer's way to the actor.

use extensions::networks::{ACTOR, Subnet};
use runtime::{LocalMessage, Node, local_message};
use tokio::sync::oneshot;

use crate::jobs::{Job, Reply, outcome};
use crate::{Applicant, Member};

/// The steps of a member, in their order. Each error is a message for users.
#[derive(Debug, Clone)]
pub struct Handle(pub(crate) Node);

/// A container's request to wait until its lists name it.
pub(crate) struct Admit(pub(crate) Applicant, pub(crate) Reply<(Member, Subnet)>);

/// A container's request for one of its jobs.
pub(crate) struct Work(pub(crate) Job, pub(crate) Reply);

local_message!(Admit = "networks.Admit", Work = "networks.Work");

impl Handle {
    /// Waits until the lists name a container. Returns it as a member, with the subnet of its own network.
    ///
    /// # Errors
    ///
    /// If that takes 20 seconds.
    pub async fn admit(&self, applicant: Applicant) -> Result<(Member, Subnet), String> {
        self.ask(|reply| Admit(applicant, reply)).await
    }

    /// Links a member's namespace to the routers of its networks. From then on, each new list reaches them.
    ///
    /// # Errors
    ///
    /// If a link can't be made. The member must still [leave](Self::leave).
    pub async fn link(&self, member: &Member) -> Result<(), String> {
        for (id, _) in member.links() {
            let job = Job::Link(id.clone(), member.clone());
            self.ask(|reply| Work(job, reply)).await?;
        }
        Ok(())
    }

    /// Gives a linked member its names, once its files exist.
    ///
    /// # Errors
    ///
    /// If the files can't be written.
    pub async fn name(&self, member: &Member) -> Result<(), String> {
        self.ask(|reply| Work(Job::Name(member.clone()), reply))
            .await
    }

    /// Takes a member out of its networks, as far as it has joined them.
    ///
    /// # Errors
    ///
    /// If a router can't be changed or removed. The call can be repeated.
    pub async fn leave(&self, member: &Member) -> Result<(), String> {
        let mut result = Ok(());
        for (id, _) in member.links() {
            let job = Job::Unlink(id.clone(), member.clone());
            result = result.and(self.ask(|reply| Work(job, reply)).await);
        }
        result
    }

    async fn ask<T, M: LocalMessage>(
        &self,
        request: impl FnOnce(Reply<T>) -> M,
    ) -> Result<T, String> {
        let ((reply, answer), actor) = (oneshot::channel(), self.0.pid(ACTOR));
        self.0.send_local(&actor, &actor, request(reply));
        outcome(answer).await
    }
}
