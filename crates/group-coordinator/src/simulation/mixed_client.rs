//! A simulated client that can use either protocol and tracks the partitions it believes it owns.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use ottla_state_machine::Token;
use ottla_time::MonotonicMillis;
use ottla_wire::codec::{decode_numbered, encode_numbered};
use ottla_wire::messages::consumer_group_heartbeat_request::TopicPartitions;
use ottla_wire::messages::consumer_protocol_assignment::TopicPartition as Assigned;
use ottla_wire::messages::consumer_protocol_subscription::TopicPartition as Owned;
use ottla_wire::messages::{
    ConsumerGroupHeartbeatRequest, ConsumerProtocolAssignment, ConsumerProtocolSubscription,
    JoinGroupRequest,
};
use ottla_wire::records::ProducerIdAndEpoch;

use super::commits::Transaction;
use crate::harness::{GROUP, join_request, protocol, topic_id};

/// The topic that all members subscribe to.
pub(super) const TOPIC: &str = "t";

/// Classic protocol client state.
#[derive(Clone, Debug)]
pub(super) enum Classic {
    Out,
    Joining(Token),
    Syncing(Token),
    Working,
}

#[derive(Clone, Debug)]
pub(super) enum Protocol {
    Classic(Classic),
    /// `target` holds the assignment from the last response until the client applies it.
    /// `needs_full_heartbeat` makes the next heartbeat a full request.
    Consumer {
        target: Option<BTreeSet<i32>>,
        needs_full_heartbeat: bool,
    },
}

#[derive(Clone, Debug)]
pub(super) struct MixedClient {
    pub(super) id: String,
    pub(super) instance: Option<String>,
    pub(super) protocol: Protocol,
    /// Member epoch or generation.
    pub(super) epoch: i32,
    /// Assigned partitions.
    pub(super) owned: BTreeSet<i32>,
    /// Epoch in which each partition was assigned.
    pub(super) since: BTreeMap<i32, i32>,
    /// The position in each assigned partition, starting from the committed offset.
    pub(super) positions: BTreeMap<i32, i64>,
    pub(super) asleep_until: MonotonicMillis,
    pub(super) incarnations: usize,
    /// Number of times that the client has lost its membership.
    pub(super) memberships_lost: usize,
    /// Number of assignment changes.
    pub(super) changes: usize,
    /// The producer for the next transaction.
    pub(super) producer: ProducerIdAndEpoch,
    pub(super) transaction: Option<Transaction>,
}

impl MixedClient {
    pub(super) fn new(index: i64, instance: Option<String>) -> Self {
        Self {
            id: String::new(),
            instance,
            protocol: Protocol::Classic(Classic::Out),
            epoch: 0,
            owned: BTreeSet::new(),
            since: BTreeMap::new(),
            positions: BTreeMap::new(),
            asleep_until: MonotonicMillis::ZERO,
            incarnations: 0,
            memberships_lost: 0,
            changes: 0,
            producer: ProducerIdAndEpoch { producer_id: 1_000 + index, producer_epoch: 0 },
            transaction: None,
        }
    }

    /// Restarts the client's process.
    pub(super) fn restart(&mut self, name: usize, as_consumer: bool) {
        self.incarnations += 1;
        self.abandon();
        if as_consumer {
            self.id = format!("consumer-{name}-{}", self.incarnations);
            self.protocol = Protocol::Consumer { target: None, needs_full_heartbeat: true };
        } else {
            self.id.clear();
            self.protocol = Protocol::Classic(Classic::Out);
        }
    }

    /// Gives up the membership and all partitions.
    pub(super) fn abandon(&mut self) {
        self.memberships_lost += 1;
        self.epoch = 0;
        self.own(BTreeSet::new());
        match &mut self.protocol {
            Protocol::Classic(phase) => *phase = Classic::Out,
            Protocol::Consumer { target, needs_full_heartbeat } => {
                *target = None;
                *needs_full_heartbeat = true
            }
        }
    }

    /// Applies an assignment.
    pub(super) fn own(&mut self, owned: BTreeSet<i32>) {
        self.positions.retain(|partition, _| owned.contains(partition));
        self.since.retain(|partition, _| owned.contains(partition));
        for partition in &owned {
            self.since.entry(*partition).or_insert(self.epoch);
        }
        self.changes += usize::from(self.owned != owned);
        self.owned = owned;
    }

    pub(super) fn heartbeat(&self, needs_full_heartbeat: bool) -> ConsumerGroupHeartbeatRequest {
        let owned = TopicPartitions {
            topic_id: topic_id(TOPIC),
            partitions: self.owned.iter().copied().collect(),
            ..TopicPartitions::default()
        };
        let owned = if self.owned.is_empty() { Vec::new() } else { vec![owned] };
        ConsumerGroupHeartbeatRequest {
            group_id: GROUP.to_owned(),
            member_id: self.id.clone(),
            member_epoch: self.epoch,
            instance_id: self.instance.clone(),
            rebalance_timeout_ms: if needs_full_heartbeat { 20_000 } else { -1 },
            subscribed_topic_names: needs_full_heartbeat.then(|| vec![TOPIC.to_owned()]),
            topic_partitions: needs_full_heartbeat.then_some(owned),
            ..ConsumerGroupHeartbeatRequest::default()
        }
    }

    pub(super) fn join(&self) -> JoinGroupRequest {
        let owned =
            Owned { topic: TOPIC.to_owned(), partitions: self.owned.iter().copied().collect() };
        let subscription = ConsumerProtocolSubscription {
            topics: vec![TOPIC.to_owned()],
            owned_partitions: if self.owned.is_empty() { Vec::new() } else { vec![owned] },
            ..ConsumerProtocolSubscription::default()
        };
        let metadata = encode_numbered(1, 1, &subscription).expect("the value should encode");
        JoinGroupRequest {
            rebalance_timeout_ms: 20_000,
            group_instance_id: self.instance.clone(),
            protocols: vec![protocol("range", metadata)],
            ..join_request(&self.id)
        }
    }
}

pub(super) fn write(partitions: impl Iterator<Item = i32>) -> Bytes {
    let topic = Assigned { topic: TOPIC.to_owned(), partitions: partitions.collect() };
    let assignment =
        ConsumerProtocolAssignment { assigned_partitions: vec![topic], user_data: None };
    encode_numbered(1, 1, &assignment).expect("the value should encode")
}

pub(super) fn read(assignment: &Bytes) -> BTreeSet<i32> {
    if assignment.is_empty() {
        return BTreeSet::new();
    }
    let assignment: ConsumerProtocolAssignment =
        decode_numbered(assignment).expect("the value should decode");
    assignment.assigned_partitions.into_iter().flat_map(|topic| topic.partitions).collect()
}
