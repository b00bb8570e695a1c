//! Routes requests to brokers, leaders and coordinators, and decides how long an operation is retried.

use std::cell::Cell;
use std::time::Duration;

use ottla_wire::api::Request;
use ottla_wire::messages::metadata_request::MetadataRequestTopic;
use ottla_wire::messages::metadata_response::{MetadataResponsePartition, MetadataResponseTopic};
use ottla_wire::messages::{FindCoordinatorRequest, MetadataRequest};

use super::model::PartitionId;
use super::nodes::Nodes;
use super::problem::{Attempt, Problem, check_code, eventually};
use crate::harness::client::Client;
use crate::harness::wait::WAIT_TIMEOUT;

/// How long to retry a request while its partition or coordinator may be unavailable.
const BEST_EFFORT_TIMEOUT: Duration = Duration::from_millis(400);

/// How long a client waits for a response after its request timeout has expired.
const RESPONSE_GRACE: Duration = Duration::from_secs(2);

const METADATA_VERSION: i16 = 12;

#[derive(Clone, Copy)]
pub enum Coordinator {
    Group = 0,
    Transaction = 1,
}

pub struct ClusterClient<'a> {
    pub nodes: &'a Nodes,
    /// Whether requests may fail, because a node that they need may be down.
    is_best_effort: bool,
    /// The number of brokers chosen so far. Requests that any broker can handle are distributed
    /// round-robin.
    turn: Cell<usize>,
}

impl<'a> ClusterClient<'a> {
    /// Creates a client whose operations must succeed.
    pub fn new(nodes: &'a Nodes) -> Self {
        ClusterClient { nodes, is_best_effort: false, turn: Cell::new(0) }
    }

    /// Creates a client that gives up quickly, for a cluster in which partitions may be
    /// unavailable.
    pub fn best_effort(nodes: &'a Nodes) -> Self {
        ClusterClient { is_best_effort: true, ..ClusterClient::new(nodes) }
    }

    fn timeout(&self) -> Duration {
        if self.is_best_effort { BEST_EFFORT_TIMEOUT } else { WAIT_TIMEOUT }
    }

    /// Returns the timeout to set in a request.
    pub fn timeout_ms(&self) -> i32 {
        self.timeout().as_millis() as i32
    }

    /// Retries an attempt until it succeeds. Returns `None` if a best-effort client gives up, in
    /// which case the outcome is unknown.
    pub fn retry<T>(&self, attempt: impl FnMut() -> Attempt<T>) -> Attempt<Option<T>> {
        match self.nodes.retry(self.timeout(), attempt) {
            Err(Problem::Transient(_)) if self.is_best_effort => Ok(None),
            result => result.map(Some),
        }
    }

    pub fn call<R: Request>(&self, broker: i32, request: &R, version: i16) -> Attempt<R::Response> {
        self.call_twice_if(broker, request, version, |_| false)
    }

    /// Like [`Self::call`], but repeats the request on its connection if `should_repeat` is true
    /// for the first response.
    pub fn call_twice_if<R: Request>(
        &self,
        broker: i32,
        request: &R,
        version: i16,
        should_repeat: impl Fn(&R::Response) -> bool,
    ) -> Attempt<R::Response> {
        eventually!(self.nodes.is_serving(broker), "broker {broker} is not serving");
        let call = || -> Attempt<R::Response> {
            let mut connection = Client::open(self.nodes.address(broker))?;
            connection.stream.set_read_timeout(Some(self.timeout() + RESPONSE_GRACE))?;
            let response = connection.call(request, version)?;
            Ok(if should_repeat(&response) { connection.call(request, version)? } else { response })
        };
        call().map_err(|problem| problem.about(format!("{:?} to broker {broker}", R::API_KEY)))
    }

    pub fn any_broker(&self) -> Attempt<i32> {
        let mut brokers = self.nodes.shape.broker_ids();
        brokers.retain(|id| self.nodes.is_serving(*id));
        eventually!(!brokers.is_empty(), "no broker completes its startup");
        self.turn.set(self.turn.get() + 1);
        Ok(brokers[self.turn.get() % brokers.len()])
    }

    /// Returns all topics, as reported by the given broker.
    pub fn topics(&self, broker: i32) -> Attempt<Vec<MetadataResponseTopic>> {
        let request = MetadataRequest { topics: None, ..Default::default() };
        Ok(self.call(broker, &request, METADATA_VERSION)?.topics)
    }

    /// Returns a partition's leader, as reported by the given broker.
    pub fn leader_known_to(&self, broker: i32, partition: PartitionId) -> Attempt<i32> {
        Ok(self.metadata(broker, partition)?.leader_id)
    }

    /// Returns a partition's leader. Like real clients, it never goes back to an earlier leader
    /// epoch (KIP-320).
    pub fn latest_leader(&self, partition: PartitionId, latest_epoch: &mut i32) -> Attempt<i32> {
        let broker = self.any_broker()?;
        let known = self.metadata(broker, partition)?;
        eventually!(
            known.leader_epoch >= *latest_epoch,
            "broker {broker} knows only an earlier leader of {partition}"
        );
        *latest_epoch = known.leader_epoch;
        Ok(known.leader_id)
    }

    /// Returns the given broker's metadata for a partition that has a leader.
    fn metadata(&self, broker: i32, partition: PartitionId) -> Attempt<MetadataResponsePartition> {
        let topic =
            MetadataRequestTopic { topic_id: partition.topic_id, name: None, ..Default::default() };
        let request = MetadataRequest { topics: Some(vec![topic]), ..Default::default() };
        let response = self.call(broker, &request, METADATA_VERSION)?;
        let mut known = response.topics.into_iter().flat_map(|topic| topic.partitions);
        known
            .find(|known| known.partition_index == partition.index && known.leader_id > 0)
            .ok_or_else(|| {
                Problem::Transient(format!("broker {broker} knows no leader of {partition}"))
            })
    }

    pub fn leader(&self, partition: PartitionId) -> Attempt<i32> {
        self.leader_known_to(self.any_broker()?, partition)
    }

    pub fn coordinator(&self, kind: Coordinator, key: &str) -> Attempt<i32> {
        let request = FindCoordinatorRequest {
            key: key.to_owned(),
            key_type: kind as i8,
            ..Default::default()
        };
        let response = self.call(self.any_broker()?, &request, 3)?;
        check_code(response.error_code, &[]).map_err(|problem| problem.about("FindCoordinator"))?;
        Ok(response.node_id)
    }
}
