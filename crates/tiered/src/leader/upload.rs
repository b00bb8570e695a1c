//! Copies one segment: appends a `CopyStarted` event, uploads three objects, and appends a
//! `CopyFinished` event.
use std::sync::Arc;

use ottla_ids::LeaderEpoch;
use ottla_log::ClosedSegment;
use ottla_object_store::{StoreError, Upload};
use ottla_wire::Uuid;
use tokio::time::timeout;

use crate::deletion::COPY_TIMEOUT;
use crate::error::{Error, Result};
use crate::metadata::{PartitionId, RemoteSegment, SegmentChange, SegmentState, Writer};
use crate::objects::{SegmentKeys, pack};
use crate::storage::{RemoteStorage, blocking, with_tiered};
use crate::traits::{Activity, LockedLog};

/// One attempt to copy a segment.
pub(super) struct SegmentCopy<'a> {
    storage: &'a RemoteStorage,
    partition: &'a PartitionId,
    writer: Writer,
    closed: Arc<ClosedSegment>,
    segment: RemoteSegment,
    keys: SegmentKeys,
}

impl<'a> SegmentCopy<'a> {
    pub(super) fn new(
        storage: &'a RemoteStorage,
        partition: &'a PartitionId,
        leader_epoch: LeaderEpoch,
        closed: ClosedSegment,
    ) -> Self {
        let mut id = [0; 16];
        storage.parts.random.fill(&mut id);
        let summary = closed.summary();
        let segment = RemoteSegment {
            id: Uuid::from_random(id),
            start_offset: summary.base_offset,
            end_offset: summary.next_offset - 1,
            max_timestamp_ms: closed.max_timestamp(),
            leader_epochs: closed.leader_epochs(),
            bytes: summary.bytes,
            is_transaction_index_empty: !closed.has_aborted(),
        };
        let keys = SegmentKeys::new(partition, &segment);
        let writer = Writer { leader_epoch, skip_if_finished: false };
        Self { storage, partition, writer, closed: Arc::new(closed), segment, keys }
    }

    /// Copies the segment. If object storage failed last time, probes it first, so that an outage
    /// does not fill `__remote_log_metadata` with failed attempts.
    pub(super) async fn run(&self, log: &impl LockedLog, should_probe_store: bool) -> Result<()> {
        let observer = &self.storage.parts.observer;
        observer.count(self.partition, Activity::CopyStarted);
        let copied = self.copy_with_timeout(log, should_probe_store).await;
        let RemoteSegment { id, start_offset, end_offset, bytes, .. } = self.segment;
        match &copied {
            Ok(()) => {
                observer.count(self.partition, Activity::Copied { bytes });
                tracing::info!(partition = %self.partition, start_offset, end_offset, bytes, segment = %id, "segment copied to remote storage");
            }
            Err(Error::Cancelled) => {}
            Err(_) => observer.count(self.partition, Activity::CopyFailed),
        }
        copied
    }

    async fn copy_with_timeout(
        &self,
        log: &impl LockedLog,
        should_probe_store: bool,
    ) -> Result<()> {
        let storage = self.storage;
        let key = &self.keys.manifest;
        if self.segment.leader_epochs.is_empty() {
            return Err(self.not_copied("its records have no leader epoch"));
        }
        if should_probe_store {
            let probe = storage.request(key, storage.parts.store.size(key)).await;
            if let Err(error @ Error::Store(StoreError::Failed { .. })) = probe {
                return Err(error);
            }
        }
        storage.parts.observer.before_copy(self.segment.bytes).await;
        let copied = timeout(COPY_TIMEOUT, self.copy(log)).await;
        copied.unwrap_or_else(|_| Err(self.not_copied("it took more than an hour")))
    }

    async fn copy(&self, log: &impl LockedLog) -> Result<()> {
        let storage = self.storage;
        let store = &self.storage.parts.store;
        let keys = &self.keys;
        with_tiered(log, |_| Ok(()))?;
        let closed = Arc::clone(&self.closed);
        // Intact replicas delete their copies once the segment is in remote storage.
        let read = move || closed.verify().and_then(|()| closed.read_indexes());
        let indexes = blocking(read).await?;
        // A replica that has become a follower may have truncated the segment, which is no damage.
        with_tiered(log, |_| Ok(()))?;
        let indexes = indexes?;
        let (indexes, manifest) = pack(
            self.partition,
            &self.segment,
            &indexes,
            storage.parts.broker_id,
            storage.now_ms(),
        );
        storage
            .append(self.partition, SegmentChange::Added(self.segment.clone()), self.writer)
            .await?;
        self.upload_records(log).await?;
        storage.request(&keys.indexes, store.put(&keys.indexes, indexes)).await?;
        // A leader never truncates its log, so if this replica is still the leader, the bytes it
        // read are the segment's real contents. The manifest proves that to anyone who finds the
        // objects without the events.
        self.require(log, SegmentState::CopyStarted)?;
        storage.request(&keys.manifest, store.put(&keys.manifest, manifest)).await?;
        self.require(log, SegmentState::CopyStarted)?;
        let finished = SegmentChange::Updated {
            segment_id: self.segment.id,
            state: SegmentState::CopyFinished,
        };
        storage.append(self.partition, finished, self.writer).await?;
        self.require(log, SegmentState::CopyFinished)
    }

    async fn upload_records(&self, log: &impl LockedLog) -> Result<()> {
        let storage = self.storage;
        let key = &self.keys.records;
        let bytes = self.segment.bytes;
        let mut upload =
            Upload::new(Arc::clone(&storage.parts.store), key.clone(), storage.part_bytes);
        for start in (0..bytes).step_by(storage.part_bytes) {
            self.require(log, SegmentState::CopyStarted)?;
            let closed = Arc::clone(&self.closed);
            let end = bytes.min(start + storage.part_bytes as u64);
            let part = blocking(move || closed.read(start..end)).await??;
            storage.request(key, upload.write(&part)).await?;
        }
        storage.request(key, upload.finish()).await
    }

    /// Checks that this replica is still the leader and that no other leader has started deleting
    /// the copy.
    fn require(&self, log: &impl LockedLog, state: SegmentState) -> Result<()> {
        with_tiered(log, |_| Ok(()))?;
        let found = (self.storage.catalog()).with_index(self.partition, |index| {
            index.get(self.segment.id).map(|entry| entry.state)
        });
        if found == Some(state) {
            Ok(())
        } else {
            Err(self.not_copied("another broker has deleted the copy"))
        }
    }

    fn not_copied(&self, reason: &'static str) -> Error {
        Error::NotCopied { base_offset: self.segment.start_offset, reason }
    }
}
