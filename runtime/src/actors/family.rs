//! Families: the actors that a supervised actor has spawned, which end whenever it does.

use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex, Weak};

use tokio::sync::SetOnce;

use crate::actors::links::ExitReason;
use crate::actors::mailbox::Mailbox;
use crate::machine::sync::lock;

/// The descendants of a supervised actor, which is the family's head.
pub(crate) struct Family {
    members: Mutex<Vec<Weak<Mailbox>>>,
    /// The family to which the head belongs, with all of these members.
    outer: Option<Arc<Self>>,
    /// Set when the head has ended and won't start again.
    head_ended: SetOnce<ExitReason>,
    /// Whether the head's supervisor has given up. It then outlives the head.
    pub(crate) is_given_up: AtomicBool,
}

impl Family {
    pub(crate) fn new(outer: Option<Arc<Self>>) -> Arc<Self> {
        Arc::new(Self {
            members: Mutex::default(),
            outer,
            head_ended: SetOnce::new(),
            is_given_up: AtomicBool::new(false),
        })
    }

    fn add(&self, mailbox: &Arc<Mailbox>) {
        if let Some(outer) = &self.outer {
            outer.add(mailbox);
        }
        let mut members = lock(&self.members);
        if members.len() == members.capacity() {
            members.retain(|it| it.strong_count() > 0);
            let living = members.len();
            members.reserve(living);
        }
        members.push(Arc::downgrade(mailbox));
        drop(members);
        if self.head_ended.initialized() {
            mailbox.terminate();
        }
    }

    /// Returns the members that have not ended, and forgets the others.
    fn living(&self) -> Vec<Arc<Mailbox>> {
        let mut members = lock(&self.members);
        members.retain(|it| it.upgrade().is_some_and(|it| !it.has_ended()));
        members.iter().filter_map(Weak::upgrade).collect()
    }

    /// Notes the head's last end, and terminates the members. Those that join later end at once.
    pub(crate) fn end(&self, reason: ExitReason) {
        // A family has one head.
        let _ = self.head_ended.set(reason);
        self.living().iter().for_each(|it| it.terminate());
    }

    /// Waits until the head has ended for the last time, and all members have. Returns the head's reason.
    pub(crate) async fn ended(&self) -> ExitReason {
        let reason = self.head_ended.wait().await.clone();
        self.end_members().await;
        reason
    }

    /// Terminates the members and waits for their ends, also for those that they spawn meanwhile.
    pub(crate) async fn end_members(&self) {
        loop {
            let members = self.living();
            if members.is_empty() {
                return;
            }
            Mailbox::end_all(members).await;
        }
    }
}

/// An actor's relation to a supervisor.
#[derive(Clone)]
pub(crate) enum Ownership {
    /// Neither the actor nor one of its ancestors is supervised.
    Free,
    /// An ancestor is supervised.
    Member(Arc<Family>),
    /// The actor itself is supervised.
    Head(Arc<Family>),
}

impl Ownership {
    /// Returns the ownership of the actors that this one spawns.
    pub(crate) fn of_children(&self) -> Self {
        self.family().map_or(Self::Free, Self::Member)
    }

    /// Returns the family that the actor's children join.
    pub(crate) fn family(&self) -> Option<Arc<Family>> {
        match self {
            Self::Free => None,
            Self::Member(family) | Self::Head(family) => Some(Arc::clone(family)),
        }
    }

    /// Adds the actor to the families of its supervised ancestors.
    pub(crate) fn join(&self, mailbox: &Arc<Mailbox>) {
        match self {
            Self::Free => {}
            Self::Member(family) => family.add(mailbox),
            Self::Head(family) => family.outer.iter().for_each(|outer| outer.add(mailbox)),
        }
    }
}
