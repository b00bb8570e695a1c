//! The reasons for which a query drops rows.
//!
//! A row that a filter or a join does not select is not dropped. Neither is a record with a null
//! value in a stream, because it holds no row.

/// Why a query has dropped a row.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum DropReason {
    /// The record cannot be deserialized.
    Unreadable,
    /// The row's time is missing, malformed or too far in the future.
    InvalidTimestamp,
    /// The row's grouping key, or its key in a table, is null.
    NullKey,
    /// The row arrived after its result was final.
    Late,
    /// The row cannot be serialized, or its topic would reject it.
    Unwritable,
    /// The row cannot be computed, in PostgreSQL's language.
    Failed,
}

impl DropReason {
    /// Returns the reason's name in metrics and API responses.
    pub fn name(self) -> &'static str {
        match self {
            Self::Unreadable => "unreadable",
            Self::InvalidTimestamp => "invalid_timestamp",
            Self::NullKey => "null_key",
            Self::Late => "late",
            Self::Unwritable => "unwritable",
            Self::Failed => "failed",
        }
    }
}

/// Rows that a query has dropped at once.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DroppedRows {
    /// Why the rows were dropped.
    pub reason: DropReason,
    /// The number of rows.
    pub count: i64,
}

impl DroppedRows {
    /// Describes a single row.
    pub fn one(reason: DropReason) -> Self {
        Self { reason, count: 1 }
    }
}
