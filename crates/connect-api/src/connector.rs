//! Traits of connectors: a source brings records in, a sink takes records out.
//!
//! A connector describes itself and divides its work into tasks; the worker runs the tasks, keeps their offsets,
//! converts and transforms their records, and writes them to topics or reads them from there.

use std::collections::BTreeMap;
use std::future::{Future, ready};
use std::pin::Pin;
use std::sync::Arc;

use crate::config::{ConfigDef, Properties};
use crate::error::ConnectError;
use crate::json::Json;
use crate::record::ConnectRecord;

/// A boxed future, as async methods of these traits return it.
pub type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// Description of a connector, whatever its kind.
pub trait Connector: Send + Sync {
    /// Class by which configurations name the connector.
    fn class(&self) -> &'static str;

    /// Class of its tasks, which `task.class` shows.
    fn task_class(&self) -> &'static str;

    /// Version of the connector.
    fn version(&self) -> &'static str;

    /// The connector's own keys.
    fn config(&self) -> ConfigDef;

    /// True for a key that [`config`](Self::config) does not list, as a part of its name is the user's:
    /// `column.mask.with.5.chars`.
    fn has_key(&self, name: &str) -> bool {
        let _ = name;
        false
    }

    /// True if [`config`](Self::config) and [`has_key`](Self::has_key) know all keys that the connector reads; `None`: it does
    /// not say. Of a connector in another process that is taken as no, else as yes. Where the answer is yes, other keys that
    /// would keep data from being copied are refused.
    fn lists_all_keys(&self) -> Option<bool> {
        None
    }

    /// True if the connector makes clients of Kafka itself, from keys that end as those of clients do:
    /// `source.admin.sasl.mechanism`. The worker then checks what their logins read.
    fn makes_clients(&self) -> bool {
        false
    }

    /// Key with the file or folder of the worker that the connector reads or writes. A worker that other machines reach
    /// gives away only those that its own configuration names.
    fn file_key(&self) -> Option<&'static str> {
        None
    }

    /// Errors that validation reports in addition to those of single settings, each with the name of a setting of
    /// [`config`](Self::config). It is called only if every setting is valid by itself, and must not block.
    fn validate(&self, config: &Properties) -> Vec<(String, String)> {
        let _ = config;
        Vec::new()
    }

    /// Configurations of its tasks, at most `tasks_max`.
    ///
    /// # Errors
    /// The connector can't work with this configuration.
    fn task_configs(
        &self,
        config: &Properties,
        tasks_max: usize,
    ) -> Result<Vec<Properties>, ConnectError>;
}

/// A connector that brings records in.
pub trait SourceConnector: Connector {
    /// Starts a task. `offsets` finds what the task has committed.
    ///
    /// # Errors
    /// The task can't start.
    fn start<'a>(
        &'a self,
        config: &'a Properties,
        offsets: &'a dyn SourceOffsets,
    ) -> BoxFuture<'a, Result<Box<dyn SourceTask>, ConnectError>>;

    /// True if records and offsets that are committed together give each record once, with this configuration. `None`:
    /// the connector does not say.
    fn exactly_once(&self, config: &Properties) -> Option<bool> {
        let _ = config;
        None
    }

    /// True if its tasks choose the ends of transactions, for `transaction.boundary=connector`.
    fn chooses_transactions(&self, config: &Properties) -> bool {
        let _ = config;
        false
    }

    /// True if its tasks want to know the place of each record: see [`SourceTask::acknowledged`].
    fn wants_places(&self) -> bool {
        false
    }

    /// Checks an offset that a user sets; null removes it.
    ///
    /// # Errors
    /// The connector could not begin there.
    fn check_offset(&self, partition: &Json, offset: &Json) -> Result<(), ConnectError> {
        let _ = (partition, offset);
        Ok(())
    }
}

/// Committed offsets of a source, by partition. Both are objects of the connector's own making.
pub trait SourceOffsets: Send + Sync {
    /// Offset of a partition.
    fn offset(&self, partition: &Json) -> Option<Json>;

    /// All partitions of the connector.
    fn all(&self) -> Vec<(Json, Json)>;
}

/// A record with the place that it came from.
#[derive(Clone, Debug)]
pub struct SourceRecord {
    /// The record to write to Kafka.
    pub record: ConnectRecord,
    /// Such as `{"filename": "/var/log/messages"}`.
    pub partition: Json,
    /// The place behind this record: a task that starts there goes on with the next one.
    pub offset: Json,
}

/// Place that a record has in its topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecordPlace {
    /// The name of the topic.
    pub topic: Arc<str>,
    /// The partition index.
    pub partition: i32,
    /// The offset of the record in the partition.
    pub offset: i64,
}

/// A task that brings records in. It is dropped when it ends.
pub trait SourceTask: Send {
    /// Waits for records. May be dropped while it waits, and may return none.
    ///
    /// # Errors
    /// The task fails; after [`ConnectError::retriable`] it is polled again.
    fn poll(&mut self) -> BoxFuture<'_, Result<Vec<SourceRecord>, ConnectError>>;

    /// Partitions that hold nothing more, such as deleted files: their offsets are removed behind the records that
    /// [`poll`](Self::poll) has just returned.
    fn ended_partitions(&mut self) -> Vec<Json> {
        Vec::new()
    }

    /// Partitions with offsets that no record has, such as the place in a log that has held nothing for this connector. They
    /// are committed behind the records that [`poll`](Self::poll) has just returned.
    fn passed_offsets(&mut self) -> Vec<(Json, Json)> {
        Vec::new()
    }

    /// Ends of transactions among the records that [`poll`](Self::poll) has just returned, in order. Asked with
    /// `transaction.boundary=connector` alone.
    fn transaction_ends(&mut self) -> Vec<TransactionEnd> {
        Vec::new()
    }

    /// Partition and offset as they are committed. A source with very many records may give each a short form of them, and
    /// write out here the few that are committed or shown.
    fn written_out(&self, partition: Json, offset: Json) -> (Json, Json) {
        (partition, offset)
    }

    /// Called for each record, in the order of `poll`, once the brokers have it. `place` is `None` for one that was
    /// dropped or skipped on its way.
    ///
    /// The tasks of a program are told before the next `poll`, and only with [`SourceConnector::wants_places`].
    fn acknowledged(&mut self, partition: &Json, offset: &Json, place: Option<&RecordPlace>) {
        let _ = (partition, offset, place);
    }

    /// Called after offsets were committed, at the end of the task too: records up to them are never asked for again.
    fn committed<'a>(&'a mut self, offsets: &'a [(Json, Json)]) -> BoxFuture<'a, ()> {
        let _ = offsets;
        Box::pin(ready(()))
    }
}

/// End of a transaction that a source has chosen.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TransactionEnd {
    /// Records of the batch before the end.
    pub records: usize,
    /// False drops the transaction's records; their offsets count all the same.
    pub is_commit: bool,
}

/// A connector that takes records out.
pub trait SinkConnector: Connector {
    /// Starts a task.
    ///
    /// # Errors
    /// The task can't start.
    fn start<'a>(
        &'a self,
        config: &'a Properties,
    ) -> BoxFuture<'a, Result<Box<dyn SinkTask>, ConnectError>>;
}

/// Partition of a topic that a sink's task reads.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SinkPartition {
    /// The name of the topic.
    pub topic: Arc<str>,
    /// The partition index.
    pub partition: i32,
}

/// Offsets behind records, by their partitions.
pub type SinkOffsets = BTreeMap<SinkPartition, i64>;

/// A task that takes records out. It is dropped when it ends.
pub trait SinkTask: Send {
    /// Takes records, in the order of their partitions. Their offsets may be committed from then on, unless
    /// [`committable`](Self::committable) says otherwise.
    ///
    /// # Errors
    /// The task fails; after [`ConnectError::retriable`] it gets the same records again.
    fn put<'a>(
        &'a mut self,
        records: &'a [ConnectRecord],
    ) -> BoxFuture<'a, Result<(), ConnectError>>;

    /// [`put`](Self::put), with the place that each record was read from. A transform may have changed the topic of a record,
    /// while [`assigned`](Self::assigned) and [`committable`](Self::committable) know the one that it was read from. The
    /// worker calls this; without an implementation it is `put`.
    ///
    /// # Errors
    /// As `put`.
    fn put_from<'a>(
        &'a mut self,
        records: &'a [ConnectRecord],
        places: &'a [RecordPlace],
    ) -> BoxFuture<'a, Result<(), ConnectError>> {
        let _ = places;
        self.put(records)
    }

    /// Records of the last [`put`](Self::put) that could not be taken for a mistake of their own, by their index. Each
    /// becomes a dead letter where errors are tolerated, and fails the task elsewhere.
    fn refused_records(&mut self) -> Vec<(usize, ConnectError)> {
        Vec::new()
    }

    /// Called when the task has got partitions, before their first records, and when it has lost some. Records of those that
    /// were taken come to their new task from the committed offset on, so what is gathered of them is to be dropped.
    ///
    /// # Errors
    /// The task fails.
    fn assigned<'a>(
        &'a mut self,
        given: &'a [SinkPartition],
        taken: &'a [SinkPartition],
    ) -> BoxFuture<'a, Result<(), ConnectError>> {
        let _ = (given, taken);
        Box::pin(ready(Ok(())))
    }

    /// Called about once a second while the task runs, with or without records: for work that is due by time.
    ///
    /// # Errors
    /// The task fails; after [`ConnectError::retriable`] it is called again.
    fn tick(&mut self) -> BoxFuture<'_, Result<(), ConnectError>> {
        Box::pin(ready(Ok(())))
    }

    /// Offsets that may be committed. Called after [`put`](Self::put) and [`tick`](Self::tick), with those behind all records
    /// that the task has taken. One that gathers records returns the offsets behind those that are where they belong.
    ///
    /// # Errors
    /// The task fails.
    fn committable<'a>(
        &'a mut self,
        reached: &'a SinkOffsets,
    ) -> BoxFuture<'a, Result<SinkOffsets, ConnectError>> {
        Box::pin(ready(Ok(reached.clone())))
    }
}
