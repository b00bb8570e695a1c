//! Requests that check whether a partition's log still continues from the end of its table.

use ottla_client::admin::{IsolationLevel, OffsetSpec};
use ottla_client::wire::messages::FetchRequest;
use ottla_client::wire::messages::fetch_request::{FetchPartition, FetchTopic};
use ottla_client::wire::records::BatchViews;
use ottla_client::{Admin, Cluster, Error, Target, TopicPartition};
use ottla_iceberg::LastRecord;

/// Fetch size when scanning for removed records.
const SCAN_BYTES: i32 = 1 << 20;

/// Finds the offset at which a log may diverge from its table, using the leader epoch of the
/// table's last record (KIP-320). Returns `None` if that record was not truncated.
///
/// `is_lost` is true if the log is already known to lack the record. Leader epochs may not reveal
/// this, because a node restored from a copy of its data directory reuses them. In that case, the
/// first record with a later timestamp than the lost record is used.
pub(super) async fn find_truncation(
    cluster: &Cluster,
    partition: &TopicPartition,
    last: LastRecord,
    is_lost: bool,
) -> Result<Option<i64>, Error> {
    let admin = Admin::new(cluster.clone());
    let is_lost = match admin.end_of_leader_epoch(partition, last.leader_epoch).await? {
        // The log has no records from that epoch.
        Some((epoch, end)) if epoch < last.leader_epoch => {
            return Ok(Some(end.min(last.epoch_start)));
        }
        Some((_, end)) if end <= last.offset => return Ok(Some(end)),
        Some(_) => is_lost,
        None => is_lost || last.leader_epoch >= 0,
    };
    if !is_lost {
        return Ok(None);
    }
    let newer = OffsetSpec::Timestamp(last.timestamp_ms.saturating_add(1).max(0));
    let found =
        admin.list_offsets(&[(partition.clone(), newer)], IsolationLevel::default()).await?;
    let found = found.into_iter().next().map(|(_, found)| found).transpose()?;
    let offset = found.map(|found| found.offset).filter(|offset| *offset >= 0);
    Ok(Some(offset.unwrap_or(last.offset).max(last.epoch_start).min(last.offset)))
}

/// The result of [`scan`].
pub(super) struct ScanResult {
    /// The log has every offset from the start of the scan to this one.
    pub complete_until: i64,
    /// True if compaction has removed records at `complete_until`.
    pub ends_at_removal: bool,
}

/// Scans the batch headers starting at `offset`. A consumer cannot distinguish compacted records
/// from transaction markers and aborted records, but markers and aborted records still have their
/// batches in the log.
pub(super) async fn scan(
    cluster: &Cluster,
    partition: &TopicPartition,
    offset: i64,
) -> Result<ScanResult, Error> {
    let fetch_partition = FetchPartition {
        partition: partition.partition,
        fetch_offset: offset,
        partition_max_bytes: SCAN_BYTES,
        ..FetchPartition::default()
    };
    let topic = FetchTopic {
        topic: partition.topic.to_string(),
        partitions: vec![fetch_partition],
        ..FetchTopic::default()
    };
    let request =
        FetchRequest { max_bytes: SCAN_BYTES, topics: vec![topic], ..FetchRequest::default() };
    let leader = Target::Leader(partition.clone());
    // Later versions identify topics by ID.
    let (response, _) = cluster.send_versioned(&leader, 4..=12, |_| request.clone()).await?;
    let data = response.responses.into_iter().flat_map(|topic| topic.partitions).next();
    let bytes = data.and_then(|data| data.records?.bytes().cloned()).unwrap_or_default();
    let mut complete_until = offset;
    for batch in BatchViews::new(&bytes).map_while(Result::ok) {
        let header = batch.header();
        if header.base_offset > complete_until || header.count <= header.last_offset_delta {
            return Ok(ScanResult { complete_until, ends_at_removal: true });
        }
        complete_until = complete_until.max(header.next_offset());
    }
    Ok(ScanResult { complete_until, ends_at_removal: false })
}
