//! Brokers that register and send heartbeats, and a client that creates topics.

use std::collections::BTreeSet;

use ottla_controller::Response;
use ottla_ids::{BrokerEpoch, NodeId};
use ottla_metadata::MetadataImage;
use ottla_sim::SimRng;
use ottla_wire::messages::create_topics_request::CreatableTopic;
use ottla_wire::messages::{CreateTopicsRequest, ResponseBody};
use ottla_wire::{ErrorCode, Uuid};
use tokio::sync::oneshot;

use super::hosts::Hosts;
use super::requests::{Registrant, VersionedRequest, heartbeat, registration};

const BROKERS: [i32; 3] = [1, 2, 3];

/// A pending controller response.
pub type ResponseReceiver = oneshot::Receiver<Result<Response, ErrorCode>>;

/// All clients and their pending requests.
#[derive(Default)]
pub struct Clients {
    /// Epochs of the brokers' registrations.
    epochs: [Option<i64>; BROKERS.len()],
    broker_requests: Vec<(usize, ResponseReceiver)>,
    topic_requests: Vec<(String, ResponseReceiver)>,
    next_topic: u64,
    created: BTreeSet<String>,
}

impl Clients {
    /// Returns the number of topics whose creation was acknowledged.
    pub fn created(&self) -> usize {
        self.created.len()
    }

    /// Processes responses and sends the next requests to every controller that believes it is
    /// active.
    pub fn step(&mut self, hosts: &mut Hosts, rng: &SimRng) {
        self.take_responses();
        let active: Vec<NodeId> = hosts.active().collect();
        for id in active {
            for broker in 0..BROKERS.len() {
                let response = hosts.send_request(id, self.broker_request(broker), rng);
                self.broker_requests.push((broker, response));
            }
            self.next_topic += 1;
            let name = format!("topic-{}", self.next_topic);
            let topic = CreatableTopic {
                name: name.clone(),
                num_partitions: 2,
                replication_factor: 2,
                ..CreatableTopic::default()
            };
            let request = CreateTopicsRequest { topics: vec![topic], ..Default::default() };
            let response = hosts.send_request(id, (request.into(), 7), rng);
            self.topic_requests.push((name, response));
        }
    }

    /// Asserts that every node has every topic whose creation was acknowledged.
    pub fn check(&self, hosts: &Hosts) {
        for (id, image) in hosts.images() {
            let missing = self.created.iter().find(|name| !has_topic(&image, name));
            assert_eq!(missing, None, "node {id} is missing an acknowledged topic");
        }
    }

    fn take_responses(&mut self) {
        for (broker, mut result) in std::mem::take(&mut self.broker_requests) {
            let response = match result.try_recv() {
                Err(oneshot::error::TryRecvError::Empty) => {
                    self.broker_requests.push((broker, result));
                    continue;
                }
                Ok(Ok(response)) => response.into_body(),
                _ => None,
            };
            match response {
                Some(ResponseBody::BrokerRegistration(response)) if response.error_code == 0 => {
                    self.epochs[broker] = Some(response.broker_epoch);
                }
                Some(ResponseBody::BrokerHeartbeat(response)) if response.error_code != 0 => {
                    self.epochs[broker] = None;
                }
                _ => {}
            }
        }
        for (name, mut result) in std::mem::take(&mut self.topic_requests) {
            match result.try_recv() {
                Err(oneshot::error::TryRecvError::Empty) => {
                    self.topic_requests.push((name, result))
                }
                Ok(Ok(Response::Body(ResponseBody::CreateTopics(response))))
                    if response.topics.iter().all(|topic| topic.error_code == 0) =>
                {
                    self.created.insert(name);
                }
                _ => {}
            }
        }
    }

    fn broker_request(&self, broker: usize) -> VersionedRequest {
        let broker_id = BROKERS[broker];
        match self.epochs[broker] {
            Some(epoch) => heartbeat(NodeId(broker_id), BrokerEpoch(epoch), i64::MAX, false),
            None => registration(Registrant {
                broker_id: NodeId(broker_id),
                incarnation_id: Uuid::from_halves(7, broker_id.unsigned_abs().into()),
                directory_id: Uuid::from_halves(1000, broker_id.unsigned_abs().into()),
                previous_epoch: BrokerEpoch::NONE,
            }),
        }
    }
}

fn has_topic(image: &MetadataImage, name: &str) -> bool {
    image.topics.by_name(name).is_some()
}
