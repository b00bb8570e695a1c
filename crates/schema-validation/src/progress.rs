//! Remembers how far the validation of expensive batches has come.
//!
//! A request may take only a limited number of steps. Exceeding that limit says nothing about the
//! records, so the batch fails with a retriable error. Its retry continues after the records that
//! were found valid, and a batch of valid records is therefore accepted eventually.

use std::collections::VecDeque;
use std::hash::{BuildHasher as _, RandomState};
use std::time::Duration;

use ottla_metadata::config::schema_validation::ValidationRules;
use ottla_wire::records::Batch;
use parking_lot::Mutex;
use tokio::time::Instant;

/// The number of batches that are remembered, and for how long.
const BATCHES_MAX: usize = 1_024;
const RETENTION: Duration = Duration::from_mins(2);

/// The batches whose validation was interrupted.
#[derive(Default)]
pub(crate) struct Progress {
    /// Oldest first.
    interrupted: Mutex<VecDeque<Interrupted>>,
    /// The key is random, so that a producer cannot construct two batches with the same digest.
    hasher: RandomState,
}

struct Interrupted {
    digest: u64,
    rules: ValidationRules,
    valid_records: i32,
    at: Instant,
}

impl Progress {
    /// Returns the number of leading records whose content is known to be valid.
    pub(crate) fn valid_records(&self, topic: &str, rules: ValidationRules, batch: &Batch) -> i32 {
        {
            let mut interrupted = self.interrupted.lock();
            while interrupted.pop_front_if(|oldest| oldest.at.elapsed() > RETENTION).is_some() {}
            if interrupted.is_empty() {
                return 0;
            }
        }
        let digest = self.digest(topic, batch);
        let interrupted = self.interrupted.lock();
        let found = interrupted.iter().find(|known| known.digest == digest && known.rules == rules);
        found.map_or(0, |known| known.valid_records)
    }

    /// Notes that a batch begins with this many valid records.
    pub(crate) fn save(&self, topic: &str, rules: ValidationRules, batch: &Batch, count: i32) {
        let digest = self.digest(topic, batch);
        let mut interrupted = self.interrupted.lock();
        interrupted.retain(|known| known.digest != digest);
        if interrupted.len() == BATCHES_MAX {
            interrupted.pop_front();
        }
        let at = Instant::now();
        interrupted.push_back(Interrupted { digest, rules, valid_records: count, at });
    }

    /// Identifies a batch by its records, because a retry may have another epoch and sequence.
    fn digest(&self, topic: &str, batch: &Batch) -> u64 {
        let view = batch.view();
        self.hasher.hash_one((topic, view.header().attributes.0, view.body()))
    }
}
