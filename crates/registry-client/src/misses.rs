//! Decides how long a lookup is retried when the registry does not have a record's schema ID.
//! Performs no I/O.
//!
//! A registry instance serves reads from its own copy, which can be a moment behind the instance
//! that the producer used. A miss is therefore retried. However, binary data can look like any
//! number of schema IDs, so only a few IDs are waited for, and each of them only once in a while.
//! The miss itself is never cached: every lookup asks the registry at least once.

use std::time::Duration;

use ottla_registry::framing::SchemaId;
use tokio::time::Instant;

/// How long after its first miss an ID is retried.
const RETRY_TIME: Duration = Duration::from_secs(3);

/// The period in which a subject waits for at most [`WAITS_MAX`] IDs.
const PERIOD: Duration = Duration::from_mins(1);
const WAITS_MAX: usize = 3;

/// The IDs that were waited for in the last [`PERIOD`].
#[derive(Default)]
pub(crate) struct Misses(Vec<Miss>);

struct Miss {
    id: SchemaId,
    subject: String,
    first_at: Instant,
}

impl Misses {
    /// Records a miss, and returns true if the lookup should be retried.
    pub(crate) fn should_retry(&mut self, id: SchemaId, subject: &str, now: Instant) -> bool {
        // A registry never assigns such an ID.
        if matches!(id, SchemaId::Id(..=0)) {
            return false;
        }
        self.0.retain(|miss| now < miss.first_at + PERIOD);
        let of_subject = || self.0.iter().filter(|miss| miss.subject == subject);
        if let Some(miss) = of_subject().find(|miss| miss.id == id) {
            return now < miss.first_at + RETRY_TIME;
        }
        if of_subject().count() >= WAITS_MAX {
            return false;
        }
        self.0.push(Miss { id, subject: subject.to_owned(), first_at: now });
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_id_is_waited_for_once_and_a_subject_waits_for_few_ids() {
        let start = Instant::now();
        let mut misses = Misses::default();
        let mut retries = |id, subject, seconds| {
            misses.should_retry(SchemaId::Id(id), subject, start + Duration::from_secs(seconds))
        };
        assert!(!retries(0, "a", 0));
        assert!(retries(1, "a", 0) && retries(1, "a", 2));
        assert!(!retries(1, "a", 3));
        assert!(retries(2, "a", 3) && retries(3, "a", 6));
        assert!(!retries(4, "a", 9));
        assert!(retries(4, "b", 9));
        assert!(retries(4, "a", 60));
    }
}
