//! Describes mirrors and their partitions.

use ottla_metadata::config::without_logins;
use ottla_mirror::command::Event;
use ottla_mirror::protocol::{MirrorListing, PartitionStatus, State};
use ottla_mirror::state::{Mirror, MirrorPartition, MirrorTopic, Phase, Rejection, Status, Stored};
use ottla_wire::TopicIdPartition;

use crate::copying::{PartitionCopy, SourceEnds, Step};
use crate::link::Link;
use crate::source::MirrorError;

/// Returns `None` if the mirror has just been deleted.
pub(crate) fn listing(link: &Link) -> Option<MirrorListing> {
    let image = link.host.image();
    let mirror = Mirror::get(&image, &link.name)?;
    let topics = MirrorTopic::of_mirror(&image, &link.name).into_iter();
    let errors = link.round_errors.lock();
    Some(MirrorListing {
        name: link.name.clone(),
        bootstrap_servers: without_logins(mirror.properties.0.get("bootstrap.servers")?),
        source_cluster_id: mirror.source_cluster_id,
        copies_acls: link.config.acls.is_enabled() && !mirror.is_stopped,
        topics: topics.map(|(topic, entry)| (topic.name.to_string(), entry.skipped)).collect(),
        errors: errors.iter().map(|(part, error)| format!("Cannot copy {part}. {error}")).collect(),
    })
}

/// Describes all of a mirror's partitions. `ends` are the offsets that the source has just reported.
pub(crate) fn partitions(link: &Link, ends: &SourceEnds) -> Vec<PartitionStatus> {
    let image = link.host.image();
    let copies = link.copies.all();
    let mut rows = Vec::new();
    for (topic, entry) in MirrorTopic::of_mirror(&image, &link.name) {
        for (index, assigned) in &topic.partitions {
            let id = TopicIdPartition::new(topic.id, *index);
            let Some(stored) = MirrorPartition::find(&image, id) else { continue };
            let mut row = new_row(link, &topic.name, *index, stored_state(entry.status, &stored));
            row.leader = assigned.leader.0;
            row.leader_epoch = assigned.leader_epoch.0;
            row.error = stored.failure;
            row.notices = stored.notices;
            if let Phase::Stopped(handover) = stored.phase {
                row.source_offset = Some(handover.offset);
                row.loss = stored.cutoff.and_then(|cutoff| cutoff.loss(handover.offset));
            }
            if let Some(copy) = copies.get(&id).filter(|_| assigned.leader == link.host.node_id) {
                add_progress(&mut row, copy, ends.get(&id));
            }
            rows.push(row);
        }
    }
    for (topic, rejection) in Rejection::owned_by(&image, &link.name) {
        let state =
            if rejection.status == Status::Stopped { State::Stopped } else { State::Failed };
        rows.extend((0..).take(rejection.partitions.max(1)).map(|index| PartitionStatus {
            error: Some(rejection.reason.clone()),
            ..new_row(link, topic, index, state)
        }));
    }
    rows
}

fn new_row(link: &Link, topic: &str, partition: i32, state: State) -> PartitionStatus {
    PartitionStatus {
        mirror: link.name.clone(),
        topic: topic.to_owned(),
        partition,
        state,
        leader: -1,
        leader_epoch: -1,
        destination_offset: None,
        source_offset: None,
        is_source_fresh: false,
        is_unstable: false,
        retry_attempt: 0,
        error: None,
        notices: Vec::new(),
        loss: None,
        expired: None,
    }
}

fn stored_state(status: Status, stored: &MirrorPartition) -> State {
    match stored.phase {
        Phase::Stopped(_) => State::Stopped,
        Phase::Stopping { .. } => State::Stopping,
        _ if stored.failure.is_some() => State::Failed,
        _ if status == Status::Paused => State::Paused,
        Phase::Truncating { is_unclean: true, .. } => State::UleRecovery,
        Phase::Mirroring if stored.start_offset.is_some() => State::Mirroring,
        Phase::Aligning(_) | Phase::Truncating { .. } | Phase::Mirroring => State::LogAlignment,
    }
}

/// Adds what only the leader knows.
fn add_progress(
    row: &mut PartitionStatus,
    copy: &PartitionCopy,
    end: Option<&Result<i64, MirrorError>>,
) {
    let progress = copy.progress.lock().clone();
    if let Ok(offsets) = copy.partition.log_offsets() {
        row.destination_offset = Some(offsets.high_watermark);
        row.is_unstable = offsets.last_stable < offsets.log_end;
        let expired = progress.source_start.map(|start| start..offsets.log_start);
        let is_reversed =
            copy.stored.reversed_start.is_some() && copy.stored.phase.follows_source();
        row.expired = expired.filter(|expired| is_reversed && !expired.is_empty());
    }
    row.source_offset = row.source_offset.or(progress.source_end);
    if let Some(Ok(end)) = end {
        row.source_offset = Some(*end);
        // Equal offsets prove nothing until the logs have been compared under the current leader.
        row.is_source_fresh = row.state != State::Mirroring || progress.is_aligned();
    }
    if row.leader_epoch != copy.leader_epoch.0 {
        return;
    }
    row.retry_attempt = progress.attempts;
    let error = progress.error.as_ref().or_else(|| end?.as_ref().err());
    row.error = row.error.take().or_else(|| error.map(ToString::to_string));
    if matches!(progress.error, Some(MirrorError::Failed(_))) && copy.stored.phase.follows_source()
    {
        row.state = State::Failed;
    } else if matches!(progress.step, Step::Reporting(Event::SourceEpoch(_), _)) {
        row.state = State::EpochFencing;
    }
}
