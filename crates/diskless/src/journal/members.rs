//! Tracks a journal's members, which are the partitions that claim it, and the objects that they
//! pin. This module performs no I/O.
//!
//! A member starts as `Waiting` and becomes `Active` once it has committed a manifest that claims
//! the journal. Only active members upload and acknowledge records. A member joins before it writes
//! that manifest, so a fence that arrives in between is not missed. `Fenced` is final for that
//! leader.
//!
//! A member pins each object that contains its entries. The pin is taken before the upload and held
//! until a snapshot covers those entries. Pins outlive the leader, because the next leader still
//! needs those objects.
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use ottla_ids::LeaderEpoch;
use ottla_wire::TopicIdPartition;

use crate::error::{Error, Result};
use crate::snapshot::FencingToken;
use crate::traits::JournaledOffsets;

/// The journal writer's state.
#[derive(Debug)]
pub(super) struct Members<L> {
    pub(super) by_key: BTreeMap<TopicIdPartition, Member<L>>,
    /// Members that may have something to upload, in FIFO order.
    queue: VecDeque<TopicIdPartition>,
    /// The first sequence number whose contents the writer does not know.
    pub(super) next: u64,
    /// True from when an object is built until the writer moves past its sequence number.
    pub(super) is_in_flight: bool,
    /// Total size of the objects written so far.
    pub(super) written_bytes: u64,
}

/// A partition that claims the journal, or has left entries in it.
#[derive(Debug)]
pub(super) struct Member<L> {
    pub(super) leadership_id: u64,
    pub(super) fencing_token: FencingToken,
    /// `None` once its leader is dropped.
    pub(super) log: Option<Arc<L>>,
    pub(super) state: MemberState,
    /// The offsets confirmed to be in object storage.
    pub(super) stored: JournaledOffsets,
    /// The offsets that are in object storage or in flight.
    sent: JournaledOffsets,
    pub(super) pin: Option<PinnedRange>,
    /// Counts calls to `wake` while the member is queued. `None` if it is not queued.
    wake_count: Option<u64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum MemberState {
    /// The member must commit a manifest that claims the journal from `since` or a later number.
    Waiting {
        since: u64,
    },
    Active,
    Fenced {
        leader_epoch: LeaderEpoch,
    },
}

/// The range of objects with entries that are not known to be covered by a snapshot.
#[derive(Clone, Copy, Debug)]
pub(super) struct PinnedRange {
    pub(super) first: u64,
    pub(super) last: u64,
    /// Total size of the objects before `first`.
    pub(super) bytes_before: u64,
    /// Number of trims that found the claim still in place after its leader had left.
    pub(super) trims: u32,
}

/// A partition's position in the journal at the start of a snapshot.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Membership {
    /// The first sequence number to claim.
    pub(crate) first: u64,
    /// True if nothing is uploaded for the partition until the snapshot is committed.
    pub(crate) is_waiting: bool,
    pub(crate) pins_objects: bool,
}

/// The state of a queued member at the start of an upload.
#[derive(Clone, Copy, Debug)]
pub(super) struct QueuedMember {
    pub(super) key: TopicIdPartition,
    pub(super) leadership_id: u64,
    pub(super) leader_epoch: LeaderEpoch,
    pub(super) stored: JournaledOffsets,
    pub(super) is_waiting: bool,
    wake_count: u64,
}

impl<L> Member<L> {
    /// Returns the log if its leader may still write to the journal.
    pub(super) fn live_log(&self) -> Option<&Arc<L>> {
        self.log.as_ref().filter(|_| !matches!(self.state, MemberState::Fenced { .. }))
    }
}

impl<L> Members<L> {
    pub(super) fn new() -> Self {
        let by_key = BTreeMap::new();
        let queue = VecDeque::new();
        Self { by_key, queue, next: 0, is_in_flight: false, written_bytes: 0 }
    }

    /// Adds a leader if it is not a member yet. The previous leader's pin remains until a snapshot
    /// replaces its claim.
    pub(super) fn join(
        &mut self,
        key: TopicIdPartition,
        leadership_id: u64,
        fencing_token: FencingToken,
        log: &Arc<L>,
    ) -> Result<Membership> {
        let before = self.by_key.get(&key);
        if before.is_none_or(|it| {
            it.leadership_id < leadership_id
                || (it.leadership_id == leadership_id && it.log.is_none())
        }) {
            let member = Member {
                leadership_id,
                fencing_token,
                log: Some(Arc::clone(log)),
                state: MemberState::Waiting { since: self.next },
                stored: JournaledOffsets::NONE,
                sent: JournaledOffsets::NONE,
                pin: before
                    .and_then(|before| before.pin)
                    .map(|pin| PinnedRange { trims: 0, ..pin }),
                wake_count: before.and_then(|before| before.wake_count),
            };
            self.by_key.insert(key, member);
        }
        let first = self.next;
        let member = self.unfenced_member(key, leadership_id)?;
        let is_waiting = member.state != MemberState::Active;
        Ok(Membership { first, is_waiting, pins_objects: member.pin.is_some() })
    }

    /// Records a committed manifest that claims the journal starting at `first`.
    pub(super) fn on_snapshot_committed(
        &mut self,
        key: TopicIdPartition,
        leadership_id: u64,
        first: u64,
        covered: JournaledOffsets,
    ) -> Result<()> {
        assert!(first <= self.next, "a claim from object {first} skips object {}", self.next);
        let bytes_before = self.written_bytes;
        let member = self.unfenced_member(key, leadership_id)?;
        member.stored = member.stored.merge(covered);
        member.pin = (member.pin.filter(|_| !covered.covers(member.sent))).map(|pin| PinnedRange {
            first: pin.first.max(first),
            bytes_before,
            ..pin
        });
        if matches!(member.state, MemberState::Waiting { since } if since <= first) {
            member.state = MemberState::Active;
        }
        self.wake(key);
        Ok(())
    }

    pub(super) fn leave(&mut self, key: TopicIdPartition, leadership_id: u64) -> Option<Arc<L>> {
        self.by_key.get_mut(&key).filter(|member| member.leadership_id == leadership_id)?.log.take()
    }

    fn unfenced_member(
        &mut self,
        key: TopicIdPartition,
        leadership_id: u64,
    ) -> Result<&mut Member<L>> {
        let member = self
            .by_key
            .get_mut(&key)
            .filter(|it| it.leadership_id == leadership_id)
            .ok_or(Error::Cancelled)?;
        match member.state {
            MemberState::Fenced { leader_epoch } => Err(Error::Superseded { leader_epoch }),
            _ => Ok(member),
        }
    }

    /// Queues a partition for upload. Returns true if it was not already queued.
    pub(super) fn wake(&mut self, key: TopicIdPartition) -> bool {
        let Some(member) = self.by_key.get_mut(&key) else { return false };
        let is_new = member
            .wake_count
            .replace(member.wake_count.map_or(0, |wake_count| wake_count + 1))
            .is_none();
        if is_new {
            self.queue.push_back(key);
        }
        is_new
    }

    pub(super) fn has_work(&self) -> bool {
        self.is_in_flight || !self.queue.is_empty()
    }

    /// Returns the queued members. They stay queued until [`Members::dequeue`], so a canceled upload
    /// loses none of them.
    pub(super) fn queued_members(&mut self) -> Vec<(QueuedMember, Arc<L>)> {
        let mut queued_members = Vec::new();
        self.queue.retain(|key| {
            let Some(member) = self.by_key.get_mut(key) else { return false };
            let (Some(log), Some(wake_count)) = (member.live_log(), member.wake_count) else {
                member.wake_count = None;
                return false;
            };
            let Member {
                leadership_id,
                stored,
                fencing_token: FencingToken { leader_epoch, .. },
                ..
            } = *member;
            let is_waiting = member.state != MemberState::Active;
            let queued = QueuedMember {
                key: *key,
                leadership_id,
                leader_epoch,
                stored,
                is_waiting,
                wake_count,
            };
            queued_members.push((queued, Arc::clone(log)));
            true
        });
        queued_members
    }

    /// Returns the member for `queued` if it is still active.
    pub(super) fn active_member(&mut self, queued: &QueuedMember) -> Option<&mut Member<L>> {
        let member = self.unfenced_member(queued.key, queued.leadership_id).ok();
        member.filter(|member| member.state == MemberState::Active && member.log.is_some())
    }

    /// Pins the next object for an entry. Returns false if the entry must be omitted.
    pub(super) fn pin_for_upload(&mut self, queued: &QueuedMember, sent: JournaledOffsets) -> bool {
        assert!(!self.is_in_flight, "a journal has only one object in flight");
        assert!(
            sent.end >= queued.stored.end,
            "the journaled end never decreases within a leader epoch: {sent:?} after {queued:?}"
        );
        let last = self.next;
        let bytes_before = self.written_bytes;
        let Some(member) = self.active_member(queued) else { return false };
        member.sent = member.sent.merge(sent);
        member.pin.get_or_insert(PinnedRange { first: last, last, bytes_before, trims: 0 }).last =
            last;
        true
    }

    /// Dequeues members, and requeues any that have more to upload or were woken in the meantime.
    pub(super) fn dequeue(&mut self, queued_members: impl Iterator<Item = (QueuedMember, bool)>) {
        let mut requeued = Vec::new();
        for (queued, is_done) in queued_members {
            let Some(member) = self.by_key.get_mut(&queued.key) else { continue };
            if member.wake_count.take() != Some(queued.wake_count) || !is_done {
                requeued.push(queued.key);
            }
        }
        self.queue.retain(|key| self.by_key.get(key).is_some_and(|it| it.wake_count.is_some()));
        for key in requeued {
            self.wake(key);
        }
    }

    /// Fences the members that the listed leaders outrank, and returns their logs.
    pub(super) fn fence(&mut self, fenced: &[(TopicIdPartition, FencingToken)]) -> Vec<Arc<L>> {
        let end_claim = |(key, fencing_token): &(TopicIdPartition, FencingToken)| {
            let member =
                self.by_key.get_mut(key).filter(|member| member.fencing_token < *fencing_token)?;
            let log = member.live_log().cloned();
            member.state = MemberState::Fenced { leader_epoch: fencing_token.leader_epoch };
            log
        };
        fenced.iter().filter_map(end_claim).collect()
    }

    /// Requires every member to prove its leadership by committing a new manifest, because the
    /// writer may have missed a fence.
    pub(super) fn require_new_claims(&mut self) {
        for member in self.by_key.values_mut().filter(|member| member.live_log().is_some()) {
            member.state = MemberState::Waiting { since: self.next };
        }
    }

    /// Removes departed members that pin nothing, and returns the first sequence number that is
    /// still needed.
    pub(super) fn first_needed(&mut self) -> u64 {
        self.by_key.retain(|_, it| it.log.is_some() || it.pin.is_some() || it.wake_count.is_some());
        let pins = self.by_key.values().filter_map(|member| member.pin);
        pins.fold(self.next, |first, pin| first.min(pin.first))
    }
}
