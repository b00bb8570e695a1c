//! Selects a store and which of its local replicas to query.

/// The store and partitions to query, like Kafka's `StoreQueryParameters`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoreQueryParameters {
    pub(crate) name: String,
    pub(crate) partition: Option<i32>,
    pub(crate) allows_stale: bool,
}

impl StoreQueryParameters {
    /// Selects all partitions of the store whose active tasks run on this instance.
    pub fn from_name(name: impl Into<String>) -> Self {
        Self { name: name.into(), partition: None, allows_stale: false }
    }

    /// Restricts queries to one partition.
    #[must_use]
    pub fn with_partition(self, partition: i32) -> Self {
        Self { partition: Some(partition), ..self }
    }

    /// Includes standby tasks and active tasks that are still restoring. Their data may be stale.
    #[must_use]
    pub fn enable_stale_stores(self) -> Self {
        Self { allows_stale: true, ..self }
    }
}

impl From<&str> for StoreQueryParameters {
    fn from(name: &str) -> Self {
        Self::from_name(name)
    }
}
