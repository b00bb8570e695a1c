//! The segments of a partition as a listing of the store shows them, for a cluster that has lost `__remote_log_metadata`.
//!
//! A copy writes the manifest last and a deletion removes it first, so a segment with a manifest is whole or damaged.
use std::collections::BTreeMap;

use ottla_log::{EpochStart, RemotePart};
use ottla_object_store::{Object, ObjectStore, list_all};
use ottla_wire::Uuid;

use crate::error::{Error, Result};
use crate::metadata::{Change, Event, PartitionId, RemoteSegment, SegmentState};
use crate::objects::{Keys, Manifest, described};

/// The objects of one partition, as segments.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct FoundSegments {
    /// Segments that can be read, by start offset.
    pub whole: Vec<FoundSegment>,
    /// Remains of copies and deletions that did not end. Only their ids and start offsets are known.
    pub unfinished: Vec<FoundSegment>,
    /// One error for each segment with a manifest that can't be read. Their objects are in neither list.
    pub damaged: Vec<Error>,
}

/// A segment, and the time at which the last of its objects was written.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct FoundSegment {
    pub segment: RemoteSegment,
    pub written_ms: i64,
}

impl FoundSegments {
    /// Lists the objects of a partition, and downloads the manifests of the segments that are not `known`.
    ///
    /// # Errors
    /// The store fails.
    pub async fn list(
        store: &dyn ObjectStore,
        partition: &PartitionId,
        known: &[RemoteSegment],
    ) -> Result<Self> {
        Self::list_where(store, partition, known, |_| true).await
    }

    /// As [`FoundSegments::list`], but only for the segment IDs that `is_wanted` accepts.
    pub(crate) async fn list_where(
        store: &dyn ObjectStore,
        partition: &PartitionId,
        known: &[RemoteSegment],
        is_wanted: impl Fn(Uuid) -> bool,
    ) -> Result<Self> {
        let folder = partition.folder();
        let mut by_segment: BTreeMap<(i64, Uuid), Vec<Object>> = BTreeMap::new();
        for object in list_all(store, &folder).await? {
            if let Some(segment) = object.key.strip_prefix(&folder).and_then(Keys::segment_of) {
                by_segment.entry(segment).or_default().push(object);
            }
        }
        by_segment.retain(|(_, id), _| is_wanted(*id));
        let known: BTreeMap<Uuid, &RemoteSegment> = known.iter().map(|one| (one.id, one)).collect();
        let mut found = Self::default();
        for ((start_offset, id), objects) in by_segment {
            let written_ms = objects.iter().map(|object| object.modified_ms).max().unwrap_or(0);
            let segment = named(start_offset, id);
            let keys = Keys::of(partition, &segment);
            let lacks = |key: &&String| objects.iter().all(|object| object.key != **key);
            if lacks(&&keys.manifest) {
                found.unfinished.push(FoundSegment { segment, written_ms });
                continue;
            }
            let segment =
                match ([&keys.records, &keys.indexes].into_iter().find(lacks), known.get(&id)) {
                    (Some(key), _) => Err(unreadable(store, key, "it is missing")),
                    (None, Some(known)) => Ok(RemoteSegment::clone(known)),
                    (None, None) => described(&store.get(&keys.manifest).await?, id)
                        .map_err(|detail| unreadable(store, &keys.manifest, &detail)),
                };
            match segment {
                Ok(segment) => found.whole.push(FoundSegment { segment, written_ms }),
                Err(error) => found.damaged.push(error),
            }
        }
        Ok(found)
    }

    /// Events that list the segments. The partition's leader deletes the unfinished ones.
    pub fn events(&self, partition: &PartitionId, broker_id: i32) -> impl Iterator<Item = Event> {
        let event = move |found: &FoundSegment, change| Event {
            partition: partition.clone(),
            broker_id,
            timestamp_ms: found.written_ms,
            change,
            writer: None,
        };
        let all = self.whole.iter().chain(&self.unfinished);
        let added = all.map(move |found| event(found, Change::Added(found.segment.clone())));
        added.chain(self.whole.iter().map(move |found| {
            let (segment_id, state) = (found.segment.id, SegmentState::CopyFinished);
            event(found, Change::Updated { segment_id, state })
        }))
    }
}

impl RemoteSegment {
    /// Downloads the beginning of a log whose local records follow this segment, and that starts at `log_start` or later.
    ///
    /// # Errors
    /// The store fails, or the segment's indexes are damaged.
    pub async fn part_up_to(
        &self,
        store: &dyn ObjectStore,
        partition: &PartitionId,
        log_start: i64,
    ) -> Result<RemotePart> {
        let keys = Keys::of(partition, self);
        let (manifest, indexes) =
            (store.get(&keys.manifest).await?, store.get(&keys.indexes).await?);
        let indexes = Manifest::parse(&manifest, &indexes)
            .map_err(|detail| unreadable(store, &keys.manifest, &detail))?
            .indexes;
        crate::follower::part_of(indexes, self, log_start)
            .ok_or_else(|| unreadable(store, &keys.indexes, "its leader epochs are damaged"))
    }
}

/// A segment of which only the key is known.
fn named(start_offset: i64, id: Uuid) -> RemoteSegment {
    RemoteSegment {
        id,
        start_offset,
        end_offset: start_offset,
        max_timestamp_ms: -1,
        // Kafka refuses a segment without epochs.
        leader_epochs: vec![EpochStart { leader_epoch: 0, start_offset }],
        bytes: 0,
        is_transaction_index_empty: true,
    }
}

fn unreadable(store: &dyn ObjectStore, key: &str, detail: &str) -> Error {
    Error::Unreadable { url: store.url(key), detail: detail.to_owned() }
}
