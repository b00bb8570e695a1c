//! The offsets of one consumer group: read on the source cluster, translated, and written to the target cluster.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

use ottla_client::admin::{CommittedOffset, OffsetAndMetadata};
use ottla_client::{Admin, ApiError, Error, ErrorCode, TopicPartition};
use ottla_connect_api::SourceRecord;
use ottla_connect_api::data::{Schema, SchemaAndValue, SchemaType, Value};
use ottla_connect_api::record::ConnectRecord;
use parking_lot::Mutex;
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep};

use super::INTERVAL_MIN;
use crate::mirror::formats::Checkpoint;
use crate::mirror::offsets;
use crate::mirror::settings::{MirrorConfig, NameFilter};
use crate::mirror::translation::OffsetTranslator;

/// The latest checkpoint of each partition of a group, by the partition's name on the target cluster.
type GroupCheckpoints = BTreeMap<TopicPartition, Checkpoint>;

/// The clients and state that the tasks of all groups share.
pub struct GroupReplicator {
    pub config: MirrorConfig,
    pub source: Admin,
    pub target: Admin,
    pub topics: NameFilter,
    pub translator: Mutex<OffsetTranslator>,
    /// The checkpoints that were handed to the worker, by group.
    pub emitted: Mutex<BTreeMap<String, GroupCheckpoints>>,
    pub records: mpsc::Sender<Vec<SourceRecord>>,
}

impl GroupReplicator {
    /// Emits a group's checkpoints in each round and, if configured, commits them on the target cluster.
    pub async fn run(self: Arc<Self>, group: String, rounds: watch::Receiver<()>) {
        // Commits continue while the source cluster is unavailable, which is when consumers need them.
        tokio::join!(self.emit_in_each_round(&group, rounds), self.commit_periodically(&group));
    }

    /// Records a checkpoint as emitted.
    pub fn remember(&self, checkpoint: Checkpoint) {
        let mut emitted = self.emitted.lock();
        let checkpoints = emitted.entry(checkpoint.group.clone()).or_default();
        checkpoints.insert(checkpoint.partition.clone(), checkpoint);
    }

    async fn emit_in_each_round(&self, group: &str, mut rounds: watch::Receiver<()>) {
        loop {
            if let Err(error) = self.emit(group).await {
                tracing::warn!(group, %error, "cannot read the offsets of a group on the source cluster, will retry");
            }
            if rounds.changed().await.is_err() {
                return;
            }
        }
    }

    /// Hands the worker a checkpoint for each offset that has changed.
    async fn emit(&self, group: &str) -> Result<(), Error> {
        let mut checkpoints = Vec::new();
        for (partition, committed) in self.source.list_group_offsets(group, None).await? {
            if !self.topics.matches(&partition.topic) {
                continue;
            }
            match committed {
                Ok(Some(committed)) => {
                    checkpoints.extend(self.new_checkpoint(group, &partition, committed));
                }
                Ok(None) => {}
                Err(error) => {
                    tracing::warn!(group, %partition, %error, "cannot read an offset on the source cluster, will retry");
                }
            }
        }
        if checkpoints.is_empty() {
            return Ok(());
        }
        let records = checkpoints.iter().map(|checkpoint| self.source_record(checkpoint)).collect();
        if self.records.send(records).await.is_ok() {
            for checkpoint in checkpoints {
                self.remember(checkpoint);
            }
        }
        Ok(())
    }

    /// Translates an offset. Returns `None` if that is not possible yet, or if the emitted checkpoint still applies.
    fn new_checkpoint(
        &self,
        group: &str,
        partition: &TopicPartition,
        committed: CommittedOffset,
    ) -> Option<Checkpoint> {
        let downstream = self.translator.lock().translate(partition, committed.offset)?;
        let checkpoint = Checkpoint {
            group: group.to_owned(),
            partition: self.target_partition(partition),
            upstream: committed.offset,
            downstream,
            metadata: committed.metadata,
        };
        let emitted = self.emitted.lock();
        let previous = emitted.get(group).and_then(|emitted| emitted.get(&checkpoint.partition));
        supersedes(&checkpoint, previous).then_some(checkpoint)
    }

    /// Returns the name that a source partition has on the target cluster.
    fn target_partition(&self, partition: &TopicPartition) -> TopicPartition {
        let policy = &self.config.policy;
        let topic = if policy.source_of(&partition.topic) == Some(&self.config.target) {
            policy.original_topic(&partition.topic).to_owned()
        } else {
            policy.remote_topic(&partition.topic)
        };
        TopicPartition::new(topic, partition.partition)
    }

    fn source_record(&self, checkpoint: &Checkpoint) -> SourceRecord {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        let (key, value) = checkpoint.encode();
        let bytes =
            |bytes| SchemaAndValue::new(Schema::new(SchemaType::Bytes), Value::Bytes(bytes));
        let mut record = ConnectRecord::new(self.config.policy.checkpoints_topic(), bytes(value));
        record.key = bytes(key);
        record.partition = Some(0);
        record.timestamp = Some(now.as_millis() as i64);
        SourceRecord {
            record,
            partition: offsets::checkpoint_partition(checkpoint),
            offset: offsets::offset(0),
        }
    }

    async fn commit_periodically(&self, group: &str) {
        let Some(interval) = self.config.interval("sync.group.offsets") else { return };
        let mut started = Instant::now();
        loop {
            sleep(interval.saturating_sub(started.elapsed()).max(INTERVAL_MIN)).await;
            started = Instant::now();
            if let Err(error) = self.commit(group).await {
                tracing::warn!(group, %error, "cannot commit the offsets of a group on the target cluster, will retry");
            }
        }
    }

    /// Commits a group's checkpoints on the target cluster, unless the group has members there.
    async fn commit(&self, group: &str) -> Result<(), Error> {
        let Some(checkpoints) = self.emitted.lock().get(group).cloned() else { return Ok(()) };
        if !self.is_idle_on_target(group).await? {
            tracing::debug!(
                group,
                "offsets not committed: the group has members on the target cluster"
            );
            return Ok(());
        }
        // A request for all partitions would omit the topics that cannot be described, instead of reporting an error.
        let partitions: Vec<TopicPartition> = checkpoints.keys().cloned().collect();
        let committed = self.target.list_group_offsets(group, Some(&partitions)).await?;
        let offsets = offsets_to_commit(group, &checkpoints, committed);
        if offsets.is_empty() {
            return Ok(());
        }
        for (partition, outcome) in self.target.alter_group_offsets(group, &offsets).await? {
            if let Err(error) = outcome {
                tracing::warn!(group, %partition, %error, "cannot commit an offset on the target cluster, will retry");
            }
        }
        Ok(())
    }

    async fn is_idle_on_target(&self, group: &str) -> Result<bool, Error> {
        let described = self.target.describe_groups(&[group.to_owned()]).await?;
        match described.into_iter().next() {
            Some((_, Ok(description))) => {
                Ok(matches!(description.state.as_str(), "Empty" | "Dead"))
            }
            Some((_, Err(error))) if error.code == ErrorCode::GroupIdNotFound => Ok(true),
            Some((_, Err(error))) => Err(error.into()),
            None => Ok(false),
        }
    }
}

/// True if a checkpoint is further ahead than the previous one, or if the group was rewound on the source cluster.
fn supersedes(checkpoint: &Checkpoint, previous: Option<&Checkpoint>) -> bool {
    previous.is_none_or(|previous| {
        checkpoint.upstream < previous.upstream || checkpoint.downstream > previous.downstream
    })
}

/// Selects the checkpoints that are ahead of the offsets committed on the target cluster. A partition whose offset
/// could not be read is skipped, because a commit might rewind the group.
fn offsets_to_commit(
    group: &str,
    checkpoints: &GroupCheckpoints,
    committed: Vec<(TopicPartition, Result<Option<CommittedOffset>, ApiError>)>,
) -> Vec<(TopicPartition, OffsetAndMetadata)> {
    let mut offsets = Vec::new();
    for (partition, committed) in committed {
        let Some(checkpoint) = checkpoints.get(&partition) else { continue };
        match committed {
            Ok(Some(committed)) if committed.offset >= checkpoint.downstream => {}
            Ok(_) => {
                let offset = OffsetAndMetadata {
                    offset: checkpoint.downstream,
                    leader_epoch: None,
                    metadata: checkpoint.metadata.clone(),
                };
                offsets.push((partition, offset));
            }
            Err(error) => {
                tracing::warn!(group, %partition, %error, "cannot read an offset on the target cluster, will retry");
            }
        }
    }
    offsets
}

#[cfg(test)]
mod tests {
    use super::*;

    fn checkpoint(upstream: i64, downstream: i64) -> Checkpoint {
        Checkpoint {
            group: "g".to_owned(),
            partition: TopicPartition::new("a.t", 0),
            upstream,
            downstream,
            metadata: String::new(),
        }
    }

    #[test]
    fn checkpoints_go_back_only_when_the_group_does() {
        let previous = checkpoint(100, 50);
        assert!(supersedes(&checkpoint(100, 50), None));
        assert!(!supersedes(&checkpoint(100, 50), Some(&previous)));
        assert!(!supersedes(&checkpoint(110, 49), Some(&previous)), "a worse translation");
        assert!(supersedes(&checkpoint(110, 51), Some(&previous)));
        assert!(supersedes(&checkpoint(90, 40), Some(&previous)), "a rewind");
    }

    #[test]
    fn an_offset_that_cannot_be_read_is_not_overwritten() {
        let partition = TopicPartition::new("a.t", 0);
        let checkpoints = GroupCheckpoints::from([(partition.clone(), checkpoint(100, 50))]);
        let commits = |committed| {
            offsets_to_commit("g", &checkpoints, vec![(partition.clone(), committed)]).len()
        };
        assert_eq!(commits(Ok(None)), 1);
        let denied = ApiError::check(ErrorCode::TopicAuthorizationFailed.code(), None);
        assert_eq!(commits(denied.map(|()| None)), 0);
    }
}
