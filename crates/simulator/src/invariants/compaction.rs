//! The replicas of a compacted partition agree on the latest committed record of each key.
//!
//! Each replica compacts on its own schedule, so the ledger has to accept gaps between batches.
//! This check detects a gap that compaction cannot have caused.

use std::collections::BTreeMap;

use anyhow::{Context as _, Result};
use bytes::Bytes;
use ottla_replicas::Partition;
use ottla_wire::records::{Batch, ControlType};

use super::{RunningNode, require};
use crate::Violation;

/// The offset of the latest committed record of each key.
type LatestOffsets = BTreeMap<Option<Bytes>, i64>;

/// All replicas of each partition must have the same log end offset.
pub fn check_compacted_replicas(nodes: &[RunningNode]) -> Result<(), Violation> {
    let mut first_replicas = BTreeMap::new();
    for node in nodes {
        for (key, replica, _) in node.online_replicas().filter(|(.., status)| status.is_compacted) {
            let name = format!("{}-{} on node {}", replica.topic(), replica.index(), node.id);
            let offsets = read_latest_offsets(&replica)
                .map_err(|error| Violation::new("log consistency", format!("{name}: {error}")))?;
            let (first_node, expected) =
                first_replicas.entry(key).or_insert_with(|| (node.id, offsets.clone()));
            for record_key in offsets.keys().chain(expected.keys()) {
                let found = offsets.get(record_key);
                let expected = expected.get(record_key);
                require!(
                    found == expected,
                    "compacted replicas agree",
                    "{name} has key {record_key:?} at {found:?}, and node {first_node} at {expected:?}"
                );
            }
        }
    }
    Ok(())
}

fn read_latest_offsets(replica: &Partition) -> Result<LatestOffsets> {
    let batches = replica.with_log(|log| log.scan_batches(0, 0)).context("the log is closed")??;
    latest_offsets(&batches)
}

/// Reads backward, so that each transaction marker precedes its records. Tombstones count as
/// records, because no run lasts until they expire.
fn latest_offsets(batches: &[Batch]) -> Result<LatestOffsets> {
    let mut offsets = LatestOffsets::new();
    let mut markers = BTreeMap::new();
    for batch in batches.iter().rev() {
        batch.check_crc()?;
        let header = *batch.view().header();
        let is_committed = !header.is_transactional()
            || markers.get(&header.producer_id) == Some(&Some(ControlType::Commit));
        for record in batch.reader()? {
            let record = record?;
            if header.is_control() {
                markers.insert(header.producer_id, ControlType::from_key(record.key.as_deref())?);
            } else if is_committed {
                let latest = offsets.entry(record.key).or_default();
                *latest = record.offset.max(*latest);
            }
        }
    }
    Ok(offsets)
}
