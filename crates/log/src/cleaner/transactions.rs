//! Tracks aborted transactions and markers during compaction.
//!
//! The caller passes in every batch in offset order. Records of aborted transactions are removed,
//! and a marker can be removed once no records of its transaction remain.
use std::collections::{HashMap, HashSet, VecDeque};

use ottla_wire::records::BatchHeader;

use crate::producers::Marker;
use crate::segment::AbortedRange;

#[derive(Debug, Default)]
pub(super) struct CleanedTransactions {
    /// Aborted transactions that the scan has not reached yet, sorted by first offset.
    upcoming: VecDeque<AbortedRange>,
    /// Each producer's current aborted transaction, and whether any of its batches has been seen.
    aborted: HashMap<i64, (AbortedRange, bool)>,
    /// Producers in a transaction that was not aborted.
    committed: HashSet<i64>,
    /// Aborted transactions that still have batches and belong in the new transaction index.
    retained: Vec<AbortedRange>,
}

impl CleanedTransactions {
    pub(super) fn new(mut aborted: Vec<AbortedRange>) -> CleanedTransactions {
        aborted.sort_by_key(|range| range.first_offset);
        CleanedTransactions { upcoming: aborted.into(), ..CleanedTransactions::default() }
    }

    fn begin_up_to(&mut self, offset: i64) {
        while let Some(range) = self.upcoming.pop_front_if(|range| range.first_offset <= offset) {
            self.aborted.entry(range.producer_id).or_insert((range, false));
        }
    }

    /// Returns true if a data batch belongs to an aborted transaction.
    pub(super) fn is_aborted(&mut self, header: &BatchHeader) -> bool {
        self.begin_up_to(header.last_offset());
        if !header.is_transactional() {
            return false;
        }
        if let Some((_, seen)) = self.aborted.get_mut(&header.producer_id) {
            *seen = true;
            return true;
        }
        self.committed.insert(header.producer_id);
        false
    }

    /// Returns true if the marker's transaction has no remaining batches.
    pub(super) fn is_marker_obsolete(
        &mut self,
        header: &BatchHeader,
        marker: Option<Marker>,
    ) -> bool {
        self.begin_up_to(header.last_offset());
        let Some(marker) = marker else { return true };
        if marker.marker.is_commit {
            return !self.committed.remove(&header.producer_id);
        }
        match self.aborted.remove(&header.producer_id) {
            Some((range, true)) => {
                self.retained.push(range);
                false
            }
            _ => true,
        }
    }

    /// Returns the aborted transactions found since the last call that must be added to the index.
    pub(super) fn take_retained(&mut self) -> Vec<AbortedRange> {
        std::mem::take(&mut self.retained)
    }
}
