//! Errors for invalid files, schemas and rows.

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// A schema that the format cannot represent.
    #[error("field {path} cannot be a Parquet column: {reason}")]
    Schema { path: String, reason: &'static str },
    /// A row that does not match the schema. The file is unchanged and can accept more rows.
    #[error("field {path} does not fit its column: {reason}")]
    Row { path: String, reason: &'static str },
    /// A file that is corrupt, exceeds the reader's size limit, or uses an unsupported feature.
    #[error("the file cannot be read: {0}")]
    Unreadable(String),
    /// Encoding or compression failed. The file must be discarded.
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

    /// Prepends the enclosing field's name to the error's path.
    pub(crate) fn within(mut self, name: &str) -> Self {
        if let Self::Schema { path, .. } | Self::Row { path, .. } = &mut self {
            *path = if path.is_empty() { name.to_owned() } else { format!("{name}.{path}") };
        }
        self
    }
}
