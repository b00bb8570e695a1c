//! Indexes the events of a history.
//!
//! Clients report topics by name, and an isolated broker can serve a deleted topic long after the
//! name was reused. The model therefore holds offsets only for a topic's current incarnation, and
//! only from sessions that started after every broker knew that incarnation. Facts about values
//! do not depend on the incarnation and are kept from all sessions.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use ottla_wire::TopicPartition;

use crate::{Commit, Event, Exemption, GroupId, Outcome, Read, Scan, Session, Value, Write};

/// The events of a run so far.
#[derive(Default)]
pub struct Model {
    pub(crate) topics: BTreeMap<String, Topic>,
    pub(crate) logs: BTreeMap<TopicPartition, Log>,
    pub(crate) writes: BTreeMap<Value, Write>,
    pub(crate) failed_sends: BTreeSet<Value>,
    pub(crate) transactions: BTreeMap<u64, Transaction>,
    pub(crate) reads: Vec<(Duration, Read)>,
    /// By session ID.
    pub(crate) deletions: BTreeMap<u64, Deletion>,
    /// The offset below which records may have expired. Without an entry, any record may have.
    pub expiry_limits: BTreeMap<TopicPartition, i64>,
    pub is_loss_permitted: bool,
    /// Called when a property holds only because of an exemption.
    pub on_exemption: Option<fn(Exemption)>,
}

/// The settings that determine which records a topic may lose.
#[derive(Default)]
pub struct Topic {
    /// Whether the topic is compacted at any time.
    pub is_compacted: bool,
    pub(crate) is_recreated: bool,
    pub is_always_diskless: bool,
    has_expiring_tombstones: bool,
    pub may_expire: bool,
    /// Since when every broker has known the current incarnation.
    known_since: Option<Duration>,
}

/// The observations of one partition in its topic's current incarnation.
#[derive(Default)]
pub(crate) struct Log {
    /// Every offset and value that was acknowledged or read.
    pub records: BTreeSet<(i64, Value)>,
    pub acknowledged: BTreeMap<Value, i64>,
    /// The values that were acknowledged without an offset.
    pub confirmed: Vec<Value>,
    pub reads: Vec<Read>,
    pub scan: Option<Scan>,
    pub highest_start_offset: i64,
    /// The highest offset for which every replica has acknowledged DeleteRecords.
    pub deleted_before: i64,
    pub commits: Vec<Commit>,
    pub fetched_offsets: Vec<(Duration, GroupId, Option<i64>)>,
    pub accepts: Vec<Accept>,
    /// Whether the partition was restored without a current snapshot.
    is_cut_by_restore: bool,
}

#[derive(Default)]
pub(crate) struct Transaction {
    pub commit_requested_at: Option<Duration>,
    pub outcome: Outcome,
    /// Whether a `read_committed` consumer has received one of the records.
    pub was_read: bool,
}

pub(crate) struct Deletion {
    partition: TopicPartition,
    offset: i64,
    is_in_flight: bool,
}

pub(crate) struct Accept {
    pub read: Read,
    pub acquired_after: Duration,
    pub confirmed_at: Duration,
}

impl Model {
    /// Adds a topic that keeps all of its records. Events may refer only to topics that were added.
    pub fn add_topic(&mut self, name: &str) -> &mut Topic {
        let topic = Topic { known_since: Some(Duration::ZERO), ..Topic::default() };
        self.topics.entry(name.to_owned()).or_insert(topic)
    }

    pub fn apply(&mut self, now: Duration, event: Event) {
        match event {
            Event::Sent(value, write) => {
                if let Some(transaction) = write.transaction {
                    self.transactions.entry(transaction).or_default();
                }
                self.writes.insert(value, write);
            }
            Event::Acknowledged { value, offset } => self.acknowledge(value, offset),
            Event::Confirmed(value) => {
                let Write { session, partition, .. } = self.writes[&value].clone();
                if let Some(log) = self.log_seen_by(session, &partition) {
                    log.confirmed.push(value);
                }
            }
            Event::SendFailed(value) => {
                self.failed_sends.insert(value);
            }
            Event::CommitRequested { transaction } => {
                self.transactions.entry(transaction).or_default().commit_requested_at = Some(now);
            }
            Event::TransactionEnded { transaction, outcome } => {
                self.transactions.entry(transaction).or_default().outcome = outcome;
            }
            Event::Read(read) => self.add_read(now, read),
            Event::Scanned(partition, scan) => {
                self.observe_log_start(scan.session, &partition, scan.offsets.start);
                self.logs.entry(partition).or_default().scan = Some(scan);
            }
            Event::OffsetCommitted(partition, commit) => {
                self.logs.entry(partition).or_default().commits.push(commit);
            }
            Event::OffsetFetched { group, partition, offset } => {
                self.logs.entry(partition).or_default().fetched_offsets.push((now, group, offset));
            }
            Event::Accepted { read, acquired_after } => {
                if let Some(log) = self.log_seen_by(read.session, &read.partition) {
                    log.accepts.push(Accept { read, acquired_after, confirmed_at: now });
                }
            }
            Event::DeletionRequested { session, partition, offset } => {
                let deletion = Deletion { partition, offset, is_in_flight: true };
                self.deletions.insert(session.id, deletion);
            }
            Event::DeletionAnswered { session, is_on_all_replicas } => {
                self.finish_deletion(session, is_on_all_replicas);
            }
            Event::LogStartObserved { session, partition, offset } => {
                self.observe_log_start(session, &partition, offset);
            }
            Event::ExpiryPermitted { topic } => self.topic_mut(&topic).may_expire = true,
            Event::TombstonesExpire { topic } => {
                self.topic_mut(&topic).has_expiring_tombstones = true
            }
            Event::RecreationStarted { topic } => self.forget_incarnation(&topic),
            Event::RecreationFinished { topic } => self.topic_mut(&topic).known_since = Some(now),
            Event::LossPermitted => self.is_loss_permitted = true,
            Event::Restored { topic, keeps_records } => self.restore(&topic, keeps_records),
        }
    }

    /// Returns whether each offset of the topic has referred to one record throughout the run.
    pub fn has_stable_offsets(&self, topic: &str) -> bool {
        !self.is_loss_permitted && !self.topics[topic].is_recreated
    }

    /// Returns whether a copier sent the value.
    pub fn is_copy(&self, value: Value) -> bool {
        self.writes.get(&value).is_some_and(|write| write.source.is_some())
    }

    /// Returns `condition`, and reports a use of the exemption if it is true.
    pub(crate) fn exempts(&self, exemption: Exemption, condition: bool) -> bool {
        if condition && let Some(report) = self.on_exemption {
            report(exemption);
        }
        condition
    }

    pub(crate) fn topic(&self, partition: &TopicPartition) -> &Topic {
        &self.topics[&*partition.topic]
    }

    pub(crate) fn may_lose_records(&self, partition: &TopicPartition) -> bool {
        self.is_loss_permitted && !self.topic(partition).is_always_diskless
    }

    /// Returns the highest log start offset that the partition may have.
    pub(crate) fn deletable_before(&self, partition: &TopicPartition) -> i64 {
        let expired = if self.topic(partition).may_expire {
            self.expiry_limits.get(partition).copied().unwrap_or(i64::MAX)
        } else {
            0
        };
        let deletions = self.deletions.values().filter(|deletion| deletion.partition == *partition);
        deletions.map(|deletion| deletion.offset).fold(expired, i64::max)
    }

    /// Returns a predicate for the records that compaction may remove, because the latest scan
    /// found a later record with the same key.
    pub(crate) fn superseded_in_scan(
        &self,
        partition: &TopicPartition,
    ) -> impl Fn(i64, Value) -> bool {
        let is_compacted = self.topic(partition).is_compacted;
        let reads = self.logs[partition].scanned().take_while(|_| is_compacted);
        let latest: BTreeMap<_, _> = reads.map(|read| (read.value.key(), read.offset)).collect();
        move |offset, value| latest.get(&value.key()) > Some(&offset)
    }

    /// Returns true if compaction may remove the record together with a tombstone of its key, which
    /// may be the record itself. No client need ever have seen that tombstone.
    pub(crate) fn may_be_deleted(
        &self,
        partition: &TopicPartition,
        offset: i64,
        value: Value,
    ) -> bool {
        let may_delete = |(other, write): (&Value, &Write)| {
            let acknowledged = || self.logs[partition].acknowledged.get(other);
            other.is_tombstone()
                && other.key() == value.key()
                && write.partition == *partition
                && !self.failed_sends.contains(other)
                && self.transaction_of(*other).is_none_or(|it| it.outcome != Outcome::Failed)
                // Without idempotence, a retry may follow the acknowledged copy.
                && !(write.is_idempotent && acknowledged().is_some_and(|at| *at < offset))
        };
        self.topic(partition).has_expiring_tombstones && self.writes.iter().any(may_delete)
    }

    pub(crate) fn transaction_of(&self, value: Value) -> Option<&Transaction> {
        self.transactions.get(&self.writes.get(&value)?.transaction?)
    }

    /// Returns whether `read_committed` consumers must receive the value if it is in the log.
    pub(crate) fn is_committed(&self, value: Value) -> bool {
        self.transaction_of(value)
            .is_none_or(|transaction| transaction.outcome == Outcome::Ok || transaction.was_read)
    }

    fn acknowledge(&mut self, value: Value, offset: i64) {
        let Write { session, partition, .. } = self.writes[&value].clone();
        if let Some(log) = self.log_seen_by(session, &partition) {
            log.records.insert((offset, value));
            log.acknowledged.insert(value, offset);
        }
    }

    fn add_read(&mut self, now: Duration, read: Read) {
        if let Some(id) = self.writes.get(&read.value).and_then(|write| write.transaction) {
            self.transactions.entry(id).or_default().was_read |= read.reads_committed;
        }
        if let Some(log) = self.log_seen_by(read.session, &read.partition) {
            log.records.insert((read.offset, read.value));
            log.reads.push(read.clone());
        }
        self.reads.push((now, read));
    }

    fn finish_deletion(&mut self, session: Session, is_on_all_replicas: bool) {
        let deletion = self.deletions.get_mut(&session.id).expect("the deletion was requested");
        deletion.is_in_flight = false;
        let partition = deletion.partition.clone();
        let offset = deletion.offset;
        if is_on_all_replicas && let Some(log) = self.log_seen_by(session, &partition) {
            log.deleted_before = log.deleted_before.max(offset);
        }
    }

    fn observe_log_start(&mut self, session: Session, partition: &TopicPartition, offset: i64) {
        if let Some(log) = self.log_seen_by(session, partition) {
            log.highest_start_offset = log.highest_start_offset.max(offset);
        }
    }

    fn forget_incarnation(&mut self, name: &str) {
        let topic = self.topic_mut(name);
        topic.is_recreated = true;
        topic.known_since = None;
        self.logs.retain(|partition, _| *partition.topic != *name);
        // DeleteRecords has no topic ID, so a delayed request applies to the next incarnation.
        self.deletions
            .retain(|_, deletion| deletion.is_in_flight || *deletion.partition.topic != *name);
    }

    fn restore(&mut self, name: &str, keeps_records: bool) {
        // An emptied partition starts at the highest offset that any group has committed.
        self.topic_mut(name).may_expire |= !keeps_records;
        for (_, log) in self.logs.iter_mut().filter(|(partition, _)| *partition.topic == *name) {
            if keeps_records {
                log.scan = None;
            } else {
                let commits = std::mem::take(&mut log.commits);
                *log = Log { commits, is_cut_by_restore: true, ..Log::default() };
            }
        }
    }

    pub fn topic_mut(&mut self, name: &str) -> &mut Topic {
        self.topics.get_mut(name).expect("the topic was added")
    }

    /// Returns the partition's log, unless the session may have seen an earlier incarnation.
    fn log_seen_by(&mut self, session: Session, partition: &TopicPartition) -> Option<&mut Log> {
        let is_current = self.topic(partition).is_current_for(session);
        is_current.then(|| self.logs.entry(partition.clone()).or_default())
    }
}

impl Topic {
    /// Returns false if the session may have seen an earlier incarnation.
    pub(crate) fn is_current_for(&self, session: Session) -> bool {
        self.known_since.is_some_and(|since| since <= session.started_at)
    }
}

impl Log {
    /// Returns the known records at `offset` and later.
    pub fn records_from(&self, offset: i64) -> impl Iterator<Item = (i64, Value)> {
        self.records.range((offset, Value(0))..).copied()
    }

    /// Returns the offset to which a restore has lowered all higher committed offsets. A topic whose
    /// snapshots were turned off ends where its last snapshot ends (`docs/backup.md`).
    pub fn restored_end(&self) -> Option<i64> {
        let first_write = self.acknowledged.values().copied().min();
        first_write.filter(|offset| self.is_cut_by_restore && *offset > 0)
    }

    /// Returns the records that the latest scan found.
    pub fn scanned(&self) -> impl Iterator<Item = &Read> {
        let session = self.scan.as_ref().map(|scan| scan.session);
        self.reads.iter().filter(move |read| Some(read.session) == session)
    }
}
