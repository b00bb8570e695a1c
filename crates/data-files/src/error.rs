//! Reasons why a file, a schema or a row is refused.

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// A schema that the format cannot hold.
    #[error("field {path} cannot be a column of Parquet: {reason}")]
    Schema { path: String, reason: &'static str },
    /// A row that does not fit the schema. The file is as it was before, and takes further rows.
    #[error("field {path} does not fit its column: {reason}")]
    Row { path: String, reason: &'static str },
    /// A file that is damaged, too large for the reader's bound, or uses what is not read here.
    #[error("the file cannot be read: {0}")]
    Unreadable(String),
    /// A failure of an encoder or a compressor. The file is lost.
    #[error("the file cannot be written: {0}")]
    Unwritable(String),
}

impl Error {
    pub(crate) fn unreadable(reason: impl ToString) -> Self {
        Self::Unreadable(reason.to_string())
    }

    pub(crate) fn unwritable(reason: impl ToString) -> Self {
        Self::Unwritable(reason.to_string())
    }

    /// The same error, seen from the field that holds the one at fault.
    pub(crate) fn within(mut self, name: &str) -> Self {
        if let Self::Schema { path, .. } | Self::Row { path, .. } = &mut self {
            *path = if path.is_empty() { name.to_owned() } else { format!("{name}.{path}") };
        }
        self
    }
}
