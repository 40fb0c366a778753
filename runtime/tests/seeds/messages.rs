//! The messages between clients and servers. Their numbers are indexes into the history.

use runtime::Request;
use serde::{Deserialize, Serialize};

use crate::plan::{Machine, Question};
use crate::stream::Shape;

/// A plain message, in either direction.
#[derive(Clone, Serialize, Deserialize)]
pub struct Note {
    pub number: usize,
    pub padding: String,
}

/// Asks for a stream of notes.
#[derive(Serialize, Deserialize)]
pub struct Subscribe {
    /// The client's machine, even if its pid names another.
    pub machine: Machine,
    /// The client's link to the server.
    pub link: usize,
    pub shape: Shape,
}

#[derive(Serialize, Deserialize)]
pub struct Ask {
    pub number: usize,
    pub question: Question,
}

#[derive(Serialize, Deserialize)]
pub struct Response {
    pub number: usize,
    pub padding: String,
}

#[derive(Serialize, Deserialize)]
pub struct AskLater(pub Ask);

#[derive(Serialize, Deserialize)]
pub struct UnknownAsk;

/// [`Ask`] in a later version, with a new variant.
#[derive(Serialize, Deserialize)]
pub struct NewerAsk {
    pub number: usize,
    pub question: NewerQuestion,
}

#[derive(Serialize, Deserialize)]
pub enum NewerQuestion {
    Added,
}

/// [`Ask`] in a later version, whose response has a new field.
#[derive(Serialize, Deserialize)]
#[serde(transparent)]
pub struct StricterAsk(pub Ask);

#[derive(Serialize, Deserialize)]
pub struct StricterResponse {
    pub number: usize,
    pub added: bool,
}

runtime::message!(
    Note = "seeds.Note",
    Subscribe = "seeds.Subscribe",
    Ask = "seeds.Ask",
    Response = "seeds.Response",
    AskLater = "seeds.AskLater",
    UnknownAsk = "seeds.UnknownAsk",
    NewerAsk = "seeds.Ask",
    StricterAsk = "seeds.Ask",
    StricterResponse = "seeds.Response",
);

impl Request for Ask {
    type Response = Response;
}

impl Request for AskLater {
    type Response = Response;
}

impl Request for UnknownAsk {
    type Response = Response;
}

impl Request for NewerAsk {
    type Response = Response;
}

impl Request for StricterAsk {
    type Response = StricterResponse;
}
