//! The per-broker task, which sends Produce requests in order and reports responses as they arrive.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_client_core::connection::Pending;
use ottla_client_core::{Cluster, Error, Target, TopicPartition};
use ottla_wire::messages::produce_request::{PartitionProduceData, TopicProduceData};
use ottla_wire::messages::produce_response::PartitionProduceResponse;
use ottla_wire::messages::{ProduceRequest, ProduceResponse};
use ottla_wire::{Message, Records, Uuid};
use tokio::sync::mpsc;

use super::batch::SealedBatch;
use super::config::Acks;
use super::sender::Event;

/// The first version with topic IDs (KIP-516).
const TOPIC_IDS_MIN_VERSION: i16 = 13;

/// The first version in which a broker adds partitions to the transaction (KIP-890).
const IMPLICIT_MIN_VERSION: i16 = 12;

/// The batches in a request, at most one per partition.
pub(super) struct ProduceJob {
    pub(super) batches: Vec<SealedBatch>,
    /// The topic IDs of the batches, or zero if unknown.
    pub(super) topic_ids: HashMap<Arc<str>, Uuid>,
    /// The transaction that the batches belong to.
    pub(super) transaction: Option<TransactionContext>,
}

/// The transaction that a request's batches belong to.
#[derive(Clone)]
pub(super) struct TransactionContext {
    pub(super) transactional_id: Arc<str>,
    /// Brokers add the partitions to the transaction (`transaction.version` 2).
    pub(super) is_implicit: bool,
}

/// The result of a Produce request.
pub(super) struct ProduceResult {
    pub(super) node: i32,
    pub(super) batches: Vec<SealedBatch>,
    pub(super) result: Result<PartitionResponses, RequestError>,
}

/// The failure of a whole request.
#[derive(Clone, Debug)]
pub(super) struct RequestError {
    pub(super) error: Error,
    /// False if the request was never sent, in which case it wrote nothing and does not count as an
    /// attempt.
    pub(super) was_sent: bool,
}

impl RequestError {
    fn unsent(error: Error) -> Self {
        Self { error, was_sent: false }
    }

    fn sent(error: Error) -> Self {
        Self { error, was_sent: true }
    }
}

/// The broker's results by partition; none with `acks=0`.
#[derive(Default)]
pub(super) struct PartitionResponses {
    pub(super) by_partition: HashMap<TopicPartition, PartitionProduceResponse>,
    /// Throttle time (KIP-219).
    pub(super) throttle: Duration,
    pub(super) no_response: bool,
}

/// Sends requests to one broker in order, until the sender closes the channel.
pub(super) async fn run(
    cluster: Cluster,
    node: i32,
    acks: Acks,
    mut jobs: mpsc::Receiver<ProduceJob>,
    events: mpsc::Sender<Event>,
) {
    while let Some(job) = jobs.recv().await {
        let sent = send_request(&cluster, node, acks, &job).await;
        let ProduceJob { batches, topic_ids, .. } = job;
        let pending = match sent {
            Ok(Some(pending)) => pending,
            settled => {
                let result = settled.map(|_| PartitionResponses {
                    no_response: true,
                    ..PartitionResponses::default()
                });
                // The sender exits only after all batches have completed.
                let _ = events
                    .send(Event::ProduceCompleted(ProduceResult { node, batches, result }))
                    .await;
                continue;
            }
        };
        let events = events.clone();
        let timeout = cluster.config().request_timeout;
        tokio::spawn(async move {
            let result = match pending.response(timeout).await {
                Ok(response) => Ok(by_partition(response, &topic_ids)),
                Err(error) => Err(RequestError::sent(error)),
            };
            let _ =
                events.send(Event::ProduceCompleted(ProduceResult { node, batches, result })).await;
        });
    }
}

async fn send_request(
    cluster: &Cluster,
    node: i32,
    acks: Acks,
    job: &ProduceJob,
) -> Result<Option<Pending<ProduceResponse>>, RequestError> {
    let connection = cluster.connection(&Target::Node(node)).await.map_err(RequestError::unsent)?;
    let all_have_ids = job.topic_ids.values().all(|id| !id.is_zero());
    let max_version = if all_have_ids {
        *<ProduceRequest as Message>::VERSIONS.end()
    } else {
        TOPIC_IDS_MIN_VERSION - 1
    };
    let is_explicit = job.transaction.as_ref().is_some_and(|one| !one.is_implicit);
    let max_version = if is_explicit { IMPLICIT_MIN_VERSION - 1 } else { max_version };
    let versions = 3..=max_version;
    let version = connection
        .versions()
        .newest::<ProduceRequest>(connection.address(), &versions)
        .map_err(RequestError::unsent)?;
    let request = request(job, acks, version, cluster.config().request_timeout);
    if acks == Acks::None {
        connection.send_without_response(&request, version).await.map_err(RequestError::sent)?;
        return Ok(None);
    }
    connection.start(&request, version).await.map(Some).map_err(RequestError::unsent)
}

fn request(job: &ProduceJob, acks: Acks, version: i16, timeout: Duration) -> ProduceRequest {
    let mut topics: Vec<TopicProduceData> = Vec::new();
    let mut last: Option<&Arc<str>> = None;
    for batch in &job.batches {
        let topic = &batch.partition.topic;
        if last != Some(topic) {
            let by_id = version >= TOPIC_IDS_MIN_VERSION;
            topics.push(TopicProduceData {
                name: if by_id { String::new() } else { topic.to_string() },
                topic_id: job.topic_ids.get(topic).copied().unwrap_or_default(),
                ..TopicProduceData::default()
            });
            last = Some(topic);
        }
        if let Some(data) = topics.last_mut() {
            data.partition_data.push(PartitionProduceData {
                index: batch.partition.partition,
                records: Some(Records::Bytes(batch.bytes.clone())),
                ..PartitionProduceData::default()
            });
        }
    }
    ProduceRequest {
        transactional_id: job.transaction.as_ref().map(|one| one.transactional_id.to_string()),
        acks: acks.id(),
        timeout_ms: i32::try_from(timeout.as_millis()).unwrap_or(i32::MAX),
        topic_data: topics,
        ..ProduceRequest::default()
    }
}

fn by_partition(
    response: ProduceResponse,
    topic_ids: &HashMap<Arc<str>, Uuid>,
) -> PartitionResponses {
    let mut by_partition = HashMap::new();
    for topic in response.responses {
        let name: Arc<str> = if topic.name.is_empty() {
            let known = topic_ids.iter().find(|(_, id)| **id == topic.topic_id);
            let Some((name, _)) = known else { continue };
            Arc::clone(name)
        } else {
            topic.name.into()
        };
        for partition in topic.partition_responses {
            let key = TopicPartition::new(Arc::clone(&name), partition.index);
            by_partition.insert(key, partition);
        }
    }
    let throttle =
        Duration::from_millis(u64::from(response.throttle_time_ms.max(0).unsigned_abs()));
    PartitionResponses { by_partition, throttle, no_response: false }
}
