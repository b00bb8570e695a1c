//! Committed group offsets: OffsetFetch, OffsetCommit, OffsetDelete.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_wire::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use ottla_wire::messages::offset_delete_request::{
    OffsetDeleteRequestPartition, OffsetDeleteRequestTopic,
};
use ottla_wire::messages::offset_fetch_request::{
    OffsetFetchRequestGroup, OffsetFetchRequestTopic, OffsetFetchRequestTopics,
};
use ottla_wire::messages::{
    OffsetCommitRequest, OffsetDeleteRequest, OffsetDeleteResponse, OffsetFetchRequest,
    OffsetFetchResponse,
};
use ottla_wire::{ErrorCode, Uuid};

use super::Admin;
use super::routing::{explain_lookup_error, in_order_of, is_coordinator_error};
use crate::cluster::{MetadataImage, Target};
use crate::error::{ApiError, Error, PerItem};
use crate::topic_partition::{TopicPartition, by_topic};

/// A committed offset, as stored by the coordinator.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CommittedOffset {
    /// The next offset to read.
    pub offset: i64,
    /// The leader epoch of the last consumed record, if known.
    pub leader_epoch: Option<i32>,
    /// The metadata that was committed with the offset.
    pub metadata: String,
}

/// An offset to commit.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OffsetAndMetadata {
    /// The next offset to read.
    pub offset: i64,
    /// The leader epoch of the last consumed record, if known.
    pub leader_epoch: Option<i32>,
    /// Metadata to store with the offset.
    pub metadata: String,
}

/// An offset with the ID of the topic that it belongs to. A topic that is deleted and created
/// again keeps its name, but gets a new ID, and its offsets start over.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicOffset {
    /// The topic name and partition index.
    pub partition: TopicPartition,
    /// The topic ID, or [`Uuid::ZERO`] if it is not known.
    pub topic_id: Uuid,
    /// The offset.
    pub offset: OffsetAndMetadata,
}

/// Creates an offset whose topic ID is not known.
impl From<(TopicPartition, OffsetAndMetadata)> for TopicOffset {
    fn from((partition, offset): (TopicPartition, OffsetAndMetadata)) -> Self {
        Self { partition, topic_id: Uuid::ZERO, offset }
    }
}

impl TopicOffset {
    /// Returns the topic's name and ID.
    pub fn topic(&self) -> (Arc<str>, Uuid) {
        (Arc::clone(&self.partition.topic), self.topic_id)
    }

    /// Groups offsets for a request. An offset without a topic ID gets the ID in `image`.
    #[doc(hidden)]
    pub fn by_topic<P>(
        offsets: &[TopicOffset],
        image: &MetadataImage,
        partition: impl Fn(i32, &OffsetAndMetadata) -> P,
    ) -> BTreeMap<(Arc<str>, Uuid), Vec<P>> {
        let mut topics: BTreeMap<_, Vec<P>> = BTreeMap::new();
        for offset in offsets {
            let (name, id) = offset.topic();
            let id = if id.is_zero() { image.topic_id(&name) } else { id };
            let partition = partition(offset.partition.partition, &offset.offset);
            topics.entry((name, id)).or_default().push(partition);
        }
        topics
    }
}

/// The last version that uses topic names. Later versions use topic IDs, which deleted topics no
/// longer have.
const TOPIC_NAMES_MAX_VERSION: i16 = 9;

/// The first version that can fetch offsets for several groups at once (KIP-709).
const BATCHED_GROUPS_MIN_VERSION: i16 = 8;

impl Admin {
    /// Returns a group's committed offsets, for all of its partitions if `partitions` is `None`.
    /// The result is `None` for a partition without a committed offset.
    pub async fn list_group_offsets(
        &self,
        group: &str,
        partitions: Option<&[TopicPartition]>,
    ) -> Result<PerItem<TopicPartition, Option<CommittedOffset>>, Error> {
        let build = |version| fetch_offsets(version, group, partitions, false);
        let target = Target::Group(group.to_owned());
        let versions = 2..=TOPIC_NAMES_MAX_VERSION;
        let mut retry = self.cluster().retry("OffsetFetch");
        loop {
            let attempt = self
                .cluster()
                .attempt(&target, &versions, &build, None)
                .await
                .map_err(|error| explain_lookup_error(&target, error));
            match attempt.and_then(|(response, version)| fetched_offsets(response, version)) {
                Ok(offsets) => return Ok(offsets),
                Err(error) => {
                    self.cluster().invalidate_on_error(&target, &error);
                    retry.again(error).await?;
                }
            }
        }
    }

    /// Sets the offsets for a group that has no members.
    pub async fn alter_group_offsets(
        &self,
        group: &str,
        offsets: &[(TopicPartition, OffsetAndMetadata)],
    ) -> Result<PerItem<TopicPartition, ()>, Error> {
        let topics = by_topic(offsets.iter().cloned(), |partition_index, committed| {
            OffsetCommitRequestPartition {
                partition_index,
                committed_offset: committed.offset,
                committed_leader_epoch: committed.leader_epoch.unwrap_or(-1),
                committed_metadata: Some(committed.metadata),
                ..OffsetCommitRequestPartition::default()
            }
        });
        let topic = |(name, partitions)| OffsetCommitRequestTopic {
            name,
            partitions,
            ..OffsetCommitRequestTopic::default()
        };
        let request = OffsetCommitRequest {
            group_id: group.to_owned(),
            topics: topics.into_iter().map(topic).collect(),
            ..OffsetCommitRequest::default()
        };
        let target = Target::Group(group.to_owned());
        let build = |_| request.clone();
        let mut retry = self.cluster().retry("OffsetCommit");
        loop {
            let attempt = self
                .cluster()
                .attempt(&target, &(2..=TOPIC_NAMES_MAX_VERSION), &build, None)
                .await
                .map_err(|error| explain_lookup_error(&target, error));
            let checked = attempt.and_then(|(response, _)| {
                let partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
                let mut codes = partitions.map(|one| ErrorCode::from_code(one.error_code));
                match codes.find(|code| is_coordinator_error(*code)) {
                    Some(code) => Err(code.into()),
                    None => Ok(response),
                }
            });
            match checked {
                Ok(response) => {
                    let results = per_partition(response.topics.into_iter().map(|topic| {
                        let codes = topic.partitions.into_iter();
                        (topic.name, codes.map(|p| (p.partition_index, p.error_code)).collect())
                    }));
                    return Ok(in_order_of(offsets.iter().map(|(key, _)| key.clone()), results));
                }
                Err(error) => {
                    self.cluster().invalidate_on_error(&target, &error);
                    retry.again(error).await?;
                }
            }
        }
    }

    /// Deletes a group's committed offsets. The outer `ApiError` applies to the whole group.
    pub async fn delete_group_offsets(
        &self,
        group: &str,
        partitions: &[TopicPartition],
    ) -> Result<Result<PerItem<TopicPartition, ()>, ApiError>, Error> {
        let keys = partitions.iter().map(|key| (key.clone(), ()));
        let topics: Vec<OffsetDeleteRequestTopic> =
            by_topic(keys, |partition_index, ()| OffsetDeleteRequestPartition { partition_index })
                .into_iter()
                .map(|(name, partitions)| OffsetDeleteRequestTopic { name, partitions })
                .collect();
        let build = |_| OffsetDeleteRequest { group_id: group.to_owned(), topics: topics.clone() };
        let code = |response: &OffsetDeleteResponse| response.error_code;
        let (response, _) = self.send_to_coordinator(group, &build, code).await?;
        if let Err(error) = ApiError::check(response.error_code, None) {
            return Ok(Err(error));
        }
        let results = per_partition(response.topics.into_iter().map(|topic| {
            let codes = topic.partitions.into_iter();
            (topic.name, codes.map(|p| (p.partition_index, p.error_code)).collect())
        }));
        Ok(Ok(in_order_of(partitions.iter().cloned(), results)))
    }
}

fn per_partition(
    topics: impl Iterator<Item = (String, Vec<(i32, i16)>)>,
) -> PerItem<TopicPartition, ()> {
    let mut results = Vec::new();
    for (name, codes) in topics {
        let name: Arc<str> = name.into();
        results.extend(codes.into_iter().map(|(partition, code)| {
            (TopicPartition::new(Arc::clone(&name), partition), ApiError::check(code, None))
        }));
    }
    results
}

/// Builds an OffsetFetch request for `version`.
pub fn fetch_offsets(
    version: i16,
    group: &str,
    partitions: Option<&[TopicPartition]>,
    require_stable: bool,
) -> OffsetFetchRequest {
    let topics = partitions.map(|partitions| {
        by_topic(partitions.iter().map(|key| (key.clone(), ())), |partition, ()| partition)
    });
    let require_stable = require_stable && version >= 7;
    if version < BATCHED_GROUPS_MIN_VERSION {
        let topic = |(name, partition_indexes)| OffsetFetchRequestTopic {
            name,
            partition_indexes,
            ..OffsetFetchRequestTopic::default()
        };
        return OffsetFetchRequest {
            group_id: group.to_owned(),
            topics: topics.map(|topics| topics.into_iter().map(topic).collect()),
            require_stable,
            ..OffsetFetchRequest::default()
        };
    }
    let topic = |(name, partition_indexes)| OffsetFetchRequestTopics {
        name,
        partition_indexes,
        ..OffsetFetchRequestTopics::default()
    };
    OffsetFetchRequest {
        groups: vec![OffsetFetchRequestGroup {
            group_id: group.to_owned(),
            topics: topics.map(|topics| topics.into_iter().map(topic).collect()),
            ..OffsetFetchRequestGroup::default()
        }],
        require_stable,
        ..OffsetFetchRequest::default()
    }
}

/// Extracts the offsets from the response to a [`fetch_offsets`] request. The outer error applies
/// to the whole group.
pub fn fetched_offsets(
    response: OffsetFetchResponse,
    version: i16,
) -> Result<PerItem<TopicPartition, Option<CommittedOffset>>, Error> {
    let mut results = Vec::new();
    let mut add = |name: &Arc<str>, partition, code, offset, epoch: i32, note: Option<String>| {
        let committed = CommittedOffset {
            offset,
            leader_epoch: Some(epoch).filter(|epoch| *epoch >= 0),
            metadata: note.unwrap_or_default(),
        };
        let committed = Some(committed).filter(|committed| committed.offset >= 0);
        let result = ApiError::check(code, None).map(|()| committed);
        results.push((TopicPartition::new(Arc::clone(name), partition), result));
    };
    if version < BATCHED_GROUPS_MIN_VERSION {
        ApiError::check(response.error_code, None)?;
        for topic in response.topics {
            let name: Arc<str> = topic.name.into();
            for p in topic.partitions {
                let offset = p.committed_offset;
                let epoch = p.committed_leader_epoch;
                add(&name, p.partition_index, p.error_code, offset, epoch, p.metadata);
            }
        }
        return Ok(results);
    }
    let group = response.groups.into_iter().next().ok_or(ErrorCode::UnknownServerError)?;
    ApiError::check(group.error_code, None)?;
    for topic in group.topics {
        let name: Arc<str> = topic.name.into();
        for p in topic.partitions {
            let offset = p.committed_offset;
            let epoch = p.committed_leader_epoch;
            add(&name, p.partition_index, p.error_code, offset, epoch, p.metadata);
        }
    }
    Ok(results)
}
