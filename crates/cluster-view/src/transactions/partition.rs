//! Open transactions as seen by partition leaders.

use ottla_client::admin::{ActiveProducer, TransactionToAbort};
use ottla_client::{Admin, ApiError, Error, TopicPartition};

/// A transaction that is open in one partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PartitionTransaction {
    pub partition: TopicPartition,
    pub producer: ActiveProducer,
    /// Offset of the first record, where `read_committed` consumers are blocked.
    pub start_offset: i64,
}

impl PartitionTransaction {
    /// Returns whether this part belongs to a coordinator's open transaction with this producer ID
    /// and these partitions.
    #[must_use]
    pub fn belongs_to(&self, producer_id: i64, partitions: &[TopicPartition]) -> bool {
        self.producer.producer_id == producer_id && partitions.contains(&self.partition)
    }

    /// Returns the milliseconds since the last record's timestamp, which is set by the producer.
    #[must_use]
    pub fn idle_ms(&self, now_ms: i64) -> i64 {
        now_ms.saturating_sub(self.producer.last_timestamp)
    }

    /// Returns the marker that aborts this part directly, bypassing the coordinator.
    #[must_use]
    pub fn to_abort(&self) -> TransactionToAbort {
        TransactionToAbort {
            partition: self.partition.clone(),
            producer_id: self.producer.producer_id,
            producer_epoch: i16::try_from(self.producer.producer_epoch).unwrap_or(-1),
            coordinator_epoch: self.producer.coordinator_epoch.unwrap_or(0),
        }
    }
}

/// Returns the open transactions in `partitions`, and the first per-partition error. Queries
/// `broker` if given, otherwise each leader. Requires Read on the topics.
///
/// # Errors
/// Fails if the cluster does not respond.
pub async fn open_in_partitions(
    admin: &Admin,
    partitions: &[TopicPartition],
    broker: Option<i32>,
) -> Result<(Vec<PartitionTransaction>, Option<ApiError>), Error> {
    let mut parts = Vec::new();
    let mut first_error = None;
    for (key, producers) in admin.describe_producers(partitions, broker).await? {
        let part = |producer: ActiveProducer| {
            let start_offset = producer.transaction_start_offset?;
            Some(PartitionTransaction { partition: key.clone(), producer, start_offset })
        };
        match producers {
            Ok(producers) => parts.extend(producers.into_iter().filter_map(part)),
            Err(error) => first_error = first_error.or(Some(error)),
        }
    }
    Ok((parts, first_error))
}
