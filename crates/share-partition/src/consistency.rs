//! The invariants of a share partition.

use crate::share_partition::SharePartition;
use crate::window::{Lock, RecordState, Run};

impl SharePartition {
    /// Checks the invariants that hold between operations. This visits the entire window, so only
    /// tests and simulations call it.
    ///
    /// # Errors
    /// Describes the first violation.
    pub fn check_consistency(&self) -> Result<(), String> {
        self.window.check_consistency()?;
        for (first, run) in self.window.between(self.window.start(), self.window.end()) {
            if run.is_unsaved && !self.is_due {
                return Err(format!("no write is due for the change at offset {first}: {run:?}"));
            }
            if let RecordState::Acquired(lock) = &run.state
                && !self.will_end(lock, run)
            {
                return Err(format!("the lock at offset {first} never ends: {run:?}"));
            }
        }
        Ok(())
    }

    /// Returns true if a timer or a write will end the lock.
    fn will_end(&self, lock: &Lock, run: &Run) -> bool {
        match lock.outcome {
            None => lock.until.is_some(),
            Some(outcome) if outcome.write == self.next_write => run.is_unsaved,
            Some(outcome) => self.out.as_ref().is_some_and(|out| out.number == outcome.write),
        }
    }
}
