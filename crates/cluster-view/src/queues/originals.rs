//! Finds the original of a dead-letter record, and decides what a redrive sends for it.

use std::collections::HashMap;

use ottla_client::admin::{AclOperation, IsolationLevel, OffsetSpec};
use ottla_client::{Admin, ErrorCode, ProducerRecord, TopicPartition};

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

/// The topics that a share group consumes.
pub(super) struct Originals {
    admin: Admin,
    /// The group's partitions. Records are never sent anywhere else, regardless of their headers.
    group_partitions: HashMap<TopicPartition, Option<i64>>,
    needs_write: bool,
    committed: PartitionReader,
    uncommitted: PartitionReader,
    /// The partition of the previous record, and its bounds unless the group does not read it.
    current: Option<(TopicPartition, Option<Bounds>)>,
}

/// A partition's log start offset, last stable offset and high watermark.
#[derive(Clone, Copy)]
struct Bounds {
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
        let Some(bounds) = self.bounds(partition, offset).await? else {
            return Ok(Verdict::Skip("the group does not read it"));
        };
        if (bounds.stable_end..bounds.end).contains(&offset) {
            return Err(RedriveError::OpenTransaction { partition: partition.clone(), offset });
        }
        let mut original = None;
        if (bounds.start..bounds.end).contains(&offset) {
            original = self.committed.record(partition, offset).await?;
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

    /// Returns bounds that are recent enough for `offset`, or `None` if the group does not read the
    /// partition.
    async fn bounds(
        &mut self,
        partition: &TopicPartition,
        offset: i64,
    ) -> Result<Option<Bounds>, RedriveError> {
        if let Some((known, bounds)) = &self.current
            && known == partition
            && bounds.is_none_or(|bounds| offset < bounds.stable_end)
        {
            return Ok(*bounds);
        }
        let is_consumed = self.group_partitions.contains_key(partition);
        check_permission(&self.admin, &partition.topic, self.needs_write && is_consumed).await?;
        let bounds =
            if is_consumed { Some(fetch_bounds(&self.admin, partition).await?) } else { None };
        self.current = Some((partition.clone(), bounds));
        Ok(bounds)
    }
}

/// Brokers omit the topics that the user may not describe from the group's offsets. Skipping
/// the records of such a topic would mark them as redriven for all users.
async fn check_permission(
    admin: &Admin,
    topic: &str,
    needs_write: bool,
) -> Result<(), RedriveError> {
    let is_allowed = match describe_topic(admin, topic).await {
        Ok(described) => {
            let authorized = AuthorizedOperations(described.authorized_operations);
            !needs_write || authorized.may_allow(AclOperation::Write)
        }
        Err(error) => match error.code() {
            Some(ErrorCode::TopicAuthorizationFailed) => false,
            Some(ErrorCode::UnknownTopicOrPartition | ErrorCode::InvalidTopicException) => true,
            _ => return Err(error.into()),
        },
    };
    if is_allowed { Ok(()) } else { Err(RedriveError::TopicDenied { topic: topic.to_owned() }) }
}

async fn fetch_bounds(admin: &Admin, partition: &TopicPartition) -> Result<Bounds, RedriveError> {
    let only = std::slice::from_ref(partition);
    let fetch = |spec, isolation| offsets(admin, only, spec, isolation);
    Ok(Bounds {
        start: fetch(OffsetSpec::Earliest, IsolationLevel::ReadUncommitted).await?[0],
        stable_end: fetch(OffsetSpec::Latest, IsolationLevel::ReadCommitted).await?[0],
        end: fetch(OffsetSpec::Latest, IsolationLevel::ReadUncommitted).await?[0],
    })
}
