//! The actor's way to the machine.

use std::collections::BTreeSet;
use std::fmt;
use std::net::IpAddr;
use std::pin::Pin;
use std::sync::Arc;

use extensions::networks::{List, Obstacle, PublicKey, Subnet};

use crate::{Member, Names, NetworkId};

/// Work on the machine. It begins when it is polled, and its error is a message for users.
pub type Call<T = ()> = Pin<Box<dyn Future<Output = Result<T, String>> + Send>>;

/// The routers of a machine, and the files that outlast the agent.
///
/// The actor makes one call at a time for each network. Those for a member's names count as its own network's.
pub trait Routers: Send + Sync + fmt::Debug {
    /// Reads what an earlier agent has left. Blocks.
    ///
    /// # Errors
    ///
    /// If a file can't be read, or is of a later release.
    fn restore(&self) -> Result<Stored, String>;

    /// Finds out whether the machine can have networks with this subnet, and tunnels.
    fn survey(&self, subnet: Subnet) -> Call<Survey>;

    /// Stores a list for the next agent, or with `None` removes it.
    fn store(&self, id: &NetworkId, list: Option<Arc<List>>) -> Call;

    /// Gives a member its names.
    fn name(&self, member: &Member, names: Names) -> Call;

    /// Links a member to a network's router, which is created for the first one.
    fn link(&self, id: &NetworkId, member: &Member, list: Arc<List>) -> Call;

    /// Takes a member out of a network. The last one removes the router.
    fn unlink(&self, id: &NetworkId, member: &Member) -> Call;

    /// Puts a list into effect in its router, and replaces the helper programs that have ended or hang. Returns the
    /// machines with which the tunnel has no handshake.
    fn route(&self, id: &NetworkId, list: Arc<List>) -> Call<BTreeSet<IpAddr>>;

    /// Answers the [probes](extensions::networks::probe) of other machines at this address, until the call is dropped.
    fn answer_probes(&self, address: IpAddr) -> Call;
}

/// The state of an earlier agent.
#[derive(Debug, Default)]
pub struct Stored {
    /// Its lists.
    pub lists: Vec<(NetworkId, List)>,
    /// Its members whose namespaces still exist.
    pub members: Vec<Member>,
}

/// The abilities of a machine.
#[derive(Debug)]
pub struct Survey {
    /// The reason why no container can join a network.
    pub obstacle: Option<Obstacle>,
    /// The machine's key, or the reason why it can't have a tunnel.
    pub key: Result<PublicKey, Obstacle>,
}
