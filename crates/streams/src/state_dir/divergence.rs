//! Detects local state that has records which its changelog has lost.
//!
//! After an unclean election or a failover to a mirror, other records take the same offsets. A position
//! is therefore saved with its partition's leader epoch, and validated as by a consumer (KIP-320). The
//! epoch comes from a client's metadata. A later epoch than the record's is harmless, and an outdated
//! one only causes a needless restoration.

use std::sync::Arc;

use ottla_client::cluster::MetadataImage;
use ottla_client::{Admin, Cluster, ErrorCode, TopicPartition};
use ottla_streams_core::Result;

use super::{Positions, TaskState};
use crate::errors::client_error;

/// The leader epochs that the clients which have read or written a position know.
#[derive(Default)]
pub(crate) struct LeaderEpochs(Vec<Arc<MetadataImage>>);

impl LeaderEpochs {
    pub fn known_to<'a>(clients: impl IntoIterator<Item = &'a Cluster>) -> Self {
        Self(clients.into_iter().map(Cluster::metadata).collect())
    }

    pub fn get(&self, partition: &TopicPartition) -> Option<i32> {
        let known = self
            .0
            .iter()
            .filter_map(|image| image.partition(&partition.topic, partition.partition));
        known.map(|known| known.leader_epoch).max().filter(|epoch| *epoch >= 0)
    }
}

/// Returns true if a changelog no longer has the records from which the state was built.
pub(crate) async fn has_diverged(
    admin: &Admin,
    state: &TaskState,
    positions: &Positions,
) -> Result<bool> {
    for partition in positions.keys() {
        let Some((position, leader_epoch)) = state.position_with_epoch(partition)? else {
            continue;
        };
        match admin.end_of_leader_epoch(partition, leader_epoch).await {
            Ok(Some((_, end))) if end >= position => {}
            Ok(_) if position == 0 => {}
            Ok(_) => return Ok(true),
            Err(error) if error.code() == Some(ErrorCode::UnsupportedVersion) => {}
            Err(error) => return Err(client_error(&error)),
        }
    }
    Ok(false)
}
