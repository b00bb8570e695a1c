//! The sizes of partitions and topics, on local disks and in object storage.
//!
//! Any broker reports the size on its disks. Only an Ottla leader reports the size in object
//! storage (`docs/adr/0009`), so a sum says whether it is complete.

use std::collections::{BTreeMap, HashMap};
use std::fmt::{self, Display};
use std::sync::Arc;

use futures_util::future::join_all;
use ottla_client::admin::ConfigEntry;
use ottla_client::wire::additions::Addition as _;
use ottla_client::wire::messages::describe_log_dirs_request::DescribableLogDirTopic;
use ottla_client::wire::messages::{DescribeLogDirsRequest, DescribeLogDirsResponse};
use ottla_client::{Admin, Target, TopicPartition};
use ottla_metadata::replica_storage::ReplicaStorage;

use crate::format::bytes;
use crate::settings::is_true;
use crate::timeouts::with_timeout;

const TIERED: &str = "remote.storage.enable";
const DISKLESS: &str = "ottla.diskless.enable";

/// How a topic uses object storage. A topic can be both tiered and diskless.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StorageMode {
    pub is_tiered: bool,
    pub is_diskless: bool,
}

/// A size in bytes, as far as it is known.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Size {
    #[default]
    Unknown,
    /// The size of the parts that are known.
    AtLeast(i64),
    Exact(i64),
}

/// The size of one copy of a partition or topic, regardless of its replication factor.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Usage {
    pub mode: StorageMode,
    pub local: Size,
    pub object_storage: Size,
    /// A record that is both on disk and in object storage counts once.
    pub total: Size,
}

/// The partition sizes that the brokers reported.
#[derive(Debug, Default)]
pub struct Sizes(HashMap<TopicPartition, Reported>);

/// The reports from all replicas of a partition.
#[derive(Clone, Copy, Debug, Default)]
struct Reported {
    /// The size of the largest replica.
    local_bytes: i64,
    storage: ReplicaStorage,
}

impl StorageMode {
    #[must_use]
    pub fn from_settings(entries: &[ConfigEntry]) -> Self {
        Self { is_tiered: is_true(entries, TIERED), is_diskless: is_true(entries, DISKLESS) }
    }

    #[must_use]
    pub fn uses_object_storage(self) -> bool {
        self.is_tiered || self.is_diskless
    }

    fn or(self, other: Self) -> Self {
        Self {
            is_tiered: self.is_tiered || other.is_tiered,
            is_diskless: self.is_diskless || other.is_diskless,
        }
    }
}

impl Size {
    /// Returns the number of bytes that are known to exist.
    #[must_use]
    pub fn known_bytes(self) -> Option<i64> {
        match self {
            Self::Unknown => None,
            Self::AtLeast(size) | Self::Exact(size) => Some(size),
        }
    }

    fn plus(self, other: Self) -> Self {
        let known =
            self.known_bytes().unwrap_or(0).saturating_add(other.known_bytes().unwrap_or(0));
        match (self, other) {
            (Self::Unknown, Self::Unknown) => Self::Unknown,
            (Self::Exact(_), Self::Exact(_)) => Self::Exact(known),
            _ => Self::AtLeast(known),
        }
    }
}

impl Display for Size {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Self::Unknown => formatter.write_str("unknown"),
            Self::AtLeast(size) => write!(formatter, "at least {}", bytes(size)),
            Self::Exact(size) => formatter.write_str(&bytes(size)),
        }
    }
}

impl Sizes {
    /// Fetches sizes from the brokers in the client's cached metadata that respond in time. `None`
    /// selects all partitions. The result is empty if the user may not describe the cluster.
    pub async fn fetch(admin: &Admin, partitions: Option<&[TopicPartition]>) -> Self {
        let request = &request(partitions);
        let brokers: Vec<i32> = admin.cluster().metadata().nodes.keys().copied().collect();
        let requests = brokers.into_iter().map(|broker| async move {
            let target = Target::Node(broker);
            with_timeout("DescribeLogDirs", admin.cluster().send(&target, request)).await
        });
        let mut sizes = Self::default();
        for response in join_all(requests).await.into_iter().flatten() {
            sizes.add_response(response);
        }
        sizes
    }

    /// Returns the sum over `partitions`, which belong to a topic with the mode `configured`.
    pub fn usage(
        &self,
        partitions: impl IntoIterator<Item = TopicPartition>,
        configured: StorageMode,
    ) -> Usage {
        let usages = partitions.into_iter().map(|key| self.partition_usage(&key, configured));
        let sum = usages.reduce(|sum, usage| Usage {
            mode: sum.mode.or(usage.mode),
            local: sum.local.plus(usage.local),
            object_storage: sum.object_storage.plus(usage.object_storage),
            total: sum.total.plus(usage.total),
        });
        sum.unwrap_or(Usage { mode: configured, ..Usage::default() })
    }

    fn partition_usage(&self, key: &TopicPartition, configured: StorageMode) -> Usage {
        let Some(&Reported { local_bytes, storage }) = self.0.get(key) else {
            return Usage { mode: configured, ..Usage::default() };
        };
        // A user may be allowed to see the sizes but not the settings.
        let ReplicaStorage { is_tiered, is_diskless, object_bytes, total_bytes } = storage;
        let mode = configured.or(StorageMode { is_tiered, is_diskless });
        let total = match total_bytes {
            Some(total) => Size::Exact(total),
            None if mode.uses_object_storage() => Size::AtLeast(local_bytes),
            None => Size::Exact(local_bytes),
        };
        let object_storage = object_bytes.map_or(Size::Unknown, Size::Exact);
        Usage { mode, local: Size::Exact(local_bytes), object_storage, total }
    }

    fn add_response(&mut self, response: DescribeLogDirsResponse) {
        for topic in response.results.into_iter().flat_map(|directory| directory.topics) {
            let name: Arc<str> = topic.name.into();
            for replica in topic.partitions {
                let key = TopicPartition::new(Arc::clone(&name), replica.partition_index);
                let storage = ReplicaStorage::find(&replica.unknown_tagged_fields).ok().flatten();
                self.add_replica(key, replica.partition_size, storage);
            }
        }
    }

    fn add_replica(&mut self, key: TopicPartition, size: i64, storage: Option<ReplicaStorage>) {
        let reported = self.0.entry(key).or_default();
        reported.local_bytes = reported.local_bytes.max(size);
        // A follower's report must not replace the leader's, which has the sizes.
        if let Some(storage) = storage.filter(|_| reported.storage.total_bytes.is_none()) {
            reported.storage = storage;
        }
    }
}

fn request(partitions: Option<&[TopicPartition]>) -> DescribeLogDirsRequest {
    let topics = partitions.map(|partitions| {
        let mut by_topic: BTreeMap<&str, Vec<i32>> = BTreeMap::new();
        for key in partitions {
            by_topic.entry(&key.topic).or_default().push(key.partition);
        }
        let topic = |(name, partitions): (&str, Vec<i32>)| DescribableLogDirTopic {
            topic: name.to_owned(),
            partitions,
            ..DescribableLogDirTopic::default()
        };
        by_topic.into_iter().map(topic).collect()
    });
    DescribeLogDirsRequest { topics, unknown_tagged_fields: vec![ReplicaStorage::question()] }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TIERED_MODE: StorageMode = StorageMode { is_tiered: true, is_diskless: false };

    fn keys(count: i32) -> impl Iterator<Item = TopicPartition> {
        (0..count).map(|partition| TopicPartition::new("t", partition))
    }

    #[test]
    fn sums_say_when_a_part_is_unknown() {
        let follower = ReplicaStorage { is_tiered: true, ..ReplicaStorage::default() };
        let leader = ReplicaStorage { object_bytes: Some(90), total_bytes: Some(95), ..follower };
        let mut sizes = Sizes::default();
        for (size, storage) in [(10, follower), (10, leader), (12, follower)] {
            sizes.add_replica(TopicPartition::new("t", 0), size, Some(storage));
        }
        // An Apache Kafka broker leads partition 1, and no broker reports partition 2.
        sizes.add_replica(TopicPartition::new("t", 1), 7, None);
        let sums = |count| {
            let usage = sizes.usage(keys(count), TIERED_MODE);
            [usage.local, usage.object_storage, usage.total].map(|size| size.to_string())
        };
        assert_eq!(sums(1), ["12 B", "90 B", "95 B"]);
        assert_eq!(sums(2), ["19 B", "at least 90 B", "at least 102 B"]);
        assert_eq!(sums(3), ["at least 19 B", "at least 90 B", "at least 102 B"]);
        assert_eq!(sizes.usage(keys(1), StorageMode::default()).mode, TIERED_MODE);
    }

    #[test]
    fn local_size_is_the_total_only_without_object_storage() {
        let mut sizes = Sizes::default();
        sizes.add_replica(TopicPartition::new("t", 0), 7, None);
        assert_eq!(sizes.usage(keys(1), StorageMode::default()).total, Size::Exact(7));
        let tiered = sizes.usage(keys(1), TIERED_MODE);
        assert_eq!((tiered.total, tiered.object_storage), (Size::AtLeast(7), Size::Unknown));
    }
}
