//! The simulated network between brokers, which delays, duplicates and drops fetches and their
//! responses.

use std::collections::{BTreeMap, BTreeSet};

use ottla_ids::{BrokerEpoch, NodeId};
use ottla_replicas::fixture::replication::{FollowerFetch, LeaderResponse};
use ottla_sim::SimRng;

/// The network address that stands for all controllers.
pub const CONTROLLERS: NodeId = NodeId(0);

/// Identifies a broker process by broker ID and start count.
pub type ProcessId = (NodeId, u64);

/// A fetch for one partition, and the follower that awaits the response.
#[derive(Clone, Debug)]
pub struct Exchange {
    pub number: u64,
    pub follower: ProcessId,
    /// The follower's broker epoch.
    pub epoch: BrokerEpoch,
    pub partition: i32,
    pub fetch: FollowerFetch,
}

#[derive(Clone, Debug)]
pub enum Message {
    Fetch { leader: NodeId, exchange: Exchange },
    Response { exchange: Exchange, response: LeaderResponse },
}

impl Message {
    pub fn receiver(&self) -> NodeId {
        match self {
            Self::Fetch { leader, .. } => *leader,
            Self::Response { exchange, .. } => exchange.follower.0,
        }
    }
}

/// Messages in flight.
#[derive(Default)]
pub struct Network {
    messages: BTreeMap<(i64, u64), Message>,
    count: u64,
    /// Sender and receiver pairs whose messages are dropped.
    cut: BTreeSet<(NodeId, NodeId)>,
    delay_max_ms: u64,
}

impl Network {
    pub fn send(&mut self, from: NodeId, message: Message, now: i64, rng: &SimRng) {
        if self.is_cut(from, message.receiver()) {
            return;
        }
        if rng.one_in(30) {
            self.deliver_at(now + self.delay_ms(rng), message.clone());
        }
        self.deliver_at(now + self.delay_ms(rng), message);
    }

    pub fn deliver_at(&mut self, at: i64, message: Message) {
        self.count += 1;
        self.messages.insert((at, self.count), message);
    }

    /// Takes the next message that is due for delivery.
    pub fn next(&mut self, now: i64) -> Option<Message> {
        let first = self.messages.first_entry().filter(|entry| entry.key().0 <= now);
        first.map(|entry| entry.remove())
    }

    pub fn is_cut(&self, from: NodeId, to: NodeId) -> bool {
        self.cut.contains(&(from, to))
    }

    /// Injects a random network fault among the given nodes.
    pub fn inject_fault(&mut self, nodes: &[NodeId], rng: &SimRng) {
        let one = rng.pick(nodes);
        let other = rng.pick(nodes);
        match rng.below(4) {
            0 => drop(self.cut.insert((one, other))),
            1 => self.cut.extend(nodes.iter().flat_map(|other| [(one, *other), (*other, one)])),
            2 => self.cut.clear(),
            _ => self.delay_max_ms = rng.pick(&[1, 20, 200, 900]),
        }
    }

    pub fn heal(&mut self) {
        self.cut.clear();
        self.delay_max_ms = 1;
    }

    fn delay_ms(&self, rng: &SimRng) -> i64 {
        i64::try_from(rng.below(self.delay_max_ms + 1)).unwrap_or(0)
    }
}
