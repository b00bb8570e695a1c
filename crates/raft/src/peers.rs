//! Tracks in-flight requests, allowing at most one per node and backing off after a failure.

use std::collections::BTreeMap;

use ottla_ids::NodeId;
use ottla_time::MonotonicMillis;
use ottla_wire::ApiKey;

/// The nodes with an in-flight or recently failed request. All other nodes are ready.
#[derive(Clone, Debug)]
pub(crate) struct Peers {
    peers: BTreeMap<NodeId, Peer>,
    request_timeout_ms: i64,
    retry_backoff_ms: i64,
    last_correlation_id: u64,
}

#[derive(Clone, Copy, Debug)]
enum Peer {
    Waiting { correlation_id: u64, api: ApiKey, until: MonotonicMillis },
    BackingOff { until: MonotonicMillis },
}

impl Peer {
    fn until(self) -> MonotonicMillis {
        match self {
            Self::Waiting { until, .. } | Self::BackingOff { until } => until,
        }
    }
}

impl Peers {
    pub fn new(request_timeout_ms: i64, retry_backoff_ms: i64) -> Self {
        Self {
            peers: BTreeMap::new(),
            request_timeout_ms,
            retry_backoff_ms,
            last_correlation_id: 0,
        }
    }

    /// Returns when the next request may be sent to a node, or `None` if the node is ready.
    pub fn busy_until(&self, id: NodeId, now: MonotonicMillis) -> Option<MonotonicMillis> {
        self.peers.get(&id).map(|peer| peer.until()).filter(|until| *until > now)
    }

    /// Returns true if the request to the node has timed out.
    pub fn is_timed_out(&self, id: NodeId, now: MonotonicMillis) -> bool {
        matches!(self.peers.get(&id), Some(Peer::Waiting { until, .. }) if *until <= now)
    }

    /// Returns true while backing off after a failed request to the node.
    pub fn is_backing_off(&self, id: NodeId, now: MonotonicMillis) -> bool {
        matches!(self.peers.get(&id), Some(Peer::BackingOff { until }) if *until > now)
    }

    /// Returns the earliest timeout among the in-flight requests.
    pub fn next_timeout(&self, now: MonotonicMillis) -> Option<MonotonicMillis> {
        let waiting = self.peers.values().filter(|peer| matches!(peer, Peer::Waiting { .. }));
        waiting.map(|peer| peer.until()).filter(|until| *until > now).min()
    }

    /// Records a sent request and returns its correlation ID.
    pub fn on_sent(&mut self, id: NodeId, api: ApiKey, now: MonotonicMillis) -> u64 {
        // Forget expired requests, so that a late response is not accepted alongside the response
        // to this request.
        self.peers.retain(|_, peer| peer.until() > now);
        self.last_correlation_id += 1;
        let correlation_id = self.last_correlation_id;
        let until = now + self.request_timeout_ms;
        self.peers.insert(id, Peer::Waiting { correlation_id, api, until });
        correlation_id
    }

    /// If the response is still expected, returns the request's node and API and marks the node as
    /// ready.
    pub fn on_response(&mut self, correlation_id: u64) -> Option<(NodeId, ApiKey)> {
        let expected = self.peers.iter().find_map(|(id, peer)| match peer {
            Peer::Waiting { correlation_id: expected, api, .. } if *expected == correlation_id => {
                Some((*id, *api))
            }
            _ => None,
        });
        expected.inspect(|(id, _)| self.forget(*id))
    }

    /// Starts a backoff after a failure.
    pub fn back_off(&mut self, id: NodeId, now: MonotonicMillis) {
        self.peers.insert(id, Peer::BackingOff { until: now + self.retry_backoff_ms });
    }

    pub fn forget(&mut self, id: NodeId) {
        self.peers.remove(&id);
    }

    /// Forgets all in-flight requests, so that their responses are ignored.
    pub fn forget_all(&mut self) {
        self.peers.clear();
    }
}
