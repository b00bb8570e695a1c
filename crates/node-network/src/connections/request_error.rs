//! Errors of requests that are handled one at a time: during SASL, and on controller listeners.

use std::error::Error;

use ottla_wire::header::HeaderError;
use ottla_wire::{ApiKey, DecodeError, EncodeError, ErrorCode};

/// Why a request closes its connection instead of getting a response.
#[derive(Debug, thiserror::Error)]
pub enum RequestError {
    #[error(transparent)]
    Header(#[from] HeaderError),
    #[error("malformed {api} request: {source}")]
    Malformed { api: ApiKey, source: DecodeError },
    #[error("malformed {api} request, version {version}: {source}")]
    MalformedVersion { api: ApiKey, version: i16, source: DecodeError },
    #[error("malformed envelope: {0}")]
    MalformedEnvelope(#[source] Box<dyn Error + Send + Sync>),
    #[error("version {version} of {api} is not supported")]
    UnsupportedVersion { api: ApiKey, version: i16 },
    #[error("{api} is not supported on {listener}")]
    WrongListener { api: ApiKey, listener: String },
    #[error("{api} cannot return records on a controller listener")]
    ReturnsRecords { api: ApiKey },
    #[error("{api} has no response")]
    NoResponse { api: ApiKey },
    #[error("the controller could not process {api}: {}", .code.name())]
    Controller { api: ApiKey, code: ErrorCode },
    #[error("{reason}")]
    ClosedByBroker { reason: String },
    #[error("the response to {api} can't be encoded: {source}")]
    Encode { api: ApiKey, source: EncodeError },
    #[error(transparent)]
    EncodeTaggedField(#[from] EncodeError),
    #[error("the controller has shut down")]
    ShutDown,
    #[error("Unexpected Kafka request of type {api} during SASL handshake.")]
    DuringHandshake { api: ApiKey },
}
