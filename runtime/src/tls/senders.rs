//! The check of who sends messages, by their certificates.

use std::sync::OnceLock;

use runtime_core::Message as _;
use runtime_core::libprocess::{Incoming, Peer};

use super::Network;
use crate::actors::hooks::CheckSenders;
use crate::actors::node::Node;
use crate::actors::request::NoResponse;
use crate::machine::log::warn;
use crate::machine::metrics::{Counter, Metrics};
use crate::machine::platform::PeerCertificate;
use crate::remote::control::is_control_message;

/// Decides whether the owner of a certificate may send the named message. Returns the reason if not.
type MessageGuard = dyn Fn(&PeerCertificate, &str) -> Result<(), String> + Send + Sync;

/// Decides whether the owner of a certificate may send the messages that nodes handle themselves.
type LinkGuard = dyn Fn(&PeerCertificate) -> Result<(), String> + Send + Sync;

/// The functions by which a node's owner decides about senders.
pub(super) struct Guards {
    messages: OnceLock<Box<MessageGuard>>,
    links: OnceLock<Box<LinkGuard>>,
    refused: Counter,
}

impl Guards {
    pub(super) fn new(metrics: &Metrics) -> Self {
        Self {
            messages: OnceLock::new(),
            links: OnceLock::new(),
            refused: metrics.counter("runtime/messages_refused"),
        }
    }

    /// Checks that a message came with a certificate for its sender's address, and that its guard lets it pass.
    fn check(
        &self,
        certificate: Option<&PeerCertificate>,
        message: &Incoming,
    ) -> Result<(), String> {
        let certificate = certificate.ok_or("A message needs a client certificate.")?;
        if !matches!(&message.from, Peer::Resolved(from) if certificate.addresses.contains(&from.address.ip()))
        {
            return Err(
                "The client's certificate is not for the IP address of the sender.".to_owned(),
            );
        }
        let ends_request = message.name == NoResponse::NAME && message.is_response();
        if is_control_message(&message.name) || ends_request {
            return self.links.get().map_or(Ok(()), |guard| guard(certificate));
        }
        (self.messages.get()).map_or(Ok(()), |guard| guard(certificate, &message.name))
    }
}

/// # Plumbing: guards for messages
impl Node {
    /// Returns whether a message needs a certificate for its sender's address.
    pub fn requires_sender_certificates(&self) -> bool {
        self.attached().network.requires_sender_certificates()
    }

    /// Makes all messages of other nodes need a certificate for their sender's address, and lets `guard` decide about
    /// them. It gets the certificate and the message's name, and returns the reason for a refusal. Only the first
    /// guard counts. [`Self::guard_links`] decides about the nodes' own messages.
    pub fn guard_messages(
        &self,
        guard: impl Fn(&PeerCertificate, &str) -> Result<(), String> + Send + Sync + 'static,
    ) {
        (self.attached().network.guards.messages).get_or_init(|| Box::new(guard));
    }

    /// Lets `guard` decide about the nodes' own messages: links, exits, refusals and heartbeats. A refusal closes the
    /// connection and ends its links, at the latest with the next heartbeat. Only the first guard counts, and only where
    /// messages need a certificate.
    pub fn guard_links(
        &self,
        guard: impl Fn(&PeerCertificate) -> Result<(), String> + Send + Sync + 'static,
    ) {
        (self.attached().network.guards.links).get_or_init(|| Box::new(guard));
    }
}

impl Network {
    /// Returns whether the node has a [guard of messages](Node::guard_messages).
    pub(crate) fn guards_messages(&self) -> bool {
        self.guards.messages.get().is_some()
    }

    fn requires_sender_certificates(&self) -> bool {
        matches!(&self.tls, Ok(Some(tls)) if tls.requires_sender_certificates())
    }
}

impl CheckSenders for Network {
    fn verifies_servers(&self) -> bool {
        matches!(&self.tls, Ok(Some(tls)) if tls.verifies_servers())
    }

    fn checks_senders(&self) -> bool {
        self.guards_messages() || self.requires_sender_certificates()
    }

    fn check_message(
        &self,
        certificate: Option<&PeerCertificate>,
        message: &Incoming,
    ) -> Result<(), String> {
        let Network { tls, guards, .. } = self;
        let is_pinned = matches!(tls, Ok(Some(tls)) if tls.is_pinned());
        if !self.checks_senders() || is_pinned && certificate.is_some() {
            return Ok(());
        }
        guards.check(certificate, message).inspect_err(|reason| {
            guards.refused.increment();
            let (from, name) = (message.from.to_string(), &message.name);
            warn!(from, name, reason, "audit: refused a message");
        })
    }
}
