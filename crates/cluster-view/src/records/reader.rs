//! A consumer without a group, and the partitions that it reads.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join;
use ottla_client::admin::{IsolationLevel, OffsetSpec, ResolvedOffset};
use ottla_client::cluster::TopicMetadata;
use ottla_client::consumer::OffsetReset;
use ottla_client::{
    Admin, Cluster, Consumer, ConsumerConfig, ConsumerRecord, Error, TopicPartition,
};
use tokio::runtime::Handle;

use super::position::Cursor;
use crate::Properties;
use crate::timeouts::list_offsets;

/// Maximum bytes per fetch request.
const FETCH_BYTES_MAX: i32 = 4 << 20;
/// The largest record that can be shown from a compressed batch. A page holds several copies of
/// each record.
const RECORD_BYTES_MAX: usize = 16 << 20;
/// Timeout for draining in-flight responses and closing the consumer.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

/// The partitions to read, and the user's client for reading them.
#[derive(Clone)]
pub struct Source {
    pub admin: Admin,
    pub topic: TopicMetadata,
    /// `None` selects all partitions.
    pub partition: Option<i32>,
    pub isolation: IsolationLevel,
}

impl Source {
    /// Returns the selected partitions, including leaderless partitions.
    pub fn partitions(&self) -> impl Iterator<Item = i32> {
        let all = self.topic.partitions.iter().map(|known| known.partition);
        all.filter(|partition| self.partition.is_none_or(|requested| requested == *partition))
    }

    /// Returns the position before all records of the selected partitions.
    #[must_use]
    pub fn beginning(&self) -> Cursor {
        Cursor(self.partitions().map(|partition| (partition, 0)).collect())
    }

    /// Returns the readable offset range of each partition whose leader responds.
    pub async fn ranges(&self) -> BTreeMap<i32, Range<i64>> {
        let (starts, ends) =
            join(self.offsets(OffsetSpec::Earliest), self.offsets(OffsetSpec::Latest)).await;
        let range = |(partition, start): (i32, ResolvedOffset)| {
            Some((partition, start.offset..ends.get(&partition)?.offset.max(start.offset)))
        };
        starts.into_iter().filter_map(range).collect()
    }

    /// Looks up an offset in each partition whose leader responds.
    pub(super) async fn offsets(&self, spec: OffsetSpec) -> BTreeMap<i32, ResolvedOffset> {
        let queries = self.partitions().map(|partition| (self.key(partition), spec)).collect();
        let found = list_offsets(&self.admin, queries, self.isolation).await;
        found.into_iter().map(|(key, found)| (key.partition, found)).collect()
    }

    pub(super) fn key(&self, partition: i32) -> TopicPartition {
        TopicPartition::new(Arc::clone(&self.topic.name), partition)
    }
}

/// A consumer with dedicated connections, so that its fetches do not block the user's other
/// requests.
pub(crate) struct RecordReader {
    /// `None` once the reader is dropped.
    consumer: Option<Consumer>,
    /// A message with the location and error of the last unreadable batch.
    pub(super) unreadable: Option<String>,
    /// The first [`Error::Unreadable`] that was skipped.
    pub(super) first_skipped: Option<Error>,
}

impl RecordReader {
    /// Creates a reader with no assigned partitions. Brokers wait up to `fetch_wait_max` for
    /// records.
    pub(super) fn new(
        source: &Source,
        partition_bytes_max: usize,
        fetch_wait_max: Duration,
    ) -> Result<Self, Error> {
        let client = source.admin.cluster().config().clone();
        let config = ConsumerConfig {
            client: client.clone(),
            isolation: source.isolation,
            // Retention may delete records while they are being read.
            offset_reset: OffsetReset::Earliest,
            create_topics: false,
            poll_records_max: 2000,
            fetch_bytes_max: FETCH_BYTES_MAX,
            partition_bytes_max: partition_bytes_max.try_into().unwrap_or(FETCH_BYTES_MAX),
            fetch_wait_max,
            ..ConsumerConfig::new("", None)
        };
        Ok(Self::from_consumer(Consumer::with_cluster(Cluster::new(client)?, config)))
    }

    /// Creates a reader for the existing records of a service's topic, from client settings.
    pub(crate) fn from_properties(client: &Properties) -> Result<Self, Error> {
        let mut settings = client.clone();
        settings.remove("group.id");
        // The callers read up to the high watermark, and must not wait for a transaction.
        for (key, value) in [
            ("auto.offset.reset", "earliest"),
            ("fetch.max.wait.ms", "10"),
            ("isolation.level", "read_uncommitted"),
        ] {
            settings.insert(key.to_owned(), value.to_owned());
        }
        Ok(Self::from_consumer(Consumer::new(ConsumerConfig::from_properties(&settings)?.config)?))
    }

    pub(crate) fn from_consumer(mut consumer: Consumer) -> Self {
        consumer.limit_decompressed_record_bytes(RECORD_BYTES_MAX);
        Self { consumer: Some(consumer), unreadable: None, first_skipped: None }
    }

    pub(crate) fn consumer(&mut self) -> &mut Consumer {
        self.consumer.as_mut().expect("the reader has not been dropped")
    }

    /// Returns the next records. A corrupt batch is skipped one offset at a time. A record larger
    /// than [`RECORD_BYTES_MAX`] is skipped in one step, because the error includes its offset.
    pub(super) async fn poll(&mut self, max_wait: Duration) -> Result<Vec<ConsumerRecord>, Error> {
        let polled = self.consumer().poll(max_wait).await;
        let Err(error @ Error::Unreadable { partition, offset, .. }) = &polled else {
            return polled;
        };
        self.unreadable = Some(format!("Some records were skipped: {error}."));
        self.first_skipped.get_or_insert_with(|| error.clone());
        self.consumer().seek(partition, offset + 1)?;
        Ok(Vec::new())
    }
}

/// Closes the fetch sessions, because a broker's session cache is limited and shared by all
/// consumers.
impl Drop for RecordReader {
    fn drop(&mut self) {
        let (Some(mut consumer), Ok(runtime)) = (self.consumer.take(), Handle::try_current())
        else {
            return;
        };
        runtime.spawn(async move {
            // A session with a fetch in flight is not closed, so drain fetches first. If this
            // fails, the broker eventually evicts the session.
            let _ = consumer.pause(&consumer.assignment());
            let _ = consumer.poll(CLOSE_TIMEOUT).await;
            let _ = consumer.close(CLOSE_TIMEOUT).await;
        });
    }
}
