//! BrokerHeartbeat: keeps a broker's session alive and drives its state transitions.
//!
//! A broker stays fenced until it has replayed the log up to its own registration. It stays in
//! controlled shutdown until other brokers lead its partitions and every active broker has replayed
//! those changes, unless that broker's disk hangs. A heartbeat that requests both fencing and shutdown
//! reports the broker as dead and expires its session. Changes to many partitions are made in steps,
//! and the heartbeat performs the first step.
//!
//! A broker whose disk hangs is not fenced while it is a partition's last in-sync replica. It is
//! *stalled* instead: it keeps those partitions, leaves the others, and leads no new ones. The response
//! tells it that it is fenced, so that it stops serving the partitions that it has lost, even if its
//! metadata has stopped.
//!
//! Version 1 adds failed directories. Version 2 adds cordoned directories, which accept no new
//! replicas.

use ottla_ids::{BrokerEpoch, NodeId};
use ottla_metadata::BrokerImage;
use ottla_state_machine::{Decision, Offset};
use ottla_time::MonotonicMillis;
use ottla_wire::codec::RawTaggedField;
use ottla_wire::messages::{
    BrokerHeartbeatRequest, BrokerHeartbeatResponse, BrokerRegistrationChangeRecord, MetadataRecord,
};

use super::fence::PARTITIONS_PER_STEP_MAX;
use super::sessions::SessionUpdate;
use crate::controller::{Controller, ControllerResult, SoftStateUpdate};

/// An empty field with this tag in a heartbeat reports that the volume of the broker's copy of the
/// metadata log is full.
pub const VOLUME_FULL_TAG: u32 = 0x4f84;

/// A field with this tag in a heartbeat describes a stall that affects the whole broker.
pub const STALL_TAG: u32 = 0x4f8d;

/// An empty field with this tag in a heartbeat asks whether the broker has yet to apply a change to
/// a partition that it leads or has led. If so, the response has the offset of the latest such
/// change in the same field, as a 64-bit integer.
pub const LEADERSHIP_OFFSET_TAG: u32 = 0x4f94;

/// The state of a broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum BrokerControlState {
    Fenced,
    Unfenced,
    ControlledShutdown,
    /// The broker's process may exit.
    ShutdownNow,
}

impl Controller {
    pub(crate) fn broker_heartbeat(
        &self,
        request: BrokerHeartbeatRequest,
        now: MonotonicMillis,
    ) -> ControllerResult {
        let id = NodeId(request.broker_id);
        let epoch = BrokerEpoch(request.broker_epoch);
        let known = self.check_broker_epoch(id, epoch).map(|()| self.image.broker(id));
        let broker = match known {
            Ok(Some(broker)) => broker,
            Ok(None) => unreachable!("an unregistered broker never passes the epoch check"),
            Err(error) => {
                return ControllerResult::build_result(BrokerHeartbeatResponse {
                    error_code: error.code.code(),
                    is_fenced: true,
                    ..Default::default()
                });
            }
        };
        if request.want_fence && request.want_shut_down {
            let response = BrokerHeartbeatResponse { is_fenced: true, ..Default::default() };
            return ControllerResult::build_result(response)
                .with_session_updates([SessionUpdate::Dead { broker: id }]);
        }
        let current = self.state_of(broker);
        let next = self.next_state(broker, current, &request, now);
        let (mut records, entered) =
            if current == next { (Vec::new(), None) } else { self.enter(broker, next, now) };
        let has_tag = |tag| request.unknown_tagged_fields.iter().any(|field| field.tag == tag);
        let is_stalled = has_tag(STALL_TAG);
        records.extend(self.directory_changes(broker, &request));
        // The changes are computed from the image, so they cannot follow other changes in one batch.
        if is_stalled && next == BrokerControlState::Unfenced && records.is_empty() {
            records.extend(self.changes_on_stall(id).take(PARTITIONS_PER_STEP_MAX));
        }
        let offset = request.current_metadata_offset;
        let mut updates = vec![
            SessionUpdate::Heartbeat { broker: id, epoch, at: now },
            SessionUpdate::MetadataOffset { broker: id, offset },
            SessionUpdate::Stall { broker: id, is_stalled },
        ];
        if next == BrokerControlState::ShutdownNow {
            // The next incarnation need not wait for the session to expire.
            updates.push(SessionUpdate::Ended { broker: id });
        }
        let missed_change = self
            .leadership_changed_at
            .get(&id)
            .filter(|changed_at| offset < **changed_at && has_tag(LEADERSHIP_OFFSET_TAG))
            .map(|changed_at| RawTaggedField {
                tag: LEADERSHIP_OFFSET_TAG,
                data: changed_at.to_be_bytes().to_vec().into(),
            });
        let response = BrokerHeartbeatResponse {
            is_caught_up: offset >= self.registration_offset(id),
            is_fenced: is_stalled
                || matches!(next, BrokerControlState::Fenced | BrokerControlState::ShutdownNow),
            should_shut_down: next == BrokerControlState::ShutdownNow,
            unknown_tagged_fields: missed_change.into_iter().collect(),
            ..Default::default()
        };
        let mut outcome = ControllerResult::new(records, response).with_session_updates(updates);
        outcome.updates.extend(entered);
        if has_tag(VOLUME_FULL_TAG) {
            outcome.updates.extend(self.postpone_no_op(now));
        }
        outcome
    }

    fn state_of(&self, broker: &BrokerImage) -> BrokerControlState {
        match (broker.fenced, broker.in_controlled_shutdown) {
            (true, _) => BrokerControlState::Fenced,
            (false, true) => BrokerControlState::ControlledShutdown,
            (false, false) => BrokerControlState::Unfenced,
        }
    }

    fn next_state(
        &self,
        broker: &BrokerImage,
        current: BrokerControlState,
        request: &BrokerHeartbeatRequest,
        now: MonotonicMillis,
    ) -> BrokerControlState {
        let leads = || self.index.led_by(broker.id).next().is_some();
        let follows_many =
            || self.index.served_in_sync(broker.id).nth(PARTITIONS_PER_STEP_MAX).is_some();
        // Brokers whose disks stall together each see the others in sync, and all ask to be fenced.
        let is_replaceable =
            || self.index.led_by(broker.id).all(|key| self.can_give_up(key, broker.id));
        match current {
            BrokerControlState::Fenced if request.want_shut_down => BrokerControlState::ShutdownNow,
            BrokerControlState::Fenced if request.want_fence => BrokerControlState::Fenced,
            BrokerControlState::Fenced
                if request.current_metadata_offset >= self.registration_offset(broker.id) =>
            {
                BrokerControlState::Unfenced
            }
            BrokerControlState::Fenced => BrokerControlState::Fenced,
            BrokerControlState::Unfenced if request.want_fence && is_replaceable() => {
                BrokerControlState::Fenced
            }
            BrokerControlState::Unfenced if !request.want_shut_down => BrokerControlState::Unfenced,
            BrokerControlState::Unfenced if leads() || follows_many() => {
                BrokerControlState::ControlledShutdown
            }
            BrokerControlState::Unfenced => BrokerControlState::ShutdownNow,
            BrokerControlState::ControlledShutdown
                if leads() || !self.all_replayed_shutdown(broker.id, now) =>
            {
                BrokerControlState::ControlledShutdown
            }
            BrokerControlState::ControlledShutdown | BrokerControlState::ShutdownNow => {
                BrokerControlState::ShutdownNow
            }
        }
    }

    fn enter(
        &self,
        broker: &BrokerImage,
        next: BrokerControlState,
        now: MonotonicMillis,
    ) -> (Vec<MetadataRecord>, Option<SoftStateUpdate>) {
        match next {
            // The broker is already fenced, so there is nothing to write.
            BrokerControlState::ShutdownNow if broker.fenced => (Vec::new(), None),
            BrokerControlState::Fenced | BrokerControlState::ShutdownNow => {
                (self.fence(broker), None)
            }
            BrokerControlState::Unfenced => {
                let (records, next) = self.unfence(broker, now);
                (records, next.map(|next| SoftStateUpdate::MissingLeadersDue(Some(next))))
            }
            BrokerControlState::ControlledShutdown => {
                let shutdown_record = BrokerRegistrationChangeRecord {
                    broker_id: broker.id.0,
                    broker_epoch: broker.epoch.0,
                    in_controlled_shutdown: 1,
                    ..Default::default()
                };
                self.controlled_shutdown_step(
                    broker.id,
                    vec![MetadataRecord::BrokerRegistrationChange(shutdown_record)],
                )
            }
        }
    }

    /// Runs one step of a controlled shutdown, appending partition changes to `records`. The final
    /// step also returns a session update.
    fn controlled_shutdown_step(
        &self,
        broker: NodeId,
        mut records: Vec<MetadataRecord>,
    ) -> (Vec<MetadataRecord>, Option<SoftStateUpdate>) {
        let before = records.len();
        records.extend(self.changes_on_departure(broker).take(PARTITIONS_PER_STEP_MAX));
        let is_last = records.len() - before < PARTITIONS_PER_STEP_MAX;
        let offset = self.next_offset + records.len() as Offset - 1;
        let left = SoftStateUpdate::Session(SessionUpdate::ControlledShutdown { broker, offset });
        (records, is_last.then_some(left))
    }

    /// Runs the next step of an unfinished controlled shutdown, if any.
    pub(crate) fn continue_controlled_shutdown(&self) -> Option<Decision<Self>> {
        let (records, left) = self.controlled_shutdown_step(self.next_shutting_down()?, Vec::new());
        Some(Decision { records, touches: left.into_iter().collect(), ..Decision::nothing() })
    }

    /// Returns a broker in controlled shutdown that may still have partitions to give up.
    pub(crate) fn next_shutting_down(&self) -> Option<NodeId> {
        let mut leaving = self
            .image
            .brokers
            .values()
            .filter(|broker| self.state_of(broker) == BrokerControlState::ControlledShutdown);
        let has_left =
            |id| self.sessions.get(id).is_some_and(|session| session.shutdown_offset.is_some());
        leaving.find(|broker| !has_left(broker.id)).map(|broker| broker.id)
    }

    /// Returns true once every active broker has replayed the records of this broker's controlled
    /// shutdown, or is not expected to. A broker whose metadata log hangs reports a stall only if that
    /// affects its own partitions, so the wait also ends after a session timeout.
    fn all_replayed_shutdown(&self, leaving: NodeId, now: MonotonicMillis) -> bool {
        let Some(session) = self.sessions.get(leaving) else { return false };
        let Some(started_at) = session.shutdown_offset else { return false };
        if session.waiting_since.is_some_and(|since| since + self.session_timeout_ms() <= now) {
            return true;
        }
        let brokers = self.image.brokers.values();
        let active = brokers.filter(|broker| broker.is_active() && !self.is_stalled(broker.id));
        let mut metadata_offsets = active.map(|broker| {
            self.sessions.get(broker.id).map_or(-1, |session| session.metadata_offset)
        });
        metadata_offsets.all(|offset| offset >= started_at)
    }

    fn directory_changes(
        &self,
        broker: &BrokerImage,
        request: &BrokerHeartbeatRequest,
    ) -> Vec<MetadataRecord> {
        let version = self.metadata_version();
        let mut records = Vec::new();
        if version.supports_directories() {
            records.extend(self.directories_offline(broker, &request.offline_log_dirs));
        }
        if let Some(cordoned) =
            request.cordoned_log_dirs.as_ref().filter(|_| version.cordons_directories())
        {
            let mut sorted = cordoned.clone();
            sorted.sort_unstable();
            if broker.cordoned_directories.as_ref() != Some(&sorted) {
                records.push(MetadataRecord::BrokerRegistrationChange(
                    BrokerRegistrationChangeRecord {
                        broker_id: broker.id.0,
                        broker_epoch: broker.epoch.0,
                        cordoned_log_dirs: Some(cordoned.clone()),
                        ..Default::default()
                    },
                ));
            }
        }
        records
    }

    fn registration_offset(&self, broker: NodeId) -> Offset {
        self.registered_at.get(&broker).copied().unwrap_or(Offset::MAX)
    }
}
