//! The media types of the v1 APIs, and decoding of requests.

use std::io::Write as _;

use messages::json::JsonError;
use messages::table::Described;
use messages::{binary, json};
use runtime::DecodeError;
use runtime::http::{Method, Request, Responder, Response};

/// The encoding of a v1 message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Media {
    /// `application/json`
    Json,
    /// `application/x-protobuf`
    Protobuf,
}

impl Media {
    /// Returns the media type's name, as used in headers.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Json => "application/json",
            Self::Protobuf => "application/x-protobuf",
        }
    }

    /// Parses the value of a header. Ignores parameters.
    pub fn of(value: &str) -> Option<Self> {
        let essence = value.split(';').next().unwrap_or_default().trim();
        [Self::Json, Self::Protobuf]
            .into_iter()
            .find(|media| essence.eq_ignore_ascii_case(media.name()))
    }

    /// Encodes a message.
    pub fn encode<M: Described>(self, message: &M) -> Vec<u8> {
        match self {
            // Every message has a JSON form.
            Self::Json => json::to_json(message).unwrap_or_default(),
            Self::Protobuf => binary::to_vec(message),
        }
    }

    /// Encodes a message as a RecordIO record.
    pub fn record<M: Described>(self, message: &M) -> Vec<u8> {
        match self {
            Self::Json => runtime::recordio::encode(&self.encode(message)),
            Self::Protobuf => {
                let length = binary::encoded_size(message);
                let digits = length.checked_ilog10().unwrap_or(0) as usize + 1;
                let mut record = Vec::with_capacity(digits + 1 + length);
                // Writing to a vector does not fail.
                let _ = writeln!(record, "{length}");
                binary::append(message, &mut record);
                record
            }
        }
    }

    /// Returns a response with status 200 and one message.
    pub fn answer<M: Described>(self, message: &M) -> Response {
        Response::of(200, self.name(), self.encode(message))
    }
}

/// Decodes a v1 call, or returns the error response. Ignores the `Accept` header. `responder` is
/// the one that will answer the call.
pub fn read_body<M: Described>(
    request: &Request,
    responder: &mut Responder,
) -> Result<M, Response> {
    let media = body_media(request)?;
    decode(media, request, responder).map_err(|error| match error {
        CallError::Json(error) => Response::text(400, error.refusal("Call")),
        CallError::Protobuf => Response::text(400, "Failed to parse body into Call protobuf"),
        CallError::TooLarge(response) => response,
    })
}

/// The reason why a body can't be decoded.
#[derive(Debug)]
pub enum CallError {
    /// The body is not JSON, or does not match the call's schema.
    Json(JsonError),
    /// The body is not the call's protobuf.
    Protobuf,
    /// The call, or all calls together, would use too much memory.
    TooLarge(Response),
}

/// Decodes a call. Its memory counts as used until `responder` answers, since many calls may wait
/// for an actor at the same time.
pub fn decode<M: Described>(
    media: Media,
    request: &Request,
    responder: &mut Responder,
) -> Result<M, CallError> {
    let translated;
    let body: &[u8] = match media {
        Media::Protobuf => request.body(),
        Media::Json => {
            translated = json::to_binary::<M>(request.body()).map_err(CallError::Json)?;
            &translated
        }
    };
    let refuse = |error: DecodeError| match (error, media) {
        (error @ DecodeError::TooLarge { .. }, _) => {
            CallError::TooLarge(Response::text(413, format!("{error}.")))
        }
        (_, Media::Protobuf) => CallError::Protobuf,
        (error, Media::Json) => CallError::Json(JsonError::Convert(error.to_string())),
    };
    let size = binary::decoded_size::<M>(body).map_err(refuse)?;
    if !responder.hold(size) {
        let text = "Too many large requests at once. Try again.";
        return Err(CallError::TooLarge(Response::text(503, text)));
    }
    binary::decode(body).map_err(refuse)
}

/// Returns the media type of a POST request's body, or the error response.
pub fn body_media(request: &Request) -> Result<Media, Response> {
    if *request.method() != Method::Post {
        return Err(Response::method_not_allowed(
            &["POST"],
            request.method().name(),
        ));
    }
    let content_type = request
        .header("content-type")
        .ok_or_else(|| Response::text(400, "Expecting 'Content-Type' to be present"))?;
    Media::of(content_type).ok_or_else(|| {
        Response::text(
            415,
            "Expecting 'Content-Type' of application/json or application/x-protobuf",
        )
    })
}

/// Returns the media type for the response: JSON if the client accepts it.
pub fn accepted(request: &Request) -> Result<Media, Response> {
    [Media::Json, Media::Protobuf]
        .into_iter()
        .find(|media| request.accepts(media.name()))
        .ok_or_else(|| {
            Response::text(
                406,
                "Expecting 'Accept' to allow 'application/x-protobuf' or 'application/json'",
            )
        })
}
