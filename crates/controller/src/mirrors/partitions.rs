//! Changes the state of mirrored partitions. Each change starts a new leader epoch.

use std::collections::BTreeMap;

use ottla_ids::{LeaderEpoch, PartitionEpoch};
use ottla_metadata::{PartitionImage, TopicImage};
use ottla_mirror::command::{Action, Event, Report, StopDetails};
use ottla_mirror::cutoff::Cutoff;
use ottla_mirror::state::{Handover, MirrorPartition, Notice, Phase, Stored};
use ottla_wire::TopicIdPartition;
use ottla_wire::messages::MetadataRecord;

use crate::controller::Controller;

/// How far a partition's leader epoch is raised above the source's, so that most elections on the
/// source need no change here.
const EPOCH_MARGIN: i32 = 10;

/// The highest source epoch that is followed, which leaves room for this cluster's own elections.
const SOURCE_EPOCH_MAX: i32 = i32::MAX - (1 << 24);

/// The number of notices that a partition keeps, including its first one.
const NOTICES_MAX: usize = 5;

/// Maximum length of a stored failure, in bytes.
const FAILURE_BYTES_MAX: usize = 1000;

impl Controller {
    /// Applies the reports of current leaders.
    pub(super) fn record_reports(&self, reports: Vec<Report>) -> Vec<MetadataRecord> {
        let unique: BTreeMap<_, _> = reports
            .into_iter()
            .map(|report| (TopicIdPartition::new(report.topic_id, report.partition), report))
            .collect();
        unique
            .into_iter()
            .filter_map(|(id, report)| self.record_report(id, report))
            .flatten()
            .collect()
    }

    fn record_report(&self, id: TopicIdPartition, report: Report) -> Option<[MetadataRecord; 2]> {
        let partition = self.image.partition(id.topic_id, id.partition)?;
        if partition.leader_epoch != LeaderEpoch(report.leader_epoch) {
            return None;
        }
        let mut state = MirrorPartition::find(&self.image, id)?;
        let mut source_epoch = None;
        match (report.event, state.phase) {
            (Event::SourceEpoch(epoch), Phase::Mirroring) if epoch > SOURCE_EPOCH_MAX => {
                state.failure = Some(format!("The source's leader epoch {epoch} is too high."));
            }
            (Event::SourceEpoch(epoch), Phase::Mirroring) => source_epoch = Some(epoch),
            (Event::SourceStart(offset), Phase::Mirroring) => state.start_offset = Some(offset),
            (Event::Diverged { offset, source_start }, Phase::Aligning(_) | Phase::Mirroring) => {
                let is_unclean = state.phase == Phase::Mirroring;
                state.phase = Phase::Truncating { offset, is_unclean };
                state.start_offset = (offset > 0).then_some(0);
                state.reversed_start = source_start.or(state.reversed_start).filter(|_| offset > 0);
            }
            (Event::Truncated, Phase::Truncating { .. }) => state.phase = Phase::Mirroring,
            (Event::Stopped(end), Phase::Stopping { epoch, is_aligned }) => {
                let offset = if is_aligned { end } else { 0 };
                state.phase = Phase::Stopped(Handover { epoch, offset });
                if let Some(StopDetails { producer_reset, cutoff }) = report.stop {
                    state.producer_reset = producer_reset;
                    state.cutoff = state.cutoff.map(|requested| Cutoff {
                        is_failover: requested.is_failover,
                        failure: requested.failure.or(cutoff.failure.map(shortened)),
                        ..cutoff
                    });
                }
                // A log that was being copied again in full can stop before the common end.
                if state.truncations.last().is_some_and(|last| end < last.offset) {
                    state.add_truncation(end, report.leader_epoch);
                }
            }
            (Event::Failed(reason), Phase::Aligning(_) | Phase::Mirroring) => {
                state.failure = Some(shortened(reason));
            }
            (Event::Noticed, Phase::Mirroring) => {}
            _ => return None,
        }
        if let Some(Notice::SetAside { from, .. }) = report.notice {
            state.add_truncation(from, report.leader_epoch);
        }
        state.notices.extend(report.notice);
        if state.notices.len() > NOTICES_MAX {
            state.notices.remove(1);
        }
        Some(transition(id, partition, &state, source_epoch))
    }

    /// Makes a topic's leaders notice the action that has changed its status.
    pub(super) fn restart_partitions(
        &self,
        topic: &TopicImage,
        action: Action,
    ) -> Vec<MetadataRecord> {
        let changes = self.mirrored_partitions(topic).flat_map(|(id, partition, mut state)| {
            if matches!(action, Action::Stop | Action::Promote) {
                let epoch = partition.leader_epoch.0 + 1;
                state.phase =
                    Phase::Stopping { epoch, is_aligned: state.phase == Phase::Mirroring };
                state.cutoff = Some(Cutoff {
                    is_failover: action == Action::Stop,
                    failure: state.failure.take(),
                    ..Cutoff::default()
                });
            }
            transition(id, partition, &state, None)
        });
        changes.collect()
    }

    /// Clears the failures and notices of a topic's partitions.
    pub(super) fn recover_partitions(&self, topic: &TopicImage) -> Vec<MetadataRecord> {
        self.mirrored_partitions(topic)
            .filter(|(_, _, state)| state.failure.is_some() || !state.notices.is_empty())
            .flat_map(|(id, partition, state)| {
                let state = MirrorPartition { failure: None, notices: Vec::new(), ..state };
                transition(id, partition, &state, None)
            })
            .collect()
    }

    /// Returns the records that remove the state of a topic's partitions, for its deletion.
    pub(crate) fn forget_mirrored_partitions(&self, topic: &TopicImage) -> Vec<MetadataRecord> {
        let names = self.mirrored_partitions(topic).map(|(id, _, _)| MirrorPartition::name(id));
        names.map(|name| MirrorPartition::removal(&name)).collect()
    }

    fn mirrored_partitions<'a>(
        &'a self,
        topic: &'a TopicImage,
    ) -> impl Iterator<Item = (TopicIdPartition, &'a PartitionImage, MirrorPartition)> {
        topic.partitions.iter().map_while(|(index, partition)| {
            let id = TopicIdPartition::new(topic.id, *index);
            Some((id, partition.as_ref(), MirrorPartition::find(&self.image, id)?))
        })
    }
}

/// Returns the records that store a partition's state and start its next leader epoch, which is also
/// above `source_epoch`.
pub(super) fn transition(
    id: TopicIdPartition,
    partition: &PartitionImage,
    state: &MirrorPartition,
    source_epoch: Option<i32>,
) -> [MetadataRecord; 2] {
    let epoch = (partition.leader_epoch.0 + 1).max(source_epoch.map_or(0, epoch_above));
    let next = PartitionImage {
        leader_epoch: LeaderEpoch(epoch),
        partition_epoch: PartitionEpoch(partition.partition_epoch.0.wrapping_add(1)),
        ..partition.clone()
    };
    [
        state.record(&MirrorPartition::name(id)),
        // A PartitionChangeRecord can only bump the epoch by one.
        MetadataRecord::Partition(next.to_record(id.topic_id, id.partition)),
    ]
}

fn shortened(mut failure: String) -> String {
    failure.truncate(failure.floor_char_boundary(FAILURE_BYTES_MAX));
    failure
}

/// Returns the leader epoch for a partition whose source is in `source_epoch`.
pub(super) fn epoch_above(source_epoch: i32) -> i32 {
    source_epoch.clamp(0, SOURCE_EPOCH_MAX) + EPOCH_MARGIN
}
