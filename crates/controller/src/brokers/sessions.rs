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
pub enum SessionTouch {
    /// A new incarnation registered and has not sent a heartbeat yet.
    Registered { broker: NodeId },
    /// A session that a new active controller assumes until the first heartbeat.
    Assumed { broker: NodeId, epoch: BrokerEpoch, at: MonotonicMillis },
    /// A heartbeat arrived.
    Heard { broker: NodeId, epoch: BrokerEpoch, at: MonotonicMillis },
    /// The metadata offset of the broker's last heartbeat.
    Followed { broker: NodeId, offset: Offset },
    /// The controlled shutdown ends at `offset` of the log.
    Leaving { broker: NodeId, offset: Offset },
    /// The broker is dead, so its session expires early.
    Gone { broker: NodeId },
    /// The broker is re-registering and must first be removed from its partitions.
    Returning { broker: NodeId, was_clean: bool },
    /// The session is over.
    Ended { broker: NodeId },
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Session {
    /// Epoch and time of the last heartbeat.
    pub heard: Option<(BrokerEpoch, MonotonicMillis)>,
    /// True if no heartbeat has arrived since the controller became active.
    pub assumed: bool,
    /// The metadata offset that the broker last reported, or -1 if unknown.
    pub followed: Offset,
    /// Offset of the last record of the broker's controlled shutdown, once other brokers lead its partitions.
    pub leaving_at: Option<Offset>,
    /// Set while a re-registering broker is being removed from its partitions. The value is true if
    /// its shutdown was clean.
    returning: Option<bool>,
}

impl Session {
    const UNKNOWN: Self =
        Self { heard: None, assumed: false, followed: -1, leaving_at: None, returning: None };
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
    pub fn returning(&self) -> Option<(NodeId, bool)> {
        let mut sessions = self.by_broker.iter();
        sessions.find_map(|(broker, session)| Some((*broker, session.returning?)))
    }

    pub fn forget(&mut self, broker: NodeId) {
        self.by_broker.remove(&broker);
    }

    pub fn touch(&mut self, touch: SessionTouch) {
        let (SessionTouch::Registered { broker }
        | SessionTouch::Assumed { broker, .. }
        | SessionTouch::Heard { broker, .. }
        | SessionTouch::Followed { broker, .. }
        | SessionTouch::Leaving { broker, .. }
        | SessionTouch::Gone { broker }
        | SessionTouch::Returning { broker, .. }
        | SessionTouch::Ended { broker }) = touch;
        let session = self.by_broker.entry(broker).or_insert(Session::UNKNOWN);
        match touch {
            SessionTouch::Registered { .. } => {
                *session = Session::UNKNOWN;
            }
            SessionTouch::Assumed { epoch, at, .. } => {
                session.heard = Some((epoch, at));
                session.assumed = true;
            }
            SessionTouch::Heard { epoch, at, .. } => {
                session.heard = Some((epoch, at));
                session.assumed = false;
                session.returning = None;
            }
            SessionTouch::Followed { offset, .. } => session.followed = offset,
            SessionTouch::Leaving { offset, .. } => {
                session.leaving_at.get_or_insert(offset);
            }
            SessionTouch::Gone { .. } => {
                session.heard = session.heard.map(|(epoch, _)| (epoch, LONG_AGO));
            }
            SessionTouch::Returning { was_clean, .. } => session.returning = Some(was_clean),
            SessionTouch::Ended { .. } => {
                session.heard = None;
                session.returning = None;
            }
        }
    }
}
