//! An idempotent producer for one partition, which retries each record until it is acknowledged.

use std::collections::VecDeque;
use std::sync::Arc;

use ottla_ids::LeaderEpoch;
use ottla_log::AppendInfo;
use ottla_replicas::Partition;
use ottla_replicas::fixture::replication::SimulatedRecord;
use ottla_replicas::fixture::{append, batch_with};
use ottla_sim::SimRng;
use ottla_wire::ErrorCode;
use ottla_wire::records::BatchOptions;

/// Number of batches per producer that a broker remembers for deduplication.
const RETAINED_BATCHES: usize = 5;

/// Prefix of each record value, followed by the sequence number.
const PREFIX: &str = "sequence-";

#[derive(Default)]
pub struct IdempotentProducer {
    /// Sequence number of the oldest unacknowledged record.
    first: i32,
    /// Acknowledgment status of each record, starting at `first`.
    acknowledged: VecDeque<bool>,
    /// The latest leader epoch seen in an acknowledgment.
    epoch: LeaderEpoch,
}

impl IdempotentProducer {
    /// Sends an unacknowledged or new record to a broker that may lead the partition. Returns its
    /// sequence number and value if it was appended or recognized as a duplicate.
    pub fn send(
        &mut self,
        partition: &Arc<Partition>,
        rng: &SimRng,
    ) -> Option<(i32, String, AppendInfo)> {
        // Clients do not go back to a leader with an older epoch.
        if partition.leader().1 < self.epoch {
            return None;
        }
        let known = self.acknowledged.len();
        let open = (0..known).filter(|index| !self.acknowledged[*index]);
        // A broker accepts any initial sequence number from an unknown producer.
        let max = if self.first == 0 { 1 } else { RETAINED_BATCHES };
        let next = (known < max).then_some(known);
        let choices: Vec<usize> = open.chain(next).collect();
        let index = rng.pick(&choices);
        let sequence = self.first + i32::try_from(index).ok()?;
        if index == known {
            self.acknowledged.push_back(false);
        }
        let options = BatchOptions {
            producer_id: i64::from(partition.index()),
            producer_epoch: 0,
            base_sequence: sequence,
            ..BatchOptions::default()
        };
        let value = format!("{PREFIX}{sequence}");
        match partition.append(batch_with(options, &[&value]), append(-1)) {
            Ok(appended) => Some((sequence, value, appended)),
            Err(failure) => {
                let is_next = index == 0;
                let is_unknown = failure.code == ErrorCode::OutOfOrderSequenceNumber;
                assert!(
                    !is_next || !is_unknown,
                    "a leader treats record {sequence} as neither a duplicate nor the next \
                     record: {}",
                    failure.message
                );
                None
            }
        }
    }

    /// Records an acknowledgment from the leader of `epoch`.
    pub fn acknowledged(&mut self, sequence: i32, epoch: LeaderEpoch) {
        self.epoch = self.epoch.max(epoch);
        // The acknowledgment may be for an earlier attempt.
        if let Ok(index) = usize::try_from(sequence - self.first)
            && let Some(acknowledged) = self.acknowledged.get_mut(index)
        {
            *acknowledged = true;
        }
        while self.acknowledged.front() == Some(&true) {
            self.acknowledged.pop_front();
            self.first += 1;
        }
    }
}

/// Checks that a log contains each of the producer's records exactly once and in order.
pub fn check_sequences(log: &[SimulatedRecord]) {
    let text = |record: &SimulatedRecord| String::from_utf8_lossy(&record.value).into_owned();
    let all: Vec<String> = log.iter().map(text).filter(|value| value.starts_with(PREFIX)).collect();
    let expected: Vec<String> =
        (0..all.len()).map(|sequence| format!("{PREFIX}{sequence}")).collect();
    assert_eq!(all, expected, "records are missing, duplicated or out of order");
}
