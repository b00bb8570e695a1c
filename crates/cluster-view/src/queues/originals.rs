//! Finds the original of a dead-letter record, and decides what a redrive sends for it.

use std::collections::HashMap;

use ottla_client::admin::{AclOperation, IsolationLevel, OffsetSpec};
use ottla_client::{Admin, Error, ErrorCode, ProducerRecord, TopicPartition, Uuid};

use super::dead_letter::DeadLetter;
use super::error::RedriveError;
use super::lookup::{describe_topic, offsets, start_offsets};
use super::reader::PartitionReader;
use crate::authorized_operations::AuthorizedOperations;

/// The action that a redrive takes for a dead-letter record.
pub(super) enum Verdict {
    Send(ProducerRecord),
    /// Holds the reason.
    Skip(&'static str),
}

impl Verdict {
    /// Sends the copy to the topic that now has the name, because its offsets hold other records.
    fn for_deleted_topic(dead_letter: &DeadLetter) -> Self {
        let copy = dead_letter.record_to_resend(None);
        copy.map_or(Self::Skip("its topic was deleted and created again"), Self::Send)
    }
}

/// The topics that a share group consumes.
pub(super) struct Originals {
    admin: Admin,
    /// The group's partitions. Records are never sent to other topics, regardless of their headers.
    group_partitions: HashMap<TopicPartition, Option<i64>>,
    needs_write: bool,
    committed: PartitionReader,
    uncommitted: PartitionReader,
    /// The partition of the previous record, and its state.
    current: Option<(TopicPartition, Origin)>,
}

/// The current state of the partition that a dead-letter record came from.
#[derive(Clone, Copy)]
enum Origin {
    Read(Bounds),
    /// The group does not read the partition. Holds the topic's ID if the topic exists.
    Unread(Option<Uuid>),
}

/// A partition's topic ID, log start offset, last stable offset and high watermark.
#[derive(Clone, Copy)]
struct Bounds {
    topic_id: Uuid,
    start: i64,
    stable_end: i64,
    end: i64,
}

impl Originals {
    pub async fn open(admin: &Admin, group: &str, needs_write: bool) -> Result<Self, RedriveError> {
        Ok(Self {
            admin: admin.clone(),
            group_partitions: start_offsets(admin, group).await?,
            needs_write,
            committed: PartitionReader::new(admin, IsolationLevel::ReadCommitted),
            uncommitted: PartitionReader::new(admin, IsolationLevel::ReadUncommitted),
            current: None,
        })
    }

    /// Decides what to send. This is fastest for records in order of partition and offset.
    pub async fn verdict(&mut self, dead_letter: &DeadLetter) -> Result<Verdict, RedriveError> {
        let partition = &dead_letter.partition;
        let offset = dead_letter.offset;
        let bounds = match self.origin(dead_letter).await? {
            Origin::Read(bounds) => bounds,
            Origin::Unread(Some(topic_id)) if dead_letter.is_from_other_topic(topic_id) => {
                return self.verdict_for_unread_successor(dead_letter);
            }
            Origin::Unread(_) => return Ok(Verdict::Skip("the group does not read it")),
        };
        if dead_letter.is_from_other_topic(bounds.topic_id) {
            return Ok(Verdict::for_deleted_topic(dead_letter));
        }
        if (bounds.stable_end..bounds.end).contains(&offset) {
            return Err(RedriveError::OpenTransaction { partition: partition.clone(), offset });
        }
        let mut original = None;
        if (bounds.start..bounds.end).contains(&offset) {
            original = self.committed.record(partition, offset).await?;
            // The topic may have been replaced since its bounds were fetched.
            let image = self.admin.cluster().metadata();
            let topic = image.topics.get(&partition.topic);
            if topic.is_some_and(|topic| dead_letter.is_from_other_topic(topic.topic_id)) {
                return Ok(Verdict::for_deleted_topic(dead_letter));
            }
            if original.is_none() {
                // A copy would make the aborted record visible to `read_committed` consumers.
                let aborted = self.uncommitted.record(partition, offset).await?;
                if aborted.is_some_and(|record| dead_letter.is_for(&record)) {
                    return Ok(Verdict::Skip("its transaction was aborted"));
                }
            }
        }
        let record = dead_letter.record_to_resend(original);
        Ok(record.map_or(Verdict::Skip("its record is gone"), Verdict::Send))
    }

    /// Decides what to send if the topic was created again, and the group has no offset for the
    /// partition in the new topic.
    fn verdict_for_unread_successor(
        &self,
        dead_letter: &DeadLetter,
    ) -> Result<Verdict, RedriveError> {
        let topic = &dead_letter.partition.topic;
        match Verdict::for_deleted_topic(dead_letter) {
            // The new topic may have fewer partitions.
            Verdict::Send(copy) if self.reads_topic(topic) => {
                Ok(Verdict::Send(ProducerRecord { partition: None, ..copy }))
            }
            Verdict::Send(_) => Err(RedriveError::NewTopicUnread { topic: topic.to_string() }),
            skip @ Verdict::Skip(_) => Ok(skip),
        }
    }

    fn reads_topic(&self, topic: &str) -> bool {
        self.group_partitions.keys().any(|partition| *partition.topic == *topic)
    }

    /// Returns the state of a dead-letter record's partition, with bounds that are recent enough.
    async fn origin(&mut self, dead_letter: &DeadLetter) -> Result<Origin, RedriveError> {
        let partition = &dead_letter.partition;
        let is_recent = |origin: Origin| match origin {
            Origin::Read(bounds) => {
                dead_letter.offset < bounds.stable_end
                    || dead_letter.is_from_other_topic(bounds.topic_id)
            }
            Origin::Unread(_) => true,
        };
        if let Some((known, origin)) = &self.current
            && known == partition
            && is_recent(*origin)
        {
            return Ok(*origin);
        }
        let is_consumed = self.group_partitions.contains_key(partition);
        let needs_write = self.needs_write && self.reads_topic(&partition.topic);
        let topic_id = permitted_topic_id(&self.admin, &partition.topic, needs_write).await?;
        let origin = match topic_id {
            _ if !is_consumed => Origin::Unread(topic_id),
            Some(topic_id) => Origin::Read(fetch_bounds(&self.admin, partition, topic_id).await?),
            // The topic was deleted during this run.
            None => return Err(Error::from(ErrorCode::UnknownTopicOrPartition).into()),
        };
        self.current = Some((partition.clone(), origin));
        Ok(origin)
    }
}

/// Checks the user's permissions, and returns the topic's ID if the topic exists.
///
/// Brokers omit the topics that the user may not describe from the group's offsets. Skipping
/// the records of such a topic would mark them as redriven for all users.
async fn permitted_topic_id(
    admin: &Admin,
    topic: &str,
    needs_write: bool,
) -> Result<Option<Uuid>, RedriveError> {
    let denied = || RedriveError::TopicDenied { topic: topic.to_owned() };
    match describe_topic(admin, topic).await {
        Ok(described) => {
            let authorized = AuthorizedOperations(described.authorized_operations);
            let is_allowed = !needs_write || authorized.may_allow(AclOperation::Write);
            if is_allowed { Ok(Some(described.topic_id)) } else { Err(denied()) }
        }
        Err(error) => match error.code() {
            Some(ErrorCode::TopicAuthorizationFailed) => Err(denied()),
            Some(ErrorCode::UnknownTopicOrPartition | ErrorCode::InvalidTopicException) => Ok(None),
            _ => Err(error.into()),
        },
    }
}

async fn fetch_bounds(
    admin: &Admin,
    partition: &TopicPartition,
    topic_id: Uuid,
) -> Result<Bounds, RedriveError> {
    let only = std::slice::from_ref(partition);
    let fetch = |spec, isolation| offsets(admin, only, spec, isolation);
    Ok(Bounds {
        topic_id,
        start: fetch(OffsetSpec::Earliest, IsolationLevel::ReadUncommitted).await?[0],
        stable_end: fetch(OffsetSpec::Latest, IsolationLevel::ReadCommitted).await?[0],
        end: fetch(OffsetSpec::Latest, IsolationLevel::ReadUncommitted).await?[0],
    })
}
