//! Creates topics and waits until they accept writes.

use crate::pace::back_off;
use crate::peer::{Peer, RESPONSE_TIMEOUT};
use crate::template::{Codec, PRODUCE_VERSION, RecordOptions, batch, now_ns};
use anyhow::{Context, Result, bail, ensure};
use bytes::Bytes;
use ottla_wire::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use ottla_wire::messages::delete_topics_request::DeleteTopicState;
use ottla_wire::messages::produce_request::{PartitionProduceData, TopicProduceData};
use ottla_wire::messages::{CreateTopicsRequest, DeleteTopicsRequest, ProduceRequest};
use ottla_wire::{ErrorCode, Records};
use serde_json::{Value, json};
use std::time::{Duration, Instant};

const CREATE_VERSION: i16 = 7;
const DELETE_VERSION: i16 = 6;
/// Shortest backoff before retrying a server that is not ready.
const RETRY_BACKOFF: Duration = Duration::from_micros(300);
const ACK_ALL_TIMEOUT: Duration = Duration::from_secs(600);
/// Partitions per request, with one batch each.
const PARTITIONS_PER_REQUEST: usize = 500;

/// Options for `first-ack`.
#[derive(Debug, clap::Args)]
pub struct FirstAck {
    /// host:port
    #[arg(long)]
    bootstrap: String,
    #[arg(long)]
    topic: String,
    /// The topic already exists
    #[arg(long)]
    existing: bool,
}

/// Options for `create`.
#[derive(Debug, clap::Args)]
pub struct Create {
    /// host:port
    #[arg(long)]
    bootstrap: String,
    #[arg(long)]
    topic: String,
    #[arg(long, default_value_t = 1)]
    partitions: i32,
    #[arg(long, default_value_t = 1)]
    replicas: i16,
    /// A topic setting, as key=value
    #[arg(long)]
    config: Vec<String>,
    /// Create this many topics, named TOPIC-1, TOPIC-2 and so on
    #[arg(long)]
    count: Option<u32>,
}

/// Options for `delete`.
#[derive(Debug, clap::Args)]
pub struct Delete {
    /// host:port
    #[arg(long)]
    bootstrap: String,
    #[arg(long)]
    topic: String,
}

/// Options for `ack-all`.
#[derive(Debug, clap::Args)]
pub struct AckAll {
    /// The partitions' leaders, as comma-separated host:port pairs
    #[arg(long, required = true, value_delimiter = ',')]
    bootstrap: Vec<String>,
    #[arg(long)]
    topic: String,
    #[arg(long)]
    partitions: i32,
    #[command(flatten)]
    shape: RecordOptions,
}

/// Retries until a record is acknowledged, and returns the time of the acknowledgment.
pub fn first_ack(options: &FirstAck) -> Result<Value> {
    let started_at = Instant::now();
    let mut created = options.existing;
    let shape = RecordOptions { record_bytes: 100, batch_records: 1, codec: Codec::None, acks: 1 };
    let data = vec![PartitionProduceData {
        records: Some(Records::Bytes(batch(&shape)?)),
        ..PartitionProduceData::default()
    }];
    let produce = produce_request(&options.topic, data, shape.acks);
    loop {
        let attempt = try_once(options, &mut created, &produce, started_at);
        if matches!(attempt, Ok(true)) {
            return Ok(json!({ "acked_at_ns": now_ns() }));
        }
        if started_at.elapsed() > RESPONSE_TIMEOUT {
            bail!("nothing was acknowledged within {RESPONSE_TIMEOUT:?}: {attempt:?}");
        }
        back_off(started_at, RETRY_BACKOFF);
    }
}

fn try_once(
    options: &FirstAck,
    created: &mut bool,
    produce: &ProduceRequest,
    started_at: Instant,
) -> Result<bool> {
    let mut peer = Peer::connect(&options.bootstrap)?;
    if !*created {
        *created = create_topics(&mut peer, std::slice::from_ref(&options.topic), 1, 1, &[])?;
        if !*created {
            return Ok(false);
        }
    }
    // The broker may take a moment to learn that it is the leader.
    while started_at.elapsed() < RESPONSE_TIMEOUT {
        if failed_partitions(&mut peer, produce)?.is_empty() {
            return Ok(true);
        }
        back_off(started_at, RETRY_BACKOFF);
    }
    Ok(false)
}

/// Returns true if all topics exist afterwards.
fn create_topics(
    peer: &mut Peer,
    names: &[String],
    partitions: i32,
    replicas: i16,
    configs: &[CreatableTopicConfig],
) -> Result<bool> {
    let topics = names.iter().map(|name| CreatableTopic {
        name: name.clone(),
        num_partitions: partitions,
        replication_factor: replicas,
        configs: configs.to_vec(),
        ..CreatableTopic::default()
    });
    let request = CreateTopicsRequest {
        topics: topics.collect(),
        timeout_ms: 60_000,
        ..CreateTopicsRequest::default()
    };
    let response = peer.call(&request, CREATE_VERSION)?;
    ensure!(response.topics.len() == names.len(), "the response does not list every topic");
    let accepted_codes = [ErrorCode::None.code(), ErrorCode::TopicAlreadyExists.code()];
    Ok(response.topics.iter().all(|topic| accepted_codes.contains(&topic.error_code)))
}

/// Creates topics, and reports how long that took.
pub fn create(options: &Create) -> Result<Value> {
    let mut peer = Peer::connect(&options.bootstrap)?;
    let mut configs = Vec::new();
    for pair in &options.config {
        let (name, value) =
            pair.split_once('=').context("a setting must have the form key=value")?;
        configs.push(CreatableTopicConfig {
            name: name.to_owned(),
            value: Some(value.to_owned()),
            ..CreatableTopicConfig::default()
        });
    }
    let names = match options.count {
        Some(count) => (1..=count).map(|number| format!("{}-{number}", options.topic)).collect(),
        None => vec![options.topic.clone()],
    };
    let started_at = Instant::now();
    if !create_topics(&mut peer, &names, options.partitions, options.replicas, &configs)? {
        bail!("{} was not created", options.topic);
    }
    Ok(json!({ "seconds": started_at.elapsed().as_secs_f64() }))
}

/// Deletes a topic.
pub fn delete(options: &Delete) -> Result<Value> {
    let request = DeleteTopicsRequest {
        topics: vec![DeleteTopicState {
            name: Some(options.topic.clone()),
            ..DeleteTopicState::default()
        }],
        timeout_ms: 60_000,
        ..DeleteTopicsRequest::default()
    };
    let started_at = Instant::now();
    let response = Peer::connect(&options.bootstrap)?.call(&request, DELETE_VERSION)?;
    if response.responses.iter().any(|result| result.error_code != 0) {
        bail!("{} was not deleted", options.topic);
    }
    Ok(json!({ "seconds": started_at.elapsed().as_secs_f64() }))
}

/// Produces a batch to every partition, retrying failed partitions on each node in turn until all
/// have accepted it.
pub fn ack_all(options: &AckAll) -> Result<Value> {
    let started_at = Instant::now();
    let records = batch(&options.shape)?;
    let mut waiting: Vec<i32> = (0..options.partitions).collect();
    loop {
        for address in &options.bootstrap {
            waiting = produce_to_each(address, options, &records, &waiting);
        }
        if waiting.is_empty() {
            let seconds = started_at.elapsed().as_secs_f64();
            return Ok(json!({ "seconds": seconds, "acked_at_ns": now_ns() }));
        }
        if started_at.elapsed() > ACK_ALL_TIMEOUT {
            bail!("{} partitions did not acknowledge", waiting.len());
        }
        back_off(started_at, RETRY_BACKOFF);
    }
}

/// Sends a batch to each of the partitions through one node. Returns the partitions that did not
/// acknowledge it.
fn produce_to_each(
    address: &str,
    options: &AckAll,
    records: &Bytes,
    partitions: &[i32],
) -> Vec<i32> {
    let mut peer = Peer::connect(address).ok();
    let mut rejected = Vec::new();
    for chunk in partitions.chunks(PARTITIONS_PER_REQUEST) {
        let data = chunk.iter().map(|index| PartitionProduceData {
            index: *index,
            records: Some(Records::Bytes(records.clone())),
            ..PartitionProduceData::default()
        });
        let request = produce_request(&options.topic, data.collect(), options.shape.acks);
        if let Some(Ok(failed)) = peer.as_mut().map(|peer| failed_partitions(peer, &request)) {
            rejected.extend(failed);
        } else {
            peer = None;
            rejected.extend_from_slice(chunk);
        }
    }
    rejected
}

/// Builds a produce request for one topic.
pub fn produce_request(topic: &str, data: Vec<PartitionProduceData>, acks: i16) -> ProduceRequest {
    ProduceRequest {
        acks,
        timeout_ms: 30_000,
        topic_data: vec![TopicProduceData {
            name: topic.to_owned(),
            partition_data: data,
            ..TopicProduceData::default()
        }],
        ..ProduceRequest::default()
    }
}

/// Sends the request and returns the partitions that failed.
pub fn failed_partitions(peer: &mut Peer, request: &ProduceRequest) -> Result<Vec<i32>> {
    let response = peer.call(request, PRODUCE_VERSION)?;
    let partitions = response.responses.iter().flat_map(|topic| &topic.partition_responses);
    Ok(partitions.filter(|each| each.error_code != 0).map(|each| each.index).collect())
}
