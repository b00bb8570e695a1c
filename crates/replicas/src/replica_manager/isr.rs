//! Collects the ISR changes triggered by timers and fetches so that they can be sent to the
//! controller, and supports leadership handover.

use std::sync::Arc;
use std::time::Duration;

use ottla_wire::TopicIdPartition;
use ottla_world::worker;

use super::ReplicaManager;
use crate::partition::{IsrProposal, Partition};

/// Total time to wait for locked partitions. Any that remain are checked on the next call.
pub(super) const BUSY_TIMEOUT: Duration = Duration::from_millis(100);

impl ReplicaManager {
    /// Proposes removing followers that have lagged for more than `replica.lag.time.max.ms`. Call
    /// this at half that interval.
    pub fn maybe_shrink_isrs(&self) {
        let mut partitions = self.all();
        let now = worker::now();
        // A write to a slow disk keeps its partition locked, which must not delay the other
        // partitions.
        for deadline in [now, now + BUSY_TIMEOUT] {
            partitions.retain(|partition| !partition.maybe_shrink_isr(deadline));
        }
    }

    /// Returns true if other brokers can take over every partition that this broker leads. Locks no
    /// partition.
    #[must_use]
    pub fn is_replaceable(&self) -> bool {
        let image = self.cluster.image();
        let own = self.cluster.broker_id;
        image.topics.iter().all(|topic| {
            let mut led = topic.partitions.iter().filter(|(_, partition)| partition.leader == own);
            led.all(|(index, _)| image.can_replace(TopicIdPartition::new(topic.id, *index), own))
        })
    }

    /// Waits until an ISR change is proposed.
    pub async fn isr_change_proposed(&self) {
        self.cluster.proposed().await;
    }

    /// Dequeues the proposed ISR changes.
    #[must_use]
    pub fn take_isr_proposals(&self) -> Vec<(Arc<Partition>, IsrProposal)> {
        let proposing = self.cluster.take_pending_isr_changes().into_iter();
        let partitions = proposing.filter_map(|key| {
            let topic = self.topic_by_id(key.topic_id)?;
            self.get(&topic.name, key.partition)
        });
        let mut proposals = Vec::new();
        for partition in partitions {
            let Some(update) = partition.begin_update() else {
                self.defer_update(&partition);
                continue;
            };
            proposals.extend(update.isr_proposal().map(|change| (Arc::clone(&partition), change)));
        }
        proposals
    }

    /// Returns how many replicas have joined and left the ISRs of partitions led by this broker.
    #[must_use]
    pub fn isr_changes(&self) -> (u64, u64) {
        self.cluster.isr_changes()
    }

    /// Waits until this broker becomes the leader of more partitions. Waiting follower fetches
    /// should then be completed, so that the followers add those partitions.
    pub async fn leadership_gained(&self) {
        self.cluster.handovers.announced().await;
    }

    /// Returns the maximum wait for follower fetches. It is short just after a leader change, when
    /// followers may still have stale metadata. It is also well below the timeout of the lease, so
    /// that the followers of an idle partition do not appear to be silent.
    #[must_use]
    pub fn follower_wait_max(&self) -> Option<Duration> {
        let for_handovers = self.cluster.handovers.wait_max(self.cluster.now());
        let for_lease = self.cluster.lease.timeout().map(|timeout| timeout / 3);
        for_handovers.into_iter().chain(for_lease).min()
    }

    /// Requeues a proposal that the controller has neither accepted nor rejected.
    pub fn requeue_isr_proposal(&self, partition: &Partition) {
        self.cluster.propose(partition.key());
    }
}
