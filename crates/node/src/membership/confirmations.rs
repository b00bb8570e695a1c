//! Keeps a stopping node's controller running until the leaders can commit without the node.
//!
//! If the node's broker leaves an ISR on one machine behind, its replica stays eligible, and the
//! leader commits nothing until it has confirmed that ISR. This needs the quorum, which may end with
//! this node.

use std::sync::Arc;
use std::time::Duration;

use ottla_ids::NodeId;
use ottla_metadata::config::Values;
use ottla_metadata::config::resolve::{self, Layers};
use ottla_metadata::config::topic::MIN_INSYNC_REPLICAS;
use ottla_metadata::{ConfigResource, MetadataImage, NO_LEADER, TopicImage};
use tokio::time::Instant;

use crate::quorum::QuorumHandle;

/// Limits the wait for a leader that is down too.
const WAIT_MAX: Duration = Duration::from_secs(2);
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Waits until no leader has to end the eligibility of `node_id`.
pub(crate) async fn wait_for_confirmations(quorum: &QuorumHandle, node_id: NodeId) {
    let deadline = Instant::now() + WAIT_MAX;
    while Instant::now() < deadline {
        let image = quorum.image();
        if !image.topics.iter().any(|topic| is_unconfirmed(&image, topic, node_id)) {
            return;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

fn is_unconfirmed(image: &MetadataImage, topic: &TopicImage, node_id: NodeId) -> bool {
    topic.partitions.values().any(|partition| {
        partition.leader != NO_LEADER
            && partition.elr.contains(&node_id)
            && partition.isr.len() >= min_isr(image, topic)
    })
}

fn min_isr(image: &MetadataImage, topic: &TopicImage) -> usize {
    // With eligible leader replicas, the cluster's value is always in the metadata.
    let cluster = image.configs.get(&ConfigResource::all_brokers()).map(Arc::as_ref);
    let layers = Layers { broker: None, cluster, file: &Values::default() };
    let own = image.configs.topic(&topic.name).map(AsRef::as_ref);
    resolve::topic_value(MIN_INSYNC_REPLICAS.entry(), own, layers).parse().unwrap_or(1)
}
