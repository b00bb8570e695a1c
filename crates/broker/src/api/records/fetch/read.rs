//! Reads the partitions of a fetch request.

use std::sync::Arc;

use ottla_ids::NodeId;
use ottla_log::page_cache;
use ottla_metadata::MetadataImage;
use ottla_replicas::fetch_session::TopicKey;
use ottla_replicas::fetch_session::context::PartitionToRead;
use ottla_replicas::{Counters, Fetch, FetchResult, Partition, Tier, Version};
use ottla_wire::ErrorCode;

use super::params::FetchParams;
use crate::api::records::read_replica::ReplicaSelector;
use crate::broker::Broker;

/// An attempt continues for at least this many partitions after it has missed the page cache.
const LOOKAHEAD_PARTITIONS_MIN: usize = 16;

/// A partition to read.
pub(super) struct PartitionRead {
    pub requested: PartitionToRead,
    pub topic: Arc<str>,
    pub outcome: Result<FoundRecords, ErrorCode>,
    /// The high watermark at this request's first successful read.
    pub first_high_watermark: Option<i64>,
}

/// The result of successfully reading a partition.
pub(super) struct FoundRecords {
    pub partition: Arc<Partition>,
    /// The partition's version before the read.
    pub version: Version,
    pub fetched: FetchResult,
    pub tier: Tier,
    /// The follower that the consumer should read from instead.
    pub preferred_replica: Option<NodeId>,
}

impl FoundRecords {
    /// Returns true if the log was not read because the partition's lock is stuck.
    pub(super) fn is_postponed(&self) -> bool {
        self.tier == Tier::Pending && self.fetched.slice.is_none()
    }
}

/// Reads every partition in order, within the size limits. Returns the number of bytes found.
pub(super) async fn read_all(
    broker: &Broker,
    listener: &str,
    params: &FetchParams,
    reads: &mut [PartitionRead],
    is_first: bool,
) -> usize {
    let mut counted = if is_first { 0 } else { reads.len() };
    page_cache::look_up(|| try_read_all(broker, listener, params, reads, &mut counted)).await
}

/// Makes one attempt. The request metrics already include the first `counted` partitions.
fn try_read_all(
    broker: &Broker,
    listener: &str,
    params: &FetchParams,
    reads: &mut [PartitionRead],
    counted: &mut usize,
) -> usize {
    let image = broker.image();
    let mut bytes_left = params.bytes_max;
    let mut min_one_batch = true;
    let mut bytes = 0;
    let mut located = 0;
    for (index, partition_read) in reads.iter_mut().enumerate() {
        // Continuing after a miss lets the disk work on several partitions at once, but the response
        // may have no room for them. The distance grows so that few attempts are needed.
        if !page_cache::has_missed() {
            located = index;
        } else if index > 2 * located + LOOKAHEAD_PARTITIONS_MIN {
            break;
        }
        let is_first = index == *counted;
        *counted += usize::from(is_first);
        let fetch = params.fetch(bytes_left, min_one_batch);
        let selection =
            params.rack.as_deref().map(|rack| ReplicaSelector { image: &image, listener, rack });
        partition_read.outcome =
            read_one(broker, &image, partition_read, &fetch, selection, is_first);
        if let Ok(read) = &partition_read.outcome {
            partition_read.first_high_watermark.get_or_insert(read.fetched.offsets.high_watermark);
        }
        let found = partition_read.outcome.as_ref().map_or(0, |read| read.fetched.len());
        // Only the first batch in the response may exceed the limits (KIP-74).
        min_one_batch &= found == 0;
        bytes_left = bytes_left.saturating_sub(found);
        bytes += found;
    }
    bytes
}

fn read_one(
    broker: &Broker,
    image: &MetadataImage,
    partition_read: &PartitionRead,
    fetch: &Fetch,
    selection: Option<ReplicaSelector<'_>>,
    is_first: bool,
) -> Result<FoundRecords, ErrorCode> {
    let PartitionToRead { key, request, .. } = &partition_read.requested;
    let found = broker.replicas.find(&partition_read.topic, key.partition, image);
    let counters = match &found {
        Ok(partition) => partition.counters(),
        Err(_) => broker.replicas.unknown_partitions(),
    };
    if is_first {
        Counters::add(&counters.fetch_requests, 1);
    }
    let partition = found?;
    let version = partition.version();
    if let TopicKey::Id(id) = key.topic
        && id != partition.topic_id()
    {
        return Err(ErrorCode::InconsistentTopicId);
    }
    // A stall that began after the lookup would not end a watch that starts from this version, and a
    // partition whose lock is stuck cannot apply a leader change.
    if partition.is_replaced() {
        return Err(ErrorCode::NotLeaderOrFollower);
    }
    // A leader that has stood down would never have new records for the consumer.
    if fetch.replica.is_none() && partition.successor().is_some() {
        return Err(ErrorCode::NotLeaderOrFollower);
    }
    if let Some(selection) = selection {
        let offset = request.fetch_offset;
        let epoch = request.current_leader_epoch;
        let (offsets, followers) = partition.readable_followers(offset, epoch)?;
        if let Some(replica) = selection.choose(broker.node_id, &followers) {
            let fetched = FetchResult::unread(offsets);
            let tier = Tier::Local;
            let preferred_replica = Some(replica);
            return Ok(FoundRecords { partition, version, fetched, tier, preferred_replica });
        }
    }
    let (fetched, tier) = partition.fetch_any_tier(request, fetch)?;
    Ok(FoundRecords { partition, version, fetched, tier, preferred_replica: None })
}
