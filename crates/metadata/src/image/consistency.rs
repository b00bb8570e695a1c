//! The invariants that the controller maintains in the metadata.
//!
//! Applying a record does not enforce them, because a log that Kafka wrote must always load.

use ottla_ids::NodeId;

use super::{MetadataImage, PartitionImage};

impl MetadataImage {
    /// Checks the invariants that hold at the end of every batch of metadata records. This visits
    /// every partition, so only tests and simulations call it.
    ///
    /// # Errors
    /// Describes the first violation.
    pub fn check_consistency(&self) -> Result<(), String> {
        self.topics.check_name_index()?;
        for topic in self.topics.iter() {
            for (expected, (index, partition)) in (0..).zip(&topic.partitions) {
                if *index != expected {
                    return Err(format!("partition {}-{expected} is missing", topic.name));
                }
                self.check_partition(partition).map_err(|violation| {
                    format!("partition {}-{index}: {violation}: {partition:?}", topic.name)
                })?;
            }
        }
        Ok(())
    }

    fn check_partition(&self, partition: &PartitionImage) -> Result<(), String> {
        partition.check_consistency()?;
        if partition.has_leader()
            && self.broker(partition.leader).is_none_or(|leader| leader.fenced)
        {
            return Err("the leader is fenced or not registered".to_owned());
        }
        Ok(())
    }
}

impl PartitionImage {
    /// Checks that the leader and the replica sets agree with each other.
    ///
    /// # Errors
    /// Describes the first violation.
    pub fn check_consistency(&self) -> Result<(), String> {
        if self.replicas.is_empty() {
            return Err("there are no replicas".to_owned());
        }
        if self.directories.len() != self.replicas.len() {
            return Err("each replica must have one directory".to_owned());
        }
        self.check_replica_set("the replicas", &self.replicas)?;
        self.check_replica_set("the ISR", &self.isr)?;
        self.check_replica_set("the ELR", &self.elr)?;
        self.check_replica_set("the adding replicas", &self.adding)?;
        self.check_replica_set("the removing replicas", &self.removing)?;
        if let Some(id) = self.elr.iter().find(|id| self.isr.contains(id)) {
            return Err(format!("broker {id} is in both the ISR and the ELR"));
        }
        if self.has_leader() && !self.isr.contains(&self.leader) {
            return Err("the leader is not in the ISR".to_owned());
        }
        Ok(())
    }

    fn check_replica_set(&self, name: &str, ids: &[NodeId]) -> Result<(), String> {
        for (index, id) in ids.iter().enumerate() {
            if ids[..index].contains(id) {
                return Err(format!("broker {id} appears twice in {name}"));
            }
            if !self.replicas.contains(id) {
                return Err(format!("broker {id} is in {name} but is not a replica"));
            }
        }
        Ok(())
    }
}
