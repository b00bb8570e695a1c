//! The throttles for the balancer's moves (KIP-73): a rate on each broker, and lists of throttled
//! replicas on each topic.
//!
//! The balancer adds its entries to an operator's lists and later removes only those. It never
//! changes an operator's rate. If that rate is lower than its own, it throttles only the other end
//! of the move, so that an operator's slow reassignment does not hold up the balancer.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ottla_balancer::{Ledger, OwnMove, Rate};
use ottla_ids::NodeId;
use ottla_metadata::config::list_items;
use ottla_metadata::{ConfigResource, MetadataImage, PartitionImage};
use ottla_wire::TopicPartition;
use ottla_wire::messages::MetadataRecord;

use crate::configs::{VALUE_LENGTH_MAX, config_record};

/// The topic settings that list the throttled leaders and followers.
const LISTS: [&str; 2] =
    ["leader.replication.throttled.replicas", "follower.replication.throttled.replicas"];

/// The rates that apply to those lists.
const RATES: [Rate; 2] = [Rate::Leader, Rate::Follower];

/// The changes to throttles in one command.
pub(super) struct Throttles<'a> {
    image: &'a MetadataImage,
    /// The ledger before the command.
    ledger: &'a Ledger,
    bytes_per_second: i64,
    /// The lists that were read, by topic and setting.
    lists: BTreeMap<(Arc<str>, &'static str), ReplicaList>,
    /// The brokers that take part in running moves.
    brokers: BTreeSet<NodeId>,
}

/// A list of `partition:broker` pairs, or `*`.
struct ReplicaList {
    entries: Vec<String>,
    /// An upper bound on the length of the value.
    length: usize,
    has_changed: bool,
}

impl<'a> Throttles<'a> {
    pub fn new(image: &'a MetadataImage, ledger: &'a Ledger, bytes_per_second: i64) -> Self {
        Self { image, ledger, bytes_per_second, lists: BTreeMap::new(), brokers: BTreeSet::new() }
    }

    /// Throttles a running move, and records in `own` which list entries belong to it.
    pub fn apply(&mut self, key: &TopicPartition, own: &mut OwnMove, partition: &PartitionImage) {
        self.brokers.extend(own.from.iter().chain(&own.to));
        let added = own.to.iter().copied().filter(|id| !own.from.contains(id));
        let mut sides = [own.from.clone(), added.collect()];
        let is_slowed = |id: NodeId, rate| {
            self.operator_rate(id, rate).is_some_and(|value| value < self.bytes_per_second)
        };
        let is_catching_up = |id: &NodeId| {
            !partition.isr.contains(id)
                && self.image.broker(*id).is_some_and(|item| item.is_active())
        };
        if own.from.iter().any(is_catching_up) {
            // The leader's throttle applies to every follower that is not in sync, so it would also
            // slow down a restarted broker.
            sides[0].clear();
        } else if !sides
            .iter()
            .zip(RATES)
            .all(|(side, rate)| side.iter().any(|id| is_slowed(*id, rate)))
        {
            for (side, rate) in sides.iter_mut().zip(RATES) {
                side.retain(|id| !is_slowed(*id, rate));
            }
        }
        for ((setting, wanted), owned) in LISTS.into_iter().zip(sides).zip(&mut own.throttled) {
            let list = self.list(key, setting);
            for id in owned.extract_if(.., |id| !wanted.contains(id)) {
                list.remove(key, id);
            }
            for id in wanted {
                if list.add(key, id) && !owned.contains(&id) {
                    owned.push(id);
                }
            }
        }
    }

    /// Removes the list entries that belong to a move.
    pub fn release(&mut self, key: &TopicPartition, own: &OwnMove) {
        for (setting, owned) in LISTS.into_iter().zip(&own.throttled) {
            let list = self.list(key, setting);
            owned.iter().for_each(|id| list.remove(key, *id));
        }
    }

    /// Removes the list entries of a move that an operator has replaced, so that the balancer's rates
    /// do not slow the replacement down. The operator may rely on an entry for a broker that has an
    /// operator's rate, so it stays until the replacement ends.
    pub fn hand_over(&mut self, key: &TopicPartition, own: &mut OwnMove) {
        for ((setting, rate), owned) in LISTS.into_iter().zip(RATES).zip(&mut own.throttled) {
            let is_unused = |id: &mut NodeId| self.operator_rate(*id, rate).is_none();
            let unused: Vec<NodeId> = owned.extract_if(.., is_unused).collect();
            let list = self.list(key, setting);
            unused.into_iter().for_each(|id| list.remove(key, id));
        }
    }

    /// Returns the records for the lists and the rates, and updates the rates in `ledger`.
    pub fn into_records(self, ledger: &mut Ledger) -> Vec<MetadataRecord> {
        let replication = self.brokers.iter().flat_map(|id| RATES.map(|rate| (*id, rate)));
        let copying = ledger.copying_brokers.iter().map(|id| (*id, Rate::Directory));
        let wanted = replication.chain(copying).filter(|(id, rate)| {
            self.image.broker(*id).is_some() && self.operator_rate(*id, *rate).is_none()
        });
        ledger.rates = wanted.map(|key| (key, self.bytes_per_second)).collect();

        let mut records = Vec::new();
        let affected: BTreeSet<_> = self.ledger.rates.keys().chain(ledger.rates.keys()).collect();
        for &(id, rate) in affected {
            let value = ledger.rates.get(&(id, rate)).copied();
            if value != self.own_rate(id, rate) {
                let value = value.map(|value| value.to_string());
                records.push(config_record(&ConfigResource::broker(id), rate.setting(), value));
            }
        }
        for ((topic, setting), list) in self.lists.iter().filter(|(_, list)| list.has_changed) {
            let value = (!list.entries.is_empty()).then(|| list.entries.join(","));
            records.push(config_record(&ConfigResource::topic(topic), setting, value));
        }
        records
    }

    /// Returns the rate that the balancer has set on a broker, unless someone has changed it.
    fn own_rate(&self, id: NodeId, rate: Rate) -> Option<i64> {
        let recorded = self.ledger.rates.get(&(id, rate)).copied();
        recorded.filter(|_| recorded == self.stored_rate(&ConfigResource::broker(id), rate))
    }

    /// Returns the rate that an operator has set for a broker or for all brokers.
    fn operator_rate(&self, id: NodeId, rate: Rate) -> Option<i64> {
        let own = self.stored_rate(&ConfigResource::broker(id), rate);
        own.filter(|_| self.own_rate(id, rate).is_none())
            .or_else(|| self.stored_rate(&ConfigResource::all_brokers(), rate))
    }

    fn stored_rate(&self, resource: &ConfigResource, rate: Rate) -> Option<i64> {
        self.image.configs.get(resource)?.get(rate.setting())?.trim().parse().ok()
    }

    fn list(&mut self, key: &TopicPartition, setting: &'static str) -> &mut ReplicaList {
        self.lists.entry((Arc::clone(&key.topic), setting)).or_insert_with(|| {
            let own = self.image.configs.topic(&key.topic);
            let value = own.and_then(|own| own.get(setting)).map_or("", String::as_str);
            let entries = list_items(value).map(str::to_owned).collect();
            ReplicaList { entries, length: value.len(), has_changed: false }
        })
    }
}

impl ReplicaList {
    /// Adds a replica. Returns false if the list already covers it or is full.
    fn add(&mut self, key: &TopicPartition, id: NodeId) -> bool {
        let entry = format!("{}:{id}", key.partition);
        let length = self.length + 1 + entry.len();
        let is_covered = self.entries.iter().any(|other| *other == entry || other == "*");
        if is_covered || length > VALUE_LENGTH_MAX {
            return false;
        }
        self.entries.push(entry);
        self.length = length;
        self.has_changed = true;
        true
    }

    fn remove(&mut self, key: &TopicPartition, id: NodeId) {
        let entry = format!("{}:{id}", key.partition);
        if let Some(position) = self.entries.iter().position(|other| *other == entry) {
            self.entries.remove(position);
            self.has_changed = true;
        }
    }
}
