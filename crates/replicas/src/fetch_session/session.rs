//! The partitions in a fetch session, in serving order. This module performs no I/O.
//!
//! A partition that returned records moves to the end, so that the response size limit does not
//! starve the partitions after it.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use ottla_wire::Uuid;

use super::{INITIAL_EPOCH, next_epoch};
use crate::partition::PartitionRequest;

/// Marks a cached offset that the fetcher has not received.
const UNREPORTED: i64 = -1;

/// A topic in a request, identified by ID since version 13 and by name in earlier versions.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum TopicKey {
    Id(Uuid),
    Name(Arc<str>),
}

/// Identifies a partition in a request.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct PartitionKey {
    pub topic: TopicKey,
    pub partition: i32,
}

/// The fields of a partition response that determine whether an incremental response includes it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReportedState {
    pub high_watermark: i64,
    pub log_start_offset: i64,
    pub has_records: bool,
    pub has_error: bool,
    /// True if there is a diverging epoch or a preferred read replica, which must always be sent.
    pub is_urgent: bool,
}

#[derive(Clone, Debug)]
struct CachedPartition {
    key: PartitionKey,
    /// The topic name once it has been resolved. It is retained if the topic is deleted.
    name: Option<Arc<str>>,
    request: PartitionRequest,
    high_watermark: i64,
    log_start_offset: i64,
}

impl CachedPartition {
    /// Records the offsets sent in a response. The receiver ignores offsets that come with an error
    /// or a diverging epoch, so in those cases the next response must include the partition again.
    fn remember(&mut self, state: &ReportedState) {
        let is_ignored = state.has_error || (self.request.is_from_follower() && state.is_urgent);
        self.high_watermark = if is_ignored { UNREPORTED } else { state.high_watermark };
        self.log_start_offset = state.log_start_offset;
    }
}

/// The partitions in a session.
#[derive(Debug, Default)]
pub struct Session {
    pub(super) epoch: i32,
    pub(super) uses_topic_ids: bool,
    positions: HashMap<PartitionKey, u64>,
    queue: BTreeMap<u64, CachedPartition>,
    next_position: u64,
}

impl Session {
    /// Creates a session that expects its first incremental request.
    #[must_use]
    pub fn new(uses_topic_ids: bool) -> Self {
        Self { epoch: next_epoch(INITIAL_EPOCH), uses_topic_ids, ..Self::default() }
    }

    /// Returns the number of partitions.
    #[must_use]
    pub fn len(&self) -> usize {
        self.queue.len()
    }

    /// Returns true if the session has no partitions.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.queue.is_empty()
    }

    /// Adds a partition, or changes its fetch parameters.
    pub fn set(&mut self, key: &PartitionKey, name: Option<&Arc<str>>, request: PartitionRequest) {
        if let Some(cached) =
            self.positions.get(key).and_then(|position| self.queue.get_mut(position))
        {
            // A follower discards any response from the previous leader epoch, including its
            // offsets.
            if request.is_from_follower()
                && request.current_leader_epoch != cached.request.current_leader_epoch
            {
                cached.high_watermark = UNREPORTED;
            }
            cached.request = request;
            return;
        }
        let position = self.next_position;
        self.next_position += 1;
        self.positions.insert(key.clone(), position);
        let name = name.cloned();
        let cached = CachedPartition {
            key: key.clone(),
            name,
            request,
            high_watermark: UNREPORTED,
            log_start_offset: UNREPORTED,
        };
        self.queue.insert(position, cached);
    }

    /// Removes a partition.
    pub fn forget(&mut self, key: &PartitionKey) {
        if let Some(position) = self.positions.remove(key) {
            self.queue.remove(&position);
        }
    }

    /// Visits every partition in serving order. `resolve` looks up topic names that are still
    /// unknown.
    pub fn visit(
        &mut self,
        resolve: impl Fn(&TopicKey) -> Option<Arc<str>>,
        mut visit: impl FnMut(&PartitionKey, Option<&Arc<str>>, &PartitionRequest),
    ) {
        for cached in self.queue.values_mut() {
            if cached.name.is_none() {
                cached.name = resolve(&cached.key.topic);
            }
            visit(&cached.key, cached.name.as_ref(), &cached.request);
        }
    }

    /// Records the partition state sent in a full response.
    pub fn remember(&mut self, key: &PartitionKey, state: &ReportedState) {
        if let Some(cached) =
            self.positions.get(key).and_then(|position| self.queue.get_mut(position))
        {
            cached.remember(state);
        }
    }

    /// Records the partition's state, and returns true if an incremental response must include it.
    pub fn update(&mut self, key: &PartitionKey, state: &ReportedState) -> bool {
        let Some(position) = self.positions.get_mut(key) else { return false };
        let Some(cached) = self.queue.get_mut(position) else { return false };
        let mut must_include = state.has_records || state.is_urgent || state.has_error;
        must_include |= cached.high_watermark != state.high_watermark;
        must_include |= cached.log_start_offset != state.log_start_offset;
        cached.remember(state);
        if state.has_records
            && let Some(cached) = self.queue.remove(position)
        {
            *position = self.next_position;
            self.next_position += 1;
            self.queue.insert(*position, cached);
        }
        must_include
    }
}
