//! Tracks a journal's members, which are the partitions that claim it, and the objects that they
//! pin. This module performs no I/O.
//!
//! A member starts as `Waiting` and becomes `Active` once it has committed a manifest that claims
//! the journal. Only active members upload and acknowledge records. A member joins before it writes
//! that manifest, so a fence that arrives in between is not missed. `Fenced` is final for that
//! leader.
//!
//! A member pins each object that contains its entries from before the upload until a snapshot
//! covers them. Pins outlive the leader, because the next leader still needs those objects.
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use ottla_ids::LeaderEpoch;
use ottla_wire::TopicIdPartition;

use crate::error::{Error, Result};
use crate::seams::Journaled;
use crate::snapshot::Rank;

/// The state of a journal's writer.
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
    pub(super) ticket: u64,
    pub(super) rank: Rank,
    /// `None` once its leader is dropped.
    pub(super) log: Option<Arc<L>>,
    pub(super) phase: Phase,
    /// The offsets confirmed to be in object storage.
    pub(super) stored: Journaled,
    /// The offsets that are in object storage or in flight.
    sent: Journaled,
    pub(super) pin: Option<Pin>,
    /// Counts calls to `wake` while the member is queued. `None` if it is not queued.
    wakes: Option<u64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Phase {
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
pub(super) struct Pin {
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
pub(super) struct Turn {
    pub(super) key: TopicIdPartition,
    pub(super) ticket: u64,
    pub(super) leader_epoch: LeaderEpoch,
    pub(super) stored: Journaled,
    pub(super) is_waiting: bool,
    wakes: u64,
}

impl<L> Member<L> {
    /// Returns the log if its leader may still write to the journal.
    pub(super) fn live_log(&self) -> Option<&Arc<L>> {
        self.log.as_ref().filter(|_| !matches!(self.phase, Phase::Fenced { .. }))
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
    pub(super) fn seat(
        &mut self,
        key: TopicIdPartition,
        ticket: u64,
        rank: Rank,
        log: &Arc<L>,
    ) -> Result<Membership> {
        let before = self.by_key.get(&key);
        if before.is_none_or(|it| it.ticket < ticket || (it.ticket == ticket && it.log.is_none())) {
            let member = Member {
                ticket,
                rank,
                log: Some(Arc::clone(log)),
                phase: Phase::Waiting { since: self.next },
                stored: Journaled::NOTHING,
                sent: Journaled::NOTHING,
                pin: before.and_then(|before| before.pin).map(|pin| Pin { trims: 0, ..pin }),
                wakes: before.and_then(|before| before.wakes),
            };
            self.by_key.insert(key, member);
        }
        let first = self.next;
        let member = self.unfenced(key, ticket)?;
        let is_waiting = member.phase != Phase::Active;
        Ok(Membership { first, is_waiting, pins_objects: member.pin.is_some() })
    }

    /// Records a committed manifest that claims the journal starting at `first`.
    pub(super) fn cover(
        &mut self,
        key: TopicIdPartition,
        ticket: u64,
        first: u64,
        covered: Journaled,
    ) -> Result<()> {
        let bytes_before = self.written_bytes;
        let member = self.unfenced(key, ticket)?;
        member.stored = member.stored.with(covered);
        member.pin = (member.pin.filter(|_| !covered.covers(member.sent))).map(|pin| Pin {
            first: pin.first.max(first),
            bytes_before,
            ..pin
        });
        if matches!(member.phase, Phase::Waiting { since } if since <= first) {
            member.phase = Phase::Active;
        }
        self.wake(key);
        Ok(())
    }

    pub(super) fn leave(&mut self, key: TopicIdPartition, ticket: u64) -> Option<Arc<L>> {
        self.by_key.get_mut(&key).filter(|member| member.ticket == ticket)?.log.take()
    }

    fn unfenced(&mut self, key: TopicIdPartition, ticket: u64) -> Result<&mut Member<L>> {
        let member =
            self.by_key.get_mut(&key).filter(|it| it.ticket == ticket).ok_or(Error::Over)?;
        match member.phase {
            Phase::Fenced { leader_epoch } => Err(Error::Superseded { leader_epoch }),
            _ => Ok(member),
        }
    }

    /// Queues a partition for upload. Returns true if it was not already queued.
    pub(super) fn wake(&mut self, key: TopicIdPartition) -> bool {
        let Some(member) = self.by_key.get_mut(&key) else { return false };
        let is_new = member.wakes.replace(member.wakes.map_or(0, |wakes| wakes + 1)).is_none();
        if is_new {
            self.queue.push_back(key);
        }
        is_new
    }

    pub(super) fn has_work(&self) -> bool {
        self.is_in_flight || !self.queue.is_empty()
    }

    /// Returns the queued members. They stay queued until [`Members::served`], so a canceled upload
    /// loses none of them.
    pub(super) fn turns(&mut self) -> Vec<(Turn, Arc<L>)> {
        let mut turns = Vec::new();
        self.queue.retain(|key| {
            let Some(member) = self.by_key.get_mut(key) else { return false };
            let (Some(log), Some(wakes)) = (member.live_log(), member.wakes) else {
                member.wakes = None;
                return false;
            };
            let Member { ticket, stored, rank: Rank { leader_epoch, .. }, .. } = *member;
            let is_waiting = member.phase != Phase::Active;
            let turn = Turn { key: *key, ticket, leader_epoch, stored, is_waiting, wakes };
            turns.push((turn, Arc::clone(log)));
            true
        });
        turns
    }

    /// Returns the member for `turn` if it is still active.
    pub(super) fn active(&mut self, turn: &Turn) -> Option<&mut Member<L>> {
        let member = self.unfenced(turn.key, turn.ticket).ok();
        member.filter(|member| member.phase == Phase::Active && member.log.is_some())
    }

    /// Pins the next object for an entry. Returns false if the entry must be omitted.
    pub(super) fn send(&mut self, turn: &Turn, sent: Journaled) -> bool {
        let last = self.next;
        let bytes_before = self.written_bytes;
        let Some(member) = self.active(turn) else { return false };
        member.sent = member.sent.with(sent);
        member.pin.get_or_insert(Pin { first: last, last, bytes_before, trims: 0 }).last = last;
        true
    }

    /// Dequeues members, and requeues any that have more to upload or were woken in the meantime.
    pub(super) fn served(&mut self, turns: impl Iterator<Item = (Turn, bool)>) {
        let mut again = Vec::new();
        for (turn, is_done) in turns {
            let Some(member) = self.by_key.get_mut(&turn.key) else { continue };
            if member.wakes.take() != Some(turn.wakes) || !is_done {
                again.push(turn.key);
            }
        }
        self.queue.retain(|key| self.by_key.get(key).is_some_and(|it| it.wakes.is_some()));
        for key in again {
            self.wake(key);
        }
    }

    /// Fences the members that the listed leaders outrank, and returns their logs.
    pub(super) fn fence(&mut self, fenced: &[(TopicIdPartition, Rank)]) -> Vec<Arc<L>> {
        let end_claim = |(key, rank): &(TopicIdPartition, Rank)| {
            let member = self.by_key.get_mut(key).filter(|member| member.rank < *rank)?;
            let log = member.live_log().cloned();
            member.phase = Phase::Fenced { leader_epoch: rank.leader_epoch };
            log
        };
        fenced.iter().filter_map(end_claim).collect()
    }

    /// Requires every member to prove its leadership by committing a new manifest, because the
    /// writer may have missed a fence.
    pub(super) fn require_new_claims(&mut self) {
        for member in self.by_key.values_mut().filter(|member| member.live_log().is_some()) {
            member.phase = Phase::Waiting { since: self.next };
        }
    }

    /// Removes departed members that pin nothing, and returns the first sequence number that is
    /// still needed.
    pub(super) fn first_needed(&mut self) -> u64 {
        self.by_key.retain(|_, it| it.log.is_some() || it.pin.is_some() || it.wakes.is_some());
        let pins = self.by_key.values().filter_map(|member| member.pin);
        pins.fold(self.next, |first, pin| first.min(pin.first))
    }
}
