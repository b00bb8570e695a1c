//! Handles ReadShareGroupState and ReadShareGroupStateSummary.

use ottla_ids::LeaderEpoch;
use ottla_metadata::share_progress::FirstUnfinished;
use ottla_state_machine::{Decision, Token};
use ottla_time::MonotonicMillis;
use ottla_wire::ErrorCode;
use ottla_wire::additions::Addition as _;
use ottla_wire::messages::{
    read_share_group_state_request, read_share_group_state_response,
    read_share_group_state_summary_response,
};

use super::coordinator::ShareCoordinator;
use super::partition::SharePartition;
use super::record::{Change, Record};
use super::request::{PartitionKey, Response, ShareStateError};
use super::writes::{NEGATIVE_LEADER_EPOCH, NEGATIVE_PARTITION, StateUpdate, outcome};

const UNINITIALIZED: &str = "Read operation on uninitialized share partition not allowed.";

impl ShareCoordinator {
    /// Reads the state for a leader. The first read in a leader epoch writes a record that fences
    /// earlier leaders.
    pub(super) fn read(
        &self,
        token: Token,
        key: PartitionKey,
        part: &read_share_group_state_request::PartitionData,
        now: MonotonicMillis,
    ) -> Decision<Self> {
        let partition = key.partition;
        let leader_epoch = LeaderEpoch(part.leader_epoch);
        let known = match self.check_read(&key, leader_epoch) {
            Ok(known) => known,
            Err(error) => {
                let (error_code, error_message) = outcome(Some(error));
                let response = read_share_group_state_response::PartitionResult {
                    partition,
                    error_code,
                    error_message,
                    ..Default::default()
                };
                return Decision::answer(token, Response::Read(response));
            }
        };
        let rewound =
            self.rewound(&key, known).map(|state| SharePartition { leader_epoch, ..state });
        let known = rewound.as_ref().unwrap_or(known);
        let response = read_share_group_state_response::PartitionResult {
            partition,
            state_epoch: known.state_epoch,
            start_offset: known.start_offset,
            state_batches: known.batches.iter().map(Into::into).collect(),
            ..Default::default()
        };
        let mut decision = Decision::answer(token, Response::Read(response));
        if rewound.is_some() {
            // An update can neither lower the start offset nor remove batches.
            let now = self.wall_time(now);
            decision
                .records
                .push(Record { key, change: Change::Snapshot(known.to_snapshot(now, now)) });
        } else if known.leader_epoch_max != leader_epoch {
            let update = StateUpdate {
                leader_epoch,
                start_offset: known.start_offset,
                delivery_complete_count: known.delivery_complete_count,
                batches: &[],
            };
            decision.records.push(self.update_record(key, known, &update, now));
        }
        decision
    }

    fn check_read(
        &self,
        key: &PartitionKey,
        leader_epoch: LeaderEpoch,
    ) -> Result<&SharePartition, ShareStateError> {
        if key.partition < 0 {
            return Err(ShareStateError::invalid(NEGATIVE_PARTITION));
        }
        if !leader_epoch.is_valid() {
            return Err(ShareStateError::invalid(NEGATIVE_LEADER_EPOCH));
        }
        let known = self.partitions.get(key).ok_or(ShareStateError::invalid(UNINITIALIZED))?;
        if known.leader_epoch_max > leader_epoch {
            return Err(ErrorCode::FencedLeaderEpoch.into());
        }
        self.check_exists(key)?;
        self.check_truncations_known(key, leader_epoch)?;
        Ok(known)
    }

    /// Summarizes a partition's progress. A partition without state is reported as not started.
    pub(super) fn read_summary(
        &self,
        token: Token,
        key: &PartitionKey,
        includes_first_unfinished: bool,
    ) -> Decision<Self> {
        let error = self.check_partition(key).err();
        let (error_code, error_message) = outcome(error);
        let mut response = read_share_group_state_summary_response::PartitionResult {
            partition: key.partition,
            error_code,
            error_message,
            ..Default::default()
        };
        if error.is_none() {
            let known = self.partitions.get(key);
            let rewound = known.and_then(|known| self.rewound(key, known));
            let known = rewound.as_ref().or(known);
            response.state_epoch = known.map_or(0, |known| known.state_epoch);
            response.leader_epoch = known.map_or(0, |known| known.leader_epoch.0);
            response.start_offset = known.map_or(-1, |known| known.start_offset);
            response.delivery_complete_count =
                known.map_or(-1, |known| known.delivery_complete_count);
            if let Some(known) = known.filter(|_| includes_first_unfinished) {
                let first = FirstUnfinished(known.batches.first_unfinished(known.start_offset));
                response.unknown_tagged_fields.extend(first.field().ok());
            }
        }
        Decision::answer(token, Response::Summary(response))
    }
}
