//! Faults of writing and upkeep.

/// A fault. No record and no schema of a record causes one. A [`Writer`](crate::Writer) that gave one is dropped, and the next
/// one is opened on the table as it is then.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// Made by [`Files`](crate::Files), with the store's own words.
    #[error("{0}")]
    Store(String),
    #[error("{location} is not a valid file of an Iceberg table: {reason}")]
    Invalid { location: String, reason: String },
    /// Another writer has moved the table's offsets or changed its columns.
    #[error("the table was changed by another writer: {0}")]
    Overtaken(&'static str),
    /// Lasts until the table or the settings of its topic are changed.
    #[error("the table cannot be written: {0}")]
    Unsupported(String),
}

impl Error {
    pub(crate) fn invalid(location: &str, reason: impl ToString) -> Self {
        Self::Invalid { location: location.to_owned(), reason: reason.to_string() }
    }
}
