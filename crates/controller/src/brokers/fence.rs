//! Fences brokers that stop sending heartbeats, removing them from leadership and from ISRs.

use ottla_ids::NodeId;
use ottla_metadata::config::broker::BROKER_SESSION_TIMEOUT_MS;
use ottla_metadata::{BrokerImage, PartitionImage};
use ottla_state_machine::{Decision, Millis};
use ottla_time::MonotonicMillis;
use ottla_wire::TopicIdPartition;
use ottla_wire::messages::{BrokerRegistrationChangeRecord, MetadataRecord};

use super::sessions::SessionUpdate;
use crate::controller::{Controller, SoftStateUpdate};
use crate::partitions::leaders::{BrokerChange, ScanDue};

/// Maximum number of partitions that a broker is removed from in one step, so that this controller
/// stays responsive to the quorum.
pub(super) const PARTITIONS_PER_STEP_MAX: usize = 1_000;

impl Controller {
    /// Returns true if the broker's registered incarnation has a live session.
    ///
    /// This node's broker shares the controller's process. If it has sent no heartbeat since the
    /// controller became active, the registration in the log is from an earlier process.
    pub(crate) fn has_valid_session(&self, broker: &BrokerImage, now: MonotonicMillis) -> bool {
        let session = self.sessions.get(broker.id);
        if broker.id == self.settings.node_id && session.is_some_and(|session| session.assumed) {
            return false;
        }
        let last_heartbeat = session.and_then(|session| session.last_heartbeat);
        last_heartbeat.is_some_and(|(epoch, at)| {
            epoch == broker.epoch && now < at + self.session_timeout_ms()
        })
    }

    /// Returns the earliest session expiry among unfenced brokers, with the broker's ID.
    pub(crate) fn next_stale_broker(&self) -> Option<(MonotonicMillis, NodeId)> {
        let unfenced = self.image.brokers.values().filter(|broker| !broker.fenced);
        let ends = unfenced.filter_map(|broker| {
            let (_, at) = self.sessions.get(broker.id)?.last_heartbeat?;
            Some((at + self.session_timeout_ms(), broker.id))
        });
        ends.min()
    }

    /// Fences one broker whose session has expired. Brokers are fenced one at a time so that each
    /// election sees the result of the previous election. A broker with many partitions is first
    /// removed from them in back-to-back steps.
    pub(crate) fn fence_one_stale_broker(&self, now: MonotonicMillis) -> Option<Decision<Self>> {
        let (_, id) = self.next_stale_broker().filter(|(at, _)| *at <= now)?;
        Some(self.fence_after(id, self.changes_on_departure(id)))
    }

    /// Runs one removal step for a re-registering broker that has too many partitions for a single
    /// step.
    pub(crate) fn continue_reregistration(&self) -> Option<Decision<Self>> {
        let (broker, was_clean) = self.sessions.reregistering()?;
        Some(self.fence_after(broker, self.changes_on_restart(broker, was_clean)))
    }

    /// Emits one step's worth of `changes`. The final step also fences the broker.
    fn fence_after(
        &self,
        broker: NodeId,
        changes: impl Iterator<Item = MetadataRecord>,
    ) -> Decision<Self> {
        let mut records: Vec<_> = changes.take(PARTITIONS_PER_STEP_MAX).collect();
        let mut updates = Vec::new();
        if records.len() < PARTITIONS_PER_STEP_MAX {
            let unfenced = self.image.broker(broker).filter(|broker| !broker.fenced);
            records.extend(unfenced.map(|broker| fencing_record(broker, 1)));
            updates.push(SoftStateUpdate::Session(SessionUpdate::Ended { broker }));
        }
        Decision { records, touches: updates, ..Decision::nothing() }
    }

    /// Returns the changes that remove a broker from leadership and from ISRs.
    pub(super) fn changes_on_departure(
        &self,
        broker: NodeId,
    ) -> impl Iterator<Item = MetadataRecord> {
        // Without eligible leader replicas, the last ISR member stays in the ISR, so every step
        // would revisit those partitions.
        let waiting = self.elr_enabled().then(|| self.index.waiting_for(broker));
        let partitions = self.index.served_in_sync(broker).chain(waiting.into_iter().flatten());
        self.partition_changes_iter(BrokerChange::leaving(broker), partitions)
    }

    /// Returns true if a broker has reported a stall, and must not lead new partitions.
    pub(crate) fn is_stalled(&self, broker: NodeId) -> bool {
        self.sessions.get(broker).is_some_and(|session| session.is_stalled)
    }

    /// Returns true if an in-sync replica other than `broker` can lead, and has not reported a stall.
    pub(crate) fn has_responsive_successor(
        &self,
        partition: &PartitionImage,
        broker: NodeId,
    ) -> bool {
        self.image.successors(partition, broker).any(|successor| !self.is_stalled(successor))
    }

    /// Returns true if a broker that gives up a partition would leave it with a responsive leader.
    pub(crate) fn can_give_up(&self, key: TopicIdPartition, broker: NodeId) -> bool {
        match self.image.partition(key.topic_id, key.partition) {
            Some(partition) if self.image.can_lead_without(partition, broker) => {
                self.has_responsive_successor(partition, broker)
            }
            _ => self.image.can_replace(key, broker),
        }
    }

    /// Returns the changes that remove a stalled broker from every ISR that can do without it.
    pub(super) fn changes_on_stall(&self, broker: NodeId) -> impl Iterator<Item = MetadataRecord> {
        let replaceable = self.index.served_in_sync(broker).filter(move |key| {
            let partition = self.image.partition(key.topic_id, key.partition);
            partition.is_some_and(|partition| self.has_responsive_successor(partition, broker))
        });
        self.partition_changes_iter(BrokerChange::leaving(broker), replaceable)
    }

    /// Returns the changes required before a broker re-registers, so that it starts without leading
    /// any partition. After an unclean shutdown it may have lost records, so it is removed from
    /// every ISR and ELR (KIP-966).
    pub(super) fn changes_on_restart(
        &self,
        broker: NodeId,
        was_clean: bool,
    ) -> Box<dyn Iterator<Item = MetadataRecord> + '_> {
        if was_clean || !self.elr_enabled() {
            return Box::new(self.changes_on_departure(broker));
        }
        let changed = BrokerChange { unclean: broker, ..BrokerChange::NONE };
        let partitions = self.index.in_sync(broker).chain(self.index.eligible(broker));
        Box::new(self.partition_changes_iter(changed, partitions))
    }

    /// Returns the records that fence a broker.
    pub(crate) fn fence(&self, broker: &BrokerImage) -> Vec<MetadataRecord> {
        self.changes_on_departure(broker.id).chain([fencing_record(broker, 1)]).collect()
    }

    /// Returns the records that unfence a broker and elect leaders for leaderless partitions. If
    /// these partitions need more than one step, also returns when the next step is due.
    pub(super) fn unfence(
        &self,
        broker: &BrokerImage,
        now: MonotonicMillis,
    ) -> (Vec<MetadataRecord>, Option<ScanDue>) {
        let changed = BrokerChange { joining: broker.id, ..BrokerChange::NONE };
        let (mut records, next) = self.elect_missing(changed, None, now);
        records.insert(0, fencing_record(broker, -1));
        (records, next)
    }

    /// Returns how long a session lasts after the last heartbeat.
    pub(super) fn session_timeout_ms(&self) -> Millis {
        self.settings.server.long(BROKER_SESSION_TIMEOUT_MS)
    }
}

/// Builds a registration change in which `fenced` is 1 to fence or -1 to unfence.
fn fencing_record(broker: &BrokerImage, fenced: i8) -> MetadataRecord {
    MetadataRecord::BrokerRegistrationChange(BrokerRegistrationChangeRecord {
        broker_id: broker.id.0,
        broker_epoch: broker.epoch.0,
        fenced,
        ..Default::default()
    })
}
