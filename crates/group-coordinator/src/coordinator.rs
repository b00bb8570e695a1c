//! The state machine for one `__consumer_offsets` partition, which holds groups and their offsets.
//!
//! Loading replays the partition's records. The first call to `expire` then starts the sessions, so
//! the driver must tick as soon as [`Machine::next_deadline`] is due. When the broker loses
//! leadership, the driver sends the responses returned by [`GroupCoordinator::unload`].

use std::collections::{BTreeMap, BTreeSet};
use std::mem::discriminant;

use ottla_state_machine::{Answer, Decision, Machine, Millis, Offset, Token};
use ottla_time::MonotonicMillis;
use ottla_wire::ErrorCode;
use ottla_wire::messages::OffsetCommitKey;

use crate::classic::{ClassicGroup, Draft, Member};
use crate::config::Config;
use crate::consumer::{Consumer, ConsumerGroup};
use crate::group::{Group, GroupCounters, GroupState, Metadata, RebalanceEvent, RebalanceHistory};
use crate::modern::{self, SoftState};
use crate::offsets::{OffsetAndMetadata, Offsets};
use crate::record::{ConsumerRecord, Record};
use crate::request::{Body, Request, Response};
use crate::share::{Share, ShareGroup};
use crate::streams::{Streams, StreamsGroup};

/// Coordinates the groups in one `__consumer_offsets` partition.
#[derive(Debug)]
#[cfg_attr(test, derive(Clone))]
pub struct GroupCoordinator {
    config: Config,
    groups: BTreeMap<String, Group>,
    /// Share and streams groups that are shadowed by a classic or consumer group with the same ID.
    /// Versions that did not support these group types let consumers reuse their IDs.
    shadowed: BTreeMap<String, Group>,
    /// Groups with deadlines, ordered by wake-up time. The wake-up time is never later than the
    /// group's earliest deadline.
    wakeups: BTreeSet<(MonotonicMillis, String)>,
    offsets: Offsets,
    metadata: Metadata,
    /// Each group's recent rebalances.
    histories: BTreeMap<String, RebalanceHistory>,
    counters: GroupCounters,
    /// When the partition was loaded. Rebalance histories start at this time.
    started_at: Option<MonotonicMillis>,
    /// When to next scan for expired offsets. `None` until the first `expire`.
    next_offset_check: Option<MonotonicMillis>,
    /// Wall-clock time minus monotonic time.
    wall_clock_offset: Millis,
}

/// A group's committed offset.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CommittedOffset<'a> {
    pub group_id: &'a str,
    pub topic: &'a str,
    pub partition: i32,
    pub offset: i64,
    pub(crate) committed: &'a OffsetAndMetadata,
}

impl CommittedOffset<'_> {
    /// Returns the consumption rate over the last minute, in thousandths of a record per second.
    #[must_use]
    pub fn rate_millis(&self, now: Millis) -> i64 {
        self.committed.rate_millis(now)
    }
}

/// A soft state update.
#[derive(Debug)]
pub struct SoftStateUpdate(SoftChange);

#[derive(Debug)]
enum SoftChange {
    PutGroup(Box<Group>),
    /// Replaces a consumer group's soft state.
    Consumer {
        group_id: String,
        soft: SoftState<Consumer>,
    },
    /// Replaces a share group's soft state.
    Share {
        group_id: String,
        soft: SoftState<Share>,
    },
    /// Replaces a streams group's soft state.
    Streams {
        group_id: String,
        soft: SoftState<Streams>,
    },
    Metadata(Metadata),
    RenewSession {
        group_id: String,
        member_id: String,
        deadline: MonotonicMillis,
    },
    CheckOffsetsAt(MonotonicMillis),
    Rebalance {
        group_id: String,
        events: Vec<RebalanceEvent>,
    },
    ForgetHistory(String),
    AddCounters(GroupCounters),
    Started(MonotonicMillis),
}

impl SoftStateUpdate {
    pub(crate) fn put_group(group: Group) -> Self {
        Self(SoftChange::PutGroup(Box::new(group)))
    }

    pub(crate) fn renew_session(group_id: &str, member: &Member, now: MonotonicMillis) -> Self {
        Self(SoftChange::RenewSession {
            group_id: group_id.to_owned(),
            member_id: member.id.clone(),
            deadline: now.saturating_add(Millis::from(member.session_timeout_ms)),
        })
    }

    pub(crate) fn consumer(group_id: String, soft: SoftState<Consumer>) -> Self {
        Self(SoftChange::Consumer { group_id, soft })
    }

    pub(crate) fn share(group_id: String, soft: SoftState<Share>) -> Self {
        Self(SoftChange::Share { group_id, soft })
    }

    pub(crate) fn streams(group_id: String, soft: SoftState<Streams>) -> Self {
        Self(SoftChange::Streams { group_id, soft })
    }

    /// Adds events to the group's history. Returns `None` if there are no events.
    pub(crate) fn rebalance(group_id: &str, events: Vec<RebalanceEvent>) -> Option<Self> {
        let group_id = (!events.is_empty()).then(|| group_id.to_owned())?;
        Some(Self(SoftChange::Rebalance { group_id, events }))
    }

    /// Drops a deleted group's history, so that a new group with the same ID does not inherit it.
    pub(crate) fn forget_history(group_id: &str) -> Self {
        Self(SoftChange::ForgetHistory(group_id.to_owned()))
    }

    /// Increments the counters. Returns `None` if there is nothing to add.
    pub(crate) fn add_counters(counters: GroupCounters) -> Option<Self> {
        (counters != GroupCounters::default()).then_some(Self(SoftChange::AddCounters(counters)))
    }

    pub(crate) fn check_offsets_at(at: MonotonicMillis) -> Self {
        Self(SoftChange::CheckOffsetsAt(at))
    }
}

impl Machine for GroupCoordinator {
    type Request = Request;
    type Response = Response;
    type Record = Record;
    type Touch = SoftStateUpdate;

    /// Handles a request that has passed the validation in [`Request::reject_invalid`].
    fn decide(&self, token: Token, request: Request, now: MonotonicMillis) -> Decision<Self> {
        let Request { caller, body } = request;
        match body {
            Body::JoinGroup(request) => self.join_group(token, &caller, &request, now),
            Body::SyncGroup(request) => self.sync_group(token, &caller, &request, now),
            Body::Heartbeat(request) => self.heartbeat(token, &request, now),
            Body::LeaveGroup(request) => self.leave_group(token, &caller, request, now),
            Body::OffsetCommit(request) => self.commit_offsets(token, &caller, request, now),
            Body::OffsetFetch(request) => self.fetch_offsets(token, &caller, request),
            Body::OffsetDelete(request) => self.delete_offsets(token, request),
            Body::TxnOffsetCommit(request) => {
                self.commit_transactional_offsets(token, &caller, request, now)
            }
            Body::EndTransaction(ended) => self.end_transaction(token, ended),
            Body::ListGroups(filter) => self.list_groups(token, &filter),
            Body::DescribeGroups(request) => self.describe_groups(token, &caller, &request),
            Body::DeleteGroups(request) => self.delete_groups(token, &request, now),
            Body::ConsumerGroupHeartbeat(request) => {
                self.consumer_heartbeat(token, &caller, &request, now)
            }
            Body::ConsumerGroupDescribe(request) => self.describe_consumer_groups(token, &request),
            Body::ShareGroupHeartbeat(request) => {
                self.share_heartbeat(token, &caller, &request, now)
            }
            Body::ShareGroupDescribe(request) => self.describe_share_groups(token, &request),
            Body::AlterShareGroupOffsets(request) => self.alter_share_offsets(token, &request, now),
            Body::DeleteShareGroupOffsets(request) => {
                self.delete_share_offsets(token, &request, now)
            }
            Body::SharePartitions(group_id) => self.share_partitions(token, &group_id),
            Body::ShareStateInitialized { request, response } => {
                self.share_state_initialized(token, &request, &response, now)
            }
            Body::ShareStateDeleted { group_id, topics } => {
                self.share_state_deleted(token, &group_id, &topics, now)
            }
            Body::StreamsGroupHeartbeat(request) => {
                self.streams_heartbeat(token, &caller, &request, now)
            }
            Body::StreamsGroupDescribe(request) => self.describe_streams_groups(token, &request),
            Body::ExplainGroup(group_id) => self.explain_group(token, &group_id, now),
            Body::MetadataChanged(metadata) => {
                let mut decision = Decision::answer(token, Response::MetadataApplied);
                if metadata.version() > self.metadata.version() {
                    decision.touches.push(SoftStateUpdate(SoftChange::Metadata(metadata)));
                }
                decision
            }
            Body::TopicsDeleted(topics) => self.forget_topics(token, &topics, now),
            Body::ForgetMissingTopics => self.forget_missing_topics(token, now),
            Body::CopyOffsets(request) => self.copy_offsets(token, &request, now),
            Body::ListCopies => self.list_copies(token),
            Body::Disrupt { group_id, disruption } => {
                self.disrupt(token, &group_id, disruption, now)
            }
            Body::ExpireOffsets => self.expire_offsets_now(token, now),
        }
    }

    fn expire(&self, now: MonotonicMillis) -> Decision<Self> {
        let Some(next_offset_check) = self.next_offset_check else { return self.start(now) };
        let mut decision = Decision::nothing();
        let due = self.wakeups.iter().take_while(|(at, _)| *at <= now);
        for group in due.filter_map(|(_, group_id)| self.groups.get(group_id)) {
            decision.extend(match group {
                Group::Classic(group) => self.expire_classic_group(group, now),
                Group::Consumer(group) => self.expire_consumer_group(group, now),
                Group::Share(group) => self.expire_share_group(group, now),
                Group::Streams(group) => self.expire_streams_group(group, now),
            });
        }
        // Offset expiration must not use the stale state of groups that have just changed. Defer
        // the scan to the next call, which is due immediately.
        if decision.is_nothing() && next_offset_check <= now {
            return self.expire_offsets(now);
        }
        decision
    }

    fn next_deadline(&self) -> Option<MonotonicMillis> {
        let Some(next_offset_check) = self.next_offset_check else {
            return Some(MonotonicMillis(i64::MIN));
        };
        let wake = self.wakeups.first().map(|(at, _)| *at);
        Some(wake.map_or(next_offset_check, |at| at.min(next_offset_check)))
    }

    fn apply(&mut self, offset: Offset, record: &Record) {
        match record {
            Record::OffsetCommit { key, value: Some(value) } => {
                self.apply_offsets(
                    key,
                    vec![(key.partition, OffsetAndMetadata::new(offset, value))],
                );
            }
            Record::OffsetCommit { key, value: None } => self.offsets.remove(key),
            Record::TransactionalOffset { producer, key, value: Some(value) } => {
                self.ensure_group(&key.group);
                let pending = OffsetAndMetadata::new(offset, value);
                self.offsets.insert_pending(producer.producer_id, key, pending);
            }
            // No client deletes offsets in a transaction.
            Record::TransactionalOffset { value: None, .. } => {}
            Record::EndTransaction(ended) => {
                self.offsets.end_transaction(ended.producer.producer_id, ended.is_commit);
            }
            Record::GroupMetadata { key, value: Some(value) } => {
                let group = ClassicGroup::from_record(key.group.clone(), value);
                self.put_group(Group::Classic(group));
            }
            Record::GroupMetadata { key, value: None } => {
                if matches!(self.group(&key.group), Some(Group::Classic(_))) {
                    self.remove_group(&key.group);
                }
            }
            Record::Consumer(record) => self.apply_consumer(record),
            Record::Share(record) => {
                let new = || Group::Share(ShareGroup::new(record.group_id().to_owned()));
                let apply = |group: &mut Group| match group {
                    Group::Share(group) => group.apply(record),
                    _ => false,
                };
                self.apply_to_own_type(record.is_tombstone(), new, apply);
            }
            Record::Streams(record) => {
                let new = || Group::Streams(StreamsGroup::new(record.group_id().to_owned()));
                let apply = |group: &mut Group| match group {
                    Group::Streams(group) => group.apply(record),
                    _ => false,
                };
                self.apply_to_own_type(record.is_tombstone(), new, apply);
            }
            // Written by a newer broker.
            Record::Unknown { .. } => {}
        }
    }

    /// Applies records, batching consecutive offsets for the same group and topic so that their map
    /// is looked up only once.
    fn apply_all<'a>(&mut self, records: impl Iterator<Item = (Offset, &'a Record)>) {
        let mut records = records.peekable();
        while let Some((offset, record)) = records.next() {
            let Record::OffsetCommit { key, value: Some(value) } = record else {
                self.apply(offset, record);
                continue;
            };
            let following = std::iter::from_fn(|| {
                let (offset, record) = *records.peek()?;
                let Record::OffsetCommit { key: next, value: Some(value) } = record else {
                    return None;
                };
                let is_same_topic = next.group == key.group && next.topic == key.topic;
                is_same_topic.then(|| records.next())?;
                Some((next.partition, OffsetAndMetadata::new(offset, value)))
            });
            let first = (key.partition, OffsetAndMetadata::new(offset, value));
            let commits = std::iter::once(first).chain(following).collect();
            self.apply_offsets(key, commits);
        }
    }

    fn touch(&mut self, update: SoftStateUpdate) {
        match update.0 {
            SoftChange::PutGroup(group) => self.put_group(*group),
            SoftChange::RenewSession { group_id, member_id, deadline } => {
                self.change_group(&group_id, |group| {
                    if let Group::Classic(group) = group {
                        group.renew_session(&member_id, deadline);
                    }
                });
            }
            SoftChange::Consumer { group_id, soft } => {
                self.change_group(&group_id, |group| {
                    if let Group::Consumer(group) = group {
                        group.soft = soft;
                    }
                });
            }
            SoftChange::Share { group_id, soft } => {
                self.change_group(&group_id, |group| {
                    if let Group::Share(group) = group {
                        group.soft = soft;
                    }
                });
            }
            SoftChange::Streams { group_id, soft } => {
                self.change_group(&group_id, |group| {
                    if let Group::Streams(group) = group {
                        group.soft = soft;
                    }
                });
            }
            SoftChange::Metadata(metadata) => self.metadata = metadata,
            SoftChange::CheckOffsetsAt(at) => self.next_offset_check = Some(at),
            SoftChange::Rebalance { group_id, events } => {
                self.counters.add(GroupCounters::for_rebalance(self.group(&group_id), &events));
                let history = self.histories.entry(group_id).or_default();
                events.into_iter().for_each(|event| history.add(event));
            }
            SoftChange::ForgetHistory(group_id) => {
                self.histories.remove(&group_id);
            }
            SoftChange::AddCounters(counters) => self.counters.add(counters),
            SoftChange::Started(now) => self.started_at = Some(now),
        }
    }

    fn set_wall_clock_lead(&mut self, lead: Millis) {
        self.wall_clock_offset = lead;
    }

    fn check_consistency(&self) -> Result<(), String> {
        let mut wakeups = BTreeSet::new();
        for (id, group) in &self.groups {
            group.check_consistency().map_err(|violation| format!("group {id}: {violation}"))?;
            wakeups.extend(group.wake_at().map(|at| (at, id.clone())));
        }
        if self.wakeups != wakeups {
            return Err(format!("the wake-up times are {:?}, expected {wakeups:?}", self.wakeups));
        }
        Ok(())
    }
}

impl GroupCoordinator {
    /// Creates an empty coordinator, ready to replay records.
    #[must_use]
    pub fn new(config: Config, metadata: Metadata) -> Self {
        Self {
            config,
            metadata,
            groups: BTreeMap::new(),
            shadowed: BTreeMap::new(),
            wakeups: BTreeSet::new(),
            offsets: Offsets::default(),
            histories: BTreeMap::new(),
            counters: GroupCounters::default(),
            started_at: None,
            next_offset_check: None,
            wall_clock_offset: 0,
        }
    }

    /// Returns the responses to send when the broker loses leadership. They tell every member with
    /// a pending join or sync to find the new coordinator.
    #[must_use]
    pub fn unload(&self) -> Vec<Answer<Response>> {
        self.groups().flat_map(|group| group.fail_pending(ErrorCode::NotCoordinator)).collect()
    }

    /// Counts the groups in each state.
    #[must_use]
    pub fn groups_by_state(&self) -> BTreeMap<GroupState, usize> {
        let mut counts = BTreeMap::new();
        for state in self.groups().map(Group::state) {
            *counts.entry(state).or_default() += 1;
        }
        counts
    }

    /// Returns the event counts since the coordinator was loaded.
    #[must_use]
    pub fn counters(&self) -> GroupCounters {
        self.counters
    }

    /// Returns all committed offsets.
    pub fn committed_offsets(&self) -> impl Iterator<Item = CommittedOffset<'_>> {
        self.offsets.iter()
    }

    /// Returns each group's ID with each topic that its members subscribe to, except for share
    /// groups.
    pub fn subscriptions(&self) -> impl Iterator<Item = (&str, &str)> {
        self.groups().flat_map(|group| {
            group.subscribed_topics().into_iter().map(move |topic| (group.id(), topic))
        })
    }

    pub(crate) fn config(&self) -> &Config {
        &self.config
    }

    pub(crate) fn group(&self, group_id: &str) -> Option<&Group> {
        self.groups.get(group_id)
    }

    pub(crate) fn groups(&self) -> impl Iterator<Item = &Group> {
        self.groups.values()
    }

    /// Returns the share or streams group shadowed by a classic or consumer group with this ID.
    pub(crate) fn shadowed(&self, group_id: &str) -> Option<&Group> {
        self.shadowed.get(group_id)
    }

    pub(crate) fn metadata(&self) -> &Metadata {
        &self.metadata
    }

    pub(crate) fn offsets(&self) -> &Offsets {
        &self.offsets
    }

    pub(crate) fn history_of(&self, group_id: &str) -> Option<&RebalanceHistory> {
        self.histories.get(group_id)
    }

    /// Returns the time at which rebalance histories start.
    pub(crate) fn started_at(&self) -> Option<MonotonicMillis> {
        self.started_at
    }

    pub(crate) fn draft(&self, group: ClassicGroup, now: MonotonicMillis) -> Draft<'_> {
        Draft::new(&self.config, now, self.wall_time(now), group)
    }

    /// Converts the monotonic time `now` to wall-clock time, for writing or comparing with
    /// timestamps in records.
    pub(crate) fn wall_time(&self, now: MonotonicMillis) -> Millis {
        now.0.saturating_add(self.wall_clock_offset)
    }

    fn start(&self, now: MonotonicMillis) -> Decision<Self> {
        let mut decision = Decision::nothing();
        for group in self.groups() {
            decision.extend(match group {
                Group::Classic(group) => self.start_classic_group(group, now),
                Group::Consumer(group) => modern::Draft::new(self, now, group.clone())
                    .with_timers_started()
                    .into_decision(),
                Group::Share(group) => self.start_share_group(group, now),
                Group::Streams(group) => modern::Draft::new(self, now, group.clone())
                    .with_timers_started()
                    .into_decision(),
            });
        }
        decision.touches.push(SoftStateUpdate(SoftChange::Started(now)));
        decision.touches.push(SoftStateUpdate::check_offsets_at(self.next_check_after(now)));
        decision
    }

    pub(crate) fn next_check_after(&self, now: MonotonicMillis) -> MonotonicMillis {
        now.saturating_add(self.config.offsets_retention_check_interval_ms)
    }

    /// Applies offsets for the key's group and topic.
    fn apply_offsets(&mut self, key: &OffsetCommitKey, commits: Vec<(i32, OffsetAndMetadata)>) {
        self.ensure_group(&key.group);
        self.offsets.insert_all(&key.group, &key.topic, commits);
    }

    /// Creates an empty group to hold offsets if the group does not exist.
    fn ensure_group(&mut self, group_id: &str) {
        if self.group(group_id).is_none() {
            self.put_group(Group::simple(group_id.to_owned(), None));
        }
    }

    /// Applies a share or streams group record using `apply`, which returns true if the record
    /// deletes the group. `new` creates the group if this is its first record.
    fn apply_to_own_type(
        &mut self,
        is_tombstone: bool,
        new: impl FnOnce() -> Group,
        apply: impl FnOnce(&mut Group) -> bool,
    ) {
        let new = new();
        let group_id = new.id().to_owned();
        let known = self.shadowed.get(&group_id).or_else(|| self.groups.get(&group_id));
        if !known.is_some_and(|known| discriminant(known) == discriminant(&new)) {
            if is_tombstone {
                return;
            }
            self.add_group(new);
        }
        if let Some(group) = self.shadowed.get_mut(&group_id) {
            if apply(group) {
                self.shadowed.remove(&group_id);
            }
            return;
        }
        let mut is_gone = false;
        self.change_group(&group_id, |group| is_gone = apply(group));
        if is_gone {
            self.remove_group(&group_id);
            if self.offsets.has_any(&group_id) {
                self.ensure_group(&group_id);
            }
        }
    }

    /// Adds a share or streams group. Its offsets may precede it in the log, in which case it
    /// replaces the simple group created for them.
    fn add_group(&mut self, group: Group) {
        let is_taken = match self.groups.get(group.id()) {
            Some(Group::Classic(known)) => !known.holds_only_offsets(),
            Some(Group::Consumer(_)) => true,
            None | Some(Group::Share(_) | Group::Streams(_)) => false,
        };
        if is_taken {
            self.shadowed.insert(group.id().to_owned(), group);
        } else {
            self.put_group(group);
        }
    }

    /// Applies a consumer group record. Tombstones are ignored if the group has since become a
    /// classic group.
    fn apply_consumer(&mut self, record: &ConsumerRecord) {
        let group_id = record.group_id();
        let is_known = matches!(self.group(group_id), Some(Group::Consumer(_)));
        if !is_known && record.is_tombstone() {
            return;
        }
        if !is_known {
            self.put_group(Group::Consumer(ConsumerGroup::new(group_id.to_owned())));
        }
        let mut is_gone = false;
        self.change_group(group_id, |group| {
            if let Group::Consumer(group) = group {
                is_gone = group.apply(record);
            }
        });
        if is_gone {
            self.remove_group(group_id);
        }
    }

    /// Modifies a group in place. Most changes do not affect its next deadline.
    fn change_group(&mut self, group_id: &str, change: impl FnOnce(&mut Group)) {
        let Some(group) = self.groups.get_mut(group_id) else { return };
        let before = group.wake_at();
        change(group);
        let after = group.wake_at();
        if before == after {
            return;
        }
        if let Some(at) = before {
            self.wakeups.remove(&(at, group_id.to_owned()));
        }
        if let Some(at) = after {
            self.wakeups.insert((at, group_id.to_owned()));
        }
    }

    fn put_group(&mut self, group: Group) {
        let group_id = group.id().to_owned();
        let known = self.take_group(&group_id);
        if let Some(known) = known.filter(|known| !known.is_for_consumers())
            && group.is_for_consumers()
        {
            self.shadowed.insert(group_id.clone(), known);
        }
        if let Some(at) = group.wake_at() {
            self.wakeups.insert((at, group_id.clone()));
        }
        self.groups.insert(group_id, group);
    }

    fn remove_group(&mut self, group_id: &str) {
        self.take_group(group_id);
        if let Some(shadowed) = self.shadowed.remove(group_id) {
            self.put_group(shadowed);
        }
    }

    fn take_group(&mut self, group_id: &str) -> Option<Group> {
        let group = self.groups.remove(group_id)?;
        if let Some(at) = group.wake_at() {
            self.wakeups.remove(&(at, group_id.to_owned()));
        }
        Some(group)
    }
}
