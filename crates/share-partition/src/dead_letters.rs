//! Records that are given up, until their dead letters are written (KIP-1191).
//!
//! A record is *archiving* in the stored state before its letter is due, and *archived* after the letter. So a record with
//! a letter is never delivered again, and a new leader writes the letters that the former one may not have written.

use crate::share_partition::SharePartition;
use crate::window::State;

/// The reason why a record is given up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause {
    Rejected,
    DeliveryLimit,
}

/// Neighbouring records whose dead letters are due.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct GivenUp {
    pub first_offset: i64,
    pub last_offset: i64,
    pub delivery_count: i16,
    pub cause: Cause,
}

impl SharePartition {
    /// The records whose dead letters are due, in order. They stay so until [`SharePartition::archive`].
    pub fn given_up(&self) -> impl Iterator<Item = GivenUp> {
        self.window.archiving().filter_map(|(first_offset, run)| {
            let State::Archiving(cause) = run.state else { return None };
            let (last_offset, delivery_count) = (run.last, run.deliveries);
            let given_up = GivenUp { first_offset, last_offset, delivery_count, cause };
            self.is_stored(first_offset, run).then_some(given_up)
        })
    }

    /// Ends the wait of records for their dead letters.
    pub fn archive(&mut self, given_up: &GivenUp) {
        // The log's start may have passed them.
        let first = given_up.first_offset.max(self.window.start());
        if first > given_up.last_offset {
            return;
        }
        self.window.update(first, given_up.last_offset, |run| {
            assert!(matches!(run.state, State::Archiving(_)), "only this ends the wait");
            (run.state, run.is_unsaved) = (State::Archived, true);
        });
        self.is_due = true;
    }
}
