//! The offset or log directory that a request sets for each partition, which its response does not
//! repeat. Performs no I/O.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_wire::Uuid;
use ottla_wire::messages::RequestBody;

use crate::activity::{join_truncated, truncate};

/// The requested values, by topic name and partition.
#[derive(Default)]
pub(super) struct PartitionValues(BTreeMap<String, BTreeMap<i32, Arc<str>>>);

impl PartitionValues {
    /// Collects a request's values. `topic_name` resolves a topic that has a name or an ID.
    pub(super) fn new(request: &RequestBody, topic_name: impl Fn(&str, Uuid) -> String) -> Self {
        let mut values = Self::default();
        match request {
            RequestBody::DeleteRecords(request) => {
                for topic in &request.topics {
                    let offsets = topic
                        .partitions
                        .iter()
                        .map(|entry| (entry.partition_index, entry.offset.to_string()));
                    values.add(&topic.name, offsets);
                }
            }
            RequestBody::OffsetCommit(request) => {
                for topic in &request.topics {
                    let offsets = topic
                        .partitions
                        .iter()
                        .map(|entry| (entry.partition_index, entry.committed_offset.to_string()));
                    values.add(&topic_name(&topic.name, topic.topic_id), offsets);
                }
            }
            RequestBody::AlterShareGroupOffsets(request) => {
                for topic in &request.topics {
                    let offsets = topic
                        .partitions
                        .iter()
                        .map(|entry| (entry.partition_index, entry.start_offset.to_string()));
                    values.add(&topic.topic_name, offsets);
                }
            }
            RequestBody::AlterReplicaLogDirs(request) => {
                for directory in &request.dirs {
                    let path: Arc<str> = truncate(&directory.path).into();
                    for topic in &directory.topics {
                        values.add(
                            &topic.name,
                            topic.partitions.iter().map(|index| (*index, Arc::clone(&path))),
                        );
                    }
                }
            }
            _ => {}
        }
        values
    }

    /// Lists the values of a topic's partitions as `PARTITION=VALUE`, if the request has any.
    pub(super) fn describe(&self, topic: &str, partitions: &[i32]) -> Option<String> {
        let values = self.0.get(topic)?;
        let pairs =
            partitions.iter().filter_map(|index| Some(format!("{index}={}", values.get(index)?)));
        Some(join_truncated(pairs))
    }

    fn add(&mut self, topic: &str, values: impl Iterator<Item = (i32, impl Into<Arc<str>>)>) {
        let values = values.map(|(index, value)| (index, value.into()));
        self.0.entry(topic.to_owned()).or_default().extend(values);
    }
}
