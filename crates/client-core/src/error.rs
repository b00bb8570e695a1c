//! Client error types.

mod kind;

pub use kind::ErrorKind;

use std::fmt;
use std::io;
use std::sync::Arc;

use ottla_connection::AuthenticationError;
use ottla_wire::ErrorCode;

use crate::config::ConfigError;
use crate::topic_partition::TopicPartition;

/// An error code in a response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ApiError {
    /// The protocol error code.
    pub code: ErrorCode,
    /// The broker's error message, if it sent one.
    pub message: Option<String>,
}

impl ApiError {
    /// Returns `Ok` if `code` is `NONE`, and the corresponding error otherwise.
    pub fn check(code: i16, message: Option<String>) -> Result<(), ApiError> {
        match ErrorCode::from_code(code) {
            ErrorCode::None => Ok(()),
            code => Err(ApiError { code, message: message.filter(|text| !text.is_empty()) }),
        }
    }

    /// Creates an error with the protocol's default message.
    pub fn new(code: ErrorCode) -> Self {
        Self { code, message: None }
    }
}

impl From<ErrorCode> for ApiError {
    fn from(code: ErrorCode) -> Self {
        Self::new(code)
    }
}

impl fmt::Display for ApiError {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.message {
            Some(message) => formatter.write_str(message),
            None => formatter.write_str(self.code.message()),
        }
    }
}

impl std::error::Error for ApiError {}

/// One result per request item, in request order.
pub type PerItem<K, T> = Vec<(K, Result<T, ApiError>)>;

/// An error that fails a whole operation.
#[derive(Clone, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// A property has a value that can't be used.
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// None of the host names in `bootstrap.servers` could be resolved.
    #[error("no resolvable bootstrap address among {addresses}: {source}")]
    Resolve {
        /// The bootstrap addresses.
        addresses: String,
        /// The last failure.
        source: Arc<io::Error>,
    },
    /// The TCP connection was refused or lost.
    #[error("could not connect to {address}: {}", describe(source))]
    Connect {
        /// `host:port`.
        address: String,
        /// The underlying I/O error.
        source: Arc<io::Error>,
    },
    /// `socket.connection.setup.timeout.ms` expired.
    #[error("could not connect to {address}: no answer within {timeout_ms} ms")]
    ConnectTimeout {
        /// `host:port`.
        address: String,
        /// The timeout in milliseconds.
        timeout_ms: u64,
    },
    /// The connection closed before the response arrived.
    #[error("connection to {address} was closed{}", detail_suffix(detail))]
    Disconnected {
        /// `host:port`.
        address: String,
        /// The reason, or empty if unknown.
        detail: String,
    },
    /// The TLS handshake failed for a non-retriable reason, such as a certificate, host name or
    /// version mismatch.
    #[error("SSL handshake with {address} failed: {detail}")]
    Tls {
        /// `host:port`.
        address: String,
        /// The reason.
        detail: String,
    },
    /// `request.timeout.ms` expired.
    #[error("{api} to {address} got no answer within {timeout_ms} ms")]
    RequestTimeout {
        /// The request's name.
        api: &'static str,
        /// `host:port`.
        address: String,
        /// The timeout in milliseconds.
        timeout_ms: u64,
    },
    /// The operation, including its retries, timed out.
    #[error("{operation} did not finish within {timeout_ms} ms{}", cause_suffix(last))]
    Timeout {
        /// The operation.
        operation: String,
        /// The timeout in milliseconds.
        timeout_ms: u64,
        /// The error from the last attempt.
        last: Option<Box<Error>>,
    },
    /// Client and broker have no version of this API in common.
    #[error("{address} does not support {api}{detail}")]
    UnsupportedVersion {
        /// The request's name.
        api: &'static str,
        /// `host:port`.
        address: String,
        /// The version ranges, if both sides support the API.
        detail: String,
    },
    /// The response could not be decoded.
    #[error("{address} sent an unreadable {api} response: {detail}")]
    Malformed {
        /// The request's name.
        api: &'static str,
        /// `host:port`.
        address: String,
        /// The decoding error.
        detail: String,
    },
    /// A request contains a value that the negotiated version cannot represent.
    #[error("{api} version {version} can't express this request: {detail}")]
    Inexpressible {
        /// The request's name.
        api: &'static str,
        /// The negotiated version.
        version: i16,
        /// The field.
        detail: String,
    },
    /// The node is not in the cluster metadata.
    #[error("node {node_id} is not in the cluster metadata")]
    UnknownNode {
        /// The node ID.
        node_id: i32,
    },
    /// The cluster responded with an error code.
    #[error(transparent)]
    Api(#[from] ApiError),
    /// A record waited longer than `delivery.timeout.ms`.
    #[error(
        "Expiring {count} record(s) for {partition}:{age_ms} ms has passed since batch creation"
    )]
    Expired {
        /// The record's partition.
        partition: TopicPartition,
        /// Number of records in its batch.
        count: i32,
        /// The age of the batch in milliseconds.
        age_ms: u64,
    },
    /// Records from a broker could not be decoded.
    #[error("{partition} can't be read at offset {offset}: {detail}")]
    Unreadable {
        /// The partition.
        partition: TopicPartition,
        /// The offset at which reading stopped; seek past it to continue.
        offset: i64,
        /// The decoding error.
        detail: String,
    },
    /// A partition has no position, and `auto.offset.reset` is `none`.
    #[error("Undefined offset with no reset policy for partitions: [{}]", format_partitions(.partitions))]
    NoOffset {
        /// The partitions.
        partitions: Vec<TopicPartition>,
    },
    /// The log was truncated below the position, and `auto.offset.reset` is `none`.
    #[error("{partition} was truncated below offset {offset}, which had been read")]
    Truncated {
        /// The partition.
        partition: TopicPartition,
        /// The consumer's position before the truncation.
        offset: i64,
    },
    /// The member is not part of the group's current generation.
    #[error(
        "Offset commit cannot be completed since the consumer is not part of an active group for auto partition \
         assignment; it is likely that the consumer was kicked out of the group."
    )]
    CommitFailed,
    /// The transaction cannot be committed. Call `Producer::abort_transaction` before beginning a
    /// new transaction.
    #[error("{detail}")]
    TransactionFailed {
        /// The explanation.
        detail: String,
        /// The error that caused the transaction to fail.
        #[source]
        cause: Box<Error>,
    },
    /// The transactional producer hit a fatal error and must be closed, for example because another
    /// producer with the same `transactional.id` fenced it.
    #[error("{detail}")]
    ProducerFailed {
        /// The explanation.
        detail: String,
        /// The fatal error.
        #[source]
        cause: Box<Error>,
    },
    /// The record's transaction was aborted before the record was sent.
    #[error("Failing batch since transaction was aborted")]
    TransactionAborted,
    /// The client was closed.
    #[error("the client is closed")]
    Closed,
    /// The call is invalid, or not possible in this state.
    #[error("{detail}")]
    Misuse {
        /// The explanation.
        detail: String,
    },
}

impl Error {
    /// Returns whether a retry, possibly against another broker, may succeed.
    pub fn is_retriable(&self) -> bool {
        match self {
            Error::Connect { .. }
            | Error::ConnectTimeout { .. }
            | Error::Disconnected { .. }
            | Error::RequestTimeout { .. }
            | Error::UnknownNode { .. } => true,
            Error::Api(error) => error.code.is_retriable(),
            _ => self.kind() == ErrorKind::BufferFull,
        }
    }

    /// Returns the protocol error code, if any. For a failed transaction or producer, this is the
    /// code of the cause.
    pub fn code(&self) -> Option<ErrorCode> {
        match self {
            Error::Api(error) => Some(error.code),
            Error::UnsupportedVersion { .. } => Some(ErrorCode::UnsupportedVersion),
            Error::TransactionFailed { cause, .. } | Error::ProducerFailed { cause, .. } => {
                cause.code()
            }
            _ => None,
        }
    }
}

impl From<ErrorCode> for Error {
    fn from(code: ErrorCode) -> Self {
        Error::Api(ApiError::new(code))
    }
}

/// Maps each connection error to a variant with the same name and message, so that callers need
/// only one error type.
impl From<ottla_connection::Error> for Error {
    fn from(error: ottla_connection::Error) -> Self {
        use ottla_connection::Error as Source;
        match error.authentication().cloned() {
            Some(AuthenticationError::Tls { address, detail }) => {
                return Error::Tls { address, detail };
            }
            Some(AuthenticationError::Sasl { code, message }) => {
                return ApiError { code, message: Some(message) }.into();
            }
            _ => {}
        }
        match error {
            Source::Connect { address, source } => Error::Connect { address, source },
            Source::ConnectTimeout { address, timeout_ms } => {
                Error::ConnectTimeout { address, timeout_ms }
            }
            Source::Disconnected { address, detail } => Error::Disconnected { address, detail },
            Source::RequestTimeout { api, address, timeout_ms } => {
                Error::RequestTimeout { api, address, timeout_ms }
            }
            Source::UnsupportedVersion { api, address, detail } => {
                Error::UnsupportedVersion { api, address, detail }
            }
            Source::Malformed { api, address, detail } => Error::Malformed { api, address, detail },
            Source::Inexpressible { api, version, detail } => {
                Error::Inexpressible { api, version, detail }
            }
            Source::Refused { code } => code.into(),
            // Clients pass their own `Error` as the reason when they close a connection.
            Source::Closed { reason } => reason.downcast_ref().cloned().unwrap_or(Error::Closed),
        }
    }
}

fn describe(source: &io::Error) -> String {
    // The kind reads better than the operating system's "Connection refused (os error 111)".
    match source.raw_os_error() {
        Some(_) if source.kind() != io::ErrorKind::Other => source.kind().to_string(),
        _ => source.to_string(),
    }
}

fn detail_suffix(detail: &str) -> String {
    if detail.is_empty() { String::new() } else { format!(": {detail}") }
}

fn cause_suffix(last: &Option<Box<Error>>) -> String {
    last.as_ref().map(|last| format!(": {last}")).unwrap_or_default()
}

fn format_partitions(partitions: &[TopicPartition]) -> String {
    let names: Vec<String> = partitions.iter().map(ToString::to_string).collect();
    names.join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connection_errors_keep_their_messages() {
        use ottla_connection::Error as Source;
        let api = "Fetch";
        let address = "b:1".to_owned();
        let detail = "cut".to_owned();
        let refused = || Arc::new(io::Error::from_raw_os_error(111));
        let errors = [
            Source::Connect { address: address.clone(), source: refused() },
            Source::ConnectTimeout { address: address.clone(), timeout_ms: 7 },
            Source::Disconnected { address: address.clone(), detail: String::new() },
            Source::Disconnected { address: address.clone(), detail: detail.clone() },
            Source::RequestTimeout { api, address: address.clone(), timeout_ms: 7 },
            Source::UnsupportedVersion { api, address: address.clone(), detail: detail.clone() },
            Source::Malformed { api, address, detail: detail.clone() },
            Source::Inexpressible { api, version: 3, detail },
            Source::Refused { code: ErrorCode::ClusterAuthorizationFailed },
            Source::Closed { reason: Arc::new(Error::UnknownNode { node_id: 3 }) },
            AuthenticationError::Tls { address: "b:1".to_owned(), detail: "old".to_owned() }.into(),
            AuthenticationError::Sasl {
                code: ErrorCode::SaslAuthenticationFailed,
                message: "Authentication failed: Invalid username or password".to_owned(),
            }
            .into(),
        ];
        for error in errors {
            assert_eq!(Error::from(error.clone()).to_string(), error.to_string(), "{error:?}");
        }
    }
}
