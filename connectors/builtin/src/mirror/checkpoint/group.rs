//! Replicates one consumer group's offsets: reads them on the source cluster, translates them, and
//! writes them to the target cluster.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

use ottla_client::admin::{CommittedOffset, OffsetAndMetadata};
use ottla_client::cluster::Topics;
use ottla_client::{Admin, ApiError, Error, ErrorCode, TopicPartition, Uuid};
use ottla_connect_api::SourceRecord;
use ottla_connect_api::data::{Schema, SchemaAndValue, SchemaType, Value};
use ottla_connect_api::record::ConnectRecord;
use ottla_connect_warnings as warnings;
use parking_lot::Mutex;
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep};

use super::INTERVAL_MIN;
use crate::mirror::formats::Checkpoint;
use crate::mirror::offsets;
use crate::mirror::problems::Problems;
use crate::mirror::settings::{MirrorConfig, NameFilter};
use crate::mirror::translation::OffsetTranslator;

/// A group's latest checkpoint for each partition, keyed by the partition's name on the target
/// cluster.
type GroupCheckpoints = BTreeMap<TopicPartition, Checkpoint>;

/// The clients and state shared by all per-group tasks.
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
        // An earlier task's checkpoints identify the offsets it committed on the target cluster.
        let synced = self.emitted.lock().get(&group).cloned().unwrap_or_default();
        // Commits continue while the source cluster is unavailable, which is when consumers need them.
        tokio::join!(
            self.emit_in_each_round(&group, rounds),
            self.commit_periodically(&group, synced)
        );
    }

    /// Records a checkpoint as emitted.
    pub fn remember(&self, checkpoint: Checkpoint) {
        let mut emitted = self.emitted.lock();
        let checkpoints = emitted.entry(checkpoint.group.clone()).or_default();
        checkpoints.insert(checkpoint.partition.clone(), checkpoint);
    }

    async fn emit_in_each_round(&self, group: &str, mut rounds: watch::Receiver<()>) {
        let mut failures = Problems::retrying();
        let mut untranslated = Problems::conditions();
        loop {
            let error = self.emit(group, &mut untranslated).await.err();
            failures.set(error.map(|error| {
                format!("cannot read the offsets of group {group} on the source cluster: {error}")
            }));
            if rounds.changed().await.is_err() {
                return;
            }
        }
    }

    /// Hands the worker a checkpoint for each offset that has changed, and reports the offsets that
    /// cannot be translated.
    async fn emit(&self, group: &str, untranslated: &mut Problems) -> Result<(), Error> {
        let mut offsets = self.source.list_group_offsets(group, None).await?;
        offsets.retain(|(partition, _)| self.topics.matches(&partition.topic));
        // The topic IDs are read after the offsets, so that an offset in a recreated topic is never
        // translated with the deleted topic's syncs.
        let mut names: Vec<&str> = offsets.iter().map(|(key, _)| &*key.topic).collect();
        names.dedup();
        let image =
            self.source.cluster().refresh(Topics::Named { names: &names, create: false }).await?;
        let mut checkpoints = Vec::new();
        let mut problems = Vec::new();
        for (partition, committed) in offsets {
            let Some(topic) = image.topic(&partition.topic) else { continue };
            let translated = match committed {
                Ok(Some(committed)) => {
                    self.new_checkpoint(group, &partition, topic.topic_id, committed)
                }
                Ok(None) => continue,
                Err(error) => Err(error.to_string()),
            };
            match translated {
                Ok(checkpoint) => checkpoints.extend(checkpoint),
                Err(reason) => problems.push(format!(
                    "the offset of group {group} in {partition} cannot be translated: {reason}"
                )),
            }
        }
        untranslated.set(problems);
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
        topic_id: Uuid,
        committed: CommittedOffset,
    ) -> Result<Option<Checkpoint>, String> {
        let translator = self.translator.lock();
        if !translator.has_syncs(partition, topic_id) {
            return Ok(None);
        }
        let downstream = translator.translate(partition, committed.offset);
        let target_partition = self.target_partition(partition);
        let emitted = self.emitted.lock();
        let previous = emitted.get(group).and_then(|emitted| emitted.get(&target_partition));
        let previous = previous.filter(|previous| {
            !translator.refutes(partition, previous.upstream, previous.downstream)
        });
        let Some(downstream) = downstream else {
            // Compaction removes old syncs, but an earlier checkpoint skips no records.
            if previous.is_some_and(|previous| previous.upstream <= committed.offset) {
                return Ok(None);
            }
            return Err("it is before the oldest offset sync; hint: reset the offset on the \
                        target cluster"
                .to_owned());
        };
        let checkpoint = Checkpoint {
            group: group.to_owned(),
            partition: target_partition,
            upstream: committed.offset,
            downstream,
            metadata: committed.metadata,
        };
        Ok(supersedes(&checkpoint, previous).then_some(checkpoint))
    }

    /// Returns a source partition's name on the target cluster.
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

    async fn commit_periodically(&self, group: &str, mut synced: GroupCheckpoints) {
        let Some(interval) = self.config.interval("sync.group.offsets") else { return };
        let mut failures = Problems::retrying();
        let mut started = Instant::now();
        loop {
            sleep(interval.saturating_sub(started.elapsed()).max(INTERVAL_MIN)).await;
            started = Instant::now();
            let errors = self.commit(group, &mut synced).await.unwrap_or_else(|error| {
                vec![format!("cannot commit offsets on the target cluster: {error}")]
            });
            failures.set(errors.iter().map(|error| format!("group {group}: {error}")));
        }
    }

    /// Commits a group's checkpoints on the target cluster, unless the group has members there.
    /// Returns a message for each partition that failed.
    async fn commit(
        &self,
        group: &str,
        synced: &mut GroupCheckpoints,
    ) -> Result<Vec<String>, Error> {
        let mut failures = Vec::new();
        let Some(checkpoints) = self.emitted.lock().get(group).cloned() else {
            return Ok(failures);
        };
        if !self.is_idle_on_target(group).await? {
            tracing::debug!(
                group,
                "offsets not committed: the group has members on the target cluster"
            );
            return Ok(failures);
        }
        // A request for all partitions would omit the topics that cannot be described, instead of reporting an error.
        let partitions: Vec<TopicPartition> = checkpoints.keys().cloned().collect();
        let mut committed = self.target.list_group_offsets(group, Some(&partitions)).await?;
        failures.extend(committed.iter().filter_map(|(partition, committed)| {
            let error = committed.as_ref().err()?;
            Some(format!("cannot read an offset on the target cluster for {partition}: {error}"))
        }));
        // An offset that MirrorMaker translated for a deleted target topic counts as missing.
        for (partition, committed) in &mut committed {
            if let (Ok(committed), Some(own)) = (committed, synced.get(partition))
                && checkpoints
                    .get(partition)
                    .is_some_and(|latest| latest.downstream < own.downstream)
            {
                committed.take_if(|committed| {
                    committed.offset == own.downstream && self.is_refuted(own)
                });
            }
        }
        let offsets = offsets_to_commit(group, &checkpoints, synced, committed);
        if offsets.is_empty() {
            return Ok(failures);
        }
        for (partition, outcome) in self.target.alter_group_offsets(group, &offsets).await? {
            match outcome {
                Ok(()) => {
                    warnings::resolve(&rewind_subject(group, &partition));
                    if let Some(checkpoint) = checkpoints.get(&partition) {
                        synced.insert(partition, checkpoint.clone());
                    }
                }
                // The group has members after all. A streams group is not described above.
                Err(error) if error.code == ErrorCode::UnknownMemberId => {}
                Err(error) => failures.push(format!(
                    "cannot commit an offset on the target cluster for {partition}: {error}"
                )),
            }
        }
        Ok(failures)
    }

    fn is_refuted(&self, checkpoint: &Checkpoint) -> bool {
        let translator = self.translator.lock();
        translator.partitions().any(|source| {
            self.target_partition(source) == checkpoint.partition
                && translator.refutes(source, checkpoint.upstream, checkpoint.downstream)
        })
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

/// True if a checkpoint is ahead of the previous one, or if the group was rewound on the source
/// cluster.
fn supersedes(checkpoint: &Checkpoint, previous: Option<&Checkpoint>) -> bool {
    previous.is_none_or(|previous| {
        checkpoint.upstream < previous.upstream || checkpoint.downstream > previous.downstream
    })
}

/// Selects the checkpoints to commit. A checkpoint qualifies if it is ahead of the offset on the
/// target cluster, or if the group was rewound on the source cluster and the target offset is still
/// the one MirrorMaker committed. A partition whose offset could not be read is skipped, because a
/// commit might rewind the group.
///
/// For each partition, `synced` holds the last checkpoint that was committed or needed no commit.
/// This function records the checkpoints that need no commit, and the caller records the others
/// once their commit has succeeded.
fn offsets_to_commit(
    group: &str,
    checkpoints: &GroupCheckpoints,
    synced: &mut GroupCheckpoints,
    committed: Vec<(TopicPartition, Result<Option<CommittedOffset>, ApiError>)>,
) -> Vec<(TopicPartition, OffsetAndMetadata)> {
    let mut offsets = Vec::new();
    for (partition, committed) in committed {
        let Some(checkpoint) = checkpoints.get(&partition) else { continue };
        let Ok(committed) = committed else { continue };
        let target_offset = committed.map(|committed| committed.offset);
        match sync_action(checkpoint, synced.get(&partition), target_offset) {
            SyncAction::Commit => {
                let offset = OffsetAndMetadata {
                    offset: checkpoint.downstream,
                    leader_epoch: None,
                    metadata: checkpoint.metadata.clone(),
                };
                offsets.push((partition, offset));
            }
            SyncAction::KeepOwnOffset => {}
            SyncAction::Skip => {
                synced.insert(partition, checkpoint.clone());
            }
            SyncAction::SkipRewind => {
                let message = format!(
                    "group {group} was rewound on the source cluster, but keeps its offset in \
                     {partition} on the target cluster, which is not the one that MirrorMaker last \
                     committed; hint: reset the offset on the target cluster"
                );
                warnings::warn(&rewind_subject(group, &partition), message);
                synced.insert(partition, checkpoint.clone());
            }
        }
    }
    offsets
}

fn rewind_subject(group: &str, partition: &TopicPartition) -> String {
    format!("rewind of {group} in {partition}")
}

/// The effect of a checkpoint on the group's offset on the target cluster.
#[derive(Debug, PartialEq, Eq)]
enum SyncAction {
    Commit,
    /// MirrorMaker's last commit is a better translation than the checkpoint.
    KeepOwnOffset,
    /// The offset on the target is at the checkpoint, or another client has moved it further.
    Skip,
    /// The group was rewound on the source, but another client has committed the offset on the target.
    SkipRewind,
}

fn sync_action(
    checkpoint: &Checkpoint,
    synced: Option<&Checkpoint>,
    target_offset: Option<i64>,
) -> SyncAction {
    let Some(target_offset) = target_offset.filter(|offset| *offset >= checkpoint.downstream)
    else {
        return SyncAction::Commit;
    };
    if target_offset == checkpoint.downstream {
        return SyncAction::Skip;
    }
    let is_rewound = synced.is_some_and(|synced| checkpoint.upstream < synced.upstream);
    let is_own_offset = synced.is_some_and(|synced| synced.downstream == target_offset);
    match (is_rewound, is_own_offset) {
        (true, true) => SyncAction::Commit,
        (true, false) => SyncAction::SkipRewind,
        (false, true) => SyncAction::KeepOwnOffset,
        (false, false) => SyncAction::Skip,
    }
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
        assert!(
            !supersedes(&checkpoint(110, 49), Some(&previous)),
            "a worse translation should not supersede the checkpoint"
        );
        assert!(supersedes(&checkpoint(110, 51), Some(&previous)));
        assert!(
            supersedes(&checkpoint(90, 40), Some(&previous)),
            "a rewind should supersede the checkpoint"
        );
    }

    #[test]
    fn a_rewind_is_committed_only_over_mirror_makers_own_offset() {
        let synced = checkpoint(1000, 900);
        let rewound = checkpoint(200, 150);
        assert_eq!(sync_action(&rewound, Some(&synced), Some(900)), SyncAction::Commit);
        assert_eq!(sync_action(&rewound, Some(&synced), Some(950)), SyncAction::SkipRewind);
        assert_eq!(
            sync_action(&rewound, Some(&rewound), Some(950)),
            SyncAction::Skip,
            "should warn only once"
        );
        assert_eq!(sync_action(&rewound, None, Some(900)), SyncAction::Skip);
    }

    #[test]
    fn a_group_that_advances_never_goes_back_on_the_target() {
        let synced = checkpoint(1000, 900);
        let action = |downstream, target_offset| {
            sync_action(&checkpoint(1100, downstream), Some(&synced), Some(target_offset))
        };
        assert_eq!(action(850, 900), SyncAction::KeepOwnOffset);
        assert_eq!(action(900, 900), SyncAction::Skip);
        assert_eq!(action(950, 900), SyncAction::Commit);
        assert_eq!(action(950, 990), SyncAction::Skip);
    }

    #[test]
    fn an_offset_that_cannot_be_read_is_not_overwritten() {
        let partition = TopicPartition::new("a.t", 0);
        let checkpoints = GroupCheckpoints::from([(partition.clone(), checkpoint(100, 50))]);
        let commits = |committed| {
            let committed = vec![(partition.clone(), committed)];
            offsets_to_commit("g", &checkpoints, &mut GroupCheckpoints::new(), committed).len()
        };
        assert_eq!(commits(Ok(None)), 1);
        let denied = ApiError::check(ErrorCode::TopicAuthorizationFailed.code(), None);
        assert_eq!(commits(denied.map(|()| None)), 0);
    }
}
