//! Validates the topic settings for diskless mode and snapshots, and bumps leader epochs when
//! diskless mode is toggled.

use ottla_ids::LeaderEpoch;
use ottla_metadata::config::Values;
use ottla_metadata::config::broker::{OTTLA_REMOTE_STORAGE_URL, REMOTE_LOG_STORAGE_SYSTEM_ENABLE};
use ottla_metadata::config::tiering::{SEGMENTS_TOPIC, is_diskless, snapshot_override};
use ottla_metadata::config::topic::{OTTLA_DISKLESS_ENABLE, OTTLA_REMOTE_SNAPSHOT_ENABLE};
use ottla_metadata::{LeaderRecovery, PartitionImage};
use ottla_wire::messages::{MetadataRecord, PartitionChangeRecord};

use super::rules::invalid_config;
use crate::api_error::ApiError;
use crate::controller::{Controller, RECORDS_PER_REQUEST_MAX};

/// The topics that brokers write themselves.
const INTERNAL_TOPICS: [&str; 4] =
    ["__consumer_offsets", "__share_group_state", "__transaction_state", SEGMENTS_TOPIC];

impl Controller {
    /// Validates changing a topic's overrides from `before` to `after`. Each value has already been
    /// validated individually.
    pub(crate) fn check_diskless(
        &self,
        topic: &str,
        before: &Values,
        after: &Values,
    ) -> Result<(), ApiError> {
        let checked = match (is_diskless(before), is_diskless(after)) {
            (false, true) => self.check_enable_diskless(topic),
            (true, false) => self.check_disable_diskless(topic),
            _ => Ok(()),
        };
        checked.and_then(|()| self.check_snapshots(topic, before, after)).map_err(invalid_config)
    }

    fn check_enable_diskless(&self, topic: &str) -> Result<(), String> {
        if INTERNAL_TOPICS.contains(&topic) {
            return Err(format!(
                "{OTTLA_DISKLESS_ENABLE} cannot be set on {topic}: writes to internal topics are \
                 acknowledged by their replicas. Give the topic more replicas instead."
            ));
        }
        self.check_store(OTTLA_DISKLESS_ENABLE.name())
    }

    /// Checks that diskless mode can be disabled. The leaders' disks become authoritative, so each
    /// leader must have every record that is in object storage.
    fn check_disable_diskless(&self, topic: &str) -> Result<(), String> {
        let Some(known) = self.image.topics.by_name(topic) else { return Ok(()) };
        let mut partitions = known.partitions.iter();
        match partitions
            .find_map(|(index, partition)| Some((index, unavailable_reason(partition)?)))
        {
            None => Ok(()),
            Some((index, state)) => Err(format!(
                "{OTTLA_DISKLESS_ENABLE} cannot be switched off: partition {topic}-{index} \
                 {state}, so some of its records may exist only in object storage. Try again when \
                 all partitions are online."
            )),
        }
    }

    fn check_snapshots(&self, topic: &str, before: &Values, after: &Values) -> Result<(), String> {
        match snapshot_override(after) {
            Some(false) if is_diskless(after) => Err(format!(
                "{OTTLA_REMOTE_SNAPSHOT_ENABLE}=false cannot be combined with \
                 {OTTLA_DISKLESS_ENABLE}=true: a diskless topic keeps its records in snapshots. \
                 Delete one of the two settings."
            )),
            Some(true) if snapshot_override(before) == Some(true) => Ok(()),
            Some(true) if topic == SEGMENTS_TOPIC => Err(format!(
                "{OTTLA_REMOTE_SNAPSHOT_ENABLE} cannot be set on {topic}: the snapshots of \
                 tiered topics list their remote segments. Leave the setting unset."
            )),
            Some(true) => self.check_store(OTTLA_REMOTE_SNAPSHOT_ENABLE.name()),
            Some(false) | None => Ok(()),
        }
    }

    fn check_store(&self, key: &str) -> Result<(), String> {
        if !self.settings.server.flag(REMOTE_LOG_STORAGE_SYSTEM_ENABLE) || !self.has_store_url() {
            return Err(format!(
                "{key}=true needs an object store. Set {REMOTE_LOG_STORAGE_SYSTEM_ENABLE}=true \
                 and {OTTLA_REMOTE_STORAGE_URL} on every node, controllers included, as \
                 s3://BUCKET/PREFIX or file:///FOLDER."
            ));
        }
        match self.image.brokers.values().find(|broker| !broker.supports_diskless()) {
            None => Ok(()),
            Some(broker) => Err(format!(
                "{key} cannot be set: broker {} would ignore it. Every registered broker must \
                 run a release of Ottla that supports this setting, with \
                 {REMOTE_LOG_STORAGE_SYSTEM_ENABLE}=true.",
                broker.id
            )),
        }
    }

    /// Bumps each partition's leader epoch when the topic stops being diskless. This invalidates
    /// the leaders' claims in object storage, so a failover cannot rely on them. Re-enabling
    /// diskless mode bumps the epoch again, which [`crate::is_complete_in_storage`] relies on.
    pub(super) fn end_claims(
        &self,
        topic: &str,
        before: &Values,
        after: &Values,
    ) -> Vec<MetadataRecord> {
        let is_switched = is_diskless(before) != is_diskless(after);
        let Some(topic) = self.image.topics.by_name(topic).filter(|_| is_switched) else {
            return Vec::new();
        };
        // Disabling diskless mode bumps every epoch in one request. An old claim is therefore
        // possible only if the epoch is above 0 and the index is within the per-request limit.
        let may_have_claim = |index: i32, partition: &PartitionImage| {
            is_diskless(before)
                || (partition.leader_epoch > LeaderEpoch(0)
                    && usize::try_from(index)
                        .is_ok_and(|index| index + 1 < RECORDS_PER_REQUEST_MAX))
        };
        let partitions =
            topic.partitions.iter().filter(|(index, partition)| may_have_claim(**index, partition));
        let changes = partitions.map(|(index, partition)| PartitionChangeRecord {
            topic_id: topic.id,
            partition_id: *index,
            leader: partition.leader.0,
            ..Default::default()
        });
        changes.map(MetadataRecord::PartitionChange).collect()
    }
}

/// Describes why a partition is unavailable, or returns `None` if it is available.
fn unavailable_reason(partition: &PartitionImage) -> Option<&'static str> {
    if !partition.has_leader() {
        return Some("has no leader");
    }
    // The first leader has no predecessor whose records it could lack.
    let is_recovering = partition.leader_recovery == LeaderRecovery::Recovering;
    if is_recovering && partition.leader_epoch > LeaderEpoch(0) {
        return Some("is being recovered");
    }
    // The ELR cannot stay, because it may lack records that the leader recovered from object storage.
    // It cannot be cleared either, because a leader that crashes may lose records that it has.
    (!partition.elr.is_empty()).then_some("has fewer in-sync replicas than min.insync.replicas")
}

#[cfg(test)]
mod tests;
