//! Finds records whose different keys a column would round to the same value. Performs no I/O.
//!
//! The table does not have the original keys, so only keys that this task has recently written are
//! compared.

use std::collections::HashMap;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use super::dialect::{Action, Run};

/// Minimum number of recent keys that are remembered.
const KEYS_MIN: usize = 100_000;

/// Maps the hash of a row's table and stored key to the hash of its original key, or to `None` if
/// the row has been deleted.
type Owners = HashMap<u64, Option<u64>>;

/// The original keys of recently written rows.
#[derive(Default)]
pub struct RoundedKeys {
    uncommitted: Owners,
    recent: Owners,
    older: Owners,
}

impl RoundedKeys {
    /// Records the key of a run's first row. Returns false if its row belongs to another key.
    pub fn claim(&mut self, run: &Run, truncates_times: bool) -> bool {
        let keys = run.keys_and_others().0;
        if keys.iter().all(|column| column.precision.is_none()) {
            return true;
        }
        let mut stored = DefaultHasher::new();
        let mut original = DefaultHasher::new();
        (&run.table.schema, &run.table.name).hash(&mut stored);
        for (column, text) in keys.iter().zip(&run.rows[0]) {
            let text = text.as_deref().unwrap_or_default();
            let number = column.precision.and_then(|limit| limit.stored(text, truncates_times));
            number.ok_or(text).hash(&mut stored);
            // Values that are not rounded are equal even if they differ in trailing zeros.
            column
                .precision
                .is_some_and(|limit| !limit.holds(text))
                .then_some(text)
                .hash(&mut original);
        }
        let stored = stored.finish();
        let original = original.finish();
        let owner = [&self.uncommitted, &self.recent, &self.older]
            .into_iter()
            .find_map(|owners| owners.get(&stored).copied());
        let is_free = owner.flatten().is_none_or(|owner| owner == original);
        if is_free {
            self.uncommitted.insert(stored, (run.action != Action::Delete).then_some(original));
        }
        is_free
    }

    /// Discards the keys of a transaction that was not committed.
    pub fn begin(&mut self) {
        self.uncommitted.clear();
    }

    pub fn commit(&mut self) {
        if self.recent.len() >= KEYS_MIN {
            self.older = std::mem::take(&mut self.recent);
        }
        self.recent.extend(self.uncommitted.drain());
    }
}
