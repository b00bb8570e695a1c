//! Errors from loading key stores and trust stores.

/// An error from loading a store, with Kafka's or Java's message. The message never contains a
/// password.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum StoreError {
    /// Settings that contradict each other.
    #[error("{0}")]
    Config(String),
    /// A wrong password, or a damaged file.
    #[error("{0}")]
    Password(&'static str),
    /// The store has an unexpected format.
    #[error("{0}")]
    Format(String),
    /// Wraps an error with the store's location and type.
    #[error("Failed to load SSL {what} {location} of type {kind}: {source}")]
    Load { what: &'static str, location: String, kind: String, source: Box<StoreError> },
}

impl StoreError {
    pub(super) fn format(reason: impl Into<String>) -> Self {
        Self::Format(reason.into())
    }
}
