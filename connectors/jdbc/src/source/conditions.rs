//! Warnings that last until a poll no longer reports them, even if their table has been dropped.

use std::collections::BTreeSet;

/// The messages of the previous poll and of the current poll.
#[derive(Default)]
pub struct Conditions {
    previous: BTreeSet<String>,
    current: BTreeSet<String>,
}

impl Conditions {
    pub fn warn(&mut self, message: String) {
        ottla_connect_warnings::warn(&message, &message);
        self.current.insert(message);
    }

    /// Resolves the warnings that this poll has not repeated.
    pub fn end_poll(&mut self) {
        for message in self.previous.difference(&self.current) {
            ottla_connect_warnings::resolve(message);
        }
        self.previous = std::mem::take(&mut self.current);
    }
}
