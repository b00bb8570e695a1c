//! The error type, whose kinds mirror the Kafka Streams exception classes.

use std::fmt;

/// This crate's result type.
pub type Result<T> = std::result::Result<T, Error>;

/// An error with an optional cause. Its kind corresponds to the exception that Kafka Streams throws
/// in the same situation.
#[derive(Clone)]
pub struct Error(Box<Inner>);

#[derive(Clone)]
struct Inner {
    kind: ErrorKind,
    message: String,
    cause: Option<Error>,
}

/// The kind of error, corresponding to a Java exception class.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ErrorKind {
    /// The topology cannot be built.
    Topology,
    /// A setting is missing or invalid.
    Config,
    /// A general error that prevents further processing.
    Streams,
    /// A processor failed and the processing exception handler chose to stop.
    FailedProcessing,
    /// Serialization or deserialization failed.
    Serialization,
    /// A store failed.
    ProcessorState,
    /// The store is unavailable or does not support the operation.
    InvalidStateStore,
    /// A source topic does not exist.
    MissingSourceTopic,
    /// Tasks cannot be assigned.
    TaskAssignment,
    /// This member's tasks may have been reassigned to another member.
    TaskMigrated,
    /// A task must roll back to its last commit.
    TaskCorrupted,
    /// An operation timed out. It is retried for up to `task.timeout.ms`.
    Timeout,
    /// An argument is invalid.
    IllegalArgument,
    /// The call is not allowed in the current state.
    IllegalState,
    /// A value does not have the expected type.
    ClassCast,
    /// A required value is null.
    NullPointer,
    /// The operation is not supported.
    UnsupportedOperation,
    /// The destination topic would reject the record.
    InvalidRecord,
}

impl ErrorKind {
    /// Returns the Java class name, as it appears in the headers of a dead-letter record.
    pub fn class(self) -> &'static str {
        match self {
            Self::Topology => "org.apache.kafka.streams.errors.TopologyException",
            Self::Config => "org.apache.kafka.common.config.ConfigException",
            Self::Streams => "org.apache.kafka.streams.errors.StreamsException",
            Self::FailedProcessing => {
                "org.apache.kafka.streams.errors.internals.FailedProcessingException"
            }
            Self::Serialization => "org.apache.kafka.common.errors.SerializationException",
            Self::ProcessorState => "org.apache.kafka.streams.errors.ProcessorStateException",
            Self::InvalidStateStore => "org.apache.kafka.streams.errors.InvalidStateStoreException",
            Self::MissingSourceTopic => {
                "org.apache.kafka.streams.errors.MissingSourceTopicException"
            }
            Self::TaskAssignment => "org.apache.kafka.streams.errors.TaskAssignmentException",
            Self::TaskMigrated => "org.apache.kafka.streams.errors.TaskMigratedException",
            Self::TaskCorrupted => "org.apache.kafka.streams.errors.TaskCorruptedException",
            Self::Timeout => "org.apache.kafka.common.errors.TimeoutException",
            Self::IllegalArgument => "java.lang.IllegalArgumentException",
            Self::IllegalState => "java.lang.IllegalStateException",
            Self::ClassCast => "java.lang.ClassCastException",
            Self::NullPointer => "java.lang.NullPointerException",
            Self::UnsupportedOperation => "java.lang.UnsupportedOperationException",
            Self::InvalidRecord => "org.apache.kafka.common.InvalidRecordException",
        }
    }
}

impl Error {
    /// Creates an error with no cause.
    pub fn new(kind: ErrorKind, message: impl Into<String>) -> Self {
        Self(Box::new(Inner { kind, message: message.into(), cause: None }))
    }

    /// Sets the cause of this error.
    #[must_use]
    pub fn caused_by(mut self, cause: Error) -> Self {
        self.0.cause = Some(cause);
        self
    }

    /// Returns the kind of this error.
    pub fn kind(&self) -> ErrorKind {
        self.0.kind
    }

    /// Returns this error's message, without its causes.
    pub fn message(&self) -> &str {
        &self.0.message
    }

    /// Returns the underlying error, if any.
    pub fn cause(&self) -> Option<&Error> {
        self.0.cause.as_ref()
    }

    /// Returns true for `StreamsException` and its subclasses.
    pub(crate) fn is_streams(&self) -> bool {
        matches!(
            self.0.kind,
            ErrorKind::Streams
                | ErrorKind::Topology
                | ErrorKind::ProcessorState
                | ErrorKind::InvalidStateStore
                | ErrorKind::MissingSourceTopic
                | ErrorKind::TaskAssignment
                | ErrorKind::TaskMigrated
                | ErrorKind::TaskCorrupted
        )
    }

    pub(crate) fn into_cause(self) -> Option<Error> {
        self.0.cause
    }

    /// Creates a serialization or deserialization error.
    pub fn serialization(message: impl Into<String>) -> Self {
        Self::new(ErrorKind::Serialization, message)
    }

    pub(crate) fn topology(message: impl Into<String>) -> Self {
        Self::new(ErrorKind::Topology, message)
    }

    pub(crate) fn config(message: impl Into<String>) -> Self {
        Self::new(ErrorKind::Config, message)
    }

    pub(crate) fn streams(message: impl Into<String>) -> Self {
        Self::new(ErrorKind::Streams, message)
    }

    pub(crate) fn argument(message: impl Into<String>) -> Self {
        Self::new(ErrorKind::IllegalArgument, message)
    }

    pub(crate) fn unsupported(message: impl Into<String>) -> Self {
        Self::new(ErrorKind::UnsupportedOperation, message)
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0.message)
    }
}

impl fmt::Debug for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}: {}", self.0.kind, self.0.message)?;
        match &self.0.cause {
            Some(cause) => write!(f, " < {cause:?}"),
            None => Ok(()),
        }
    }
}

impl std::error::Error for Error {
    fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
        self.0.cause.as_ref().map(|cause| cause as _)
    }
}
