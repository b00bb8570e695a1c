//! Chooses the partition for dead-letter records. Performs no I/O.

use ottla_ids::NodeId;
use ottla_metadata::MetadataImage;
use ottla_metadata::config::BrokerValues;
use ottla_metadata::config::broker::MESSAGE_MAX_BYTES;
use ottla_metadata::config::dead_letters::{DestinationError, find_topic};
use ottla_metadata::config::topic::{ERRORS_DEADLETTERQUEUE_GROUP_ENABLE, MAX_MESSAGE_BYTES};

/// The topic setting that opts in to dead-letter records.
pub(super) const ENABLE: &str = ERRORS_DEADLETTERQUEUE_GROUP_ENABLE.name();

/// The partition that receives one share partition's dead-letter records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Destination {
    pub partition: i32,
    /// -1 if there is no leader.
    pub leader: NodeId,
    pub batch_bytes_max: usize,
}

/// Returns the destination for a source partition's dead-letter records, or `None` if the topic
/// must be created first.
pub(super) fn destination(
    name: &str,
    source_partition: i32,
    image: &MetadataImage,
    broker: &BrokerValues,
) -> Result<Option<Destination>, DestinationError> {
    let Some(topic) = find_topic(name, image, broker.layers())? else { return Ok(None) };
    let own = |key: &str| Some(image.configs.topic(name)?.get(key)?.trim());
    let partition = source_partition % i32::try_from(topic.partitions.len().max(1)).unwrap_or(1);
    let leader = topic.partition(partition).map_or(NodeId::NONE, |partition| partition.leader);
    let batch_bytes_max = own(MAX_MESSAGE_BYTES.name())
        .and_then(|bytes| bytes.parse().ok())
        .unwrap_or_else(|| broker.size(MESSAGE_MAX_BYTES));
    Ok(Some(Destination { partition, leader, batch_bytes_max }))
}
