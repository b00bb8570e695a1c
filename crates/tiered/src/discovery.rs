//! Discovers a partition's segments by listing the bucket, for a cluster that has lost
//! `__remote_log_metadata`.
//!
//! A copy writes the manifest last and a deletion removes it first. A segment that has a manifest
//! is therefore either complete or corrupt, but never partially copied or deleted. The exception is
//! a manifest upload that times out and takes effect after the leader has deleted the failed copy.
use std::collections::BTreeMap;
use std::ops::Range;

use ottla_ids::{LeaderEpoch, NodeId};
use ottla_log::{EpochStart, RemotePart};
use ottla_object_store::{Object, ObjectStore, list_all};
use ottla_wire::Uuid;

use crate::error::{Error, Result};
use crate::metadata::{PartitionId, RemoteSegment, SegmentChange, SegmentEvent, SegmentState};
use crate::objects::{Manifest, SegmentKeys, parse_segment_metadata};
use crate::unlisted::subtract;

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
        Self::list_from(store, partition, known, 0).await
    }

    /// Like [`FoundSegments::list`], but a manifest without its segment is not reported as damage
    /// if all of its offsets are before `log_start`.
    ///
    /// # Errors
    /// Fails if object storage fails.
    pub async fn list_from(
        store: &dyn ObjectStore,
        partition: &PartitionId,
        known: &[RemoteSegment],
        log_start: i64,
    ) -> Result<Self> {
        let needed = log_start..i64::MAX;
        Self::list_where(store, partition, known, &[needed], |_| true).await
    }

    /// Lists the segments whose IDs `is_match` accepts. Late uploads can recreate some objects of a
    /// deleted copy, so a segment that lacks objects is damaged only if it has `needed` offsets
    /// that no complete segment has. Otherwise it is unfinished, or ignored if its records exist.
    pub(crate) async fn list_where(
        store: &dyn ObjectStore,
        partition: &PartitionId,
        known: &[RemoteSegment],
        needed: &[Range<i64>],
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
        let mut incomplete = Vec::new();
        for ((start_offset, id), objects) in by_segment {
            let written_ms = objects.iter().map(|object| object.modified_ms).max().unwrap_or(0);
            let segment = placeholder_segment(start_offset, id);
            let keys = SegmentKeys::new(partition, &segment);
            let lacks = |key: &&String| objects.iter().all(|object| object.key != **key);
            if lacks(&&keys.manifest) {
                found.unfinished.push(FoundSegment { segment, written_ms });
                continue;
            }
            let described = match known.get(&id) {
                Some(known) => Ok(RemoteSegment::clone(known)),
                None => parse_segment_metadata(&store.get(&keys.manifest).await?, id),
            };
            match (described, [&keys.records, &keys.indexes].into_iter().find(lacks)) {
                (Ok(segment), None) => found.complete.push(FoundSegment { segment, written_ms }),
                (Ok(described), Some(key)) => {
                    let leftover =
                        lacks(&&keys.records).then_some(FoundSegment { segment, written_ms });
                    incomplete.push((leftover, described, key.clone()));
                }
                (_, Some(key)) => found.damaged.push(unreadable(store, key, "it is missing")),
                (Err(detail), None) => {
                    found.damaged.push(unreadable(store, &keys.manifest, &detail))
                }
            }
        }
        for (leftover, segment, missing_key) in incomplete {
            if found.depends_on(&segment, needed) {
                found.damaged.push(unreadable(store, &missing_key, "it is missing"));
            } else {
                found.unfinished.extend(leftover);
            }
        }
        Ok(found)
    }

    /// Returns whether `segment` has `needed` offsets that no complete segment has.
    fn depends_on(&self, segment: &RemoteSegment, needed: &[Range<i64>]) -> bool {
        let gaps = self.complete.iter().fold(needed.to_vec(), |gaps, found| {
            subtract(&gaps, &(found.segment.start_offset..found.segment.next_offset()))
        });
        gaps.iter().any(|gap| gap.start <= segment.end_offset && segment.start_offset < gap.end)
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
        let indexes = Manifest::download(store, &keys).await?.indexes;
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

pub(crate) fn unreadable(store: &dyn ObjectStore, key: &str, detail: &str) -> Error {
    Error::Unreadable { url: store.url(key), detail: detail.to_owned() }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use ottla_object_store::MemoryStore;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn late_manifest_of_a_deleted_copy_is_damage_only_if_its_offsets_are_needed() {
        let store = MemoryStore::new(0, 0);
        let partition = PartitionId { topic_id: Uuid::default(), partition: 0, topic: "t".into() };
        let copies = [1, 2].map(|id| placeholder_segment(5, Uuid::from_bytes([id; 16])));
        let damaged_and_unfinished = async |log_start| {
            let found = FoundSegments::list_from(&*store, &partition, &copies, log_start).await;
            found.map(|found| (found.damaged.len(), found.unfinished.len())).unwrap()
        };

        let [_, _, manifest] = partition.object_keys(&copies[0]);
        store.put(&manifest, Bytes::new()).await.unwrap();
        assert_eq!(damaged_and_unfinished(5).await, (1, 0));
        assert_eq!(damaged_and_unfinished(6).await, (0, 1));

        for key in partition.object_keys(&copies[1]) {
            store.put(&key, Bytes::new()).await.unwrap();
        }
        assert_eq!(damaged_and_unfinished(5).await, (0, 1));

        let [records, ..] = partition.object_keys(&copies[0]);
        store.put(&records, Bytes::new()).await.unwrap();
        assert_eq!(damaged_and_unfinished(5).await, (0, 0));
    }
}
