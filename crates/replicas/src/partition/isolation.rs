//! Decides whether a leader has stood down because it is cut off from the cluster. The `lease`
//! module explains the rule.

use ottla_ids::NodeId;
use tokio::time::Instant;

use super::Partition;
use super::state::PartitionState;
use crate::cluster::Cluster;

impl Partition {
    /// Returns true if this leader has stood down. Returns false if the partition cannot be locked
    /// by `deadline`, because its disk hangs.
    pub(crate) fn has_stood_down(&self, deadline: Instant) -> bool {
        // The followers of a stalled replica are silent for another reason.
        if self.is_stalled() {
            return false;
        }
        let state = self.state.try_lock_until(deadline.into_std());
        state.is_some_and(|state| state.has_stood_down(&self.cluster))
    }

    /// Returns the broker to send clients to if this leader has stood down or is stalled. This is the
    /// replica that the controller would elect, unless that broker is known to be down.
    #[must_use]
    pub fn successor(&self) -> Option<NodeId> {
        if self.is_stalled() {
            return self.successor_in_stall();
        }
        let successors = self.cluster.lease.successors.load();
        if successors.is_empty() {
            return None;
        }
        let state = self.state.try_lock_until(ottla_world::worker::now().into_std())?;
        if !state.has_stood_down(&self.cluster) {
            return None;
        }
        let assignment = &state.leadership.assignment;
        let mut replicas = assignment.replicas.iter().copied();
        replicas.find(|replica| assignment.isr.contains(replica) && successors.contains(replica))
    }

    /// A broker whose metadata log is on the stalled disk does not learn the result of the election.
    fn successor_in_stall(&self) -> Option<NodeId> {
        let own = self.identity.broker_id;
        let image = self.cluster.image();
        let known = image.partition(self.identity.topic_id, self.identity.index)?;
        if known.leader != own {
            return None;
        }
        let in_sync = known.replicas.iter().copied().filter(|replica| known.isr.contains(replica));
        // Any broker may have taken over a diskless partition, and each of them knows which one has.
        let active = image.brokers.values().filter(|broker| broker.is_active());
        in_sync.chain(active.map(|broker| broker.id)).find(|broker| *broker != own)
    }
}

impl PartitionState {
    /// Returns true if this is a leader whose ISR has other members, and it has heard neither from
    /// them nor from a controller for a session timeout.
    pub(super) fn has_stood_down(&self, cluster: &Cluster) -> bool {
        if self.isr_len() < 2 {
            return false;
        }
        let Some(silent_since) = cluster.expired_lease() else { return false };
        let Some(leader_state) = self.leadership.leader_state() else { return false };
        let assignment = &self.leadership.assignment;
        let mut followers = assignment.isr.iter().filter(|replica| **replica != assignment.leader);
        followers.all(|follower| leader_state.last_heard_from(*follower) < silent_since)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::time::Duration;

    use ottla_wire::ErrorCode;

    use super::*;
    use crate::fixture::{BROKER, Fixture, append, batch, follow};

    const SESSION: Duration = Duration::from_secs(9);
    const LONGER: Duration = Duration::from_secs(10);
    const REJECTED: Result<(), ErrorCode> = Err(ErrorCode::NotLeaderOrFollower);

    /// A leader with the replicas 1 to 4, whose lease has just been renewed.
    fn leader(isr: &[i32]) -> (Fixture, Arc<Partition>) {
        let mut fixture = Fixture::new();
        fixture.create_replicated("t", 1, &[], &[BROKER, 2, 3, 4], isr);
        fixture.partitions().enforce_lease(SESSION);
        fixture.partitions().renew_lease(Duration::ZERO);
        let partition = fixture.partition("t", 0);
        (fixture, partition)
    }

    fn produce(partition: &Arc<Partition>) -> Result<(), ErrorCode> {
        partition.append(batch(&["x"]), append(1)).map(drop).map_err(|error| error.code)
    }

    #[tokio::test]
    async fn leader_stands_down_until_it_hears_from_a_controller_or_an_in_sync_follower() {
        let (fixture, partition) = leader(&[BROKER, 2, 3]);
        fixture.clock.advance(SESSION);
        assert_eq!(produce(&partition), Ok(()));
        fixture.clock.advance(LONGER - SESSION);
        assert_eq!(produce(&partition), REJECTED);
        assert_eq!(fixture.partitions().stood_down().len(), 1);

        follow(&partition, 4, 0, 0);
        assert_eq!(produce(&partition), REJECTED, "replica 4 is not in the ISR");
        follow(&partition, 3, 0, 0);
        assert_eq!(produce(&partition), Ok(()));
        assert!(fixture.partitions().stood_down().is_empty());

        fixture.clock.advance(LONGER);
        fixture.partitions().renew_lease(LONGER);
        assert_eq!(produce(&partition), REJECTED, "the heartbeat was sent too long ago");
        fixture.partitions().renew_lease(Duration::ZERO);
        assert_eq!(produce(&partition), Ok(()));
    }

    #[tokio::test]
    async fn only_in_sync_replica_never_stands_down() {
        let (fixture, partition) = leader(&[BROKER]);
        fixture.clock.advance(LONGER);
        assert_eq!(produce(&partition), Ok(()));
    }

    #[tokio::test]
    async fn successor_is_the_first_in_sync_replica_that_may_be_running() {
        let (fixture, partition) = leader(&[BROKER, 4, 3]);
        fixture.partitions().set_successors([2, 3, 4].map(NodeId).into());
        assert_eq!(partition.successor(), None, "the lease is valid");
        fixture.clock.advance(LONGER);
        assert_eq!(partition.successor(), Some(NodeId(3)));
        fixture.partitions().set_successors([NodeId(2)].into());
        assert_eq!(partition.successor(), None);
    }
}
