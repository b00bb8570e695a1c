//! The committed records of a topic, from the offsets at which its table ends.

use std::time::Duration;

use ottla_client::admin::{IsolationLevel, OffsetSpec};
use ottla_client::consumer::OffsetReset;
use ottla_client::{
    Admin, ClientConfig, Consumer, ConsumerConfig, ConsumerRecord, ErrorCode, TopicPartition,
};
use ottla_tables::Writer;

use crate::error::Error;
use crate::topics::TableTopic;

/// Bytes of one fetch. A node has a reader for each table.
const FETCH_BYTES_MAX: i32 = 4 << 20;

pub(super) struct Reader {
    consumer: Consumer,
    partitions: Vec<TopicPartition>,
}

impl Reader {
    pub fn new(client: &ClientConfig) -> Result<Self, Error> {
        let consumer = Consumer::new(ConsumerConfig {
            client: client.clone(),
            isolation: IsolationLevel::ReadCommitted,
            offset_reset: OffsetReset::None,
            fetch_bytes_max: FETCH_BYTES_MAX,
            create_topics: false,
            ..ConsumerConfig::new("", None)
        })?;
        Ok(Self { consumer, partitions: Vec::new() })
    }

    /// The next records of all partitions, or none after `timeout`.
    pub async fn poll(
        &mut self,
        topic: &TableTopic,
        writer: &mut Writer,
        timeout: Duration,
    ) -> Result<Vec<ConsumerRecord>, Error> {
        if self.partitions.len() < topic.partitions as usize {
            let partition = |index| TopicPartition::new(topic.name.as_str(), index);
            self.partitions = (0..topic.partitions).map(partition).collect();
            self.assign(writer).await?;
        }
        let polled = self.consumer.poll(timeout).await;
        // The consumer follows a name. Offsets of a topic that was made anew must not count for the old one.
        let metadata = self.consumer.cluster().metadata();
        let id = metadata.topic(&topic.name).map(|found| found.topic_id.to_string());
        if id.is_some_and(|id| id != topic.source.topic_id) {
            return Err(Error::Outdated("the topic was made anew"));
        }
        match polled {
            Ok(records) => return Ok(records),
            Err(ottla_client::Error::Truncated { partition, offset }) => {
                tracing::warn!(
                    %partition,
                    offset,
                    "the partition has lost records that its Iceberg table has; new ones below this offset may be missing there"
                );
                self.consumer.seek(&partition, offset)?;
            }
            Err(error) if error.code() == Some(ErrorCode::OffsetOutOfRange) => {
                self.return_to_logs(writer).await?;
            }
            Err(error) => return Err(error.into()),
        }
        Ok(Vec::new())
    }

    /// Reads each partition from the offset that the writer needs next.
    async fn assign(&mut self, writer: &mut Writer) -> Result<(), Error> {
        self.consumer.assign(&self.partitions).await?;
        self.consumer.cluster().metadata_is_stale();
        for partition in &self.partitions {
            match writer.next_offset(partition.partition) {
                Some(offset) => self.consumer.seek(partition, offset)?,
                None => self.consumer.seek_to_beginning(std::slice::from_ref(partition))?,
            }
        }
        Ok(())
    }

    /// Moves the positions that lie outside their logs, and says what that means for the table.
    async fn return_to_logs(&mut self, writer: &mut Writer) -> Result<(), Error> {
        let admin = Admin::new(self.consumer.cluster().clone());
        for spec in [OffsetSpec::Earliest, OffsetSpec::Latest] {
            let queries: Vec<_> = self.partitions.iter().map(|one| (one.clone(), spec)).collect();
            for (partition, found) in
                admin.list_offsets(&queries, IsolationLevel::default()).await?
            {
                let bound = found.map_err(ottla_client::Error::from)?.offset;
                let position = self.consumer.position(&partition).await?;
                if spec == OffsetSpec::Earliest && position < bound {
                    tracing::warn!(
                        %partition,
                        "the Iceberg table has a gap: offsets {position} to {} were deleted before they were written",
                        bound - 1
                    );
                } else if spec == OffsetSpec::Latest && position > bound {
                    tracing::warn!(
                        %partition,
                        "the partition ends at offset {bound}, and its Iceberg table at {position}: the rows stay, and new \
                         records with their offsets are added"
                    );
                    writer.rewind(partition.partition, bound);
                } else {
                    continue;
                }
                self.consumer.seek(&partition, bound)?;
            }
        }
        Ok(())
    }
}
