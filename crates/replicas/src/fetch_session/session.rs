//! The partitions in a fetch session, in serving order. This module performs no I/O.
//!
//! A partition that returned records moves to the end, so that the response size limit does not
//! starve the partitions after it.
//!
//! A request reads only the *active* partitions. Once the fetcher has all of a partition's records
//! and offsets, the partition is *parked*, until it changes or the fetcher asks for something else.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use ottla_ids::NodeId;
use ottla_wire::{TopicIdPartition, Uuid};

use super::context::PartitionToRead;
use super::{INITIAL_EPOCH, next_epoch};
use crate::partition::{Partition, PartitionRequest};
use crate::watches::{ChangeList, Version, WatchGuard};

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

/// A read that began at the end of the readable records.
#[derive(Clone, Copy, Debug)]
pub struct IdleRead<'a> {
    pub partition: &'a Partition,
    /// The partition's version before the read.
    pub version: Version,
    /// The fetching follower, or `None` for a consumer.
    pub replica: Option<NodeId>,
}

/// A session's view of a partition's part of a response.
pub trait SessionResponse {
    /// Returns the state that the response reports, or `None` if the partition could not be read
    /// yet. An incremental response omits such a partition.
    fn reported_state(&self) -> Option<ReportedState>;

    /// Returns the read if there was nothing to fetch.
    fn idle_read(&self) -> Option<IdleRead<'_>>;
}

#[derive(Debug)]
struct CachedPartition {
    key: PartitionKey,
    /// The topic name once it has been resolved. It is retained if the topic is deleted.
    name: Option<Arc<str>>,
    request: PartitionRequest,
    high_watermark: i64,
    log_start_offset: i64,
    /// Set while the partition is parked.
    parked: Option<WatchGuard>,
}

impl CachedPartition {
    /// Records the offsets sent in a response. The receiver ignores offsets that come with an error
    /// or a diverging epoch, so in those cases the next response must include the partition again.
    fn remember(&mut self, state: &ReportedState) {
        let is_ignored = state.has_error || (self.request.is_from_follower() && state.is_urgent);
        self.high_watermark = if is_ignored { UNREPORTED } else { state.high_watermark };
        self.log_start_offset = state.log_start_offset;
    }

    fn to_read(&self) -> PartitionToRead {
        PartitionToRead {
            key: self.key.clone(),
            topic: self.name.clone(),
            request: self.request.clone(),
        }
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
    /// The positions of the active and of the parked partitions. Each partition is in exactly one.
    active: BTreeSet<u64>,
    parked: BTreeMap<TopicIdPartition, u64>,
    pub(super) changes: Arc<ChangeList>,
    /// See [`SessionRequest::scope`](super::SessionRequest::scope).
    scope: u64,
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
        if let Some(position) = self.positions.get(key) {
            self.activate(*position);
        }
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
            parked: None,
        };
        self.queue.insert(position, cached);
        self.active.insert(position);
    }

    /// Removes a partition.
    pub fn forget(&mut self, key: &PartitionKey) {
        if let Some(position) = self.positions.remove(key) {
            self.activate(position);
            self.active.remove(&position);
            self.queue.remove(&position);
        }
    }

    /// Activates every partition if `scope` differs from that of the previous request.
    pub(super) fn set_scope(&mut self, scope: u64) {
        if std::mem::replace(&mut self.scope, scope) != scope {
            for position in std::mem::take(&mut self.parked).into_values() {
                self.activate(position);
            }
        }
    }

    /// Returns true if any partition is parked.
    pub(super) fn has_parked(&self) -> bool {
        !self.parked.is_empty()
    }

    /// Returns the partitions that a new request must read, in serving order. `resolve` looks up
    /// topic names that are still unknown.
    pub(super) fn list_active(
        &mut self,
        resolve: impl Fn(&TopicKey) -> Option<Arc<str>>,
    ) -> Vec<PartitionToRead> {
        self.activate_changed();
        assert_eq!(
            self.active.len() + self.parked.len(),
            self.queue.len(),
            "each partition of a fetch session is either active or parked"
        );
        let to_read = self.active.iter().map(|position| {
            let cached = self.queue.get_mut(position).expect("an active partition is cached");
            if cached.name.is_none() {
                cached.name = resolve(&cached.key.topic);
            }
            cached.to_read()
        });
        to_read.collect()
    }

    /// Returns the partitions that a waiting request must read in addition, in serving order.
    pub(super) fn take_changed(&mut self) -> Vec<PartitionToRead> {
        let mut positions = self.activate_changed();
        positions.sort_unstable();
        positions.iter().map(|position| self.queue[position].to_read()).collect()
    }

    /// Activates the parked partitions that have changed, and returns their positions.
    fn activate_changed(&mut self) -> Vec<u64> {
        let changed = self.changes.take();
        let positions: Vec<u64> =
            changed.iter().filter_map(|id| self.parked.get(id)).copied().collect();
        for position in &positions {
            self.activate(*position);
        }
        positions
    }

    fn activate(&mut self, position: u64) {
        if let Some(guard) = self.queue.get_mut(&position).and_then(|cached| cached.parked.take()) {
            self.parked.remove(&guard.watch.partition);
            self.active.insert(position);
        }
    }

    /// Parks an active partition if repeating the read of `response` would have no effect.
    pub(super) fn park_if_idle(&mut self, key: &PartitionKey, response: &impl SessionResponse) {
        let Some(IdleRead { partition, version, replica }) = response.idle_read() else { return };
        let Some(position) = self.positions.get(key) else { return };
        let Some(cached) = self.queue.get_mut(position) else { return };
        cached.parked = match replica {
            Some(replica) => {
                partition.park_follower(replica, &cached.request, version, &self.changes)
            }
            None => partition.park_consumer(version, &self.changes),
        };
        if cached.parked.is_some() {
            self.active.remove(position);
            self.parked.insert(partition.key(), *position);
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
            self.active.remove(position);
            *position = self.next_position;
            self.next_position += 1;
            self.queue.insert(*position, cached);
            self.active.insert(*position);
        }
        must_include
    }
}
