//! Tests consumer groups through their requests and responses.

mod committing;
mod heartbeats;
mod migration;
mod regexes;
mod retention;
mod static_members;

use std::collections::BTreeMap;

use ottla_wire::ErrorCode;
use ottla_wire::messages::consumer_group_describe_response::DescribedGroup;
use ottla_wire::messages::consumer_group_heartbeat_request::TopicPartitions;
use ottla_wire::messages::{
    ConsumerGroupDescribeRequest, ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse,
};

use crate::harness::{GROUP, Harness, code, hard_state, topic_id};
use crate::{Body, Config, Response};

const REBALANCE_MS: i32 = 60_000;

/// A consumer's view of its membership.
#[derive(Clone, Debug, Default)]
pub(super) struct Consumer {
    pub(super) id: String,
    pub(super) epoch: i32,
    pub(super) topics: Vec<String>,
    pub(super) regex: Option<String>,
    pub(super) instance: Option<String>,
    pub(super) assignor: Option<String>,
    /// Partitions by topic.
    pub(super) owned: BTreeMap<String, Vec<i32>>,
}

impl Consumer {
    pub(super) fn new(id: &str, topics: &[&str]) -> Self {
        let topics = topics.iter().map(|topic| (*topic).to_owned()).collect();
        Self { id: id.to_owned(), topics, ..Self::default() }
    }

    /// Builds a full heartbeat request.
    pub(super) fn full(&self) -> ConsumerGroupHeartbeatRequest {
        let owned = self.owned.iter().map(|(topic, partitions)| TopicPartitions {
            topic_id: topic_id(topic),
            partitions: partitions.clone(),
            ..TopicPartitions::default()
        });
        ConsumerGroupHeartbeatRequest {
            instance_id: self.instance.clone(),
            rebalance_timeout_ms: REBALANCE_MS,
            subscribed_topic_names: Some(self.topics.clone()),
            subscribed_topic_regex: self.regex.clone(),
            server_assignor: self.assignor.clone(),
            topic_partitions: Some(owned.collect()),
            ..self.short()
        }
    }

    /// Builds a heartbeat request that reports no changes.
    pub(super) fn short(&self) -> ConsumerGroupHeartbeatRequest {
        ConsumerGroupHeartbeatRequest {
            group_id: GROUP.to_owned(),
            member_id: self.id.clone(),
            member_epoch: self.epoch,
            ..ConsumerGroupHeartbeatRequest::default()
        }
    }

    /// Applies a response. Returns true if it includes an assignment.
    pub(super) fn take(&mut self, response: &ConsumerGroupHeartbeatResponse) -> bool {
        assert_eq!(code(response.error_code), ErrorCode::None, "{:?}", response.error_message);
        self.epoch = response.member_epoch;
        let Some(assignment) = &response.assignment else { return false };
        let topics = assignment.topic_partitions.iter();
        self.owned = topics
            .map(|topic| {
                let name = topic
                    .topic_id
                    .as_bytes()
                    .iter()
                    .take_while(|byte| **byte != 0)
                    .map(|byte| char::from(*byte))
                    .collect();
                (name, topic.partitions.clone())
            })
            .collect();
        true
    }

    pub(super) fn owns(&self, topic: &str) -> Vec<i32> {
        self.owned.get(topic).cloned().unwrap_or_default()
    }
}

impl Harness {
    pub(super) fn consumer_heartbeat(
        &mut self,
        request: ConsumerGroupHeartbeatRequest,
    ) -> ConsumerGroupHeartbeatResponse {
        match self.call(1, Body::ConsumerGroupHeartbeat(request)) {
            Response::ConsumerGroupHeartbeat(response) => response,
            other => panic!("expected a heartbeat response, got {other:?}"),
        }
    }

    pub(super) fn describe(&mut self) -> DescribedGroup {
        let request = ConsumerGroupDescribeRequest {
            group_ids: vec![GROUP.to_owned()],
            ..ConsumerGroupDescribeRequest::default()
        };
        match self.call(1, Body::ConsumerGroupDescribe(request)) {
            Response::ConsumerGroupDescribe(mut response) => response.groups.remove(0),
            other => panic!("expected a describe response, got {other:?}"),
        }
    }

    /// Joins the member, or sends a full heartbeat.
    pub(super) fn join(&mut self, consumer: &mut Consumer) {
        if consumer.epoch <= 0 {
            consumer.owned.clear();
        }
        let response = self.consumer_heartbeat(consumer.full());
        consumer.take(&response);
    }

    /// Sends heartbeats from all members until the group is stable.
    pub(super) fn settle(&mut self, consumers: &mut [&mut Consumer]) {
        for _ in 0..20 {
            self.advance(1_000);
            let mut is_quiet = true;
            for consumer in consumers.iter_mut() {
                let before = (consumer.epoch, consumer.owned.clone());
                let response = self.consumer_heartbeat(consumer.full());
                consumer.take(&response);
                is_quiet &= before == (consumer.epoch, consumer.owned.clone());
            }
            if is_quiet && self.describe().group_state == "Stable" {
                return;
            }
        }
        panic!("the group never became stable");
    }

    /// Checks that a reload restores the hard state.
    pub(super) fn check_reload(&mut self) {
        let (running, loaded) = self.running_and_replayed();
        assert_eq!(hard_state(loaded), hard_state(running));
    }
}

/// Creates a harness with topics `a` (six partitions) and `b` (two partitions).
pub(super) fn harness() -> Harness {
    harness_with(Config::default())
}

pub(super) fn harness_with(config: Config) -> Harness {
    let mut harness = Harness::new(config);
    harness.set_topics(&[("a", 6), ("b", 2)]);
    harness
}
