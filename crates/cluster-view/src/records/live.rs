//! Live tailing of a topic.

use std::time::Duration;

use ottla_client::cluster::Topics;
use ottla_client::{ConsumerRecord, Error, ErrorCode, Uuid};
use tokio::time::{Instant, sleep, timeout};

use super::position::Cursor;
use super::reader::{RecordReader, Source};

/// Maximum bytes per partition in a fetch, and how long the broker waits for data.
const PARTITION_BYTES_MAX: usize = 1 << 20;
const FETCH_WAIT: Duration = Duration::from_millis(500);
/// Interval and timeout for the metadata refresh that discovers new partitions and leaders.
const REFRESH_INTERVAL: Duration = Duration::from_secs(5);
const REFRESH_TIMEOUT: Duration = Duration::from_secs(1);

/// A reader that tails a topic's partitions and survives outages. If the topic is deleted and created
/// again, it reads the new topic from the beginning.
pub struct LiveReader {
    source: Source,
    reader: RecordReader,
    cursor: Cursor,
    /// Initial partition count. Partitions added later are read from the beginning.
    initial_partition_count: usize,
    refresh_at: Instant,
    is_disconnected: bool,
    /// The topic that was read before this one. A lagging broker can still report it.
    replaced_id: Option<Uuid>,
    on_deletion: OnDeletion,
}

/// The behavior of a reader while its topic does not exist.
#[derive(Clone, Copy, PartialEq, Eq)]
enum OnDeletion {
    Fail,
    Wait { is_waiting: bool },
}

impl LiveReader {
    /// Starts at `cursor`. Partitions that are not in the cursor start at their end offset.
    ///
    /// # Errors
    /// Fails if the client settings are invalid.
    pub async fn open(source: &Source, cursor: Cursor) -> Result<Self, Error> {
        let mut live = Self {
            source: source.clone(),
            reader: RecordReader::new(source, PARTITION_BYTES_MAX, FETCH_WAIT)?,
            cursor,
            initial_partition_count: source.topic.partitions.len(),
            refresh_at: Instant::now() + REFRESH_INTERVAL,
            is_disconnected: false,
            replaced_id: None,
            on_deletion: OnDeletion::Fail,
        };
        live.cursor.0.retain(|partition, _| source.partitions().any(|known| known == *partition));
        live.assign().await?;
        Ok(live)
    }

    /// Makes the reader wait for a deleted topic to be created again, instead of failing.
    #[must_use]
    pub fn waiting_after_deletion(self) -> Self {
        Self { on_deletion: OnDeletion::Wait { is_waiting: false }, ..self }
    }

    /// Returns the ID of the topic that the cursor and the last records are in. The poll in which it
    /// changes returns no records.
    #[must_use]
    pub fn topic_id(&self) -> Uuid {
        self.source.topic.topic_id
    }

    /// Returns the next records, or an empty list once `max_wait` has elapsed.
    ///
    /// # Errors
    /// Fails if a broker rejects a request or the topic was deleted.
    pub async fn poll(&mut self, max_wait: Duration) -> Result<Vec<ConsumerRecord>, Error> {
        let topic_id = self.topic_id();
        if Instant::now() >= self.refresh_at {
            self.refresh_metadata().await?;
        }
        if self.topic_id() != topic_id {
            return Ok(Vec::new());
        }
        if self.cursor.0.is_empty() || self.is_waiting_for_topic() {
            sleep(max_wait).await;
            return Ok(Vec::new());
        }
        let mut records = self.reader.poll(max_wait).await?;
        // The consumer can find a new topic first. Its records are read again after the refresh.
        let consumer = self.reader.consumer();
        let mut replaced = consumer.assignment();
        replaced.retain(|key| {
            !topic_id.is_zero() && consumer.topic_id(key).is_some_and(|id| id != topic_id)
        });
        if !replaced.is_empty() {
            records.retain(|record| replaced.iter().all(|key| key.partition != record.partition));
            self.refresh_at = Instant::now();
        }
        self.cursor.0.extend(records.iter().map(|record| (record.partition, record.offset + 1)));
        Ok(records)
    }

    /// Returns the position after the records returned so far.
    #[must_use]
    pub fn cursor(&self) -> &Cursor {
        &self.cursor
    }

    /// Returns the number of offsets that have been written but not yet returned.
    pub fn lag(&mut self) -> i64 {
        let consumer = self.reader.consumer();
        consumer.assignment().iter().filter_map(|key| consumer.lag(key)).sum()
    }

    /// Returns warnings about records that cannot be read.
    #[must_use]
    pub fn gaps(&self) -> Vec<String> {
        let is_read = |partition: &i32| {
            let known =
                self.source.topic.partitions.iter().find(|known| known.partition == *partition);
            self.cursor.0.contains_key(partition)
                && known.is_some_and(|known| known.leader.is_some())
        };
        let unread: Vec<_> = self
            .source
            .partitions()
            .filter(|item| !is_read(item))
            .map(|item| item.to_string())
            .collect();
        let waiting = if self.is_disconnected {
            Some("Waiting for a broker to respond.".to_owned())
        } else if self.is_waiting_for_topic() {
            Some("The topic was deleted. Waiting for it to be created again.".to_owned())
        } else {
            (!unread.is_empty())
                .then(|| format!("Waiting for the leaders of partitions: {}.", unread.join(", ")))
        };
        waiting.into_iter().chain(self.reader.unreadable.clone()).collect()
    }

    fn is_waiting_for_topic(&self) -> bool {
        self.on_deletion == OnDeletion::Wait { is_waiting: true }
    }

    async fn refresh_metadata(&mut self) -> Result<(), Error> {
        let cluster = self.source.admin.cluster().clone();
        let name = self.source.topic.name.clone();
        let image = timeout(
            REFRESH_TIMEOUT,
            cluster.refresh_once(Topics::Named { names: &[&*name], create: false }),
        )
        .await
        .ok()
        .and_then(Result::ok);
        self.is_disconnected = image.is_none();
        self.refresh_at = Instant::now() + REFRESH_INTERVAL;
        let Some(image) = image else { return Ok(()) };
        let is_deleted = image.refused.get(&name) == Some(&ErrorCode::UnknownTopicOrPartition);
        let topic = image.topic(&name);
        match &mut self.on_deletion {
            OnDeletion::Wait { is_waiting } => *is_waiting = topic.is_none() && is_deleted,
            OnDeletion::Fail if topic.is_none() && is_deleted => {
                return Err(ErrorCode::UnknownTopicOrPartition.into());
            }
            OnDeletion::Fail => {}
        }
        let Some(topic) = topic.filter(|topic| Some(topic.topic_id) != self.replaced_id) else {
            return Ok(());
        };
        let previous = std::mem::replace(&mut self.source.topic, topic.clone());
        if previous.topic_id != topic.topic_id {
            self.replaced_id = Some(previous.topic_id);
            self.initial_partition_count = 0;
            self.cursor = self.source.beginning();
            if self.cursor.0.is_empty() {
                return Err(ErrorCode::UnknownTopicOrPartition.into());
            }
            self.reader = RecordReader::new(&self.source, PARTITION_BYTES_MAX, FETCH_WAIT)?;
        }
        self.assign().await
    }

    /// Assigns the consumer every partition whose position is known or can be looked up now.
    async fn assign(&mut self) -> Result<(), Error> {
        if self.source.partitions().any(|partition| !self.cursor.0.contains_key(&partition)) {
            // Partitions whose leader does not respond are retried on the next refresh.
            for (partition, range) in self.source.ranges().await {
                let is_new = usize::try_from(partition)
                    .is_ok_and(|index| index >= self.initial_partition_count);
                self.cursor.0.entry(partition).or_insert(if is_new {
                    range.start
                } else {
                    range.end
                });
            }
        }
        let consumer = self.reader.consumer();
        let before = consumer.assignment();
        if before.len() != self.cursor.0.len() {
            let keys: Vec<_> =
                self.cursor.0.keys().map(|partition| self.source.key(*partition)).collect();
            consumer.assign(&keys).await?;
            for key in keys.iter().filter(|key| !before.contains(key)) {
                consumer.seek(key, self.cursor.0[&key.partition])?;
            }
        }
        Ok(())
    }
}

/// A bounded sample. It keeps every item at first, then every second item, every fourth, and so on.
/// Performs no I/O.
pub struct Sample<T> {
    /// Sampled items in arrival order.
    pub items: Vec<T>,
    /// Total number of items offered.
    pub offered: u64,
    /// One in every `stride` items is kept.
    pub stride: u64,
    count_max: usize,
}

impl<T> Sample<T> {
    /// Creates a sample of at most `count_max` items.
    #[must_use]
    pub fn new(count_max: usize) -> Self {
        Self { items: Vec::new(), offered: 0, stride: 1, count_max }
    }

    /// Counts an item, and calls `item` to construct it only if it is kept.
    pub fn offer(&mut self, item: impl FnOnce() -> T) {
        if self.offered.is_multiple_of(self.stride) {
            self.items.push(item());
        }
        self.offered += 1;
        if self.items.len() > self.count_max {
            self.items = self.items.drain(..).step_by(2).collect();
            self.stride *= 2;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn samples_are_whole_or_evenly_spread() {
        let sample = |count| {
            let mut sample = Sample::new(4);
            (0..count).for_each(|item| sample.offer(|| item));
            (sample.items, sample.stride)
        };
        assert_eq!(sample(4), (vec![0, 1, 2, 3], 1));
        assert_eq!(sample(30), (vec![0, 8, 16, 24], 8));
    }
}
