//! Sends batches with `acks=all` to a partition's leader, whether local or remote.

use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ottla_coordinator_runtime::{BatchedRequest, RequestBatcher};
use ottla_ids::NodeId;
use ottla_log::{AppendOrigin, Verification};
use ottla_replicas::{AppendOptions, Predecessor, ReplicaManager};
use ottla_wire::codec::RawTaggedField;
use ottla_wire::messages::produce_request::{PartitionProduceData, TopicProduceData};
use ottla_wire::messages::{ProduceRequest, ProduceResponse};
use ottla_wire::{ErrorCode, Records};
use tokio::time::timeout;

use crate::api::records::produce_appended::wait_for_replication;

/// Timeout for appending a batch, and again for replicating it.
const TIMEOUT_MS: i32 = 20_000;
const TIMEOUT: Duration = Duration::from_millis(TIMEOUT_MS as u64);
/// Maximum number of batches in one request to another broker.
const BATCHES_MAX: usize = 16;

/// A batch for a partition.
#[derive(Clone, Debug)]
pub(crate) struct OutgoingBatch {
    pub topic: String,
    pub partition: i32,
    pub batch: Bytes,
}

/// Produces records on the broker's own behalf.
pub(crate) struct InternalProducer {
    node_id: NodeId,
    replicas: Arc<ReplicaManager>,
    /// Name of the connections to other brokers.
    connection: &'static str,
    remote_requests: Arc<RequestBatcher<OutgoingBatches>>,
    /// The tagged fields of each topic in a request to another broker.
    topic_fields: Vec<RawTaggedField>,
}

impl InternalProducer {
    pub fn new(node_id: NodeId, replicas: &Arc<ReplicaManager>, connection: &'static str) -> Self {
        let remote_requests = RequestBatcher::new(Arc::clone(replicas));
        let replicas = Arc::clone(replicas);
        Self { node_id, replicas, connection, remote_requests, topic_fields: Vec::new() }
    }

    /// Adds a tagged field to each topic in the requests to other brokers.
    pub fn with_topic_field(mut self, field: RawTaggedField) -> Self {
        self.topic_fields.push(field);
        self
    }

    /// Sends a batch and waits until all in-sync replicas have it.
    pub async fn send(
        &self,
        leader: NodeId,
        outgoing: OutgoingBatch,
        now_ms: i64,
    ) -> Result<(), ErrorCode> {
        let code = match leader {
            _ if !leader.is_valid() => ErrorCode::LeaderNotAvailable,
            _ if leader == self.node_id => {
                let partition = self
                    .replicas
                    .get(&outgoing.topic, outgoing.partition)
                    .ok_or(ErrorCode::NotLeaderOrFollower)?;
                let append = AppendOptions {
                    origin: AppendOrigin::Client,
                    required_acks: -1,
                    now_ms,
                    transaction_version: 0,
                    verification: Verification::NotRequired,
                    predecessor: Predecessor::Settled,
                };
                let appending = partition.write_unless_replaced(move |own| {
                    own.append(outgoing.batch, append).map_err(|failure| failure.code)
                });
                let appended = timeout(TIMEOUT, appending).await;
                let appended = appended.unwrap_or(Err(ErrorCode::RequestTimedOut))??;
                wait_for_replication(partition, appended, TIMEOUT_MS).await
            }
            _ => {
                let part = RemoteBatch { outgoing, topic_fields: self.topic_fields.clone() };
                let response = self.remote_requests.request((leader, self.connection), part).await;
                response.unwrap_or(ErrorCode::NetworkException)
            }
        };
        if code == ErrorCode::None { Ok(()) } else { Err(code) }
    }
}

/// A batch for a partition that another broker leads.
struct RemoteBatch {
    outgoing: OutgoingBatch,
    topic_fields: Vec<RawTaggedField>,
}

/// Combines batches for different partitions into one produce request.
struct OutgoingBatches;

impl BatchedRequest for OutgoingBatches {
    type Request = ProduceRequest;
    type Part = RemoteBatch;
    type Answer = ErrorCode;

    /// The versions that identify topics by name.
    const VERSIONS: RangeInclusive<i16> = 3..=12;

    fn add(request: &mut ProduceRequest, part: &RemoteBatch) -> bool {
        let RemoteBatch { outgoing, topic_fields } = part;
        let topics = &mut request.topic_data;
        let index = topics.iter().position(|topic| topic.name == outgoing.topic);
        let is_taken = index.is_some_and(|index| {
            topics[index].partition_data.iter().any(|taken| taken.index == outgoing.partition)
        });
        let batches: usize = topics.iter().map(|topic| topic.partition_data.len()).sum();
        if is_taken || batches == BATCHES_MAX {
            return false;
        }
        let index = index.unwrap_or_else(|| {
            topics.push(TopicProduceData {
                name: outgoing.topic.clone(),
                unknown_tagged_fields: topic_fields.clone(),
                ..Default::default()
            });
            topics.len() - 1
        });
        topics[index].partition_data.push(PartitionProduceData {
            index: outgoing.partition,
            records: Some(Records::Bytes(outgoing.batch.clone())),
            ..Default::default()
        });
        request.acks = -1;
        request.timeout_ms = TIMEOUT_MS;
        true
    }

    fn extract_result(response: &ProduceResponse, part: &RemoteBatch) -> ErrorCode {
        let outgoing = &part.outgoing;
        let topics = response.responses.iter().filter(|topic| topic.name == outgoing.topic);
        let mut partitions = topics.flat_map(|topic| &topic.partition_responses);
        let found = partitions.find(|partition| partition.index == outgoing.partition);
        found.map_or(ErrorCode::UnknownServerError, |found| ErrorCode::from_code(found.error_code))
    }
}
