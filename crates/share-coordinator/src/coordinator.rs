//! The state machine for one `__share_group_state` partition and the share partitions that map to
//! it.
//!
//! All durable state comes from records. Cluster metadata is an additional input, because state is
//! kept only for partitions that exist.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ottla_metadata::MetadataImage;
use ottla_state_machine::{Decision, Machine, Millis, Offset, Token};
use ottla_time::MonotonicMillis;
use ottla_wire::{ErrorCode, Uuid};

use super::SHARE_STATE_TOPIC;
use super::cold_snapshots::ColdCheck;
use super::config::Config;
use super::partition::SharePartition;
use super::record::{Change, Record};
use super::request::{PartitionKey, Request, Response, ShareStateError};

/// Stores the state of the share partitions that map to one `__share_group_state` partition.
#[derive(Clone, Debug)]
pub struct ShareCoordinator {
    pub(super) config: Config,
    pub(super) partitions: BTreeMap<PartitionKey, SharePartition>,
    /// For each share partition, the first log offset needed to rebuild its state.
    needed_from: BTreeSet<Offset>,
    /// Offset after the last record.
    end: Offset,
    pub(super) cold_check: ColdCheck,
    pub(super) metadata: Arc<MetadataImage>,
    /// Wall-clock time minus the monotonic time used for deadlines.
    wall_clock_offset: Millis,
}

/// A change to soft state.
#[derive(Debug)]
pub struct SoftStateUpdate(pub(super) SoftChange);

#[derive(Debug)]
pub(super) enum SoftChange {
    ColdCheck(ColdCheck),
    Metadata(Arc<MetadataImage>),
}

impl Machine for ShareCoordinator {
    type Request = Request;
    type Response = Response;
    type Record = Record;
    type Touch = SoftStateUpdate;

    fn decide(&self, token: Token, request: Request, now: MonotonicMillis) -> Decision<Self> {
        match request {
            Request::Initialize(key, part) => self.initialize(token, key, &part, now),
            Request::Read(key, part) => self.read(token, key, &part, now),
            Request::Write(key, part) => self.write(token, key, &part, now),
            Request::Delete(key) => self.delete(token, key),
            Request::ReadSummary { key, includes_first_unfinished } => {
                self.read_summary(token, &key, includes_first_unfinished)
            }
            Request::Metadata(image) => Decision {
                touches: vec![SoftStateUpdate(SoftChange::Metadata(image))],
                ..Decision::answer(token, Response::Done)
            },
            Request::TopicsDeleted(image) => {
                // Newer metadata may have arrived first.
                let newest = Arc::clone(self.newest(&image));
                let records = self.tombstones(&newest);
                let updates = vec![SoftStateUpdate(SoftChange::Metadata(newest))];
                Decision { records, touches: updates, ..Decision::answer(token, Response::Done) }
            }
            Request::ForgetMissingTopics => {
                let mut decision = Decision::answer(token, Response::Done);
                // If even the coordinator's own topic is missing, the real metadata has not arrived
                // yet.
                if self.metadata.topics.id_of(SHARE_STATE_TOPIC).is_some() {
                    decision.records = self.tombstones(&self.metadata);
                }
                decision
            }
            Request::RedundantOffset => {
                let offset = self.needed_from.first().copied().unwrap_or(self.end);
                Decision::answer(token, Response::RedundantOffset(offset))
            }
        }
    }

    fn expire(&self, now: MonotonicMillis) -> Decision<Self> {
        self.snapshot_cold_partitions(now)
    }

    fn next_deadline(&self) -> Option<MonotonicMillis> {
        Some(self.cold_check.due())
    }

    fn apply(&mut self, offset: Offset, record: &Record) {
        self.end = offset + 1;
        let Record { key, change } = record;
        if let Change::Update(value) = change {
            let partition = self.partitions.entry(key.clone()).or_insert_with(|| {
                self.needed_from.insert(offset);
                SharePartition::without_snapshot(offset)
            });
            partition.update(value);
            return;
        }
        let before = self.partitions.remove(key);
        if let Some(before) = &before {
            self.needed_from.remove(&before.needed_from);
        }
        if let Change::Snapshot(value) = change {
            let updates = self.config.updates_per_snapshot;
            let next = SharePartition::snapshot(before.as_ref(), offset, value, updates);
            self.needed_from.insert(offset);
            self.partitions.insert(key.clone(), next);
        }
    }

    fn touch(&mut self, touch: SoftStateUpdate) {
        match touch.0 {
            SoftChange::ColdCheck(check) => self.cold_check = check,
            SoftChange::Metadata(image) => self.metadata = Arc::clone(self.newest(&image)),
        }
    }

    fn set_wall_clock_lead(&mut self, lead: Millis) {
        self.wall_clock_offset = lead;
    }

    fn check_consistency(&self) -> Result<(), String> {
        let mut needed = BTreeSet::new();
        for (key, partition) in &self.partitions {
            partition
                .check_consistency()
                .map_err(|violation| format!("{key:?}: {violation}: {partition:?}"))?;
            needed.insert(partition.needed_from);
        }
        if self.needed_from != needed {
            return Err(format!(
                "offsets {:?} are retained, expected {needed:?}",
                self.needed_from
            ));
        }
        Ok(())
    }
}

impl ShareCoordinator {
    /// Creates an empty coordinator, ready to replay records.
    #[must_use]
    pub fn new(config: Config, metadata: Arc<MetadataImage>) -> Self {
        Self {
            config,
            partitions: BTreeMap::new(),
            needed_from: BTreeSet::new(),
            end: 0,
            cold_check: ColdCheck::default(),
            metadata,
            wall_clock_offset: 0,
        }
    }

    /// Returns the offset after the last record.
    #[cfg(test)]
    pub(super) fn end(&self) -> Offset {
        self.end
    }

    /// Converts the monotonic time `now` to wall-clock time.
    pub(super) fn wall_time(&self, now: MonotonicMillis) -> Millis {
        now.0.saturating_add(self.wall_clock_offset)
    }

    /// Rejects a partition that does not exist in the cluster.
    pub(super) fn check_exists(&self, key: &PartitionKey) -> Result<(), ShareStateError> {
        match self.metadata.topics.by_id(key.topic_id) {
            Some(topic) if topic.partition(key.partition).is_some() => Ok(()),
            _ => Err(ErrorCode::UnknownTopicOrPartition.into()),
        }
    }

    fn newest<'a>(&'a self, other: &'a Arc<MetadataImage>) -> &'a Arc<MetadataImage> {
        let is_newer = other.provenance.offset >= self.metadata.provenance.offset;
        if is_newer { other } else { &self.metadata }
    }

    /// Returns tombstones for the share partitions whose topics no longer exist.
    fn tombstones(&self, metadata: &MetadataImage) -> Vec<Record> {
        let mut last: Option<(Uuid, bool)> = None;
        let mut is_missing = |topic_id: Uuid| match last {
            Some((known, is_missing)) if known == topic_id => is_missing,
            _ => {
                let is_missing = metadata.topics.by_id(topic_id).is_none();
                last = Some((topic_id, is_missing));
                is_missing
            }
        };
        let missing = self.partitions.keys().filter(|key| is_missing(key.topic_id));
        missing.map(|key| Record { key: key.clone(), change: Change::Tombstone }).collect()
    }
}
