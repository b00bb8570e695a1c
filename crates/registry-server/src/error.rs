//! Startup errors and HTTP error responses.

use ottla_client::Error;
pub use ottla_http_server::StartError;
use ottla_registry::state::{RegistryError, RequestError};

/// An error response, with an HTTP status, Confluent's error code and a message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RestError {
    pub(crate) status: u16,
    pub(crate) code: u32,
    pub(crate) message: String,
    pub(crate) retry: RetryPolicy,
}

/// Whether a failed request can be retried, possibly on another instance.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RetryPolicy {
    Never,
    /// The request may have taken effect, so retry only if it is idempotent.
    IfIdempotent,
    /// The request did not take effect.
    Always,
}

/// Error in the backend data store.
const STORE_ERROR: u32 = 50001;
/// The schema does not fit into a record.
const SCHEMA_TOO_LARGE: u32 = 42209;
/// The request could not be forwarded.
const FORWARDING_FAILED: u32 = 50003;
/// Unknown leader.
const UNKNOWN_LEADER: u32 = 50004;

impl RestError {
    /// Creates an error whose code equals its HTTP status.
    pub(crate) fn plain(status: u16, message: impl Into<String>) -> Self {
        Self { status, code: status.into(), message: message.into(), retry: RetryPolicy::Never }
    }

    pub(crate) fn store(message: impl Into<String>) -> Self {
        Self { code: STORE_ERROR, ..Self::plain(500, message) }
    }

    /// Logs why the topic cannot be loaded, and returns the response for it.
    pub(crate) fn not_started(error: &StartError) -> Self {
        tracing::error!("the schema registry cannot start: {error}");
        Self::store(format!("Error in the backend data store: {error}"))
    }

    pub(crate) fn forwarding_failed(message: impl Into<String>) -> Self {
        Self { code: FORWARDING_FAILED, ..Self::plain(500, message) }
    }

    pub(crate) fn too_large() -> Self {
        let message = "Register operation failed because schema is too large";
        Self { code: SCHEMA_TOO_LARGE, ..Self::plain(422, message) }
    }

    pub(crate) fn unknown_leader() -> Self {
        let message = "The request failed since the leader is unknown";
        Self { code: UNKNOWN_LEADER, ..Self::plain(500, message) }
    }
}

impl From<RegistryError> for RestError {
    fn from(error: RegistryError) -> Self {
        Self { code: error.number(), ..Self::plain(error.status(), error.message) }
    }
}

impl From<RequestError> for RestError {
    fn from(error: RequestError) -> Self {
        Self { code: error.number, ..Self::plain(error.status(), error.message) }
    }
}

impl From<Error> for RestError {
    fn from(error: Error) -> Self {
        Self::store(format!("Error in the backend data store: {error}"))
    }
}
