//! Broker sessions. These are soft state: a newly active controller gives every broker a fresh
//! session.

use std::collections::BTreeMap;

use ottla_ids::{BrokerEpoch, NodeId};
use ottla_state_machine::Offset;
use ottla_time::MonotonicMillis;

/// A time far enough in the past that any session has expired.
const LONG_AGO: MonotonicMillis = MonotonicMillis(i64::MIN / 4);

/// An update to a session.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SessionUpdate {
    /// A new incarnation registered and has not sent a heartbeat yet.
    Registered { broker: NodeId },
    /// A session that a new active controller assumes until the first heartbeat.
    Assumed { broker: NodeId, epoch: BrokerEpoch, at: MonotonicMillis },
    /// A heartbeat arrived.
    Heartbeat { broker: NodeId, epoch: BrokerEpoch, at: MonotonicMillis },
    /// The metadata offset reported in the broker's last heartbeat.
    MetadataOffset { broker: NodeId, offset: Offset },
    /// Whether the broker's last heartbeat reported a stall.
    Stall { broker: NodeId, is_stalled: bool },
    /// The controlled shutdown ends at `offset` in the log.
    ControlledShutdown { broker: NodeId, offset: Offset },
    /// The broker is dead, so its session expires early.
    Dead { broker: NodeId },
    /// The broker is re-registering and must first be removed from its partitions.
    Reregistering { broker: NodeId, was_clean: bool },
    /// The session is over.
    Ended { broker: NodeId },
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Session {
    /// Epoch and time of the last heartbeat.
    pub last_heartbeat: Option<(BrokerEpoch, MonotonicMillis)>,
    /// True if no heartbeat has arrived since the controller became active.
    pub assumed: bool,
    /// The metadata offset that the broker last reported, or -1 if unknown.
    pub metadata_offset: Offset,
    /// True if the last heartbeat reported a stall.
    pub is_stalled: bool,
    /// The offset of the broker's last controlled shutdown record. Set once other brokers lead its
    /// partitions.
    pub shutdown_offset: Option<Offset>,
    /// The time of the first heartbeat after `shutdown_offset` was set.
    pub waiting_since: Option<MonotonicMillis>,
    /// Set while a re-registering broker is being removed from its partitions. The value is true if
    /// its shutdown was clean.
    reregistering: Option<bool>,
}

impl Session {
    const UNKNOWN: Self = Self {
        last_heartbeat: None,
        assumed: false,
        metadata_offset: -1,
        is_stalled: false,
        shutdown_offset: None,
        waiting_since: None,
        reregistering: None,
    };
}

/// Sessions by broker.
#[derive(Debug, Default)]
pub(crate) struct Sessions {
    by_broker: BTreeMap<NodeId, Session>,
}

impl Sessions {
    pub fn get(&self, broker: NodeId) -> Option<&Session> {
        self.by_broker.get(&broker)
    }

    /// Returns a re-registering broker that still has partitions, and whether its shutdown was
    /// clean.
    pub fn reregistering(&self) -> Option<(NodeId, bool)> {
        let mut sessions = self.by_broker.iter();
        sessions.find_map(|(broker, session)| Some((*broker, session.reregistering?)))
    }

    pub fn forget(&mut self, broker: NodeId) {
        self.by_broker.remove(&broker);
    }

    pub fn update(&mut self, update: SessionUpdate) {
        let (SessionUpdate::Registered { broker }
        | SessionUpdate::Assumed { broker, .. }
        | SessionUpdate::Heartbeat { broker, .. }
        | SessionUpdate::MetadataOffset { broker, .. }
        | SessionUpdate::Stall { broker, .. }
        | SessionUpdate::ControlledShutdown { broker, .. }
        | SessionUpdate::Dead { broker }
        | SessionUpdate::Reregistering { broker, .. }
        | SessionUpdate::Ended { broker }) = update;
        let session = self.by_broker.entry(broker).or_insert(Session::UNKNOWN);
        match update {
            SessionUpdate::Registered { .. } => {
                *session = Session::UNKNOWN;
            }
            SessionUpdate::Assumed { epoch, at, .. } => {
                session.last_heartbeat = Some((epoch, at));
                session.assumed = true;
            }
            SessionUpdate::Heartbeat { epoch, at, .. } => {
                session.last_heartbeat = Some((epoch, at));
                session.assumed = false;
                if session.shutdown_offset.is_some() {
                    session.waiting_since.get_or_insert(at);
                }
                session.reregistering = None;
            }
            SessionUpdate::MetadataOffset { offset, .. } => session.metadata_offset = offset,
            SessionUpdate::Stall { is_stalled, .. } => session.is_stalled = is_stalled,
            SessionUpdate::ControlledShutdown { offset, .. } => {
                session.shutdown_offset.get_or_insert(offset);
            }
            SessionUpdate::Dead { .. } => {
                session.last_heartbeat = session.last_heartbeat.map(|(epoch, _)| (epoch, LONG_AGO));
            }
            SessionUpdate::Reregistering { was_clean, .. } => {
                session.reregistering = Some(was_clean)
            }
            SessionUpdate::Ended { .. } => {
                session.last_heartbeat = None;
                session.reregistering = None;
            }
        }
    }
}
