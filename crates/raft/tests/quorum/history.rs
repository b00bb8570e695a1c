//! Quorum invariants, which hold under all faults.

use std::collections::BTreeMap;

use bytes::Bytes;
use ottla_ids::LeaderEpoch;
use ottla_raft::ReplicaKey;
use ottla_wire::records::crc32c;

/// A state machine's applied offset and a digest of the applied records.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Applied {
    pub end: i64,
    pub digest: u64,
}

impl Applied {
    /// Returns the state after applying another batch.
    pub fn after(self, end: i64, batch: &Bytes) -> Self {
        let digest = (self.digest ^ u64::from(crc32c(batch))).wrapping_mul(0x0000_0100_0000_01b3);
        Self { end, digest: digest.rotate_left(23) ^ end as u64 }
    }
}

/// Global facts about the quorum that no single replica knows.
#[derive(Debug, Default)]
pub struct History {
    leaders: BTreeMap<LeaderEpoch, ReplicaKey>,
    /// Digests of the committed records up to each offset.
    committed: BTreeMap<i64, u64>,
    /// First high watermark of each epoch's leader.
    first_high_watermarks: BTreeMap<LeaderEpoch, i64>,
}

impl History {
    /// Records a leader. Returns true if it is new.
    pub fn lead(&mut self, epoch: LeaderEpoch, replica: ReplicaKey) -> Result<bool, String> {
        match self.leaders.insert(epoch, replica) {
            Some(other) if other != replica => {
                Err(format!("epoch {epoch} has two leaders: {other} and {replica}"))
            }
            known => Ok(known.is_none()),
        }
    }

    /// Records what a replica has committed.
    pub fn commit(&mut self, replica: ReplicaKey, applied: Applied) -> Result<(), String> {
        let known = self.committed.insert(applied.end, applied.digest);
        if known.is_some_and(|digest| digest != applied.digest) {
            Err(format!("{replica} has other records before offset {}", applied.end))
        } else {
            Ok(())
        }
    }

    /// Records a leader's high watermark.
    pub fn leader_commits(
        &mut self,
        epoch: LeaderEpoch,
        high_watermark: i64,
    ) -> Result<(), String> {
        if self.first_high_watermarks.contains_key(&epoch) {
            return Ok(());
        }
        let end = self.end();
        self.first_high_watermarks.insert(epoch, high_watermark);
        if self.leaders.keys().next_back() == Some(&epoch) && high_watermark < end {
            Err(format!("high watermark of epoch {epoch} begins at {high_watermark}, after {end}"))
        } else {
            Ok(())
        }
    }

    /// Returns the end offset of the committed records.
    pub fn end(&self) -> i64 {
        self.committed.keys().next_back().copied().unwrap_or(0)
    }

    /// Returns the digest of all committed records.
    pub fn last(&self) -> Applied {
        self.committed
            .last_key_value()
            .map_or(Applied::default(), |(end, digest)| Applied { end: *end, digest: *digest })
    }

    /// Returns the number of epochs that had a leader.
    pub fn epochs(&self) -> usize {
        self.leaders.len()
    }
}
