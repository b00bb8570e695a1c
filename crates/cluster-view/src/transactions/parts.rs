//! Transactions as the leaders of partitions know them.

use ottla_client::admin::{ActiveProducer, TransactionToAbort};
use ottla_client::{Admin, ApiError, Error, TopicPartition};

/// A transaction that is open in one partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Part {
    pub partition: TopicPartition,
    pub producer: ActiveProducer,
    /// Offset of its first record, at which readers of committed records wait.
    pub start_offset: i64,
}

impl Part {
    /// True if it belongs to the transaction that a coordinator has open for this producer in these partitions.
    #[must_use]
    pub fn is_of(&self, producer_id: i64, partitions: &[TopicPartition]) -> bool {
        self.producer.producer_id == producer_id && partitions.contains(&self.partition)
    }

    /// Milliseconds since the timestamp of its last record, which its producer has chosen.
    #[must_use]
    pub fn quiet_ms(&self, now_ms: i64) -> i64 {
        now_ms.saturating_sub(self.producer.last_timestamp)
    }

    /// The marker that aborts it past its coordinator.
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

/// Transactions that are open in partitions, according to `broker` or to each leader, and the first refusal of a
/// partition. It takes Read on the topics.
///
/// # Errors
/// The cluster does not answer.
pub async fn parts(
    admin: &Admin,
    partitions: &[TopicPartition],
    broker: Option<i32>,
) -> Result<(Vec<Part>, Option<ApiError>), Error> {
    let (mut parts, mut first_refusal) = (Vec::new(), None);
    for (key, producers) in admin.describe_producers(partitions, broker).await? {
        let part = |producer: ActiveProducer| {
            let start_offset = producer.transaction_start_offset?;
            Some(Part { partition: key.clone(), producer, start_offset })
        };
        match producers {
            Ok(producers) => parts.extend(producers.into_iter().filter_map(part)),
            Err(refusal) => first_refusal = first_refusal.or(Some(refusal)),
        }
    }
    Ok((parts, first_refusal))
}
