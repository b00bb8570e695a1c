//! The sequence numbers, retries and epoch bumps of librdkafka's and Java's idempotent producers.
//! This module performs no I/O.
//!
//! Unlike Ottla's producer, both send a partition's next batches before its first is acknowledged.
//! They differ in what they do afterward:
//!
//! | | librdkafka | Java |
//! |---|---|---|
//! | Leader change | Waits for the old leader's responses | Sends to the new leader at once |
//! | Retriable error | Waits for all responses, then sends all batches again | Retries only the oldest batch |
//! | Sequence error for the next batch to be acknowledged | Fails | Bumps the epoch of that partition |
//! | Sequence error for a later batch | Bumps the epoch of all partitions | Retries |
//!
//! librdkafka reports a batch as delivered once a later one succeeds. Java keeps retrying it, which
//! ends only if the log has it. Both therefore rely on the same guarantee.
//!
//! Batches never expire here, and a partition has at most five unacknowledged batches. Beyond those
//! limits, the real producers can duplicate records whatever the broker does.

use std::collections::VecDeque;
use std::time::Duration;

use anyhow::{Result, bail};
use ottla_wire::ErrorCode;

use crate::history::{Event, Value};

/// The number of batches for which a broker recognizes a retry.
const WINDOW: u64 = 5;

pub(super) const RETRY_BACKOFF: Duration = Duration::from_millis(100);

/// The client library whose behavior a producer has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Library {
    Librdkafka,
    Java,
}

/// A batch as it is sent once.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Attempt {
    pub partition: usize,
    number: u64,
    pub epoch: i16,
    pub sequence: i32,
    pub values: Vec<Value>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    New,
    InFlight { broker: i32 },
    Retry { at: Duration },
}

#[derive(Debug)]
struct Batch {
    /// Counts the batches of a partition.
    number: u64,
    values: Vec<Value>,
    /// Assigned when the batch is first sent.
    sequence: Option<i32>,
    state: State,
}

impl Batch {
    fn is_in_flight(&self) -> bool {
        matches!(self.state, State::InFlight { .. })
    }
}

/// The unacknowledged batches of one partition, oldest first.
#[derive(Debug, Default)]
struct Queue {
    batches: VecDeque<Batch>,
    next_number: u64,
    epoch: i16,
    next_sequence: i32,
    /// The sequence after the highest one that was acknowledged.
    acknowledged_end: i32,
    /// Set while librdkafka waits for the remaining responses after an error.
    is_draining: bool,
}

impl Queue {
    fn has_in_flight(&self) -> bool {
        self.batches.iter().any(Batch::is_in_flight)
    }

    /// Numbers the batches that have been sent from 0 again.
    fn start_epoch(&mut self, epoch: i16) {
        self.epoch = epoch;
        self.next_sequence = 0;
        self.acknowledged_end = 0;
        for batch in self.batches.iter_mut().filter(|batch| batch.sequence.is_some()) {
            batch.sequence = Some(self.next_sequence);
            self.next_sequence += batch.values.len() as i32;
        }
    }
}

/// One producer's batches for the partitions of a topic.
#[derive(Debug)]
pub(super) struct Model {
    library: Library,
    epoch: i16,
    queues: Vec<Queue>,
    /// Set while librdkafka waits for the responses of all partitions before it bumps its epoch.
    awaits_bump: bool,
}

impl Model {
    pub fn new(library: Library, partitions: usize) -> Self {
        let queues = (0..partitions).map(|_| Queue::default()).collect();
        Self { library, epoch: 0, queues, awaits_bump: false }
    }

    pub fn is_empty(&self) -> bool {
        self.queues.iter().all(|queue| queue.batches.is_empty())
    }

    pub fn has_room(&self, partition: usize) -> bool {
        let queue = &self.queues[partition];
        queue.batches.front().is_none_or(|oldest| queue.next_number - oldest.number < WINDOW)
    }

    pub fn add(&mut self, partition: usize, values: Vec<Value>) {
        let queue = &mut self.queues[partition];
        let number = queue.next_number;
        queue.next_number += 1;
        queue.batches.push_back(Batch { number, values, sequence: None, state: State::New });
    }

    /// Returns the partition's next batch, if it may be sent to `leader` now.
    pub fn take(&mut self, partition: usize, leader: i32, now: Duration) -> Option<Attempt> {
        if self.awaits_bump {
            if self.queues.iter().any(Queue::has_in_flight) {
                return None;
            }
            self.awaits_bump = false;
            self.epoch += 1;
            self.queues.iter_mut().for_each(|queue| queue.start_epoch(self.epoch));
        }
        let queue = &mut self.queues[partition];
        queue.is_draining &= queue.has_in_flight();
        let index = queue.batches.iter().position(|batch| !batch.is_in_flight())?;
        let state = queue.batches[index].state;
        let must_wait = match self.library {
            Library::Librdkafka => {
                let is_elsewhere = |batch: &Batch| {
                    batch.is_in_flight() && batch.state != State::InFlight { broker: leader }
                };
                queue.is_draining || queue.batches.iter().any(is_elsewhere)
            }
            Library::Java => index > 0 && (state != State::New || queue.epoch != self.epoch),
        };
        if must_wait || matches!(state, State::Retry { at } if now < at) {
            return None;
        }
        if state == State::New && queue.epoch != self.epoch {
            queue.start_epoch(self.epoch);
        }
        let batch = &mut queue.batches[index];
        batch.state = State::InFlight { broker: leader };
        let sequence = *batch.sequence.get_or_insert_with(|| {
            let sequence = queue.next_sequence;
            queue.next_sequence += batch.values.len() as i32;
            sequence
        });
        let values = batch.values.clone();
        Some(Attempt { partition, number: batch.number, epoch: queue.epoch, sequence, values })
    }

    /// Applies the base offset or the error of an attempt, and returns the events for the history.
    ///
    /// # Errors
    /// Fails if the producer cannot continue.
    pub fn complete(
        &mut self,
        attempt: &Attempt,
        result: Result<i64, ErrorCode>,
        now: Duration,
    ) -> Result<Vec<Event>> {
        let queue = &mut self.queues[attempt.partition];
        // A later batch may have acknowledged this one.
        let Some(index) = queue.batches.iter().position(|batch| batch.number == attempt.number)
        else {
            return Ok(Vec::new());
        };
        let code = match result {
            Ok(offset) => return Ok(self.acknowledge(attempt, index, offset)),
            Err(code) => code,
        };
        let is_next = attempt.epoch == queue.epoch && attempt.sequence == queue.acknowledged_end;
        match (code, self.library) {
            (ErrorCode::OutOfOrderSequenceNumber, Library::Librdkafka) if !is_next => {
                self.awaits_bump = true;
            }
            (ErrorCode::OutOfOrderSequenceNumber, Library::Java) if is_next => {
                self.epoch += 1;
                queue.start_epoch(self.epoch);
            }
            (ErrorCode::OutOfOrderSequenceNumber, Library::Java) => {}
            _ if code.is_retriable() => {}
            _ => bail!("{attempt:?} failed with {}", code.name()),
        }
        queue.is_draining = true;
        queue.batches[index].state = State::Retry { at: now + RETRY_BACKOFF };
        Ok(Vec::new())
    }

    fn acknowledge(&mut self, attempt: &Attempt, index: usize, base_offset: i64) -> Vec<Event> {
        let queue = &mut self.queues[attempt.partition];
        let earlier = queue.batches.range(..index).flat_map(|batch| &batch.values);
        let mut events: Vec<_> = earlier.copied().map(Event::Confirmed).collect();
        if attempt.epoch == queue.epoch {
            let end = attempt.sequence + attempt.values.len() as i32;
            queue.acknowledged_end = queue.acknowledged_end.max(end);
            let offsets = attempt.values.iter().zip(base_offset..);
            events.extend(offsets.map(|(&value, offset)| Event::Acknowledged { value, offset }));
        } else {
            // The earlier batches are repeated in the new epoch, so the order cannot be checked.
            events.extend(attempt.values.iter().copied().map(Event::Confirmed));
        }
        match self.library {
            Library::Librdkafka => drop(queue.batches.drain(..=index)),
            Library::Java => drop(queue.batches.remove(index)),
        }
        events
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: Duration = Duration::ZERO;
    const OUT_OF_ORDER: Result<i64, ErrorCode> = Err(ErrorCode::OutOfOrderSequenceNumber);

    /// Sends two batches to partition 0, of which the first fails, and one to partition 1.
    fn after_error(library: Library) -> (Model, [Attempt; 3]) {
        let mut model = Model::new(library, 2);
        let attempts = [(0, 10), (0, 11), (1, 12)].map(|(partition, value)| {
            model.add(partition, vec![Value(value)]);
            model.take(partition, 1, NOW).unwrap()
        });
        model.complete(&attempts[0], Err(ErrorCode::NotLeaderOrFollower), NOW).unwrap();
        (model, attempts)
    }

    #[test]
    fn success_of_a_later_batch_ends_the_retries_only_in_librdkafka() {
        for library in [Library::Librdkafka, Library::Java] {
            let (mut model, [first, second, _]) = after_error(library);
            let events = model.complete(&second, Ok(5), NOW).unwrap();
            assert!(matches!(
                events[..],
                [Event::Confirmed(Value(10)), Event::Acknowledged { .. }]
            ));
            assert_eq!(
                model.take(0, 1, RETRY_BACKOFF),
                (library == Library::Java).then_some(first)
            );
        }
    }

    #[test]
    fn sequence_error_for_a_later_batch_bumps_the_epoch_of_all_partitions_only_in_librdkafka() {
        for (library, epoch) in [(Library::Librdkafka, 1), (Library::Java, 0)] {
            let (mut model, [_, second, other]) = after_error(library);
            model.complete(&second, OUT_OF_ORDER, NOW).unwrap();
            model.complete(&other, Err(ErrorCode::NetworkException), NOW).unwrap();
            assert_eq!(model.take(1, 1, RETRY_BACKOFF), Some(Attempt { epoch, ..other }));
        }
    }

    #[test]
    fn only_java_sends_to_a_new_leader_before_the_old_one_has_responded() {
        for library in [Library::Librdkafka, Library::Java] {
            let (mut model, _) = after_error(library);
            model.add(1, vec![Value(13)]);
            assert_eq!(model.take(1, 2, NOW).is_some(), library == Library::Java);
        }
    }
}
