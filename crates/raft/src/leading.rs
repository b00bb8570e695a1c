//! Appends control records and controller batches to the leader's log, and advances the high
//! watermark.
//!
//! Followers may receive records before the leader has synced them. This is safe because the leader
//! counts itself toward a majority only after its sync, and a leader that restarts never appends in
//! the same epoch again.

use bytes::Bytes;
use ottla_ids::{LeaderEpoch, NodeId};
use ottla_time::MonotonicMillis;
use ottla_wire::ErrorCode;
use ottla_wire::codec::Message;
use ottla_wire::messages::leader_change_message::Voter as ChangeVoter;
use ottla_wire::messages::{KRaftVersionRecord, LeaderChangeMessage};
use ottla_wire::records::{BatchOptions, BatchViews, ControlType, control_batch};

use crate::event::Effect;
use crate::leader::Leader;
use crate::quorum::{AppendPosition, Poll, Quorum};
use crate::state::EpochState;
use crate::voter_set::VoterSet;

/// Buffered controller batches are appended once they reach this size.
const ACCUMULATED_BYTES_MAX: usize = 1024 * 1024;

/// The offset of a voter set that comes from the bootstrap snapshot rather than the log.
const BOOTSTRAP_OFFSET: i64 = -1;

impl Quorum {
    /// Appends the first records of an epoch. Committing them also commits the records from earlier
    /// epochs.
    pub(crate) fn begin_epoch(&mut self, granting: &[NodeId]) {
        let voters = self.log.voters();
        let named = |id: NodeId| ChangeVoter { voter_id: id.0, ..ChangeVoter::default() };
        let change = LeaderChangeMessage {
            leader_id: self.config.replica.id.0,
            voters: voters.iter().map(|voter| named(voter.key.id)).collect(),
            granting_voters: granting.iter().copied().map(named).collect(),
            ..LeaderChangeMessage::default()
        };
        let mut records = vec![(ControlType::LeaderChange, encode(&change))];
        let own = self.config.local_voter();
        if self.log.kraft_version() == 0 {
            let described = voters.described(own);
            if let EpochState::Leader(leader) = &mut self.state {
                leader.described_voters = described;
            }
        } else if self.log.voters_offset() == Some(BOOTSTRAP_OFFSET) || voters.is_outdated(&own) {
            let voters = voters.updated(own).unwrap_or_else(|| voters.clone());
            records.extend(quorum_records(self.log.kraft_version(), &voters));
        }
        self.append_control(&records);
    }

    /// Appends a voter set, which takes effect immediately. Returns its offset.
    pub(crate) fn append_voters(&mut self, voters: &VoterSet) -> i64 {
        let records = [(ControlType::KRaftVoters, encode(&voters.to_record()))];
        self.append_control(&records)
    }

    /// Appends control records and syncs. Returns the offset of the last one.
    pub(crate) fn append_control(&mut self, records: &[(ControlType, Bytes)]) -> i64 {
        self.drain_accumulator();
        let options = BatchOptions {
            base_offset: self.log.end(),
            partition_leader_epoch: self.epoch.0,
            ..BatchOptions::default()
        };
        let records: Vec<(ControlType, &[u8])> =
            records.iter().map(|(kind, value)| (*kind, value.as_ref())).collect();
        let batch = control_batch(options, self.now.0.max(0), &records)
            .expect("a few control records fit into a batch");
        self.append_all(&[batch.freeze()]);
        self.log.end() - 1
    }

    /// Buffers batches from the active controller. They are appended after the linger time so that
    /// they share a sync.
    pub(crate) fn schedule_append(&mut self, batches: Bytes) {
        let Some(AppendPosition { epoch, offset }) = self.append_position() else { return };
        let mut end = offset;
        for batch in BatchViews::new(&batches) {
            let header = *batch.expect("the controller builds whole batches").header();
            assert_eq!((header.partition_leader_epoch, header.base_offset), (epoch.0, end));
            end = header.next_offset();
        }
        let append_at = self.now + self.config.timeouts.append_linger_ms;
        let EpochState::Leader(leader) = &mut self.state else { return };
        let accumulator = &mut leader.accumulator;
        if accumulator.batches.is_empty() {
            accumulator.append_at = append_at;
        }
        accumulator.end = Some(end);
        accumulator.bytes += batches.len();
        accumulator.batches.push(batches);
    }

    /// Resigns if the epoch is the current one.
    pub(crate) fn resign(&mut self, epoch: LeaderEpoch) {
        if let EpochState::Leader(leader) = &mut self.state {
            leader.is_resigning |= epoch == self.epoch;
        }
    }

    /// Checks that the leader still has a majority, contacts silent voters, and appends buffered
    /// batches that are due.
    pub(crate) fn poll_leader(&mut self) -> Poll {
        let silence_ms = self.config.timeouts.fetch_ms / 2;
        let now = self.now;
        let is_shutting_down = self.is_shutting_down();
        let EpochState::Leader(leader) = &mut self.state else { return Poll::Again };
        let has_lost_majority = leader.check_quorum_deadline <= now && !leader.is_only_voter();
        if is_shutting_down || leader.is_resigning || has_lost_majority {
            self.become_resigned();
            return Poll::Again;
        }
        if leader.announce_at <= now {
            leader.announce_at = now + silence_ms;
            let silent = leader.silent_voters(silence_ms, now);
            self.announce_epoch(&silent);
        }
        let expired = self.expire_voter_change();
        let EpochState::Leader(leader) = &self.state else { return Poll::Again };
        let accumulator = &leader.accumulator;
        if !accumulator.batches.is_empty()
            && (accumulator.append_at <= now || accumulator.bytes >= ACCUMULATED_BYTES_MAX)
        {
            self.drain_accumulator();
            return Poll::Again;
        }
        self.complete_expired_fetches();
        let EpochState::Leader(leader) = &self.state else { return Poll::Again };
        let mut next = expired;
        // A sole voter has no messages to send, so it needs no timers for them.
        if !leader.is_only_voter() {
            next = next.min(leader.announce_at).min(leader.check_quorum_deadline);
        }
        if !leader.accumulator.batches.is_empty() {
            next = next.min(leader.accumulator.append_at);
        }
        let parked = leader.parked.iter().map(|fetch| fetch.until).min();
        Poll::Until(next.min(parked.unwrap_or(MonotonicMillis::MAX)))
    }

    /// Advances the high watermark after a fetch, if a majority has made progress.
    pub(crate) fn advance_high_watermark(&mut self) {
        let EpochState::Leader(leader) = &mut self.state else { return };
        if let Some(high_watermark) = leader.advance_high_watermark() {
            self.on_high_watermark(high_watermark);
        }
    }

    /// Fails the pending requests of a leader that has stepped down.
    pub(crate) fn reject_waiting_requests(&mut self, leader: Leader) {
        for fetch in leader.parked {
            self.reject_fetch(fetch, ErrorCode::NotLeaderOrFollower);
        }
        if let Some(change) = leader.voter_change {
            self.finish_voter_change(change, ErrorCode::NotLeaderOrFollower, None);
        }
    }

    fn drain_accumulator(&mut self) {
        let EpochState::Leader(leader) = &mut self.state else { return };
        let accumulator = std::mem::take(&mut leader.accumulator);
        if !accumulator.batches.is_empty() {
            self.append_all(&accumulator.batches);
        }
    }

    fn append_all(&mut self, appended: &[Bytes]) {
        let voters_offset = self.log.voters_offset();
        for batches in appended {
            for batch in BatchViews::new(batches) {
                let batch = batch.expect("a leader appends whole batches");
                self.log.append(&batch).expect("a leader appends at the end of its log");
            }
            self.effects.push(Effect::Append(batches.clone()));
        }
        let now = self.now;
        let EpochState::Leader(leader) = &mut self.state else { return };
        if self.log.voters_offset() != voters_offset {
            leader.set_voters(self.log.voters(), now);
        }
        self.complete_parked_fetches();
        // Followers replicate the records while the leader syncs. The leader counts itself only
        // after the sync.
        self.effects.push(Effect::Flush);
        let end = self.log.end();
        let EpochState::Leader(leader) = &mut self.state else { return };
        if let Some(high_watermark) = leader.on_synced(end) {
            self.on_high_watermark(high_watermark);
        }
    }

    fn on_high_watermark(&mut self, high_watermark: i64) {
        self.commit(high_watermark);
        self.complete_parked_fetches();
        self.commit_voter_change(high_watermark);
    }
}

/// Builds the control records that set `kraft.version` and the voter set.
pub(crate) fn quorum_records(kraft_version: i16, voters: &VoterSet) -> [(ControlType, Bytes); 2] {
    let version =
        KRaftVersionRecord { k_raft_version: kraft_version, ..KRaftVersionRecord::default() };
    [
        (ControlType::KRaftVersion, encode(&version)),
        (ControlType::KRaftVoters, encode(&voters.to_record())),
    ]
}

fn encode(message: &impl Message) -> Bytes {
    message.encode_to_bytes(0).expect("version 0 supports every control record field")
}
