//! The connector traits. A source imports records into Kafka, and a sink exports them.
//!
//! A connector describes itself and divides its work into tasks. The worker runs the tasks, stores
//! their offsets, converts and transforms their records, and produces to or consumes from the
//! topics.

use std::collections::BTreeMap;
use std::future::{Future, ready};
use std::pin::Pin;
use std::sync::Arc;

use crate::config::{ConfigDef, Properties};
use crate::error::ConnectError;
use crate::json::Json;
use crate::record::ConnectRecord;

/// The boxed future that the async methods of these traits return.
pub type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// The methods common to source and sink connectors.
pub trait Connector: Send + Sync {
    /// Returns the class name by which configurations select the connector.
    fn class(&self) -> &'static str;

    /// Returns the class name of the connector's tasks, as shown in `task.class`.
    fn task_class(&self) -> &'static str;

    /// Returns the connector's version.
    fn version(&self) -> &'static str;

    /// Returns the definitions of the connector-specific settings.
    fn config(&self) -> ConfigDef;

    /// Returns whether `name` is a supported setting that [`config`](Self::config) cannot list
    /// because the user chooses part of the name, as in `column.mask.with.5.chars`.
    fn has_key(&self, name: &str) -> bool {
        let _ = name;
        false
    }

    /// Returns whether [`config`](Self::config) and [`has_key`](Self::has_key) cover every setting
    /// that the connector reads. If they do, the worker rejects unknown data-exclusion settings.
    ///
    /// `None` is treated as `false` for a connector in another process and as `true` otherwise.
    fn lists_all_keys(&self) -> Option<bool> {
        None
    }

    /// Returns whether the connector creates its own Kafka clients from prefixed client settings
    /// such as `source.admin.sasl.mechanism`. If so, the worker checks which resources their
    /// authentication settings access.
    fn makes_clients(&self) -> bool {
        false
    }

    /// Returns the setting, if any, that names a file or directory that the connector accesses on
    /// the worker. A worker that is reachable from other machines permits only the paths listed in
    /// its own configuration.
    fn file_key(&self) -> Option<&'static str> {
        None
    }

    /// Validates the configuration as a whole. Returns pairs of a setting name from
    /// [`config`](Self::config) and an error message. It is called only if every setting is valid
    /// by itself, and must not block.
    fn validate(&self, config: &Properties) -> Vec<(String, String)> {
        let _ = config;
        Vec::new()
    }

    /// Returns up to `tasks_max` task configurations.
    ///
    /// # Errors
    /// Fails if the connector cannot work with this configuration.
    fn task_configs(
        &self,
        config: &Properties,
        tasks_max: usize,
    ) -> Result<Vec<Properties>, ConnectError>;
}

/// A connector that imports records into Kafka.
pub trait SourceConnector: Connector {
    /// Starts a task. `offsets` provides the committed source offsets.
    ///
    /// # Errors
    /// Fails if the task cannot start.
    fn start<'a>(
        &'a self,
        config: &'a Properties,
        offsets: &'a dyn SourceOffsets,
    ) -> BoxFuture<'a, Result<Box<dyn SourceTask>, ConnectError>>;

    /// Checks whether a task that starts from `offsets` would deliver the selected data unchanged.
    /// The worker calls it for a configuration that passed [`Connector::validate`]. It may read
    /// from the external system, but must not change it, and may be dropped while it is pending.
    ///
    /// Returns the problems that would fail the task, as pairs of a setting name and a message.
    ///
    /// # Errors
    /// Fails if the check could not be made, for example because the system is unreachable.
    fn preflight<'a>(
        &'a self,
        config: &'a Properties,
        offsets: &'a dyn SourceOffsets,
    ) -> BoxFuture<'a, Result<Vec<(String, String)>, ConnectError>> {
        let _ = (config, offsets);
        Box::pin(ready(Ok(Vec::new())))
    }

    /// Returns whether, with this configuration, committing records and offsets atomically delivers
    /// each record exactly once. `None` means unknown.
    fn exactly_once(&self, config: &Properties) -> Option<bool> {
        let _ = config;
        None
    }

    /// Returns whether the tasks can define transaction boundaries, as
    /// `transaction.boundary=connector` requires.
    fn chooses_transactions(&self, config: &Properties) -> bool {
        let _ = config;
        false
    }

    /// Returns whether the tasks need the Kafka position of each written record. See
    /// [`SourceTask::acknowledged`].
    fn wants_places(&self) -> bool {
        false
    }

    /// Validates an offset that a user sets. A null `offset` removes the stored offset.
    ///
    /// # Errors
    /// Fails if the connector could not resume from this offset.
    fn check_offset(&self, partition: &Json, offset: &Json) -> Result<(), ConnectError> {
        let _ = (partition, offset);
        Ok(())
    }
}

/// A source's committed offsets, by source partition. Partitions and offsets are JSON objects that
/// the connector defines.
pub trait SourceOffsets: Send + Sync {
    /// Returns a partition's committed offset, or `None` if it has none.
    fn offset(&self, partition: &Json) -> Option<Json>;

    /// Returns all of the connector's partitions with their offsets.
    fn all(&self) -> Vec<(Json, Json)>;
}

/// A record and its position in the source system.
#[derive(Clone, Debug)]
pub struct SourceRecord {
    /// The record to write to Kafka.
    pub record: ConnectRecord,
    /// The source partition, such as `{"filename": "/var/log/messages"}`.
    pub partition: Json,
    /// The position after this record. A task that starts there resumes with the next record.
    pub offset: Json,
}

/// The position of a record in Kafka.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecordPosition {
    /// The name of the topic.
    pub topic: Arc<str>,
    /// The partition index.
    pub partition: i32,
    /// The offset of the record in the partition.
    pub offset: i64,
}

/// A task that imports records into Kafka. The worker drops the task to stop it.
pub trait SourceTask: Send {
    /// Waits for records. The future may be dropped while it is pending, and the result may be
    /// empty.
    ///
    /// # Errors
    /// An error fails the task, except that the task is polled again after a
    /// [`ConnectError::retriable`] error. The task's status shows that error until a poll succeeds,
    /// so a task that has recovered should return at once, even without records.
    fn poll(&mut self) -> BoxFuture<'_, Result<Vec<SourceRecord>, ConnectError>>;

    /// Returns the source partitions that have ended, such as deleted files. Their offsets are
    /// removed after the records from the last [`poll`](Self::poll) have been written.
    fn ended_partitions(&mut self) -> Vec<Json> {
        Vec::new()
    }

    /// Returns partitions and offsets that no record carries, such as a log position reached by
    /// skipping irrelevant entries. They are committed after the records from the last
    /// [`poll`](Self::poll).
    fn passed_offsets(&mut self) -> Vec<(Json, Json)> {
        Vec::new()
    }

    /// Returns the delete for a record that the worker has read from the topic of a
    /// [`Removal`](crate::removal::Removal) whose event has no value. `None` means that the record
    /// is itself a delete, or belongs to another table.
    fn derived_delete(
        &self,
        _request: &ConnectRecord,
        _stored: &ConnectRecord,
    ) -> Option<ConnectRecord> {
        None
    }

    /// Returns the transaction boundaries within the records from the last [`poll`](Self::poll), in
    /// order. Called only with `transaction.boundary=connector`.
    fn transaction_ends(&mut self) -> Vec<TransactionEnd> {
        Vec::new()
    }

    /// Expands a partition and offset into the form that is committed. A high-volume source can
    /// attach a compact form to each record and expand only the few that are committed or
    /// displayed.
    fn written_out(&self, partition: Json, offset: Json) -> (Json, Json) {
        (partition, offset)
    }

    /// Called for each record, in `poll` order, once the brokers have acknowledged it. `position` is
    /// `None` if the record was filtered out or skipped.
    ///
    /// Tasks in an external program are notified before the next `poll`, and only if
    /// [`SourceConnector::wants_places`] returns `true`.
    fn acknowledged(&mut self, partition: &Json, offset: &Json, position: Option<&RecordPosition>) {
        let _ = (partition, offset, position);
    }

    /// Called after each offset commit, including the final commit when the task stops. Records up
    /// to these offsets are never requested again.
    fn committed<'a>(&'a mut self, offsets: &'a [(Json, Json)]) -> BoxFuture<'a, ()> {
        let _ = offsets;
        Box::pin(ready(()))
    }
}

/// A transaction boundary defined by a source task.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TransactionEnd {
    /// The number of records in the batch that precede the boundary.
    pub records: usize,
    /// Whether to commit. An abort discards the records but still advances the source offsets.
    pub is_commit: bool,
}

/// A connector that exports records from Kafka.
pub trait SinkConnector: Connector {
    /// Starts a task.
    ///
    /// # Errors
    /// Fails if the task cannot start.
    fn start<'a>(
        &'a self,
        config: &'a Properties,
    ) -> BoxFuture<'a, Result<Box<dyn SinkTask>, ConnectError>>;

    /// Checks whether the external system would accept the selected topics, under the same rules
    /// as [`SourceConnector::preflight`].
    ///
    /// # Errors
    /// Fails if the check could not be made, for example because the system is unreachable.
    fn preflight<'a>(
        &'a self,
        config: &'a Properties,
    ) -> BoxFuture<'a, Result<Vec<(String, String)>, ConnectError>> {
        let _ = config;
        Box::pin(ready(Ok(Vec::new())))
    }
}

/// A topic partition that a sink task consumes.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SinkPartition {
    /// The name of the topic.
    pub topic: Arc<str>,
    /// The partition index.
    pub partition: i32,
}

/// The offset after the last record, for each partition.
pub type SinkOffsets = BTreeMap<SinkPartition, i64>;

/// A task that exports records from Kafka. The worker drops the task to stop it.
pub trait SinkTask: Send {
    /// Processes records, which are in offset order within each partition. Once this returns, their
    /// offsets may be committed unless [`committable`](Self::committable) holds them back.
    ///
    /// # Errors
    /// An error fails the task, except that the same records are redelivered after a
    /// [`ConnectError::retriable`] error.
    fn put<'a>(
        &'a mut self,
        records: &'a [ConnectRecord],
    ) -> BoxFuture<'a, Result<(), ConnectError>>;

    /// Like [`put`](Self::put), but also receives each record's original position. A transform may
    /// have changed a record's topic, whereas [`assigned`](Self::assigned) and
    /// [`committable`](Self::committable) refer to the original topic. The worker calls this
    /// method, which delegates to `put` by default.
    ///
    /// # Errors
    /// The same as for `put`.
    fn put_from<'a>(
        &'a mut self,
        records: &'a [ConnectRecord],
        positions: &'a [RecordPosition],
    ) -> BoxFuture<'a, Result<(), ConnectError>> {
        let _ = positions;
        self.put(records)
    }

    /// Returns whether the task needs an interrupted batch to have the same records of each
    /// partition after a crash or rebalance, so that its system can recognize a repeated write. The
    /// worker then commits offsets before and after every batch. The task must not buffer records.
    fn needs_stable_batches(&self) -> bool {
        false
    }

    /// Returns whether the task may need further records before it reports earlier ones as
    /// [committable](Self::committable). The worker then does not order the partitions of a topic at a
    /// change of its key, because that waits for a commit.
    fn buffers_records(&self) -> bool {
        false
    }

    /// Returns the index and error of each record in the last [`put`](Self::put) that was rejected
    /// as invalid. If errors are tolerated, these records go to the dead-letter queue; otherwise
    /// the task fails.
    fn refused_records(&mut self) -> Vec<(usize, ConnectError)> {
        Vec::new()
    }

    /// Called when partitions are assigned (`provided`), before their first records arrive, and when
    /// partitions are revoked (`taken`). The task must discard records buffered for revoked
    /// partitions, because their new owner resumes from the committed offset.
    ///
    /// # Errors
    /// An error fails the task.
    fn assigned<'a>(
        &'a mut self,
        provided: &'a [SinkPartition],
        taken: &'a [SinkPartition],
    ) -> BoxFuture<'a, Result<(), ConnectError>> {
        let _ = (provided, taken);
        Box::pin(ready(Ok(())))
    }

    /// Called before [`assigned`](Self::assigned) with all topics that `topics.regex` has matched
    /// since the task started, including those that the connector's other tasks read.
    fn topics_matched(&mut self, topics: &[String]) {
        let _ = topics;
    }

    /// Called with the ID of a partition's topic, in Kafka's text form, after the partition is
    /// [`assigned`](Self::assigned) and before its first records arrive. A topic that was deleted
    /// and created again has a new ID and reuses the old offsets. The method is not called if the
    /// cluster has no topic IDs.
    fn topic_identified(&mut self, partition: &SinkPartition, topic_id: &str) {
        let _ = (partition, topic_id);
    }

    /// Performs time-based work. Called about once per second, whether or not records arrive.
    ///
    /// # Errors
    /// An error fails the task, except that the call is repeated after a
    /// [`ConnectError::retriable`] error.
    fn tick(&mut self) -> BoxFuture<'_, Result<(), ConnectError>> {
        Box::pin(ready(Ok(())))
    }

    /// Returns the offsets that are safe to commit. Called after [`put`](Self::put) and
    /// [`tick`](Self::tick). `reached` holds the offsets after all records that the task has
    /// received. A task that buffers records returns the offsets after the records that it has
    /// delivered.
    ///
    /// # Errors
    /// An error fails the task.
    fn committable<'a>(
        &'a mut self,
        reached: &'a SinkOffsets,
    ) -> BoxFuture<'a, Result<SinkOffsets, ConnectError>> {
        Box::pin(ready(Ok(reached.clone())))
    }
}
