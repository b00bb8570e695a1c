//! Sends batches with `acks=all` to a partition's leader, whether local or remote.

use std::ops::RangeInclusive;
use std::sync::Arc;

use bytes::Bytes;
use ottla_coordinator_runtime::{GatheredRequest, GatheredRequests};
use ottla_ids::NodeId;
use ottla_log::{AppendOrigin, Verification};
use ottla_replicas::{Append, ReplicaManager};
use ottla_wire::messages::produce_request::{PartitionProduceData, TopicProduceData};
use ottla_wire::messages::{ProduceRequest, ProduceResponse};
use ottla_wire::{ErrorCode, Records};

use crate::api::records::produce_appended::replicated;

/// Timeout for replicating a batch.
const TIMEOUT_MS: i32 = 20_000;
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
pub(crate) struct Producer {
    node_id: NodeId,
    replicas: Arc<ReplicaManager>,
    /// Name of the connections to other brokers.
    connection: &'static str,
    others: Arc<GatheredRequests<OutgoingBatches>>,
}

impl Producer {
    pub fn new(node_id: NodeId, replicas: &Arc<ReplicaManager>, connection: &'static str) -> Self {
        let others = GatheredRequests::new(Arc::clone(replicas));
        Self { node_id, replicas: Arc::clone(replicas), connection, others }
    }

    /// Sends a batch and waits until all in-sync replicas have it.
    pub async fn send(
        &self,
        leader: NodeId,
        parcel: OutgoingBatch,
        now_ms: i64,
    ) -> Result<(), ErrorCode> {
        let code = match leader {
            _ if !leader.is_valid() => ErrorCode::LeaderNotAvailable,
            _ if leader == self.node_id => {
                let partition = self
                    .replicas
                    .get(&parcel.topic, parcel.partition)
                    .ok_or(ErrorCode::NotLeaderOrFollower)?;
                let append = Append {
                    origin: AppendOrigin::Client,
                    required_acks: -1,
                    now_ms,
                    transaction_version: 0,
                    verification: Verification::NotRequired,
                };
                let appended =
                    partition.append(parcel.batch, append).map_err(|failure| failure.code)?;
                replicated(partition, appended, TIMEOUT_MS).await
            }
            _ => {
                let answer = self.others.ask((leader, self.connection), parcel).await;
                answer.unwrap_or(ErrorCode::NetworkException)
            }
        };
        if code == ErrorCode::None { Ok(()) } else { Err(code) }
    }
}

/// Combines batches for different partitions into one produce request.
struct OutgoingBatches;

impl GatheredRequest for OutgoingBatches {
    type Request = ProduceRequest;
    type Part = OutgoingBatch;
    type Answer = ErrorCode;

    /// The versions that identify topics by name.
    const VERSIONS: RangeInclusive<i16> = 3..=12;

    fn add(request: &mut ProduceRequest, parcel: &OutgoingBatch) -> bool {
        let topics = &mut request.topic_data;
        let at = topics.iter().position(|topic| topic.name == parcel.topic);
        let is_taken = at.is_some_and(|at| {
            topics[at].partition_data.iter().any(|taken| taken.index == parcel.partition)
        });
        let batches: usize = topics.iter().map(|topic| topic.partition_data.len()).sum();
        if is_taken || batches == BATCHES_MAX {
            return false;
        }
        let at = at.unwrap_or_else(|| {
            topics.push(TopicProduceData { name: parcel.topic.clone(), ..Default::default() });
            topics.len() - 1
        });
        topics[at].partition_data.push(PartitionProduceData {
            index: parcel.partition,
            records: Some(Records::Bytes(parcel.batch.clone())),
            ..Default::default()
        });
        request.acks = -1;
        request.timeout_ms = TIMEOUT_MS;
        true
    }

    fn answer(response: &ProduceResponse, parcel: &OutgoingBatch) -> ErrorCode {
        let topics = response.responses.iter().filter(|topic| topic.name == parcel.topic);
        let mut partitions = topics.flat_map(|topic| &topic.partition_responses);
        let found = partitions.find(|partition| partition.index == parcel.partition);
        found.map_or(ErrorCode::UnknownServerError, |found| ErrorCode::from_code(found.error_code))
    }
}
