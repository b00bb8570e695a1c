//! The balancer's record of the moves and throttles that it owns.
//!
//! The controller stores the ledger in the metadata log as configuration records, in the same batch
//! as the changes that it describes. A new active controller can therefore tell the balancer's
//! moves and throttles from an operator's. The ledger is empty while the balancer has no work.
//!
//! | Key | Value |
//! |---|---|
//! | `ottla.balancer.move.TOPIC-PARTITION` | `TOPIC_ID;REASON;FROM;TO;LEADER_SIDE;FOLLOWER_SIDE` |
//! | `ottla.balancer.rate.BROKER.KIND` | The rate that the balancer set |
//! | `ottla.balancer.copying.brokers` | Broker IDs |
//! | `ottla.balancer.filled.brokers` | Broker IDs |

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use ottla_ids::NodeId;
use ottla_wire::{TopicPartition, Uuid};

use crate::cluster::Partition;

const MOVE_PREFIX: &str = "ottla.balancer.move.";
const RATE_PREFIX: &str = "ottla.balancer.rate.";
const COPYING_BROKERS: &str = "ottla.balancer.copying.brokers";
const FILLED_BROKERS: &str = "ottla.balancer.filled.brokers";

/// The moves and throttles that the balancer owns.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Ledger {
    pub moves: BTreeMap<TopicPartition, OwnMove>,
    /// The rates that the balancer has set on brokers, in bytes per second.
    pub rates: BTreeMap<(NodeId, Rate), i64>,
    /// The brokers on which the balancer is moving logs between directories.
    pub copying_brokers: BTreeSet<NodeId>,
    /// In the mode `membership`, the brokers that are not new.
    pub filled_brokers: Option<BTreeSet<NodeId>>,
}

/// A reassignment that the balancer started.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OwnMove {
    pub topic_id: Uuid,
    pub reason: Reason,
    pub from: Vec<NodeId>,
    /// Empty once an operator has reassigned the partition. Only the throttles remain to be removed.
    pub to: Vec<NodeId>,
    /// The replicas that the balancer added to the topic's lists of throttled leaders and followers.
    pub throttled: [Vec<NodeId>; 2],
}

/// Why the balancer started a move, which determines when it cancels the move.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reason {
    Heal,
    Decommission,
    /// The partition has fewer replicas than the size of the cluster calls for.
    Growth,
    /// Any other goal, because of the mode.
    Automatic,
    /// Any other goal, because of `ottla cluster balance`.
    Requested,
}

/// One of a broker's throttle rates.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Rate {
    Leader,
    Follower,
    Directory,
}

impl Ledger {
    /// Parses stored values. Entries that this release does not understand are skipped.
    #[must_use]
    pub fn from_values(values: &BTreeMap<String, String>) -> Self {
        let brokers = |key: &str| parse_ids(values.get(key)?);
        Self {
            moves: values.iter().filter_map(|(key, value)| parse_move(key, value)).collect(),
            rates: values.iter().filter_map(|(key, value)| parse_rate(key, value)).collect(),
            copying_brokers: brokers(COPYING_BROKERS).unwrap_or_default(),
            filled_brokers: brokers(FILLED_BROKERS),
        }
    }

    /// Returns whether a partition is making one of the balancer's moves.
    #[must_use]
    pub fn is_running(&self, partition: &Partition) -> bool {
        self.moves.get(&partition.key).is_some_and(|own| {
            own.is_running(&partition.replicas, &partition.adding, &partition.removing)
        })
    }

    /// Gives up the move of a partition that an operator has reassigned, even to the same replicas.
    pub fn disown(&mut self, key: &TopicPartition) {
        if let Some(own) = self.moves.get_mut(key) {
            own.to.clear();
        }
    }

    /// Returns the values to store.
    #[must_use]
    pub fn to_values(&self) -> BTreeMap<String, String> {
        let mut values = BTreeMap::new();
        for (key, OwnMove { topic_id, reason, from, to, throttled }) in &self.moves {
            let lists = [from, to, &throttled[0], &throttled[1]].map(format_ids).join(";");
            let value = format!("{topic_id};{};{lists}", reason.name());
            values.insert(format!("{MOVE_PREFIX}{key}"), value);
        }
        for ((broker, rate), value) in &self.rates {
            values.insert(rate.ledger_key(*broker), value.to_string());
        }
        if !self.copying_brokers.is_empty() {
            values.insert(COPYING_BROKERS.to_owned(), format_ids(&self.copying_brokers));
        }
        if let Some(filled) = &self.filled_brokers {
            values.insert(FILLED_BROKERS.to_owned(), format_ids(filled));
        }
        values
    }
}

impl OwnMove {
    /// Returns whether a partition with these replicas is still making this move. Otherwise the move
    /// has finished, or someone has canceled or replaced it.
    #[must_use]
    pub fn is_running(&self, replicas: &[NodeId], adding: &[NodeId], removing: &[NodeId]) -> bool {
        let remaining = replicas.iter().filter(|id| !removing.contains(id));
        let is_added = |id: &NodeId| self.to.contains(id) && !self.from.contains(id);
        // A diskless failover can replace a leaving replica, so only their number is compared.
        let leaving = self.from.iter().filter(|id| !self.to.contains(id)).count();
        !adding.is_empty()
            && adding.iter().all(is_added)
            && removing.len() == leaving
            && remaining.eq(&self.to)
    }

    /// Updates the original replicas of a running move after a diskless failover has replaced one.
    pub fn follow_failover(&mut self, replicas: &[NodeId], removing: &[NodeId]) {
        let successors: Vec<_> = removing.iter().filter(|id| !self.from.contains(id)).collect();
        let replaced = self.from.iter_mut().filter(|id| !replicas.contains(id));
        for (id, successor) in replaced.zip(successors) {
            *id = *successor;
        }
    }

    /// Returns the replicas that remain if the move is canceled. These are the original replicas,
    /// except that a new replica that has every committed record takes the place of one that is in a
    /// worse state. `eligible` are the eligible leader replicas, which are not in sync.
    #[must_use]
    pub fn replicas_after_cancel(&self, in_sync: &[NodeId], eligible: &[NodeId]) -> Vec<NodeId> {
        let worth = |id: &NodeId| (in_sync.contains(id), eligible.contains(id));
        let mut added: Vec<&NodeId> = self.to.iter().filter(|id| !self.from.contains(id)).collect();
        added.sort_by_key(|id| Reverse(worth(id)));
        let mut replicas = self.from.clone();
        for id in added {
            let worst =
                replicas.iter_mut().min_by_key(|other| (worth(other), self.to.contains(other)));
            if let Some(worst) = worst.filter(|worst| worth(worst) < worth(id)) {
                *worst = *id;
            }
        }
        replicas
    }
}

impl Reason {
    const ALL: [Self; 5] =
        [Self::Heal, Self::Decommission, Self::Growth, Self::Automatic, Self::Requested];

    fn name(self) -> &'static str {
        match self {
            Self::Heal => "heal",
            Self::Decommission => "decommission",
            Self::Growth => "growth",
            Self::Automatic => "automatic",
            Self::Requested => "requested",
        }
    }
}

impl Rate {
    pub const ALL: [Self; 3] = [Self::Leader, Self::Follower, Self::Directory];

    /// Returns the name of Kafka's broker setting.
    #[must_use]
    pub fn setting(self) -> &'static str {
        match self {
            Self::Leader => "leader.replication.throttled.rate",
            Self::Follower => "follower.replication.throttled.rate",
            Self::Directory => "replica.alter.log.dirs.io.max.bytes.per.second",
        }
    }

    /// Returns the key under which the ledger records this rate for a broker.
    #[must_use]
    pub fn ledger_key(self, broker: NodeId) -> String {
        format!("{RATE_PREFIX}{broker}.{}", self.name())
    }

    fn name(self) -> &'static str {
        match self {
            Self::Leader => "leader",
            Self::Follower => "follower",
            Self::Directory => "directory",
        }
    }
}

fn parse_move(key: &str, value: &str) -> Option<(TopicPartition, OwnMove)> {
    let (topic, index) = key.strip_prefix(MOVE_PREFIX)?.rsplit_once('-')?;
    let mut fields = value.split(';');
    let topic_id = fields.next()?.parse().ok()?;
    let reason = fields.next()?;
    let reason = Reason::ALL.into_iter().find(|known| known.name() == reason)?;
    let mut ids = || parse_ids(fields.next()?);
    let own = OwnMove { topic_id, reason, from: ids()?, to: ids()?, throttled: [ids()?, ids()?] };
    Some((TopicPartition::new(topic, index.parse().ok()?), own))
}

fn parse_rate(key: &str, value: &str) -> Option<((NodeId, Rate), i64)> {
    let (broker, name) = key.strip_prefix(RATE_PREFIX)?.split_once('.')?;
    let rate = Rate::ALL.into_iter().find(|rate| rate.name() == name)?;
    Some(((broker.parse().ok()?, rate), value.parse().ok()?))
}

fn parse_ids<C: FromIterator<NodeId>>(text: &str) -> Option<C> {
    text.split_terminator(',').map(|id| id.parse().ok()).collect()
}

fn format_ids<'a>(ids: impl IntoIterator<Item = &'a NodeId>) -> String {
    ids.into_iter().map(NodeId::to_string).collect::<Vec<_>>().join(",")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stored_format_is_stable_and_unknown_entries_are_skipped() {
        let stored = [
            ("ottla.balancer.copying.brokers", "2"),
            ("ottla.balancer.filled.brokers", ""),
            ("ottla.balancer.move.a.b-c-7", "AAAAAAAAAAAAAAAAAAAAAQ;heal;1,2;3,2;;3"),
            ("ottla.balancer.rate.3.follower", "100"),
        ];
        let values = BTreeMap::from(stored.map(|(key, value)| (key.to_owned(), value.to_owned())));
        let mut extended = values.clone();
        extended.insert("ottla.balancer.rate.3.other".to_owned(), "1".to_owned());
        let ledger = Ledger::from_values(&extended);
        let own = &ledger.moves[&TopicPartition::new("a.b-c", 7)];
        assert_eq!((own.topic_id, own.reason), (Uuid::ONE, Reason::Heal));
        assert_eq!(own.throttled, [vec![], vec![NodeId(3)]]);
        assert_eq!(ledger.filled_brokers, Some(BTreeSet::new()));
        assert_eq!(ledger.to_values(), values);
    }
}
