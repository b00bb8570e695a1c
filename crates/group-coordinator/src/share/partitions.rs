//! Tracks the initialization and deletion of share partition state, which the share coordinators
//! store.
//!
//! Initialization spans two logs, so it takes two steps. The group coordinator first records the
//! partitions as initializing and returns an InitializeShareGroupState request for the broker to
//! send. When the broker reports success, a second record marks them as initialized, and only then
//! can they be assigned.
//!
//! Because the intent is committed before the request is sent, a failover cannot lose track of an
//! initialization in progress. If no result arrives within
//! `group.share.initialize.retry.interval.ms`, the next heartbeat repeats the request. If the
//! broker reports a failure, the next heartbeat retries immediately. Failed partitions stay marked
//! as initializing, because they may have state that must be deleted with the group.
//!
//! `share.auto.offset.reset` applies only to a topic that is older than the group's interest in it.
//! A topic that the group was waiting for starts at offset 0, because records can arrive before the
//! next heartbeat. The group waits for a name if a member subscribes to it while no such topic
//! exists, or if a topic that the group was consuming is deleted. These names are stored with the
//! partitions, so they survive a failover.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use ottla_state_machine::{Decision, Millis, Token};
use ottla_time::MonotonicMillis;
use ottla_wire::messages::initialize_share_group_state_request::{
    InitializeStateData, PartitionData,
};
use ottla_wire::messages::{InitializeShareGroupStateRequest, InitializeShareGroupStateResponse};
use ottla_wire::{ErrorCode, Uuid};

use super::state::{Attempt, Draft, Share, StatePartitions, TopicState};
use crate::coordinator::GroupCoordinator;
use crate::group::Group;
use crate::modern::{GroupEpoch, TopicProtocol};
use crate::request::{Response, SharePartitions};

/// A placeholder start offset, which the partition leader resolves using `share.auto.offset.reset`.
pub(super) const UNSET: i64 = -1;

/// The time that an attempt gets even with a shorter retry interval, so that it can finish at all.
/// The broker abandons an attempt before the coordinator starts the next.
pub const INITIALIZATION_TIME_MIN: Duration = Duration::from_secs(5);

/// The maximum increase of the group epoch to catch up with the state of a deleted group.
const EPOCH_STEP_MAX: i32 = 1 << 16;

/// No topic has a longer name.
const TOPIC_NAME_BYTES_MAX: usize = 249;

/// Start offsets by topic and partition.
pub(super) type Offsets = BTreeMap<Uuid, BTreeMap<i32, i64>>;

impl GroupCoordinator {
    /// Handles the result of an initialization.
    pub(crate) fn share_state_initialized(
        &self,
        token: Token,
        request: &InitializeShareGroupStateRequest,
        response: &InitializeShareGroupStateResponse,
        now: MonotonicMillis,
    ) -> Decision<Self> {
        let reply = Decision::answer(token, Response::ShareStateReported);
        let Some(Group::Share(group)) = self.group(&request.group_id) else { return reply };
        let mut codes = BTreeMap::new();
        for topic in &response.results {
            for result in &topic.partitions {
                let code = ErrorCode::from_code(result.error_code);
                codes.insert((topic.topic_id, result.partition), code);
            }
        }
        let mut draft = Draft::new(self, now, group.clone());
        let mut state = draft.state_partitions();
        let mut has_foreign_state = false;
        for InitializeStateData { topic_id, partitions, .. } in &request.topics {
            let code = |part: &PartitionData| codes.get(&(*topic_id, part.partition)).copied();
            let has_succeeded = |part: &PartitionData| code(part) == Some(ErrorCode::None);
            // Partitions without a start offset are completed together or not at all, so that a
            // retry still treats the topic as new to the group.
            let is_whole = partitions.iter().all(has_succeeded);
            let completed = partitions.iter().filter(|part| {
                state.is_initialized(*topic_id, part.partition)
                    || has_succeeded(part) && (is_whole || part.start_offset != UNSET)
            });
            let completed = completed.map(|part| part.partition).collect();
            state.complete(*topic_id, &completed);

            let Some(epoch) = partitions.first().map(|part| GroupEpoch(part.state_epoch)) else {
                continue;
            };
            // An offset reset may have started since this attempt.
            let attempts = &mut draft.group.soft.details.attempts;
            if attempts.get(topic_id).is_some_and(|latest| latest.epoch <= epoch) {
                attempts.remove(topic_id);
            }
            has_foreign_state |= epoch == group.epoch
                && partitions.iter().any(|part| code(part) == Some(ErrorCode::FencedStateEpoch));
        }
        if has_foreign_state {
            // State with a higher epoch than the group's is left over from a deleted group with the
            // same name. Its epoch is unknown, so the group's epoch doubles until it has caught up.
            let epoch = group.epoch.0.saturating_add(group.epoch.0.min(EPOCH_STEP_MAX));
            draft.write_epoch(GroupEpoch(epoch), group.metadata_hash);
        }
        if draft.group.details.state_partitions.as_deref() != Some(&state) {
            draft.write_state_partitions(&state);
        }
        draft.into_decision().and_answer(token, Response::ShareStateReported)
    }

    /// Records that the share coordinators have deleted the state for these topics.
    pub(crate) fn share_state_deleted(
        &self,
        token: Token,
        group_id: &str,
        topics: &[Uuid],
        now: MonotonicMillis,
    ) -> Decision<Self> {
        let reply = Decision::answer(token, Response::ShareStateReported);
        let Some(Group::Share(group)) = self.group(group_id) else { return reply };
        let mut draft = Draft::new(self, now, group.clone());
        let mut state = draft.state_partitions();
        // A topic that is being reinitialized has already been removed from this map.
        state.deleting.retain(|topic, _| !topics.contains(topic));
        if draft.group.details.state_partitions.as_deref() != Some(&state) {
            draft.write_state_partitions(&state);
        }
        draft.into_decision().and_answer(token, Response::ShareStateReported)
    }

    /// Returns a group's initialized partitions, for DescribeShareGroupOffsets.
    pub(crate) fn share_partitions(&self, token: Token, group_id: &str) -> Decision<Self> {
        let group = match self.group(group_id) {
            Some(Group::Share(group)) => Some(group),
            _ => None,
        };
        let state = group.and_then(|group| group.details.state_partitions.as_deref());
        let topics = state.into_iter().flat_map(|state| &state.initialized);
        let mut partitions: SharePartitions =
            topics.map(|(topic, state)| (*topic, state.partitions.clone())).collect();
        // A partition stays visible while a mirror replaces its start offset.
        for (topic, index) in state.into_iter().flat_map(|state| state.mirrored.partitions()) {
            partitions.entry(topic).or_default().insert(index);
        }
        Decision::answer(token, Response::SharePartitions(partitions))
    }

    /// Removes deleted topics from share groups. The share coordinators see the same metadata and
    /// delete the state themselves.
    pub(crate) fn forget_share_topics(
        &self,
        is_gone: impl Fn(Uuid) -> bool,
        now: MonotonicMillis,
    ) -> Decision<Self> {
        let mut decision = Decision::nothing();
        for group in self.groups() {
            let Group::Share(group) = group else { continue };
            let Some(state) = &group.details.state_partitions else { continue };
            let gone: Vec<Uuid> = state.topics().into_iter().filter(|id| is_gone(*id)).collect();
            if gone.is_empty() {
                continue;
            }
            let mut draft = Draft::new(self, now, group.clone());
            let mut state = draft.state_partitions();
            for topic in &gone {
                state.forget_deleted(*topic);
                draft.group.soft.details.attempts.remove(topic);
            }
            draft.write_state_partitions(&state);
            decision.extend(draft.into_decision());
        }
        decision
    }
}

impl Draft<'_> {
    /// Starts initializing the subscribed partitions that have no state yet, and returns the
    /// request to send.
    pub(super) fn initialize_subscribed(&mut self) -> Option<InitializeShareGroupStateRequest> {
        self.update_awaited();
        let topics = Share::subscribed_topics(&self.group);
        let metadata = self.metadata;
        let ids: Vec<Uuid> = topics.into_iter().filter_map(|name| metadata.id_of(name)).collect();
        self.claim(ids.iter().map(|topic| (*topic, 0..metadata.partition_count(*topic))));
        let offsets: Offsets = ids
            .into_iter()
            .map(|topic| (topic, self.uninitialized(topic)))
            .filter(|(_, partitions)| !partitions.is_empty())
            .collect();
        (!offsets.is_empty()).then(|| self.initialize(&offsets))
    }

    /// Stores the names under which the group expects a new topic, if they have changed.
    fn update_awaited(&mut self) {
        if !self.metadata.is_loaded() {
            return;
        }
        let no_state = StatePartitions::default();
        let state = self.group.details.state_partitions.as_deref().unwrap_or(&no_state);
        let subscribed = Share::subscribed_topics(&self.group);
        let is_awaited = |name: &&str| match self.metadata.id_of(name) {
            None => subscribed.contains(name) && name.len() <= TOPIC_NAME_BYTES_MAX,
            Some(id) if state.initialized.contains_key(&id) => false,
            Some(id) => state.awaited.contains(*name) || state.has_predecessor(id, name),
        };
        let names = subscribed.iter().copied().chain(state.awaited.iter().map(String::as_str));
        let awaited: BTreeSet<String> = names.filter(is_awaited).map(str::to_owned).collect();
        if awaited != state.awaited {
            let state = StatePartitions { awaited, ..state.clone() };
            self.write_state_partitions(&state);
        }
    }

    /// Returns the topic's partitions that need initializing now, with their start offsets.
    fn uninitialized(&self, topic: Uuid) -> BTreeMap<i32, i64> {
        let retry_ms = Millis::from(self.config.share.initialize_retry_interval_ms)
            .max(INITIALIZATION_TIME_MIN.as_millis() as Millis);
        let attempt = self.group.soft.details.attempts.get(&topic);
        if attempt.is_some_and(|attempt| self.now.millis_since(attempt.started_at) < retry_ms) {
            return BTreeMap::new();
        }
        let state = self.group.details.state_partitions.as_deref();
        let initialized = state.and_then(|state| state.initialized.get(&topic));
        let missing = (0..self.metadata.partition_count(topic)).filter(|partition| {
            !initialized.is_some_and(|topic| topic.partitions.contains(partition))
        });
        let name = self.metadata.name_of(topic).unwrap_or_default();
        let is_awaited = state.is_some_and(|state| state.awaited.contains(name));
        // Added partitions and awaited topics start at offset 0, because records may have been
        // written before the group discovered them.
        let start_offset = if initialized.is_some() || is_awaited { 0 } else { UNSET };
        let copied = |partition| state?.mirrored.copied(topic, partition);
        missing.map(|partition| (partition, copied(partition).unwrap_or(start_offset))).collect()
    }

    /// Marks partitions as initializing and returns the request to send to the share coordinators.
    pub(super) fn initialize(&mut self, offsets: &Offsets) -> InitializeShareGroupStateRequest {
        let mut state = self.state_partitions();
        let attempt = Attempt { started_at: self.now, epoch: self.group.epoch };
        for (topic, partitions) in offsets {
            let name = self.metadata.name_of(*topic).unwrap_or_default().to_owned();
            let partitions: BTreeSet<i32> = partitions.keys().copied().collect();
            state.begin(*topic, TopicState { name, partitions });
            self.group.soft.details.attempts.insert(*topic, attempt);
        }
        if self.group.details.state_partitions.as_deref() != Some(&state) {
            self.write_state_partitions(&state);
        }
        let state_epoch = self.group.epoch.0;
        let topics = offsets.iter().map(|(topic, partitions)| InitializeStateData {
            topic_id: *topic,
            partitions: partitions
                .iter()
                .map(|(partition, start_offset)| PartitionData {
                    partition: *partition,
                    state_epoch,
                    start_offset: *start_offset,
                    ..PartitionData::default()
                })
                .collect(),
            ..InitializeStateData::default()
        });
        InitializeShareGroupStateRequest {
            group_id: self.group.id.clone(),
            topics: topics.collect(),
            ..InitializeShareGroupStateRequest::default()
        }
    }
}
