//! Discovers a partition's segments by listing the bucket, for a cluster that has lost
//! `__remote_log_metadata`.
//!
//! A copy writes the manifest last and a deletion removes it first. A segment that has a manifest
//! is therefore either complete or corrupt, but never partially copied or deleted.
use std::collections::BTreeMap;

use ottla_ids::{LeaderEpoch, NodeId};
use ottla_log::{EpochStart, RemotePart};
use ottla_object_store::{Object, ObjectStore, list_all};
use ottla_wire::Uuid;

use crate::error::{Error, Result};
use crate::metadata::{PartitionId, RemoteSegment, SegmentChange, SegmentEvent, SegmentState};
use crate::objects::{Manifest, SegmentKeys, parse_segment_metadata};

/// A partition's objects, grouped into segments.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct FoundSegments {
    /// Readable segments, sorted by start offset.
    pub complete: Vec<FoundSegment>,
    /// Leftovers from interrupted copies and deletions. Only their IDs and start offsets are known.
    pub unfinished: Vec<FoundSegment>,
    /// One error for each segment that has a manifest but cannot be read. These segments are in
    /// neither list above.
    pub damaged: Vec<Error>,
}

/// A segment and the time its last object was written.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct FoundSegment {
    pub segment: RemoteSegment,
    pub written_ms: i64,
}

impl FoundSegments {
    /// Lists a partition's objects and downloads the manifests of segments that are not in `known`.
    ///
    /// # Errors
    /// Fails if object storage fails.
    pub async fn list(
        store: &dyn ObjectStore,
        partition: &PartitionId,
        known: &[RemoteSegment],
    ) -> Result<Self> {
        Self::list_where(store, partition, known, |_| true).await
    }

    /// Like [`FoundSegments::list`], but only for the segment IDs that `is_match` accepts.
    pub(crate) async fn list_where(
        store: &dyn ObjectStore,
        partition: &PartitionId,
        known: &[RemoteSegment],
        is_match: impl Fn(Uuid) -> bool,
    ) -> Result<Self> {
        let prefix = partition.key_prefix();
        let mut by_segment: BTreeMap<(i64, Uuid), Vec<Object>> = BTreeMap::new();
        for object in list_all(store, &prefix).await? {
            if let Some(segment) =
                object.key.strip_prefix(&prefix).and_then(SegmentKeys::parse_segment)
            {
                by_segment.entry(segment).or_default().push(object);
            }
        }
        by_segment.retain(|(_, id), _| is_match(*id));
        let known: BTreeMap<Uuid, &RemoteSegment> = known.iter().map(|one| (one.id, one)).collect();
        let mut found = Self::default();
        for ((start_offset, id), objects) in by_segment {
            let written_ms = objects.iter().map(|object| object.modified_ms).max().unwrap_or(0);
            let segment = placeholder_segment(start_offset, id);
            let keys = SegmentKeys::new(partition, &segment);
            let lacks = |key: &&String| objects.iter().all(|object| object.key != **key);
            if lacks(&&keys.manifest) {
                found.unfinished.push(FoundSegment { segment, written_ms });
                continue;
            }
            let segment =
                match ([&keys.records, &keys.indexes].into_iter().find(lacks), known.get(&id)) {
                    (Some(key), _) => Err(unreadable(store, key, "it is missing")),
                    (None, Some(known)) => Ok(RemoteSegment::clone(known)),
                    (None, None) => parse_segment_metadata(&store.get(&keys.manifest).await?, id)
                        .map_err(|detail| unreadable(store, &keys.manifest, &detail)),
                };
            match segment {
                Ok(segment) => found.complete.push(FoundSegment { segment, written_ms }),
                Err(error) => found.damaged.push(error),
            }
        }
        Ok(found)
    }

    /// Returns the events that register these segments. The partition's leader later deletes the
    /// unfinished segments.
    pub fn events(
        &self,
        partition: &PartitionId,
        broker_id: NodeId,
    ) -> impl Iterator<Item = SegmentEvent> {
        let event = move |found: &FoundSegment, change| SegmentEvent {
            partition: partition.clone(),
            broker_id,
            timestamp_ms: found.written_ms,
            change,
            writer: None,
        };
        let all = self.complete.iter().chain(&self.unfinished);
        let added = all.map(move |found| event(found, SegmentChange::Added(found.segment.clone())));
        added.chain(self.complete.iter().map(move |found| {
            let segment_id = found.segment.id;
            let state = SegmentState::CopyFinished;
            event(found, SegmentChange::Updated { segment_id, state })
        }))
    }
}

impl RemoteSegment {
    /// Downloads the initial state for a log whose local records follow this segment. The log
    /// starts at or after `log_start`.
    ///
    /// # Errors
    /// Fails if object storage fails or the segment's indexes are corrupt.
    pub async fn download_remote_part(
        &self,
        store: &dyn ObjectStore,
        partition: &PartitionId,
        log_start: i64,
    ) -> Result<RemotePart> {
        let keys = SegmentKeys::new(partition, self);
        let manifest = store.get(&keys.manifest).await?;
        let indexes = store.get(&keys.indexes).await?;
        let indexes = Manifest::parse(&manifest, &indexes)
            .map_err(|detail| unreadable(store, &keys.manifest, &detail))?
            .indexes;
        crate::follower::build_remote_part(indexes, self, log_start)
            .ok_or_else(|| unreadable(store, &keys.indexes, "its leader epochs are damaged"))
    }
}

/// Builds a placeholder for a segment that is known only by its object key.
fn placeholder_segment(start_offset: i64, id: Uuid) -> RemoteSegment {
    RemoteSegment {
        id,
        start_offset,
        end_offset: start_offset,
        max_timestamp_ms: -1,
        // Kafka rejects a segment without leader epochs.
        leader_epochs: vec![EpochStart { leader_epoch: LeaderEpoch(0), start_offset }],
        bytes: 0,
        is_transaction_index_empty: true,
    }
}

fn unreadable(store: &dyn ObjectStore, key: &str, detail: &str) -> Error {
    Error::Unreadable { url: store.url(key), detail: detail.to_owned() }
}
