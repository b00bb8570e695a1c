//! Errors from writing and maintaining tables.

/// A table error. Bad records and their schemas never cause one. After an error, drop the
/// [`Writer`](crate::Writer) and open a new writer on the current version of the table.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// An object storage error, as reported by [`FileIo`](crate::FileIo).
    #[error("{0}")]
    Store(String),
    #[error("{location} is not a valid file of an Iceberg table: {reason}")]
    Invalid { location: String, reason: String },
    /// Another writer has moved the table's offsets or changed its columns.
    #[error("the table was changed by another writer: {0}")]
    ConcurrentWrite(&'static str),
    /// Persists until the table or its topic's settings are changed.
    #[error("the table cannot be written: {0}")]
    Unsupported(String),
}

impl Error {
    pub(crate) fn invalid(location: &str, reason: impl ToString) -> Self {
        Self::Invalid { location: location.to_owned(), reason: reason.to_string() }
    }
}
