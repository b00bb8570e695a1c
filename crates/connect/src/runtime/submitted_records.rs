//! Offset commits for at-least-once sources.
//!
//! Acknowledgments are processed in the order in which the source returned the records. An offset
//! becomes committable only when its record and all earlier records have been acknowledged or
//! deliberately skipped, so a crash can duplicate records but cannot lose them.

use std::collections::VecDeque;
use std::time::Duration;

use futures_util::FutureExt as _;
use ottla_client::producer::Delivery;
use ottla_client::{Error, RecordMetadata, TopicPartition};
use ottla_connect_api::json::Json;
use ottla_connect_api::{ConnectError, RecordPosition, SourceTask};
use ottla_connect_warnings::{resolve, retrying};
use tokio::time::timeout;

use super::source::handle_send_error;
use super::stall::StallWatch;
use crate::store::{ConnectorOffsets, OffsetPair, TaskId};

/// The maximum number of unacknowledged records. More would use memory without improving
/// throughput.
const IN_FLIGHT_MAX: usize = 10_000;

/// The subject of the warning about failed commits.
const COMMIT: &str = "source offset commit";

/// An in-flight record. `delivery` is `None` if the record was dropped.
pub struct InFlight {
    pub delivery: Option<Delivery>,
    pub partition: Json,
    pub offset: Json,
}

/// The result of sending a record; `None` if it was dropped before being sent.
pub type SendResult = Option<Result<RecordMetadata, Error>>;

/// Tracks in-flight records in source order, and the offsets that are ready to commit.
pub struct SubmittedRecords {
    id: TaskId,
    tolerates_all: bool,
    in_flight: VecDeque<InFlight>,
    /// Watches the oldest in-flight record.
    stall: StallWatch,
    /// The latest acknowledged but uncommitted offset for each partition.
    offsets: Vec<OffsetPair>,
}

impl SubmittedRecords {
    /// Creates a tracker with no records in flight.
    pub fn new(id: TaskId, tolerates_all: bool) -> Self {
        let stall = StallWatch::new("the records");
        Self { id, tolerates_all, in_flight: VecDeque::new(), stall, offsets: Vec::new() }
    }

    /// Tracks a record that was sent or dropped.
    pub fn add(&mut self, delivery: Option<Delivery>, partition: Json, offset: Json) {
        self.in_flight.push_back(InFlight { delivery, partition, offset });
    }

    /// Waits for the result of the oldest in-flight record. Cancel-safe.
    pub async fn oldest_result(&mut self) -> SendResult {
        match self.in_flight.front_mut() {
            Some(InFlight { delivery: Some(delivery), .. }) => {
                Some(self.stall.wait(delivery).await)
            }
            Some(_) => None,
            None => std::future::pending().await,
        }
    }

    /// Processes the result of the oldest in-flight record.
    ///
    /// # Errors
    /// Fails if the record could not be written and errors are not tolerated.
    pub fn complete_oldest(
        &mut self,
        result: SendResult,
        task: &mut dyn SourceTask,
    ) -> Result<(), ConnectError> {
        self.stall.completed();
        let position = match result {
            Some(Ok(written)) => Some(record_position(written)),
            Some(Err(error)) => {
                if let Err(failure) = handle_send_error(self.tolerates_all, error) {
                    // The task ends. The finished delivery must not be polled again, and the offset of a later
                    // record must not be committed, because a restart would then skip this record.
                    self.in_flight.clear();
                    return Err(failure);
                }
                None
            }
            None => None,
        };
        if let Some(done) = self.in_flight.pop_front() {
            task.acknowledged(&done.partition, &done.offset, position.as_ref());
            set(&mut self.offsets, done.partition, done.offset);
        }
        Ok(())
    }

    /// Processes completed acknowledgments, and waits for more while too many records are in
    /// flight.
    ///
    /// # Errors
    /// Fails if a record could not be written and errors are not tolerated.
    pub async fn batch_sent(&mut self, task: &mut dyn SourceTask) -> Result<(), ConnectError> {
        loop {
            let must_wait = self.in_flight.len() > IN_FLIGHT_MAX;
            let Some(first) = self.in_flight.front_mut() else { return Ok(()) };
            let result = match &mut first.delivery {
                None => None,
                Some(delivery) if must_wait => Some(self.stall.wait(delivery).await),
                Some(delivery) => match delivery.now_or_never() {
                    Some(result) => Some(result),
                    None => return Ok(()),
                },
            };
            self.complete_oldest(result, task)?;
        }
    }

    /// Commits the acknowledged offsets, waiting at most `limit`. If that fails, the next commit
    /// includes them.
    ///
    /// # Errors
    /// Fails if a record could not be written and errors are not tolerated.
    pub async fn commit(
        &mut self,
        offsets: &ConnectorOffsets,
        limit: Duration,
        task: &mut dyn SourceTask,
    ) -> Result<(), ConnectError> {
        // The offsets before a rejected record are committed too.
        let settled = self.batch_sent(task).await;
        let pairs = expand_offsets(task, self.offsets.clone());
        if pairs.is_empty() {
            return settled;
        }
        match timeout(limit, offsets.commit(pairs.clone())).await {
            Ok(Ok(())) => {
                self.offsets.clear();
                resolve(COMMIT);
                notify_committed(&self.id, task, &pairs, limit).await;
            }
            Ok(Err(error)) => retrying(
                COMMIT,
                format!("cannot write offsets, so a restart would repeat records: {error}"),
            ),
            // The write is still in flight, and the next commit is ordered after it.
            Err(_) => retrying(COMMIT, "offsets not written within offset.flush.timeout.ms"),
        }
        settled
    }

    /// Returns true if the offsets of all submitted records are committed.
    pub fn is_committed(&self) -> bool {
        self.in_flight.is_empty() && self.offsets.is_empty()
    }
}

/// Tells a source which offsets are committed.
pub async fn notify_committed(
    id: &TaskId,
    task: &mut dyn SourceTask,
    offsets: &[OffsetPair],
    limit: Duration,
) {
    if timeout(limit, task.committed(offsets)).await.is_err() {
        tracing::warn!(task = %id, "source did not process the committed offsets in time");
    }
}

/// Returns the Kafka position of a written record.
pub fn record_position(written: RecordMetadata) -> RecordPosition {
    let TopicPartition { topic, partition } = written.partition;
    RecordPosition { topic, partition, offset: written.offset }
}

/// Expands offsets into the form that is committed.
pub fn expand_offsets(task: &dyn SourceTask, offsets: Vec<OffsetPair>) -> Vec<OffsetPair> {
    offsets.into_iter().map(|(partition, offset)| task.written_out(partition, offset)).collect()
}

/// Sets a partition's offset.
pub fn set(offsets: &mut Vec<OffsetPair>, partition: Json, offset: Json) {
    // A linear search is enough: a task reads few partitions, usually the same as before.
    match offsets.iter_mut().rev().find(|(known, _)| *known == partition) {
        Some((_, known)) => *known = offset,
        None => offsets.push((partition, offset)),
    }
}

#[cfg(test)]
mod tests {
    use ottla_connect_api::{BoxFuture, SourceRecord};

    use super::*;

    struct IdleTask;

    impl SourceTask for IdleTask {
        fn poll(&mut self) -> BoxFuture<'_, Result<Vec<SourceRecord>, ConnectError>> {
            Box::pin(std::future::pending())
        }
    }

    #[tokio::test]
    async fn offsets_after_a_rejected_record_are_not_committed() {
        let id = TaskId { connector: "source".to_owned(), task: 0 };
        let mut records = SubmittedRecords::new(id, false);
        for offset in 1..=3 {
            records.add(None, Json::Null, Json::Integer(offset));
        }
        records.complete_oldest(None, &mut IdleTask).expect("the record was dropped");
        let error = Error::ConnectTimeout { address: "broker".to_owned(), timeout_ms: 1 };
        records.complete_oldest(Some(Err(error)), &mut IdleTask).expect_err("the task fails");
        records.batch_sent(&mut IdleTask).await.expect("nothing is in flight");
        assert_eq!(records.offsets, [(Json::Null, Json::Integer(1))]);
    }
}
