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

/// The first version with topic ids (KIP-516).
const TOPIC_IDS_FROM: i16 = 13;

/// The first version in which a broker adds partitions to the transaction (KIP-890).
const IMPLICIT_FROM: i16 = 12;

/// Batches of one request, at most one for each partition.
pub(super) struct Shipment {
    pub(super) batches: Vec<SealedBatch>,
    /// The topic IDs of the batches, or zero if unknown.
    pub(super) topic_ids: HashMap<Arc<str>, Uuid>,
    /// The transaction that the batches belong to.
    pub(super) transaction: Option<TransactionOfBatches>,
}

/// The transaction that the batches of a request belong to.
#[derive(Clone)]
pub(super) struct TransactionOfBatches {
    pub(super) transactional_id: Arc<str>,
    /// Brokers add the partitions to the transaction (`transaction.version` 2).
    pub(super) is_implicit: bool,
}

/// The result of a Produce request.
pub(super) struct Report {
    pub(super) node: i32,
    pub(super) batches: Vec<SealedBatch>,
    pub(super) outcome: Result<PartitionResponses, Failure>,
}

/// The failure of a whole request.
#[derive(Clone, Debug)]
pub(super) struct Failure {
    pub(super) error: Error,
    /// False if the request was never sent, in which case it wrote nothing and does not count as an
    /// attempt.
    pub(super) was_sent: bool,
}

impl Failure {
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
    pub(super) unanswered: bool,
}

/// Sends requests to one broker in order, until the sender closes the channel.
pub(super) async fn run(
    cluster: Cluster,
    node: i32,
    acks: Acks,
    mut shipments: mpsc::Receiver<Shipment>,
    events: mpsc::Sender<Event>,
) {
    while let Some(shipment) = shipments.recv().await {
        let begun = begin(&cluster, node, acks, &shipment).await;
        let Shipment { batches, topic_ids, .. } = shipment;
        let pending = match begun {
            Ok(Some(pending)) => pending,
            settled => {
                let outcome = settled.map(|_| PartitionResponses {
                    unanswered: true,
                    ..PartitionResponses::default()
                });
                // The sender exits only after all batches have completed.
                let _ = events.send(Event::Answered(Report { node, batches, outcome })).await;
                continue;
            }
        };
        let events = events.clone();
        let timeout = cluster.config().request_timeout;
        tokio::spawn(async move {
            let outcome = match pending.answer(timeout).await {
                Ok(response) => Ok(by_partition(response, &topic_ids)),
                Err(error) => Err(Failure::sent(error)),
            };
            let _ = events.send(Event::Answered(Report { node, batches, outcome })).await;
        });
    }
}

async fn begin(
    cluster: &Cluster,
    node: i32,
    acks: Acks,
    shipment: &Shipment,
) -> Result<Option<Pending<ProduceResponse>>, Failure> {
    let connection = cluster.connection(&Target::Node(node)).await.map_err(Failure::unsent)?;
    let all_have_ids = shipment.topic_ids.values().all(|id| !id.is_zero());
    let newest = if all_have_ids {
        *<ProduceRequest as Message>::VERSIONS.end()
    } else {
        TOPIC_IDS_FROM - 1
    };
    let is_explicit = shipment.transaction.as_ref().is_some_and(|one| !one.is_implicit);
    let newest = if is_explicit { IMPLICIT_FROM - 1 } else { newest };
    let versions = 3..=newest;
    let version = connection
        .versions()
        .newest::<ProduceRequest>(connection.address(), &versions)
        .map_err(Failure::unsent)?;
    let request = request(shipment, acks, version, cluster.config().request_timeout);
    if acks == Acks::None {
        connection.start_unanswered(&request, version).await.map_err(Failure::sent)?;
        return Ok(None);
    }
    connection.start(&request, version).await.map(Some).map_err(Failure::unsent)
}

fn request(shipment: &Shipment, acks: Acks, version: i16, timeout: Duration) -> ProduceRequest {
    let mut topics: Vec<TopicProduceData> = Vec::new();
    let mut last: Option<&Arc<str>> = None;
    for batch in &shipment.batches {
        let topic = &batch.partition.topic;
        if last != Some(topic) {
            let by_id = version >= TOPIC_IDS_FROM;
            topics.push(TopicProduceData {
                name: if by_id { String::new() } else { topic.to_string() },
                topic_id: shipment.topic_ids.get(topic).copied().unwrap_or_default(),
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
        transactional_id: shipment.transaction.as_ref().map(|one| one.transactional_id.to_string()),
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
    PartitionResponses { by_partition, throttle, unanswered: false }
}
