//! The state in which a partition is created.

use ottla_ids::{LeaderEpoch, NodeId, PartitionEpoch};
use ottla_metadata::config::tiering::is_diskless;
use ottla_metadata::config::{Values, resolve, topic};
use ottla_metadata::{BrokerImage, LeaderRecovery, PartitionImage};
use ottla_wire::Uuid;
use ottla_wire::messages::MetadataRecord;

use crate::controller::Controller;

impl Controller {
    /// Builds a partition whose ISR consists of the active replicas that are not stalled. Returns
    /// `None` if there are none.
    pub(super) fn new_partition(&self, replicas: &[NodeId]) -> Option<PartitionImage> {
        let is_usable = |id: &NodeId| self.is_active(*id) && !self.is_stalled(*id);
        let isr: Vec<NodeId> = replicas.iter().copied().filter(is_usable).collect();
        Some(PartitionImage {
            replicas: replicas.to_vec(),
            directories: replicas.iter().map(|id| self.default_directory(*id)).collect(),
            leader: *isr.first()?,
            isr,
            removing: Vec::new(),
            adding: Vec::new(),
            elr: Vec::new(),
            last_known_elr: Vec::new(),
            leader_recovery: LeaderRecovery::Recovered,
            diskless_since: None,
            new_replicas: Vec::new(),
            leader_epoch: LeaderEpoch(0),
            partition_epoch: PartitionEpoch(0),
        })
    }

    /// Returns the records that create consecutive partitions of a topic with these overrides.
    pub(super) fn new_partition_records(
        &self,
        topic_id: Uuid,
        first_index: i32,
        partitions: &[PartitionImage],
        overrides: &Values,
    ) -> Vec<MetadataRecord> {
        let entry = topic::MIN_INSYNC_REPLICAS.entry();
        let min_isr: usize =
            resolve::topic_value(entry, Some(overrides), self.layers()).parse().unwrap_or(1);
        let supports_diskless =
            |id: &NodeId| self.image.broker(*id).is_some_and(BrokerImage::supports_diskless);
        let records =
            partitions.iter().cloned().zip(first_index..).map(|(mut partition, index)| {
                // Nothing is committed until the ISR reaches its minimum, so until then an empty
                // replica has every committed record.
                if self.elr_enabled() && partition.isr.len() < min_isr {
                    partition.elr.clone_from(&partition.replicas);
                    partition.elr.retain(|id| !partition.isr.contains(id));
                    partition.elr.sort_unstable();
                }
                // The leader reports its recovery once it has claimed the journal. Until then, the
                // partition can fail over without a claim.
                if is_diskless(overrides) && partition.replicas.iter().all(supports_diskless) {
                    partition.leader_recovery = LeaderRecovery::Recovering;
                    partition.diskless_since = Some(LeaderEpoch::NONE);
                }
                MetadataRecord::Partition(partition.to_record(topic_id, index))
            });
        records.collect()
    }
}

#[cfg(test)]
mod tests {
    use ottla_metadata::config::ServerConfig;
    use ottla_wire::messages::create_partitions_request::{
        CreatePartitionsAssignment, CreatePartitionsTopic,
    };
    use ottla_wire::messages::{CreatePartitionsRequest, UnregisterBrokerRequest};

    use super::*;
    use crate::Settings;
    use crate::fixture::TestController;

    /// Adds partition 1 to topic `t`.
    fn add_partition(fixture: &mut TestController, replicas: &[i32]) {
        let assignment =
            CreatePartitionsAssignment { broker_ids: replicas.to_vec(), ..Default::default() };
        let topic = CreatePartitionsTopic {
            name: "t".to_owned(),
            count: 2,
            assignments: Some(vec![assignment]),
            ..Default::default()
        };
        fixture.call(CreatePartitionsRequest { topics: vec![topic], ..Default::default() }, 3);
    }

    #[test]
    fn partitions_can_be_written_at_a_metadata_version_without_directories() {
        let mut settings = Settings::new("cluster", NodeId(1), ServerConfig::default());
        settings.bootstrap_features = vec![("metadata.version".to_owned(), 14)];
        let mut fixture = TestController::with_settings(settings);
        fixture.add_brokers(&[1, 2]);
        fixture.topic("t", &[&[1, 2]]);
        let version = fixture.controller.metadata_version();
        assert!(!version.supports_directories());
        for record in fixture.controller.image().records() {
            record.encode(version.record_version(&record)).expect("a snapshot should encode");
        }
    }

    #[test]
    fn offline_replica_is_eligible_only_if_the_new_partition_cannot_commit() {
        for (min_isr, has_elr, leader) in [("2", true, 2), ("1", true, -1), ("2", false, -1)] {
            let mut fixture = TestController::with_store(&[1], has_elr);
            fixture.register(2, 1, -1);
            fixture.topic("t", &[&[1, 2]]);
            fixture.set_topic_config("t", "min.insync.replicas", min_isr);
            add_partition(&mut fixture, &[1, 2]);
            fixture.call(UnregisterBrokerRequest { broker_id: 1, ..Default::default() }, 0);
            fixture.heartbeat(2, false);
            assert_eq!(fixture.partition("t", 1).leader, NodeId(leader), "{min_isr} {has_elr}");
        }
    }
}
