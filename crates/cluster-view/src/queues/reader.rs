//! Reads records at specific offsets without joining a group.

use std::ops::Range;
use std::time::{Duration, Instant};

use ottla_client::admin::{Admin, IsolationLevel};
use ottla_client::consumer::OffsetReset;
use ottla_client::{Consumer, ConsumerConfig, ConsumerRecord, TopicPartition};

use super::error::RedriveError;

const POLL_TIMEOUT: Duration = Duration::from_millis(100);
/// The timeout for reading from a partition, long enough to cover a leader election.
const READ_TIMEOUT: Duration = Duration::from_secs(60);

/// Reads one partition at a time.
pub(super) struct PartitionReader {
    consumer: Consumer,
    /// The partition, offset range and records from the last poll.
    polled: Option<(TopicPartition, Range<i64>)>,
    records: Vec<ConsumerRecord>,
}

impl PartitionReader {
    pub fn new(admin: &Admin, isolation: IsolationLevel) -> Self {
        let config = ConsumerConfig {
            offset_reset: OffsetReset::Earliest,
            isolation,
            create_topics: false,
            // A prefetch must not delay the next fetch, which is for different offsets.
            fetch_wait_max: Duration::from_millis(10),
            ..ConsumerConfig::new("", None)
        };
        let consumer = Consumer::with_cluster(admin.cluster().clone(), config);
        Self { consumer, polled: None, records: Vec::new() }
    }

    /// Returns the first records in a range, and the offset at which to continue. The range must
    /// not extend past the log end offset.
    pub async fn read(
        &mut self,
        partition: &TopicPartition,
        requested: Range<i64>,
    ) -> Result<(Vec<ConsumerRecord>, i64), RedriveError> {
        let end = self.poll_from(partition, requested.start).await?.min(requested.end);
        let records = self.records.iter().filter(|record| record.offset < end);
        Ok((records.cloned().collect(), end))
    }

    /// Returns the record at `offset`, or `None` if it was removed or is not visible at the
    /// isolation level. The offset must be below the end offset for that level.
    pub async fn record(
        &mut self,
        partition: &TopicPartition,
        offset: i64,
    ) -> Result<Option<ConsumerRecord>, RedriveError> {
        let polled = self.polled.as_ref();
        if !polled.is_some_and(|(known, offsets)| known == partition && offsets.contains(&offset)) {
            self.poll_from(partition, offset).await?;
        }
        Ok(self.records.iter().find(|record| record.offset == offset).cloned())
    }

    /// Polls until the position has passed an offset, and returns the position.
    async fn poll_from(
        &mut self,
        partition: &TopicPartition,
        offset: i64,
    ) -> Result<i64, RedriveError> {
        let polled = self.polled.take();
        if !polled.is_some_and(|(known, offsets)| known == *partition && offsets.end == offset) {
            self.consumer.assign(std::slice::from_ref(partition)).await?;
            self.consumer.seek(partition, offset)?;
        }
        let started_at = Instant::now();
        while started_at.elapsed() < READ_TIMEOUT {
            self.records = self.consumer.poll(POLL_TIMEOUT).await?;
            let position = self.consumer.position(partition).await?;
            if position > offset {
                self.polled = Some((partition.clone(), offset..position));
                return Ok(position);
            }
        }
        Err(RedriveError::ReadTimeout { partition: partition.clone(), offset })
    }
}
