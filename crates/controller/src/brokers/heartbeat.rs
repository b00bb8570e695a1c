//! BrokerHeartbeat: keeps a broker's session alive and drives its state transitions.
//!
//! A broker stays fenced until it has replayed the log up to its own registration. It stays in
//! controlled shutdown until other brokers lead its partitions and every active broker has replayed
//! those changes. A heartbeat that requests both fencing and shutdown reports the broker as dead
//! and expires its session. Changes to many partitions are made in steps, and the heartbeat
//! performs the first step.
//!
//! Version 1 adds failed directories. Version 2 adds cordoned directories, which accept no new
//! replicas.

use ottla_ids::{BrokerEpoch, NodeId};
use ottla_metadata::BrokerImage;
use ottla_state_machine::{Decision, Offset};
use ottla_time::MonotonicMillis;
use ottla_wire::messages::{
    BrokerHeartbeatRequest, BrokerHeartbeatResponse, BrokerRegistrationChangeRecord, MetadataRecord,
};

use super::fence::PARTITIONS_PER_STEP_MAX;
use super::sessions::SessionTouch;
use crate::controller::{Controller, Outcome, Touch};

/// The state of a broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Fenced,
    Unfenced,
    Leaving,
    /// The broker's process may exit.
    Gone,
}

impl Controller {
    pub(crate) fn broker_heartbeat(
        &self,
        request: BrokerHeartbeatRequest,
        now: MonotonicMillis,
    ) -> Outcome {
        let id = NodeId(request.broker_id);
        let epoch = BrokerEpoch(request.broker_epoch);
        let known = self.check_broker_epoch(id, epoch).map(|()| self.image.broker(id));
        let broker = match known {
            Ok(Some(broker)) => broker,
            Ok(None) => unreachable!("an unregistered broker never passes the epoch check"),
            Err(refusal) => {
                return Outcome::answer(BrokerHeartbeatResponse {
                    error_code: refusal.code.code(),
                    is_fenced: true,
                    ..Default::default()
                });
            }
        };
        if request.want_fence && request.want_shut_down {
            let response = BrokerHeartbeatResponse { is_fenced: true, ..Default::default() };
            return Outcome::answer(response).touching([SessionTouch::Gone { broker: id }]);
        }
        let current = self.state_of(broker);
        let next = self.next_state(broker, current, &request);
        let (mut records, entered) =
            if current == next { (Vec::new(), None) } else { self.enter(broker, next, now) };
        records.extend(self.directories_of(broker, &request));
        let offset = request.current_metadata_offset;
        let mut touches = vec![
            SessionTouch::Heard { broker: id, epoch, at: now },
            SessionTouch::Followed { broker: id, offset },
        ];
        if next == State::Gone {
            // The next incarnation need not wait for the session to expire.
            touches.push(SessionTouch::Ended { broker: id });
        }
        let response = BrokerHeartbeatResponse {
            is_caught_up: offset >= self.registration_offset(id),
            is_fenced: matches!(next, State::Fenced | State::Gone),
            should_shut_down: next == State::Gone,
            ..Default::default()
        };
        let mut outcome = Outcome::new(records, response).touching(touches);
        outcome.touches.extend(entered);
        outcome
    }

    fn state_of(&self, broker: &BrokerImage) -> State {
        match (broker.fenced, broker.in_controlled_shutdown) {
            (true, _) => State::Fenced,
            (false, true) => State::Leaving,
            (false, false) => State::Unfenced,
        }
    }

    fn next_state(
        &self,
        broker: &BrokerImage,
        current: State,
        request: &BrokerHeartbeatRequest,
    ) -> State {
        let leads = || self.index.led_by(broker.id).next().is_some();
        let follows_many =
            || self.index.served_in_sync(broker.id).nth(PARTITIONS_PER_STEP_MAX).is_some();
        match current {
            State::Fenced if request.want_shut_down => State::Gone,
            State::Fenced if request.want_fence => State::Fenced,
            State::Fenced
                if request.current_metadata_offset >= self.registration_offset(broker.id) =>
            {
                State::Unfenced
            }
            State::Fenced => State::Fenced,
            State::Unfenced if request.want_fence => State::Fenced,
            State::Unfenced if !request.want_shut_down => State::Unfenced,
            State::Unfenced if leads() || follows_many() => State::Leaving,
            State::Unfenced => State::Gone,
            State::Leaving if leads() || !self.all_followed_past(broker.id) => State::Leaving,
            State::Leaving | State::Gone => State::Gone,
        }
    }

    fn enter(
        &self,
        broker: &BrokerImage,
        next: State,
        now: MonotonicMillis,
    ) -> (Vec<MetadataRecord>, Option<Touch>) {
        match next {
            // The broker is already fenced, so there is nothing to write.
            State::Gone if broker.fenced => (Vec::new(), None),
            State::Fenced | State::Gone => (self.fence(broker), None),
            State::Unfenced => {
                let (records, next) = self.unfence(broker, now);
                (records, next.map(|next| Touch::MissingLeadersDue(Some(next))))
            }
            State::Leaving => {
                let begun = BrokerRegistrationChangeRecord {
                    broker_id: broker.id.0,
                    broker_epoch: broker.epoch.0,
                    in_controlled_shutdown: 1,
                    ..Default::default()
                };
                self.leave(broker.id, vec![MetadataRecord::BrokerRegistrationChange(begun)])
            }
        }
    }

    /// Runs one step of a controlled shutdown, appending partition changes to `records`. The final
    /// step also returns a session update.
    fn leave(
        &self,
        broker: NodeId,
        mut records: Vec<MetadataRecord>,
    ) -> (Vec<MetadataRecord>, Option<Touch>) {
        let before = records.len();
        records.extend(self.left_by(broker).take(PARTITIONS_PER_STEP_MAX));
        let is_last = records.len() - before < PARTITIONS_PER_STEP_MAX;
        let offset = self.next_offset + records.len() as Offset - 1;
        let left = Touch::Session(SessionTouch::Leaving { broker, offset });
        (records, is_last.then_some(left))
    }

    /// Runs the next step of an unfinished controlled shutdown, if any.
    pub(crate) fn continue_controlled_shutdown(&self) -> Option<Decision<Self>> {
        let (records, left) = self.leave(self.next_leaving()?, Vec::new());
        Some(Decision { records, touches: left.into_iter().collect(), ..Decision::nothing() })
    }

    /// Returns a broker in controlled shutdown that may still have partitions to give up.
    pub(crate) fn next_leaving(&self) -> Option<NodeId> {
        let mut leaving =
            self.image.brokers.values().filter(|broker| self.state_of(broker) == State::Leaving);
        let has_left =
            |id| self.sessions.get(id).is_some_and(|session| session.leaving_at.is_some());
        leaving.find(|broker| !has_left(broker.id)).map(|broker| broker.id)
    }

    /// Returns true once every active broker has replayed the records of this broker's controlled
    /// shutdown.
    fn all_followed_past(&self, leaving: NodeId) -> bool {
        let Some(begun) = self.sessions.get(leaving).and_then(|session| session.leaving_at) else {
            return false;
        };
        let active = self.image.brokers.values().filter(|broker| broker.is_active());
        let mut followed = active
            .map(|broker| self.sessions.get(broker.id).map_or(-1, |session| session.followed));
        followed.all(|offset| offset >= begun)
    }

    fn directories_of(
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
