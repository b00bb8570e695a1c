//! Keeps records that a tool has not reported out of its consumer's commits.

use std::collections::HashSet;

use ottla_client::consumer::{Consumer, ConsumerRecord};

/// Seeks back to the first of these records in each partition. They must be the rest of the last
/// poll's records, because the next poll may already commit them.
pub(crate) fn rewind(consumer: &mut Consumer, records: &[ConsumerRecord]) {
    let mut seen = HashSet::new();
    for record in records {
        let key = record.topic_partition();
        if seen.insert(key.clone()) && consumer.seek(&key, record.offset).is_err() {
            tracing::debug!(partition = %key, "no longer assigned");
        }
    }
}
