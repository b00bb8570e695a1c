//! Decides whether a producer that the log does not know may start at any sequence.
//!
//! Kafka always allows this, because the producer's state may have expired. But the batch may also
//! have overtaken the producer's first one, which can then never be appended.

use std::time::Duration;

use ottla_ids::LeaderEpoch;

use super::state::PartitionState;
use crate::cluster::Cluster;

/// How long a batch may still be in flight to the previous leader. This is twice the default
/// `request.timeout.ms`.
const LEADER_CHANGE_WINDOW: Duration = Duration::from_secs(60);

/// A connection's knowledge of the batch before the one that it appends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Predecessor {
    /// The producer has no earlier batch to retry, or is not an idempotent client.
    Settled,
    /// The connection has not acknowledged the earlier batch.
    Unacknowledged,
    /// The earlier batch may be in flight to another broker. Java's producer sends its next batches
    /// to a new leader without waiting for the responses of the previous one.
    Unknown,
}

impl PartitionState {
    /// Returns true if a batch is accepted only from a producer that the log knows.
    pub(super) fn requires_known_producer(
        &self,
        predecessor: Predecessor,
        cluster: &Cluster,
    ) -> bool {
        match predecessor {
            Predecessor::Settled => false,
            Predecessor::Unacknowledged => true,
            Predecessor::Unknown => {
                !self.leadership.has_led_since(LeaderEpoch(0))
                    && self.leadership.leader_state().is_some_and(|leader| {
                        cluster.now().duration_since(leader.started_at) < LEADER_CHANGE_WINDOW
                    })
            }
        }
    }
}
