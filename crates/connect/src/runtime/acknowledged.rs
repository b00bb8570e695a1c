//! Offsets of a source that may write twice: they are committed behind the records that brokers have acknowledged.

use std::collections::VecDeque;
use std::time::Duration;

use futures_util::FutureExt as _;
use ottla_client::producer::Delivery;
use ottla_client::{Error, RecordMetadata, TopicPartition};
use ottla_connect_api::json::Json;
use ottla_connect_api::{ConnectError, RecordPlace, SourceTask};
use tokio::time::timeout;

use super::source::refused;
use crate::store::{ConnectorOffsets, OffsetPair, TaskId};

/// Sent records whose acknowledgement was not taken yet: more would fill memory, and not the connections.
const IN_FLIGHT_MAX: usize = 10_000;

/// A record on its way, in the order of the source. Dropped records have no delivery.
pub struct InFlight {
    pub delivery: Option<Delivery>,
    pub partition: Json,
    pub offset: Json,
}

/// Outcome of a record: `None` for one that was dropped before it was sent.
pub type Outcome = Option<Result<RecordMetadata, Error>>;

/// Records on their way, and what of them may be committed.
pub struct Acknowledged {
    id: TaskId,
    tolerates_all: bool,
    in_flight: VecDeque<InFlight>,
    /// Latest acknowledged offset of each partition that is not committed yet.
    offsets: Vec<OffsetPair>,
}

impl Acknowledged {
    /// Nothing on its way yet.
    pub fn new(id: TaskId, tolerates_all: bool) -> Self {
        Self { id, tolerates_all, in_flight: VecDeque::new(), offsets: Vec::new() }
    }

    /// Remembers a record that was sent or dropped.
    pub fn add(&mut self, delivery: Option<Delivery>, partition: Json, offset: Json) {
        self.in_flight.push_back(InFlight { delivery, partition, offset });
    }

    /// Waits for the outcome of the first record on its way. May be dropped while it waits.
    pub async fn first_outcome(&mut self) -> Outcome {
        match self.in_flight.front_mut() {
            Some(InFlight { delivery: Some(delivery), .. }) => Some(delivery.await),
            Some(_) => None,
            None => std::future::pending().await,
        }
    }

    /// Takes note of the outcome of the first record on its way.
    ///
    /// # Errors
    /// It could not be written, and errors are not tolerated.
    pub fn settle(
        &mut self,
        outcome: Outcome,
        task: &mut dyn SourceTask,
    ) -> Result<(), ConnectError> {
        let place = match outcome {
            Some(Ok(written)) => Some(place(written)),
            Some(Err(error)) => {
                if let Err(failure) = refused(&self.id, self.tolerates_all, error) {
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
            task.acknowledged(&done.partition, &done.offset, place.as_ref());
            set(&mut self.offsets, done.partition, done.offset);
        }
        Ok(())
    }

    /// Takes acknowledgements, and waits for them while too many records are on their way.
    ///
    /// # Errors
    /// A record could not be written, and errors are not tolerated.
    pub async fn batch_sent(&mut self, task: &mut dyn SourceTask) -> Result<(), ConnectError> {
        loop {
            let must_wait = self.in_flight.len() > IN_FLIGHT_MAX;
            let Some(first) = self.in_flight.front_mut() else { return Ok(()) };
            let outcome = match &mut first.delivery {
                None => None,
                Some(delivery) if must_wait => Some(delivery.await),
                Some(delivery) => match delivery.now_or_never() {
                    Some(result) => Some(result),
                    None => return Ok(()),
                },
            };
            self.settle(outcome, task)?;
        }
    }

    /// Commits what was acknowledged, and waits for that at most `limit`.
    ///
    /// # Errors
    /// A record could not be written, and errors are not tolerated.
    pub async fn commit(
        &mut self,
        offsets: &ConnectorOffsets,
        limit: Duration,
        task: &mut dyn SourceTask,
    ) -> Result<(), ConnectError> {
        // The offsets before a rejected record are committed too.
        let settled = self.batch_sent(task).await;
        let pairs = written_out(task, std::mem::take(&mut self.offsets));
        if pairs.is_empty() {
            return settled;
        }
        match timeout(limit, offsets.commit(pairs.clone())).await {
            Ok(Ok(())) => tell_committed(&self.id, task, &pairs, limit).await,
            Ok(Err(error)) => {
                tracing::error!(task = %self.id, %error, "cannot write offsets: after a crash these records will be sent again");
            }
            // They are on their way, in order: the next commit follows them.
            Err(_) => {
                tracing::warn!(task = %self.id, "offsets not written within offset.flush.timeout.ms")
            }
        }
        settled
    }
}

/// Tells a source which offsets are committed.
pub async fn tell_committed(
    id: &TaskId,
    task: &mut dyn SourceTask,
    offsets: &[OffsetPair],
    limit: Duration,
) {
    if timeout(limit, task.committed(offsets)).await.is_err() {
        tracing::warn!(task = %id, "source did not process the committed offsets in time");
    }
}

/// The place of a record that was written.
pub fn place(written: RecordMetadata) -> RecordPlace {
    let TopicPartition { topic, partition } = written.partition;
    RecordPlace { topic, partition, offset: written.offset }
}

/// Offsets as the source has them committed.
pub fn written_out(task: &dyn SourceTask, offsets: Vec<OffsetPair>) -> Vec<OffsetPair> {
    offsets.into_iter().map(|(partition, offset)| task.written_out(partition, offset)).collect()
}

/// Sets the offset of a partition.
pub fn set(offsets: &mut Vec<OffsetPair>, partition: Json, offset: Json) {
    // A task reads few partitions, and mostly the same as before.
    match offsets.iter_mut().rev().find(|(known, _)| *known == partition) {
        Some((_, known)) => *known = offset,
        None => offsets.push((partition, offset)),
    }
}
