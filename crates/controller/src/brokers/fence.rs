//! Fences brokers that stop sending heartbeats, removing them from leadership and from ISRs.

use ottla_ids::NodeId;
use ottla_metadata::BrokerImage;
use ottla_state_machine::{Decision, Millis};
use ottla_time::MonotonicMillis;
use ottla_wire::messages::{BrokerRegistrationChangeRecord, MetadataRecord};

use super::sessions::SessionTouch;
use crate::controller::{Controller, Touch};
use crate::partitions::leaders::{BrokerChange, ScanDue};

const SESSION_TIMEOUT: &str = "broker.session.timeout.ms";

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
        let heard = session.and_then(|session| session.heard);
        heard.is_some_and(|(epoch, at)| {
            epoch == broker.epoch && now < at + self.session_timeout_ms()
        })
    }

    /// Returns the earliest session expiry among unfenced brokers, with the broker's ID.
    pub(crate) fn next_stale_broker(&self) -> Option<(MonotonicMillis, NodeId)> {
        let unfenced = self.image.brokers.values().filter(|broker| !broker.fenced);
        let ends = unfenced.filter_map(|broker| {
            let (_, at) = self.sessions.get(broker.id)?.heard?;
            Some((at + self.session_timeout_ms(), broker.id))
        });
        ends.min()
    }

    /// Fences one broker whose session has expired. Brokers are fenced one at a time so that each
    /// election sees the result of the previous election. A broker with many partitions is first
    /// removed from them in back-to-back steps.
    pub(crate) fn fence_one_stale_broker(&self, now: MonotonicMillis) -> Option<Decision<Self>> {
        let (_, id) = self.next_stale_broker().filter(|(at, _)| *at <= now)?;
        Some(self.fence_after(id, self.left_by(id)))
    }

    /// Runs one removal step for a re-registering broker that has too many partitions for a single
    /// step.
    pub(crate) fn clear_one_returning(&self) -> Option<Decision<Self>> {
        let (broker, was_clean) = self.sessions.returning()?;
        Some(self.fence_after(broker, self.left_at_restart(broker, was_clean)))
    }

    /// Emits one step's worth of `changes`. The final step also fences the broker.
    fn fence_after(
        &self,
        broker: NodeId,
        changes: impl Iterator<Item = MetadataRecord>,
    ) -> Decision<Self> {
        let mut records: Vec<_> = changes.take(PARTITIONS_PER_STEP_MAX).collect();
        let mut touches = Vec::new();
        if records.len() < PARTITIONS_PER_STEP_MAX {
            let unfenced = self.image.broker(broker).filter(|broker| !broker.fenced);
            records.extend(unfenced.map(|broker| fencing(broker, 1)));
            touches.push(Touch::Session(SessionTouch::Ended { broker }));
        }
        Decision { records, touches, ..Decision::nothing() }
    }

    /// Returns the changes that remove a broker from leadership and from ISRs.
    pub(super) fn left_by(&self, broker: NodeId) -> impl Iterator<Item = MetadataRecord> {
        // Without eligible leader replicas, the last ISR member stays in the ISR, so every step
        // would revisit those partitions.
        let waiting = self.elr_enabled().then(|| self.index.waiting_for(broker));
        let partitions = self.index.served_in_sync(broker).chain(waiting.into_iter().flatten());
        self.following(BrokerChange::leaving(broker), partitions)
    }

    /// Returns the changes required before a broker re-registers, so that it starts without leading
    /// any partition. After an unclean shutdown it may have lost records, so it is removed from
    /// every ISR and ELR (KIP-966).
    pub(super) fn left_at_restart(
        &self,
        broker: NodeId,
        was_clean: bool,
    ) -> Box<dyn Iterator<Item = MetadataRecord> + '_> {
        if was_clean || !self.elr_enabled() {
            return Box::new(self.left_by(broker));
        }
        let changed = BrokerChange { unclean: broker, ..BrokerChange::NONE };
        let partitions = self.index.in_sync(broker).chain(self.index.eligible(broker));
        Box::new(self.following(changed, partitions))
    }

    /// Returns the records that fence a broker.
    pub(crate) fn fence(&self, broker: &BrokerImage) -> Vec<MetadataRecord> {
        self.left_by(broker.id).chain([fencing(broker, 1)]).collect()
    }

    /// Returns the records that unfence a broker and elect leaders for leaderless partitions. If
    /// these partitions need more than one step, also returns when the next step is due.
    pub(super) fn unfence(
        &self,
        broker: &BrokerImage,
        now: MonotonicMillis,
    ) -> (Vec<MetadataRecord>, Option<ScanDue>) {
        let changed = BrokerChange { coming: broker.id, ..BrokerChange::NONE };
        let (mut records, next) = self.elect_missing(changed, None, now);
        records.insert(0, fencing(broker, -1));
        (records, next)
    }

    /// Returns how long a session lasts after the last heartbeat.
    fn session_timeout_ms(&self) -> Millis {
        self.settings.server.whole(SESSION_TIMEOUT)
    }
}

/// Builds a registration change in which `fenced` is 1 to fence or -1 to unfence.
fn fencing(broker: &BrokerImage, fenced: i8) -> MetadataRecord {
    MetadataRecord::BrokerRegistrationChange(BrokerRegistrationChangeRecord {
        broker_id: broker.id.0,
        broker_epoch: broker.epoch.0,
        fenced,
        ..Default::default()
    })
}
