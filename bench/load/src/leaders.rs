//! Looks up the leaders of a topic's partitions on any node of a cluster.

use crate::pace::back_off;
use crate::peer::{Peer, RESPONSE_TIMEOUT};
use crate::template::now_ns;
use anyhow::{Context, Result, ensure};
use ottla_wire::messages::MetadataRequest;
use ottla_wire::messages::metadata_request::MetadataRequestTopic;
use ottla_wire::messages::metadata_response::MetadataResponsePartition;
use serde_json::{Value, json};
use std::collections::HashMap;
use std::time::{Duration, Instant};

const METADATA_VERSION: i16 = 12;
/// Timeout after which the connection to an unresponsive node is abandoned.
const NODE_TIMEOUT: Duration = Duration::from_millis(500);
/// Interval between metadata requests.
pub const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Options for `await-leaders`.
#[derive(Debug, clap::Args)]
pub struct AwaitOptions {
    /// The nodes to query, as comma-separated host:port pairs
    #[arg(long, value_delimiter = ',')]
    bootstrap: Vec<String>,
    #[arg(long)]
    topic: String,
    #[arg(long)]
    partitions: usize,
    /// Required number of in-sync replicas
    #[arg(long, default_value_t = 1)]
    in_sync: usize,
    /// A node that must no longer lead any partition
    #[arg(long)]
    without: Option<i32>,
    /// A node that must have exactly --node-replicas replicas, all of them in sync
    #[arg(long)]
    node: Option<i32>,
    #[arg(long, requires = "node", default_value_t = 0)]
    node_replicas: usize,
}

/// A partition's leader.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Leader {
    pub epoch: i32,
    pub address: String,
}

/// Queries a node for all node addresses and for the topic's partitions that have a leader.
pub fn fetch_metadata(
    peer: &mut Peer,
    topic: &str,
) -> Result<(Vec<MetadataResponsePartition>, HashMap<i32, String>)> {
    let named = MetadataRequestTopic { name: Some(topic.to_owned()), ..Default::default() };
    let request = MetadataRequest {
        topics: Some(vec![named]),
        allow_auto_topic_creation: false,
        ..MetadataRequest::default()
    };
    let response = peer.call(&request, METADATA_VERSION)?;
    let address = |host: &str, port: i32| format!("{host}:{port}");
    let nodes = response
        .brokers
        .iter()
        .map(|node| (node.node_id, address(&node.host, node.port)))
        .collect();
    let mut partitions = response
        .topics
        .into_iter()
        .next()
        .context("the response does not list the topic")?
        .partitions;
    partitions.retain(|partition| partition.leader_id >= 0);
    Ok((partitions, nodes))
}

/// Connects with a short timeout, because the node may stop responding.
pub fn connect(address: &str) -> Result<Peer> {
    Peer::connect_within(address, NODE_TIMEOUT)
}

/// Waits until every node reports a leader and enough in-sync replicas for each partition.
pub fn wait(options: &AwaitOptions) -> Result<Value> {
    let started_at = Instant::now();
    let is_ready = |partition: &MetadataResponsePartition| {
        partition.isr_nodes.len() >= options.in_sync && Some(partition.leader_id) != options.without
    };
    for address in &options.bootstrap {
        let ready = || -> Result<usize> {
            let mut peer = Peer::connect(address)?;
            let (partitions, _) = fetch_metadata(&mut peer, &options.topic)?;
            if let Some(node) = options.node {
                let assigned = partitions.iter().filter(|each| each.replica_nodes.contains(&node));
                let in_sync = partitions.iter().filter(|each| each.isr_nodes.contains(&node));
                let counts = [assigned.count(), in_sync.count()];
                ensure!(counts == [options.node_replicas; 2], "assigned and in sync: {counts:?}");
            }
            Ok(partitions.iter().filter(|each| is_ready(each)).count())
        };
        loop {
            let count = ready();
            if matches!(count, Ok(count) if count == options.partitions) {
                break;
            }
            ensure!(
                started_at.elapsed() < 3 * RESPONSE_TIMEOUT,
                "not all partitions are ready: {count:?}"
            );
            back_off(started_at, POLL_INTERVAL);
        }
    }
    Ok(json!({ "seconds": started_at.elapsed().as_secs_f64(), "ready_at_ns": now_ns() }))
}
