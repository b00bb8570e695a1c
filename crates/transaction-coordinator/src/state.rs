//! A transactional ID's state and its transitions.
//!
//! A transition returns a modified copy, which takes effect when its record is applied. The last
//! epoch is not persisted. As in Kafka, a producer that retries InitProducerId after a coordinator
//! change is therefore fenced.

use ottla_ids::ProducerEpoch;
use ottla_state_machine::{Millis, Offset};
use ottla_wire::messages::TransactionLogValue;
use ottla_wire::messages::transaction_log_value::PartitionsSchema;
use ottla_wire::records::ProducerIdAndEpoch;

use super::EPOCH_PER_TRANSACTION;
use super::request::Partitions;

pub(super) const NO_ID: i64 = -1;
/// Reserved for fencing. It is never given to a producer.
pub(super) const MAX_EPOCH: ProducerEpoch = ProducerEpoch(i16::MAX);
/// The highest epoch ever given to a producer.
pub(super) const MAX_USABLE_EPOCH: ProducerEpoch = ProducerEpoch(i16::MAX - 1);

/// Transaction state.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum TxnState {
    Empty,
    Ongoing,
    PrepareCommit,
    PrepareAbort,
    CompleteCommit,
    CompleteAbort,
    /// Kafka's state for an ID that is being removed. Used only in filters.
    Dead,
    /// Kafka's state during an epoch bump. Used only in filters.
    PrepareEpochFence,
}

impl TxnState {
    /// All states, indexed by their record code.
    pub const ALL: [Self; 8] = [
        Self::Empty,
        Self::Ongoing,
        Self::PrepareCommit,
        Self::PrepareAbort,
        Self::CompleteCommit,
        Self::CompleteAbort,
        Self::Dead,
        Self::PrepareEpochFence,
    ];

    /// Returns the state with the given record code.
    #[must_use]
    pub fn from_id(id: i8) -> Option<Self> {
        usize::try_from(id).ok().and_then(|id| Self::ALL.get(id)).copied()
    }

    /// Returns the state's record code.
    #[must_use]
    pub fn id(self) -> i8 {
        self as i8
    }

    /// Returns the name that Kafka's tools display.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Empty => "Empty",
            Self::Ongoing => "Ongoing",
            Self::PrepareCommit => "PrepareCommit",
            Self::PrepareAbort => "PrepareAbort",
            Self::CompleteCommit => "CompleteCommit",
            Self::CompleteAbort => "CompleteAbort",
            Self::Dead => "Dead",
            Self::PrepareEpochFence => "PrepareEpochFence",
        }
    }

    /// Returns the state with the given name.
    #[must_use]
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|state| state.name() == name)
    }

    /// Returns true for states that occur in records.
    #[must_use]
    pub fn is_recorded(self) -> bool {
        !matches!(self, Self::Dead | Self::PrepareEpochFence)
    }

    /// Returns true if the outcome is decided but the markers are not all written. Other requests
    /// must wait until they are.
    pub(super) fn is_preparing(self) -> bool {
        matches!(self, Self::PrepareCommit | Self::PrepareAbort)
    }

    /// Returns true if the ID may be removed once it has expired.
    pub(super) fn may_expire(self) -> bool {
        matches!(self, Self::Empty | Self::CompleteCommit | Self::CompleteAbort)
    }
}

/// A transactional ID and its latest transaction.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Transaction {
    pub(super) producer_id: i64,
    pub(super) previous_producer_id: i64,
    /// The producer ID to use after the transaction completes. Set if the current ID's epochs are
    /// exhausted, or if another producer has taken over a prepared transaction (KIP-939).
    pub(super) next_producer_id: i64,
    /// The epoch for `next_producer_id`. -1 means the first epoch of a new ID.
    pub(super) next_producer_epoch: ProducerEpoch,
    pub(super) producer_epoch: ProducerEpoch,
    /// Soft state: the previous epoch, if the producer itself requested the bump.
    pub(super) last_epoch: ProducerEpoch,
    pub(super) timeout_ms: i32,
    pub(super) state: TxnState,
    pub(super) partitions: Partitions,
    /// Start time; -1 before the first transaction.
    pub(super) started_at: Millis,
    pub(super) updated_at: Millis,
    /// The client's `transaction.version`.
    pub(super) client_version: i16,
    /// Offset of the record that holds this state.
    pub(super) recorded_at: Offset,
    /// Soft state: partitions whose marker may not have been written yet.
    pub(super) pending_markers: Partitions,
}

impl Transaction {
    pub(super) fn new(producer_id: i64) -> Self {
        Self {
            producer_id,
            previous_producer_id: NO_ID,
            next_producer_id: NO_ID,
            next_producer_epoch: ProducerEpoch::NONE,
            producer_epoch: ProducerEpoch::NONE,
            last_epoch: ProducerEpoch::NONE,
            timeout_ms: 0,
            state: TxnState::Empty,
            partitions: Partitions::new(),
            started_at: -1,
            updated_at: 0,
            client_version: 0,
            recorded_at: -1,
            pending_markers: Partitions::new(),
        }
    }

    /// Builds a transaction from its record. Invalid states were already rejected during decoding.
    pub(super) fn from_record(offset: Offset, value: &TransactionLogValue) -> Self {
        let state = TxnState::from_id(value.transaction_status).unwrap_or(TxnState::Empty);
        let topics = value.transaction_partitions.iter().flatten();
        let partitions: Partitions = topics
            .map(|topic| (topic.topic.clone(), topic.partition_ids.iter().copied().collect()))
            .collect();
        Self {
            producer_id: value.producer_id,
            previous_producer_id: value.previous_producer_id,
            next_producer_id: value.next_producer_id,
            next_producer_epoch: ProducerEpoch(value.next_producer_epoch),
            producer_epoch: ProducerEpoch(value.producer_epoch),
            last_epoch: ProducerEpoch::NONE,
            timeout_ms: value.transaction_timeout_ms,
            state,
            pending_markers: if state.is_preparing() {
                partitions.clone()
            } else {
                Partitions::new()
            },
            partitions,
            started_at: value.transaction_start_timestamp_ms,
            updated_at: value.transaction_last_update_timestamp_ms,
            client_version: value.client_transaction_version,
            recorded_at: offset,
        }
    }

    pub(super) fn to_record(&self) -> TransactionLogValue {
        let topics = self.partitions.iter().map(|(topic, partitions)| PartitionsSchema {
            topic: topic.clone(),
            partition_ids: partitions.iter().copied().collect(),
            ..PartitionsSchema::default()
        });
        TransactionLogValue {
            producer_id: self.producer_id,
            previous_producer_id: self.previous_producer_id,
            next_producer_id: self.next_producer_id,
            next_producer_epoch: self.next_producer_epoch.0,
            producer_epoch: self.producer_epoch.0,
            transaction_timeout_ms: self.timeout_ms,
            transaction_status: self.state.id(),
            transaction_partitions: (self.state != TxnState::Empty).then(|| topics.collect()),
            transaction_last_update_timestamp_ms: self.updated_at,
            transaction_start_timestamp_ms: self.started_at,
            client_transaction_version: self.client_version,
            ..TransactionLogValue::default()
        }
    }

    pub(super) fn producer(&self) -> ProducerIdAndEpoch {
        ProducerIdAndEpoch { producer_id: self.producer_id, producer_epoch: self.producer_epoch.0 }
    }

    /// Returns the client's producer ID and epoch. They differ from the transaction's if a
    /// restarted producer has kept the transaction.
    pub(super) fn client(&self) -> ProducerIdAndEpoch {
        if self.is_kept() {
            ProducerIdAndEpoch {
                producer_id: self.next_producer_id,
                producer_epoch: self.next_producer_epoch.0,
            }
        } else {
            self.producer()
        }
    }

    pub(super) fn client_epoch(&self) -> ProducerEpoch {
        ProducerEpoch(self.client().producer_epoch)
    }

    /// Returns true if a restarted producer has taken over the prepared transaction, which can then
    /// only be committed or aborted.
    pub(super) fn is_kept(&self) -> bool {
        self.state == TxnState::Ongoing && self.next_producer_epoch != ProducerEpoch::NONE
    }

    /// Returns true if the producer has the highest usable epoch. The next epoch is reserved so
    /// that the coordinator can always fence the producer.
    pub(super) fn is_exhausted(&self) -> bool {
        is_exhausted(self.client_epoch())
    }

    /// Hands the prepared transaction to `client`, fencing the previous producer.
    pub(super) fn kept(&self, client: ProducerIdAndEpoch, timeout_ms: i32, now: Millis) -> Self {
        Self {
            next_producer_id: client.producer_id,
            next_producer_epoch: ProducerEpoch(client.producer_epoch),
            last_epoch: ProducerEpoch::NONE,
            timeout_ms,
            updated_at: now,
            ..self.clone()
        }
    }

    /// Resets to the `Empty` state with the given epoch.
    pub(super) fn initialized(
        &self,
        epoch: ProducerEpoch,
        last_epoch: ProducerEpoch,
        timeout_ms: i32,
        now: Millis,
    ) -> Self {
        Self {
            previous_producer_id: self.producer_id,
            next_producer_id: NO_ID,
            next_producer_epoch: ProducerEpoch::NONE,
            producer_epoch: epoch,
            last_epoch,
            timeout_ms,
            state: TxnState::Empty,
            partitions: Partitions::new(),
            started_at: -1,
            updated_at: now,
            ..self.clone()
        }
    }

    /// Resets to the `Empty` state with a new producer ID, after the old ID's epochs are exhausted.
    pub(super) fn rotated(
        &self,
        producer_id: i64,
        last_epoch: ProducerEpoch,
        timeout_ms: i32,
        now: Millis,
    ) -> Self {
        Self { producer_id, ..self.initialized(ProducerEpoch(0), last_epoch, timeout_ms, now) }
    }

    /// Adds partitions to the transaction.
    pub(super) fn with_partitions(
        &self,
        added: Partitions,
        client_version: i16,
        now: Millis,
    ) -> Self {
        let mut next = Self {
            previous_producer_id: self.producer_id,
            state: TxnState::Ongoing,
            started_at: if self.state == TxnState::Ongoing { self.started_at } else { now },
            updated_at: now,
            client_version,
            ..self.clone()
        };
        for (topic, partitions) in added {
            next.partitions.entry(topic).or_default().extend(partitions);
        }
        next
    }

    /// Moves to `PrepareCommit` or `PrepareAbort`. From `transaction.version` 2, this bumps the
    /// epoch to fence the transaction's late writes. Returns `None` if no epoch is left for a
    /// commit. An abort always succeeds.
    pub(super) fn prepared(
        &self,
        is_commit: bool,
        client_version: i16,
        now: Millis,
    ) -> Option<Self> {
        let bumps = client_version >= EPOCH_PER_TRANSACTION;
        let bumped =
            |epoch: ProducerEpoch| match epoch.0.checked_add(i16::from(bumps)).map(ProducerEpoch) {
                None if !is_commit => Some(epoch),
                next => next,
            };
        // The producer that ends a prepared transaction continues with its own epoch.
        let (next_producer_id, next_producer_epoch) = if self.is_kept() {
            (self.next_producer_id, bumped(self.next_producer_epoch)?)
        } else {
            (NO_ID, ProducerEpoch::NONE)
        };
        Some(Self {
            previous_producer_id: self.producer_id,
            next_producer_id,
            next_producer_epoch,
            producer_epoch: bumped(self.producer_epoch)?,
            last_epoch: if bumps { self.client_epoch() } else { self.last_epoch },
            state: if is_commit { TxnState::PrepareCommit } else { TxnState::PrepareAbort },
            // If no transaction is open, the abort's start time is now.
            started_at: if self.state == TxnState::Ongoing { self.started_at } else { now },
            updated_at: now,
            client_version,
            pending_markers: self.partitions.clone(),
            ..self.clone()
        })
    }

    /// Aborts the transaction and fences the producer by bumping the epoch, regardless of
    /// `transaction.version`.
    pub(super) fn fenced(&self, transaction_version: i16, now: Millis) -> Self {
        let is_bumped = transaction_version >= EPOCH_PER_TRANSACTION;
        let version = if is_bumped { transaction_version } else { 0 };
        let aborted = self.prepared(false, version, now).expect("an abort is always possible");
        if is_bumped {
            return aborted;
        }
        let producer_epoch = checked_next(self.producer_epoch).unwrap_or(MAX_EPOCH);
        Self { producer_epoch, last_epoch: ProducerEpoch::NONE, ..aborted }
    }

    /// Completes the transaction after all markers are written.
    pub(super) fn completed(&self, now: Millis) -> Self {
        let next = Self {
            previous_producer_id: self.producer_id,
            next_producer_id: NO_ID,
            next_producer_epoch: ProducerEpoch::NONE,
            state: match self.state {
                TxnState::PrepareCommit => TxnState::CompleteCommit,
                _ => TxnState::CompleteAbort,
            },
            partitions: Partitions::new(),
            pending_markers: Partitions::new(),
            updated_at: now,
            ..self.clone()
        };
        let ProducerIdAndEpoch { producer_id, producer_epoch } = self.producer_once_completed();
        Self { producer_id, producer_epoch: ProducerEpoch(producer_epoch), ..next }
    }

    /// Returns the producer ID and epoch that apply after the transaction completes.
    pub(super) fn producer_once_completed(&self) -> ProducerIdAndEpoch {
        match self.next_producer_id {
            NO_ID => self.producer(),
            producer_id => ProducerIdAndEpoch {
                producer_id,
                producer_epoch: self.next_producer_epoch.0.max(0),
            },
        }
    }
}

/// Returns the epoch after `epoch`, or `None` if it would overflow.
pub(super) fn checked_next(epoch: ProducerEpoch) -> Option<ProducerEpoch> {
    epoch.0.checked_add(1).map(ProducerEpoch)
}

pub(super) fn is_exhausted(epoch: ProducerEpoch) -> bool {
    epoch >= MAX_USABLE_EPOCH
}
