//! The assignment user data, in which the group leader sends a member its tasks.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::{BufMut, Bytes};

use super::codec::{Decoder, Encoder, corrupted, versions};
use super::version::{self, LATEST_VERSION};
use super::{HostInfo, Partition, error_code};
use crate::error::{Error, ErrorKind, Result};
use crate::task::TaskId;

/// Sentinel meaning that no follow-up rebalance is scheduled.
const NEVER: i64 = i64::MAX;

/// Partitions for the tasks running on each host.
type PartitionsByHost = BTreeMap<HostInfo, Vec<Partition>>;

/// The user data in a member's assignment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AssignmentInfo {
    /// Encoding version, which is the lowest version among the group's subscriptions.
    pub version: i32,
    /// Highest version that all members support.
    pub common_version: i32,
    /// The task for each assigned partition, in partition order.
    pub active_tasks: Vec<TaskId>,
    /// Standby tasks with their input partitions.
    pub standby_tasks: BTreeMap<TaskId, Vec<Partition>>,
    /// Active task partitions for each `application.server`, used to route interactive queries.
    pub partitions_by_host: PartitionsByHost,
    /// Standby task partitions for each `application.server`.
    pub standby_partitions_by_host: PartitionsByHost,
    /// One of [`error_code`].
    pub error_code: i32,
    /// When this member must trigger the next rebalance, in milliseconds since the Unix epoch. 0
    /// means immediately and `None` means never.
    pub next_rebalance_ms: Option<i64>,
}

impl Default for AssignmentInfo {
    fn default() -> Self {
        Self {
            version: LATEST_VERSION,
            common_version: LATEST_VERSION,
            active_tasks: Vec::new(),
            standby_tasks: BTreeMap::new(),
            partitions_by_host: BTreeMap::new(),
            standby_partitions_by_host: BTreeMap::new(),
            error_code: error_code::NONE,
            next_rebalance_ms: None,
        }
    }
}

impl AssignmentInfo {
    /// Encodes the assignment in the Kafka Streams format.
    pub fn encode(&self) -> Bytes {
        let mut encoder = Encoder::default();
        encoder.int(self.version);
        encoder.int(self.common_version);
        encoder.count(self.active_tasks.len());
        for task in &self.active_tasks {
            named_task(&mut encoder, *task);
        }
        encoder.count(self.standby_tasks.len());
        for (task, partitions) in &self.standby_tasks {
            named_task(&mut encoder, *task);
            encoder.partitions(partitions);
        }
        let hosts = [&self.partitions_by_host, &self.standby_partitions_by_host];
        let partitions = hosts.into_iter().flat_map(BTreeMap::values).flatten();
        let topics: BTreeSet<&Arc<str>> = partitions.map(|(topic, _)| topic).collect();
        let topics: BTreeMap<&Arc<str>, i32> = topics.into_iter().zip(0..).collect();
        encoder.count(topics.len());
        for (topic, number) in &topics {
            encoder.int(*number);
            encoder.text(topic);
        }
        for host in hosts {
            partitions_by_host(&mut encoder, host, &topics);
        }
        encoder.int(self.error_code);
        encoder.0.put_i64(self.next_rebalance_ms.unwrap_or(NEVER));
        encoder.0.freeze()
    }

    /// Decodes an assignment. Fails on corrupt data or an unsupported version.
    pub fn decode(bytes: &Bytes) -> Result<Self> {
        let (version, common_version, mut decoder) = versions(bytes)?;
        version::check(version)?;
        let active_tasks = decoder.list(read_named_task)?;
        let standby_tasks =
            decoder.list(|decoder| Ok((read_named_task(decoder)?, decoder.partitions()?)))?;
        let topics: BTreeMap<i32, Arc<str>> = decoder
            .list(|decoder| Ok((decoder.int()?, Arc::from(decoder.text()?))))?
            .into_iter()
            .collect();
        Ok(Self {
            version,
            common_version,
            active_tasks,
            standby_tasks: standby_tasks.into_iter().collect(),
            partitions_by_host: read_partitions_by_host(&mut decoder, &topics)?,
            standby_partitions_by_host: read_partitions_by_host(&mut decoder, &topics)?,
            error_code: decoder.int()?,
            next_rebalance_ms: Some(decoder.long()?).filter(|time| *time != NEVER),
        })
    }

    /// Groups the assigned `partitions` by active task. Fails if their count differs from that of
    /// `active_tasks`.
    pub fn tasks(&self, partitions: &[Partition]) -> Result<BTreeMap<TaskId, Vec<Partition>>> {
        if partitions.len() != self.active_tasks.len() {
            return Err(Error::new(
                ErrorKind::IllegalState,
                format!(
                    "Number of assigned partitions {} is not equal to the number of active taskIds {}",
                    partitions.len(),
                    self.active_tasks.len()
                ),
            ));
        }
        let mut tasks: BTreeMap<TaskId, Vec<Partition>> = BTreeMap::new();
        for (task, partition) in self.active_tasks.iter().zip(partitions) {
            tasks.entry(*task).or_default().push(partition.clone());
        }
        Ok(tasks)
    }
}

/// Writes a task ID followed by an empty topology name.
fn named_task(encoder: &mut Encoder, task: TaskId) {
    encoder.task(task);
    encoder.int(0);
}

fn read_named_task(decoder: &mut Decoder<'_>) -> Result<TaskId> {
    let task = decoder.task()?;
    let name_length = decoder.int()?;
    if name_length == 0 { Ok(task) } else { Err(corrupted()) }
}

fn partitions_by_host(
    encoder: &mut Encoder,
    hosts: &PartitionsByHost,
    topics: &BTreeMap<&Arc<str>, i32>,
) {
    encoder.count(hosts.len());
    for (host, partitions) in hosts {
        encoder.host(host);
        encoder.count(partitions.len());
        for (topic, index) in partitions {
            encoder.int(topics[topic]);
            encoder.int(*index);
        }
    }
}

fn read_partitions_by_host(
    decoder: &mut Decoder<'_>,
    topics: &BTreeMap<i32, Arc<str>>,
) -> Result<PartitionsByHost> {
    let hosts = decoder.list(|decoder| {
        let host = decoder.host()?;
        let partitions = decoder.list(|decoder| {
            let topic = topics.get(&decoder.int()?).ok_or_else(corrupted)?;
            Ok((Arc::clone(topic), decoder.int()?))
        })?;
        Ok((host, partitions))
    })?;
    Ok(hosts.into_iter().collect())
}
