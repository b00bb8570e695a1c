//! Error categories that callers can match on.

use ottla_wire::ErrorCode;

use super::Error;

/// The kind of an [`Error`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum ErrorKind {
    /// A property has an invalid value.
    Configuration,
    /// Authentication failed, or one side does not trust the other's certificate.
    Authentication,
    /// The broker could not be reached, or the connection was lost.
    Network,
    /// A request, operation or delivery timed out.
    Timeout,
    /// `buffer.memory` stayed exhausted for `max.block.ms`. The record can be sent again later.
    BufferFull,
    /// The record is larger than `max.request.size`, `buffer.memory` or the topic allows.
    RecordTooLarge,
    /// The call is invalid, or not possible in this state.
    InvalidArgument,
    /// The broker supports no API version that can represent the request.
    Unsupported,
    /// The cluster responded with an error code: [`Error::code`].
    Refused,
    /// A response or stored records could not be decoded.
    InvalidData,
    /// A partition has no valid position, and `auto.offset.reset` is `none`.
    NoPosition,
    /// The member is not part of its group's current generation.
    NotInGroup,
    /// The transaction must be aborted, or has been aborted.
    TransactionFailed,
    /// The transactional producer hit a fatal error and must be closed.
    ProducerFailed,
    /// The client was closed.
    Closed,
}

/// Prefixes of Kafka's messages. They distinguish errors that share the [`Error::Misuse`] variant.
const BUFFER_FULL: &str = "Failed to allocate ";
const RECORD_TOO_LARGE: &str = "The message is ";

impl Error {
    /// Returns the kind of this error.
    pub fn kind(&self) -> ErrorKind {
        match self {
            Error::Config(_) => ErrorKind::Configuration,
            Error::Tls { .. } => ErrorKind::Authentication,
            Error::Resolve { .. }
            | Error::Connect { .. }
            | Error::ConnectTimeout { .. }
            | Error::Disconnected { .. }
            | Error::UnknownNode { .. } => ErrorKind::Network,
            Error::RequestTimeout { .. } | Error::Timeout { .. } | Error::Expired { .. } => {
                ErrorKind::Timeout
            }
            Error::UnsupportedVersion { .. } | Error::Inexpressible { .. } => {
                ErrorKind::Unsupported
            }
            Error::Malformed { .. } | Error::Unreadable { .. } => ErrorKind::InvalidData,
            Error::Api(error) => match error.code {
                ErrorCode::MessageTooLarge | ErrorCode::RecordListTooLarge => {
                    ErrorKind::RecordTooLarge
                }
                ErrorCode::SaslAuthenticationFailed
                | ErrorCode::UnsupportedSaslMechanism
                | ErrorCode::IllegalSaslState => ErrorKind::Authentication,
                _ => ErrorKind::Refused,
            },
            Error::NoOffset { .. } | Error::Truncated { .. } => ErrorKind::NoPosition,
            Error::CommitFailed => ErrorKind::NotInGroup,
            Error::TransactionFailed { .. } | Error::TransactionAborted => {
                ErrorKind::TransactionFailed
            }
            Error::ProducerFailed { .. } => ErrorKind::ProducerFailed,
            Error::Closed => ErrorKind::Closed,
            Error::Misuse { detail } if detail.starts_with(BUFFER_FULL) => ErrorKind::BufferFull,
            Error::Misuse { detail } if detail.starts_with(RECORD_TOO_LARGE) => {
                ErrorKind::RecordTooLarge
            }
            Error::Misuse { .. } => ErrorKind::InvalidArgument,
        }
    }

    /// Creates the error for a record that got no buffer space within `max.block.ms`.
    #[doc(hidden)]
    pub fn buffer_full(bytes: u32, waited_ms: u64, total: usize, available: usize) -> Error {
        Error::Misuse {
            detail: format!(
                "{BUFFER_FULL}{bytes} bytes within the configured max blocking time {waited_ms} ms. \
                 Total memory: {total} bytes. Available memory: {available} bytes."
            ),
        }
    }

    /// Creates the error for a record that is too large to send. `limit` completes the message.
    #[doc(hidden)]
    pub fn record_too_large(bytes: usize, limit: &str) -> Error {
        Error::Misuse {
            detail: format!(
                "{RECORD_TOO_LARGE}{bytes} bytes when serialized which is larger than {limit}"
            ),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kinds_distinguish_errors_with_the_same_variant() {
        let cases = [
            (Error::buffer_full(1, 2, 3, 4), ErrorKind::BufferFull, true),
            (Error::record_too_large(9, "8"), ErrorKind::RecordTooLarge, false),
            (ErrorCode::MessageTooLarge.into(), ErrorKind::RecordTooLarge, false),
            (Error::Misuse { detail: "no".to_owned() }, ErrorKind::InvalidArgument, false),
            (ErrorCode::NotLeaderOrFollower.into(), ErrorKind::Refused, true),
            (ErrorCode::SaslAuthenticationFailed.into(), ErrorKind::Authentication, false),
        ];
        for (error, kind, is_retriable) in cases {
            assert_eq!((error.kind(), error.is_retriable()), (kind, is_retriable), "{error}");
        }
    }
}
