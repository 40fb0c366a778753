//! The HTTP server of a node: messages from other nodes, endpoints, and event streams on one port.

mod access;
mod allowed_hosts;
mod answers;
mod app;
mod body;
mod chunks;
mod cors;
mod domain_socket;
mod endpoints;
mod gate;
mod origin;
mod published;
mod readers;
mod request;
mod response;
mod server;
mod settings;
mod site;
mod stream;
mod upload;

pub use access::Access;
pub(crate) use answers::Answers;
pub use chunks::{BodyWriter, Chunks};
pub(crate) use endpoints::Endpoints;
pub(crate) use gate::SlowClients;
pub use published::{Help, Published};
pub(crate) use readers::Readers;
pub use request::{Method, Request};
pub use response::{Body, Responder, Response};
pub(crate) use server::serve;
pub use settings::{FLAGS, Settings};
pub(crate) use site::Site;
pub(crate) use stream::Streams;
pub use stream::{StreamError, StreamHead, StreamReader, StreamWriter};
pub use upload::Upload;
