//! The S3 sink task, which handles batches, storage failures and the memory limit.
//!
//! A batch that is interrupted by a failure is redelivered in full. Records that were already
//! appended to files are skipped.

use std::collections::BTreeMap;
use std::future::ready;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use ottla_connect_api::record::ConnectRecord;
use ottla_connect_api::{
    BoxFuture, ConnectError, RecordPosition, SinkOffsets, SinkPartition, SinkTask,
};
use ottla_connectors_common::outbound::Backoff;
use ottla_object_store::ObjectStore;

use crate::access;
use crate::config::{OnNull, SinkConfig};
use crate::identity::Identity;
use crate::native::NativeTypes;
use crate::object::store_failure;
use crate::partition::Partition;
use crate::round::Arrival;

/// A call starts no new uploads after this much time, so that the task stays in its group and can
/// be stopped.
const CALL_TIME_MAX: Duration = Duration::from_secs(20);
/// How many times memory use is recomputed as it grows from zero to the limit.
const MEMORY_CHECKS: usize = 64;

pub struct S3Task {
    config: SinkConfig,
    store: Arc<dyn ObjectStore>,
    partitions: BTreeMap<SinkPartition, Partition>,
    native_types: NativeTypes,
    /// Progress in the current batch.
    batch: BTreeMap<SinkPartition, Progress>,
    rejected: Vec<(usize, ConnectError)>,
    /// The growth in memory use since it was last computed.
    grown_bytes: usize,
    is_access_checked: bool,
    backoff: Backoff,
    /// Milliseconds since 1970.
    clock: Box<dyn Fn() -> i64 + Send>,
}

#[derive(Default)]
struct Progress {
    /// The offset after the records that have been appended, ignored or rejected.
    next_offset: i64,
    rejected: BTreeMap<i64, ConnectError>,
}

impl S3Task {
    pub fn new(config: SinkConfig, store: Arc<dyn ObjectStore>) -> Self {
        let now_ms = || SystemTime::UNIX_EPOCH.elapsed().map_or(0, |time| time.as_millis() as i64);
        Self::with_clock(config, store, Box::new(now_ms))
    }

    pub fn with_clock(
        config: SinkConfig,
        store: Arc<dyn ObjectStore>,
        clock: Box<dyn Fn() -> i64 + Send>,
    ) -> Self {
        Self {
            backoff: Backoff::new(config.initial_backoff, None),
            config,
            store,
            partitions: BTreeMap::new(),
            native_types: NativeTypes::default(),
            batch: BTreeMap::new(),
            rejected: Vec::new(),
            grown_bytes: 0,
            is_access_checked: false,
            clock,
        }
    }

    /// Writes a batch and uploads the rounds that have ended.
    async fn attempt(
        &mut self,
        records: &[ConnectRecord],
        positions: &[RecordPosition],
    ) -> Result<(), ConnectError> {
        self.backoff.ready().await?;
        let written = self.write(records, positions, Instant::now() + CALL_TIME_MAX).await;
        let is_done = written.map_err(|error| self.backoff.failed(error))?;
        self.backoff.succeeded();
        if is_done {
            Ok(())
        } else {
            Err(ConnectError::retriable("objects are still being uploaded"))
        }
    }

    /// Returns `false` if the deadline passes before the work is done.
    async fn write(
        &mut self,
        records: &[ConnectRecord],
        positions: &[RecordPosition],
        end: Instant,
    ) -> Result<bool, ConnectError> {
        if !self.is_access_checked {
            access::check_bucket(&*self.store, &self.config).await?;
            self.is_access_checked = true;
        }
        for partition in self.partitions.values_mut() {
            if !upload(partition, end).await? {
                return Ok(false);
            }
        }
        let now_ms = (self.clock)();
        for (record, position) in records.iter().zip(positions) {
            let key = partition_of(position);
            if self.batch.get(&key).is_some_and(|progress| position.offset < progress.next_offset) {
                continue;
            }
            let rejection = self.append(record, position, now_ms).await?.err();
            let progress = self.batch.entry(key.clone()).or_default();
            progress.next_offset = position.offset + 1;
            progress.rejected.extend(rejection.map(|error| (position.offset, error)));
            for key in [key].into_iter().chain(self.end_rounds_beyond_memory()) {
                if !upload(self.partitions.entry(key).or_default(), end).await? {
                    return Ok(false);
                }
            }
        }
        Ok(true)
    }

    /// Appends a record to its file. The inner error rejects the record; the outer error means that
    /// it was not processed.
    async fn append(
        &mut self,
        original: &ConnectRecord,
        position: &RecordPosition,
        now_ms: i64,
    ) -> Result<Result<(), ConnectError>, ConnectError> {
        let store = &self.store;
        let config = &mut self.config;
        let converted = self.native_types.convert(&**store, config, original).await;
        let record = &*converted.map_err(store_failure)?;
        let partition = self.partitions.entry(partition_of(position)).or_default();
        partition.reset_if_rewound(position);
        if let Some(identity) = &mut partition.identity {
            identity.load(&**store, &position.topic).await.map_err(store_failure)?;
        }
        // A second pass is needed only if the first name belongs to another topic's object.
        let arrival = loop {
            let topic_id = partition
                .identity
                .as_ref()
                .and_then(|identity| identity.id_in_name(position.offset));
            let mut arrival = match arrival(config, original, position, topic_id, now_ms) {
                Ok(Some(arrival)) => arrival,
                other => return Ok(other.map(drop)),
            };
            let object_exists =
                partition.existing.contains(&**store, config, &arrival.prefix, position.offset);
            arrival.object_exists = object_exists.await.map_err(store_failure)?;
            let Some(identity) = partition.identity.as_mut().filter(|_| arrival.object_exists)
            else {
                break arrival;
            };
            let is_renamed = identity.protect(&**store, config, &arrival.prefix, record, position);
            if !is_renamed.await.map_err(store_failure)? {
                break arrival;
            }
        };
        match partition.route(config, record, &arrival) {
            Ok(routed) => self.grown_bytes += partition.append(store, config, routed, arrival)?,
            Err(error) => return Ok(Err(error)),
        }
        Ok(Ok(()))
    }

    /// Ends the largest rounds until the rest fit in the memory limit, and returns their
    /// partitions.
    fn end_rounds_beyond_memory(&mut self) -> Vec<SinkPartition> {
        let bytes_max = self.config.memory_bytes_max;
        let mut ended = Vec::new();
        if self.grown_bytes < bytes_max / MEMORY_CHECKS {
            return ended;
        }
        self.grown_bytes = 0;
        let mut sizes: Vec<_> = self
            .partitions
            .iter_mut()
            .map(|(key, partition)| (partition.memory_bytes(), key, partition))
            .collect();
        sizes.sort_by_key(|(bytes, ..)| *bytes);
        let mut total_bytes = 0;
        for (bytes, key, partition) in sizes {
            total_bytes += bytes;
            if total_bytes > bytes_max {
                partition.end_round();
                ended.push(key.clone());
            }
        }
        if !ended.is_empty() {
            ottla_connect_warnings::warn(
                "memory",
                "open files hold more than s3.buffer.memory, so they are rotated before \
                 flush.size; raise s3.buffer.memory or lower s3.part.size",
            );
        }
        ended
    }
}

impl SinkTask for S3Task {
    fn put<'a>(&'a mut self, _: &'a [ConnectRecord]) -> BoxFuture<'a, Result<(), ConnectError>> {
        Box::pin(ready(Err(ConnectError::connect(
            "objects are named after the original positions of their records, which put does \
             not provide",
        ))))
    }

    fn put_from<'a>(
        &'a mut self,
        records: &'a [ConnectRecord],
        positions: &'a [RecordPosition],
    ) -> BoxFuture<'a, Result<(), ConnectError>> {
        Box::pin(async move {
            self.attempt(records, positions).await?;
            // Indexes are final only now, because revoking a partition between attempts removes
            // records from the batch.
            let mut batch = std::mem::take(&mut self.batch);
            let rejected = positions.iter().enumerate().filter_map(|(index, position)| {
                Some((
                    index,
                    batch.get_mut(&partition_of(position))?.rejected.remove(&position.offset)?,
                ))
            });
            self.rejected = rejected.collect();
            Ok(())
        })
    }

    fn refused_records(&mut self) -> Vec<(usize, ConnectError)> {
        std::mem::take(&mut self.rejected)
    }

    /// Drops revoked partitions without aborting their uploads. The new owner may have started
    /// uploads under the same keys, and aborts stale uploads itself.
    fn assigned<'a>(
        &'a mut self,
        _: &'a [SinkPartition],
        taken: &'a [SinkPartition],
    ) -> BoxFuture<'a, Result<(), ConnectError>> {
        for key in taken {
            self.partitions.remove(key);
            self.batch.remove(key);
        }
        Box::pin(ready(Ok(())))
    }

    fn topic_identified(&mut self, key: &SinkPartition, topic_id: &str) {
        let routed_topic = self.config.routed_topic(&key.topic);
        let routed_topic = routed_topic.as_deref().unwrap_or(&key.topic);
        let directory = self.config.partitioner.marker_directory(key, routed_topic);
        let identity = Identity::new(topic_id, directory);
        self.partitions.entry(key.clone()).or_default().identity = Some(identity);
    }

    fn tick(&mut self) -> BoxFuture<'_, Result<(), ConnectError>> {
        Box::pin(async move {
            let now_ms = (self.clock)();
            self.partitions.values_mut().for_each(|partition| partition.tick(&self.config, now_ms));
            if !self.is_access_checked || self.partitions.values().any(Partition::has_ended_rounds)
            {
                self.attempt(&[], &[]).await?;
            }
            Ok(())
        })
    }

    fn buffers_records(&self) -> bool {
        true
    }

    fn committable<'a>(
        &'a mut self,
        reached: &'a SinkOffsets,
    ) -> BoxFuture<'a, Result<SinkOffsets, ConnectError>> {
        // Objects may extend into an interrupted batch, so the offset before that batch may fall
        // inside an object.
        let whole = reached.iter().filter(|(key, _)| !self.batch.contains_key(key));
        let offsets = whole.map(|(key, reached)| {
            (
                key.clone(),
                self.partitions.get(key).and_then(Partition::unstored_offset).unwrap_or(*reached),
            )
        });
        Box::pin(ready(Ok(offsets.collect())))
    }
}

fn partition_of(position: &RecordPosition) -> SinkPartition {
    SinkPartition { topic: Arc::clone(&position.topic), partition: position.partition }
}

/// Computes a record's directory and timestamp. Returns `None` if the record is ignored.
fn arrival(
    config: &mut SinkConfig,
    record: &ConnectRecord,
    position: &RecordPosition,
    topic_id: Option<&str>,
    now_ms: i64,
) -> Result<Option<Arrival>, ConnectError> {
    let needs_time = config.partitioner.is_by_time() || config.rotation.interval_ms.is_some();
    let time_ms = match (record.value.value.is_null(), config.on_null) {
        (true, OnNull::Ignore) => return Ok(None),
        (true, OnNull::Reject) => {
            return Err(ConnectError::data("the value is null: see behavior.on.null.values"));
        }
        (false, _) if needs_time => Some(config.partitioner.time_ms(record, now_ms)?),
        _ => None,
    };
    let prefix = config.partitioner.prefix(record, position, topic_id, time_ms)?;
    Ok(Some(Arrival { prefix, offset: position.offset, time_ms, now_ms, object_exists: false }))
}

/// Uploads the ended rounds and the open round's full parts. Returns `false` if the deadline passes
/// first.
async fn upload(partition: &mut Partition, end: Instant) -> Result<bool, ConnectError> {
    while partition.has_ended_rounds() {
        if Instant::now() >= end {
            return Ok(false);
        }
        partition.finish_some().await?;
    }
    partition.send_parts().await.map(|()| true)
}
