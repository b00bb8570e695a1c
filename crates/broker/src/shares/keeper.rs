//! Keeps the state of one share partition: loads it, stores what changes, ends locks in time, and has dead
//! letters written.

use std::sync::Arc;
use std::time::Duration;

use ottla_log::Isolation;
use ottla_metadata::config::{ShareGroupConfig, ShareOffsetReset};
use ottla_replicas::{OffsetQuery, timestamp};
use ottla_share_partition::{StateBatch, StoredState, StoredWindow, Write};
use ottla_wire::ErrorCode;
use ottla_wire::messages::read_share_group_state_request::{self, ReadStateData};
use ottla_wire::messages::read_share_group_state_response;
use ottla_wire::messages::write_share_group_state_request::{self, WriteStateData};
use ottla_wire::messages::{ReadShareGroupStateRequest, WriteShareGroupStateRequest};
use ottla_world::Clock;
use tokio::time::{Instant, sleep};

use super::leader::{ShareLeader, Work};
use super::{DeadLetterWriter, Persister, ShareGroups};

/// Pause before changes are written again that could not be stored.
const RETRY: Duration = Duration::from_secs(1);

/// Start offset of a share partition that nothing was read from yet.
const NO_START: i64 = -1;

/// The task of one share partition.
pub(super) struct Keeper {
    pub leader: Arc<ShareLeader>,
    pub groups: Arc<ShareGroups>,
    pub persister: Arc<Persister>,
    pub dead_letters: Arc<DeadLetterWriter>,
    pub clock: Arc<dyn Clock>,
}

impl Keeper {
    /// Serves the share partition until it ends, or no member of its group is left.
    pub async fn run(self) {
        match load(&self).await {
            Err(code) => self.leader.end(code),
            // Acknowledgements do not wait for dead letters.
            Ok(()) => tokio::select! {
                () = store(&self) => {}
                () = self.dead_letters.serve(&self.leader) => {}
            },
        }
        self.groups.remove(&self.leader);
    }
}

/// Stores one change after the other.
async fn store(Keeper { leader, groups, persister, .. }: &Keeper) {
    loop {
        match leader.next_work() {
            Work::Ended => return,
            Work::Write { state_epoch, write } => {
                let number = write.number;
                let writing = persister.write(write_request(leader, state_epoch, write));
                let response = beside_locks(leader, writing).await;
                let result = response.results.first().and_then(|topic| topic.partitions.first());
                let code = result.map_or(ErrorCode::UnknownServerError, |result| {
                    persister_error(result.error_code)
                });
                leader.written(number, code);
                match code {
                    ErrorCode::None => {}
                    ErrorCode::CoordinatorNotAvailable | ErrorCode::UnknownServerError
                        if groups.has_members(leader.group_id()) =>
                    {
                        beside_locks(leader, sleep(RETRY)).await;
                    }
                    fatal => leader.end(fatal),
                }
            }
            Work::Sleep { may_be_unused: true, .. } if groups.end_if_unused(leader) => return,
            Work::Sleep { until, .. } => rest(leader, until).await,
        }
    }
}

/// Waits for something while locks go on ending in time.
async fn beside_locks<Outcome>(
    leader: &ShareLeader,
    waited_for: impl Future<Output = Outcome>,
) -> Outcome {
    let mut waited_for = std::pin::pin!(waited_for);
    loop {
        let until = leader.end_locks();
        tokio::select! {
            biased;
            outcome = &mut waited_for => return outcome,
            () = rest(leader, until) => {}
        }
    }
}

async fn rest(leader: &ShareLeader, until: Option<Instant>) {
    match until {
        Some(until) => {
            let _ = tokio::time::timeout_at(until, leader.work()).await;
        }
        None => leader.work().await,
    }
}

/// Reads the state for this leader epoch.
async fn load(keeper: &Keeper) -> Result<(), ErrorCode> {
    let Keeper { leader, groups, persister, clock, .. } = keeper;
    let (topic_id, partition) = leader.id();
    let part = read_share_group_state_request::PartitionData {
        partition,
        leader_epoch: leader.leader_epoch(),
        ..Default::default()
    };
    let topic = ReadStateData { topic_id, partitions: vec![part], ..ReadStateData::default() };
    let request = ReadShareGroupStateRequest {
        group_id: leader.group_id().to_string(),
        topics: vec![topic],
        ..ReadShareGroupStateRequest::default()
    };
    let response = persister.read(request).await;
    let result = response.results.first().and_then(|topic| topic.partitions.first());
    let result = result.ok_or(ErrorCode::UnknownServerError)?;
    match persister_error(result.error_code) {
        ErrorCode::None => {}
        code => {
            let (topic, group) = (leader.partition().topic(), leader.group_id());
            tracing::warn!(%topic, partition, %group, code = code.name(), "cannot load a share partition");
            return Err(code);
        }
    }
    let config = leader.config().ok_or(ErrorCode::NotLeaderOrFollower)?;
    let start_offset = match result.start_offset {
        NO_START => first_offset(leader, &config, clock.as_ref()).await?,
        start_offset => start_offset,
    };
    let batches: Option<Vec<StateBatch>> = result.state_batches.iter().map(state_batch).collect();
    let batches = batches.ok_or(ErrorCode::UnknownServerError)?;
    let stored = StoredWindow { start_offset, batches };
    leader.loaded(result.state_epoch, stored, groups.take_pauses(leader));
    Ok(())
}

fn state_batch(batch: &read_share_group_state_response::StateBatch) -> Option<StateBatch> {
    let state = StoredState::from_id(batch.delivery_state)?;
    (batch.first_offset <= batch.last_offset).then_some(StateBatch {
        first_offset: batch.first_offset,
        last_offset: batch.last_offset,
        state,
        delivery_count: batch.delivery_count,
    })
}

/// The offset at which a group begins that has not read from the partition yet.
async fn first_offset(
    leader: &ShareLeader,
    config: &ShareGroupConfig,
    clock: &dyn Clock,
) -> Result<i64, ErrorCode> {
    let timestamp = match config.offset_reset {
        ShareOffsetReset::Latest => timestamp::LATEST,
        ShareOffsetReset::Earliest => timestamp::EARLIEST,
        ShareOffsetReset::Age(age) => {
            clock.now_ms().saturating_sub(i64::try_from(age.as_millis()).unwrap_or(i64::MAX))
        }
    };
    let query = |timestamp| OffsetQuery {
        timestamp,
        current_leader_epoch: Some(leader.leader_epoch()),
        isolation: Some(Isolation::HighWatermark),
        only_from_leader: true,
    };
    let found = match leader.partition().offset_in_any_tier(&query(timestamp), None).await {
        // No record is that young.
        Ok(None) => leader.partition().offset_for(&query(timestamp::LATEST))?,
        // Members try again after this error.
        Err(ErrorCode::RequestTimedOut) => return Err(ErrorCode::KafkaStorageError),
        found => found?,
    };
    found.map(|found| found.offset).ok_or(ErrorCode::UnknownServerError)
}

fn write_request(
    leader: &ShareLeader,
    state_epoch: i32,
    write: Write,
) -> WriteShareGroupStateRequest {
    let (topic_id, partition) = leader.id();
    let batches = write.batches.iter().map(|batch| write_share_group_state_request::StateBatch {
        first_offset: batch.first_offset,
        last_offset: batch.last_offset,
        delivery_state: batch.state.id(),
        delivery_count: batch.delivery_count,
        ..Default::default()
    });
    let part = write_share_group_state_request::PartitionData {
        partition,
        state_epoch,
        leader_epoch: leader.leader_epoch(),
        start_offset: write.start_offset,
        delivery_complete_count: i32::try_from(write.delivered).unwrap_or(i32::MAX),
        state_batches: batches.collect(),
        ..Default::default()
    };
    let topic = WriteStateData { topic_id, partitions: vec![part], ..WriteStateData::default() };
    WriteShareGroupStateRequest {
        group_id: leader.group_id().to_string(),
        topics: vec![topic],
        ..WriteShareGroupStateRequest::default()
    }
}

/// The error that members see for one of the share coordinator's.
fn persister_error(code: i16) -> ErrorCode {
    match ErrorCode::from_code(code) {
        known @ (ErrorCode::None
        | ErrorCode::GroupIdNotFound
        | ErrorCode::UnknownTopicOrPartition) => known,
        ErrorCode::NotCoordinator
        | ErrorCode::CoordinatorNotAvailable
        | ErrorCode::CoordinatorLoadInProgress => ErrorCode::CoordinatorNotAvailable,
        ErrorCode::FencedLeaderEpoch | ErrorCode::FencedStateEpoch => {
            ErrorCode::NotLeaderOrFollower
        }
        _ => ErrorCode::UnknownServerError,
    }
}
