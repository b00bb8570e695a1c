//! The MongoDB sink connector and its task.
//!
//! Each batch is converted to a queue of writes once. A retry sends only the rest of the queue,
//! with the same generated IDs.

use std::collections::VecDeque;
use std::time::{Duration, UNIX_EPOCH};

use ottla_connect_api::config::{ConfigDef, Properties};
use ottla_connect_api::record::ConnectRecord;
use ottla_connect_api::{
    BoxFuture, ConnectError, Connector, RecordPosition, SinkConnector, SinkPartition, SinkTask,
};
use ottla_connectors_common::descriptor;
use ottla_connectors_common::keys::tolerates_errors;
use ottla_connectors_common::outbound::Backoff;
use ottla_connectors_common::routing::{TopicRouting, own_positions};

use super::config::{SinkConfig, TopicConfig, parse_override};
use super::keys::definition;
use super::native::FieldForms;
use super::offset_ids::OffsetIds;
use super::processors::IdStrategy;
use super::writes::{Namespace, Write, writes};
use crate::bson::{Bson, Document};
use crate::client::{Connection, Deployment, MongoError, SECRET_KEYS};

const INITIAL_BACKOFF: Duration = Duration::from_millis(100);
/// The server's `maxBsonObjectSize`, which limits both a single write and the total size of a
/// command's writes.
const BYTES_MAX: usize = 16 << 20;
/// The server's `maxWriteBatchSize`.
const WRITES_MAX: usize = 100_000;
/// Codes for a command that failed because of one record: excessive nesting, invalid BSON, an
/// invalid namespace, or excessive size.
const RECORD_ERROR_CODES: [i64; 4] = [15, 22, 73, 10334];
/// Write error codes that any record would get: unauthorized, or an Atlas limit.
const FATAL_WRITE_CODES: [i64; 2] = [13, 8000];
const DUPLICATE_KEY: i64 = 11000;
const FAILED_VALIDATION: i64 = 121;

/// MongoDB's `MongoSinkConnector`.
pub struct MongoSink;

impl Connector for MongoSink {
    descriptor!(
        class = "com.mongodb.kafka.connect.MongoSinkConnector",
        task_class = "com.mongodb.kafka.connect.sink.MongoSinkTask",
    );

    fn config(&self) -> ConfigDef {
        definition()
    }

    fn has_key(&self, name: &str) -> bool {
        SECRET_KEYS.contains(&name) || parse_override(name).is_some()
    }

    fn task_configs(
        &self,
        config: &Properties,
        tasks_max: usize,
    ) -> Result<Vec<Properties>, ConnectError> {
        MongoTask::new(config)?;
        Ok(vec![config.clone(); tasks_max.max(1)])
    }
}

impl SinkConnector for MongoSink {
    fn start<'a>(
        &'a self,
        config: &'a Properties,
    ) -> BoxFuture<'a, Result<Box<dyn SinkTask>, ConnectError>> {
        Box::pin(async move { Ok(Box::new(MongoTask::new(config)?) as Box<dyn SinkTask>) })
    }

    fn preflight<'a>(
        &'a self,
        config: &'a Properties,
    ) -> BoxFuture<'a, Result<Vec<(String, String)>, ConnectError>> {
        Box::pin(async move {
            let deployment = MongoTask::new(config)?.deployment;
            deployment.connect().await.map_err(|failure| failure.error)?;
            Ok(Vec::new())
        })
    }
}

/// A write that the server has not confirmed.
struct QueuedWrite {
    /// The record's index in the batch.
    record: usize,
    namespace: Namespace,
    command: (&'static str, &'static str),
    bytes: Vec<u8>,
    /// The maximum number of writes in a command that starts with this write.
    writes_max: usize,
    /// Whether a failed attempt may already have applied the write.
    may_be_applied: bool,
}

struct MongoTask {
    config: SinkConfig,
    deployment: Deployment,
    routing: TopicRouting,
    offset_ids: OffsetIds,
    forms: FieldForms,
    worker_tolerates_errors: bool,
    connection: Option<Connection>,
    backoff: Backoff,
    /// Empty between batches.
    queue: VecDeque<QueuedWrite>,
    rejected: Vec<(usize, ConnectError)>,
}

impl SinkTask for MongoTask {
    fn put<'a>(
        &'a mut self,
        records: &'a [ConnectRecord],
    ) -> BoxFuture<'a, Result<(), ConnectError>> {
        Box::pin(async move { self.put_from(records, &own_positions(records)?).await })
    }

    fn put_from<'a>(
        &'a mut self,
        records: &'a [ConnectRecord],
        positions: &'a [RecordPosition],
    ) -> BoxFuture<'a, Result<(), ConnectError>> {
        Box::pin(async move {
            self.backoff.ready().await?;
            if self.queue.is_empty() {
                self.prepare(records, positions)
                    .await
                    .map_err(|failure| self.backoff.failed(failure))?;
            }
            self.write_queue().await.map_err(|failure| self.backoff.failed(failure))?;
            self.backoff.succeeded();
            self.apply_own_tolerance(records)
        })
    }

    fn refused_records(&mut self) -> Vec<(usize, ConnectError)> {
        std::mem::take(&mut self.rejected)
    }

    fn topics_matched(&mut self, topics: &[String]) {
        self.routing.add_topics(topics);
    }

    fn topic_identified(&mut self, partition: &SinkPartition, topic_id: &str) {
        self.offset_ids.generations.topic_identified(&partition.topic, topic_id);
    }

    fn assigned<'a>(
        &'a mut self,
        _: &'a [SinkPartition],
        taken: &'a [SinkPartition],
    ) -> BoxFuture<'a, Result<(), ConnectError>> {
        // The retried batch will lack the revoked partitions' records, so the queue must be
        // rebuilt.
        if !taken.is_empty() {
            self.queue.clear();
        }
        self.routing
            .warn_about_shared_keys(|name| self.config.for_topic(name).keyed_collection(name));
        Box::pin(std::future::ready(Ok(())))
    }
}

impl MongoTask {
    fn new(properties: &Properties) -> Result<MongoTask, ConnectError> {
        Ok(MongoTask {
            deployment: Deployment::new(properties, &definition().parse(properties)?)?,
            config: SinkConfig::new(properties)?,
            worker_tolerates_errors: tolerates_errors(properties),
            routing: TopicRouting::new(properties)?,
            offset_ids: OffsetIds::default(),
            forms: FieldForms::default(),
            connection: None,
            backoff: Backoff::new(INITIAL_BACKOFF, None),
            queue: VecDeque::new(),
            rejected: Vec::new(),
        })
    }

    async fn prepare(
        &mut self,
        records: &[ConnectRecord],
        positions: &[RecordPosition],
    ) -> Result<(), MongoError> {
        self.rejected.clear();
        self.offset_ids.generations.trim();
        self.forms.trim();
        let now_ms = UNIX_EPOCH.elapsed().unwrap_or_default().as_millis() as i64;
        // A partial queue would be taken for the whole batch after a failure.
        let mut queue = VecDeque::new();
        for (index, (record, position)) in records.iter().zip(positions).enumerate() {
            let config = self.config.for_topic(&record.topic);
            let offset_id = match config.chain.strategy {
                IdStrategy::KafkaMetadata => Some(
                    self.offset_ids
                        .id(&self.deployment, &self.routing, config, record, position)
                        .await?,
                ),
                _ => None,
            };
            let mut built = writes(config, record, offset_id.clone(), now_ms, &mut self.forms);
            if self.forms.has_unknown() {
                let mut connection = match self.connection.take() {
                    Some(connection) => connection,
                    None => self.deployment.connect().await?,
                };
                self.forms.look_up(&mut connection).await?;
                self.connection = Some(connection);
                built = writes(config, record, offset_id, now_ms, &mut self.forms);
            }
            let queued = |(namespace, writes)| Self::queued(config, index, namespace, writes);
            match built.and_then(queued) {
                Ok(queued) => queue.extend(queued),
                Err(error) => self.rejected.push((index, error)),
            }
        }
        self.queue = queue;
        Ok(())
    }

    fn queued(
        config: &TopicConfig,
        index: usize,
        namespace: Namespace,
        writes: Vec<Write>,
    ) -> Result<Vec<QueuedWrite>, ConnectError> {
        let queued = writes.into_iter().map(|write| {
            let bytes = write.element.encode().filter(|bytes| bytes.len() <= BYTES_MAX);
            let reason = "the document is larger than 16 MiB, or has a zero byte in a field name";
            Ok(QueuedWrite {
                record: index,
                namespace: namespace.clone(),
                command: write.command,
                bytes: bytes.ok_or_else(|| ConnectError::data(reason))?,
                writes_max: config.writes_max.min(WRITES_MAX),
                may_be_applied: false,
            })
        });
        queued.collect()
    }

    async fn write_queue(&mut self) -> Result<(), MongoError> {
        while !self.queue.is_empty() {
            let mut connection = match self.connection.take() {
                Some(connection) => connection,
                None => self.deployment.connect().await?,
            };
            let count = self.next_count();
            let written = self.write(&mut connection, count).await;
            if written.is_err() {
                self.queue.range_mut(..count).for_each(|write| write.may_be_applied = true);
            }
            self.queue.drain(..written?);
            self.connection = Some(connection);
        }
        Ok(())
    }

    /// Returns how many writes at the front of the queue fit into one command.
    fn next_count(&self) -> usize {
        let first = &self.queue[0];
        let mut bytes = 0;
        let alike = self.queue.iter().take(first.writes_max).take_while(|write| {
            bytes += write.bytes.len();
            write.command == first.command
                && write.namespace == first.namespace
                && bytes <= BYTES_MAX
        });
        alike.count()
    }

    /// Sends the first `count` writes and returns how many were applied or rejected. The server
    /// stops at the first write that it rejects.
    async fn write(
        &mut self,
        connection: &mut Connection,
        count: usize,
    ) -> Result<usize, MongoError> {
        let QueuedWrite { namespace: (database, collection), command: (name, field), .. } =
            &self.queue[0];
        let command = Document::from_field(name, collection.as_str())
            .with("writeConcern", self.deployment.uri.write_concern.clone());
        let elements: Vec<&[u8]> = self.queue.range(..count).map(|write| &*write.bytes).collect();
        let reply = match connection.run_with(database, command, field, &elements).await {
            Err(failure) if RECORD_ERROR_CODES.contains(&failure.code) => {
                if count == 1 {
                    return Ok(self.reject(0, failure));
                }
                self.queue.range_mut(..count).for_each(|write| write.writes_max = count / 2);
                return Ok(0);
            }
            reply => reply?,
        };
        if let Some(report) = reply.document("writeConcernError") {
            return Err(MongoError::from_reply(&connection.name, report));
        }
        let Some(report) = reply.items("writeErrors").first().and_then(Bson::as_document) else {
            return Ok(count);
        };
        let failure = MongoError::from_reply(&connection.name, report);
        if failure.error.is_retriable() || FATAL_WRITE_CODES.contains(&failure.code) {
            return Err(failure);
        }
        let index = report.number("index").and_then(|index| usize::try_from(index).ok());
        let index = index.filter(|index| *index < count).ok_or_else(|| connection.malformed())?;
        let is_same_id =
            failure.code == DUPLICATE_KEY && report.get_path("keyPattern._id").is_some();
        let is_duplicate = is_same_id && self.queue[index].may_be_applied;
        Ok(if is_duplicate { index + 1 } else { self.reject(index, failure) })
    }

    /// Rejects a write's record, and returns the number of writes up to and including that write.
    fn reject(&mut self, index: usize, failure: MongoError) -> usize {
        let QueuedWrite { record, namespace: (database, collection), .. } = &self.queue[index];
        let meaning = match failure.code {
            DUPLICATE_KEY => " (duplicate key)",
            FAILED_VALIDATION => " (failed validation)",
            _ => "",
        };
        // The server's message can quote the document.
        let message = format!(
            "{database}.{collection} rejected a record with error {}{meaning}",
            failure.code
        );
        let error = ConnectError::data(message).with_sensitive_message(failure.error.message);
        self.rejected.push((*record, error));
        index + 1
    }

    /// Handles rejected records, by failing or by skipping them, if `mongo.errors.tolerance`
    /// differs from `errors.tolerance`.
    fn apply_own_tolerance(&mut self, records: &[ConnectRecord]) -> Result<(), ConnectError> {
        self.rejected.sort_by_key(|(index, _)| *index);
        self.rejected.dedup_by_key(|(index, _)| *index);
        for (index, error) in std::mem::take(&mut self.rejected) {
            let ConnectRecord { topic, partition, offset, .. } = &records[index];
            match (self.config.for_topic(topic).tolerates_errors, self.worker_tolerates_errors) {
                (Some(false), true) => return Err(error),
                (Some(true), false) => {
                    tracing::warn!(topic, partition, offset, %error, "record is invalid");
                    ottla_connect_warnings::skipped(
                        &format!("records of {topic}"),
                        format_args!("skipped a record of {topic} that cannot be written"),
                    );
                }
                _ => self.rejected.push((index, error)),
            }
        }
        Ok(())
    }
}
