//! Renews the broker's lease, and lists the leaders that have stood down.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use ottla_ids::{BrokerEpoch, NodeId};
use ottla_wire::TopicPartition;
use ottla_world::worker;

use super::ReplicaManager;
use super::isr::BUSY_TIMEOUT;

impl ReplicaManager {
    /// Sets the epoch that identifies this process to leaders. Only the first call has an effect.
    pub fn set_broker_epoch(&self, epoch: BrokerEpoch) {
        let _ = self.cluster.broker_epoch.set(epoch);
    }

    /// Makes leaders stand down once they have been cut off for `session_timeout`.
    pub fn enforce_lease(&self, session_timeout: Duration) {
        self.cluster.lease.enforce(session_timeout);
    }

    /// Records that the controller has accepted a heartbeat that was sent `age` ago.
    pub fn renew_lease(&self, age: Duration) {
        self.cluster.lease.renew(self.cluster.now().saturating_sub(age));
    }

    /// Returns the partitions that reject writes because their leader is cut off, sorted by name.
    #[must_use]
    pub fn stood_down(&self) -> Vec<TopicPartition> {
        if self.cluster.expired_lease().is_none() {
            return Vec::new();
        }
        let deadline = worker::now() + BUSY_TIMEOUT;
        let partitions = self.all().into_iter();
        let stood_down = partitions.filter(|partition| partition.has_stood_down(deadline));
        let mut names: Vec<_> = stood_down.map(|partition| partition.name()).collect();
        names.sort();
        names
    }

    /// Sets the other brokers that clients may be sent to when a leader has stood down.
    pub fn set_successors(&self, brokers: BTreeSet<NodeId>) {
        let is_cut_off = !brokers.is_empty();
        let previous = self.cluster.lease.successors.swap(Arc::new(brokers));
        if is_cut_off && previous.is_empty() {
            // Consumers of quiet partitions must be sent to the successors too.
            for partition in self.all() {
                partition.waiters().watchers().changed();
            }
        }
    }

    /// Returns the broker that has probably taken over a partition from this broker, if this broker
    /// has stood down or its replica is stalled.
    #[must_use]
    pub fn successor(&self, topic: &str, index: i32) -> Option<NodeId> {
        if self.cluster.lease.successors.load().is_empty()
            && !self.cluster.has_stalls.load(Ordering::Acquire)
        {
            return None;
        }
        self.online(&TopicPartition::new(topic, index))?.successor()
    }
}
