//! The MongoDB source connector and its task.
//!
//! An offset is `{"_id": TOKEN}`, where the resume token is a JSON string. A heartbeat's offset
//! also has `HEARTBEAT`. During the initial snapshot, an offset has `copy`, holds the document's ID
//! in `_id`, and stores the token captured before the snapshot in `resume`.

use std::time::{Duration, Instant};

use ottla_connect_api::config::{ConfigDef, Properties, Settings};
use ottla_connect_api::data::{Schema, SchemaAndValue, SchemaType, Value};
use ottla_connect_api::json::Json;
use ottla_connect_api::record::ConnectRecord;
use ottla_connect_api::{
    BoxFuture, ConnectError, Connector, SourceConnector, SourceOffsets, SourceRecord, SourceTask,
};
use ottla_connectors_common::descriptor;
use ottla_connectors_common::keys::duration;

use super::config::{SourceConfig, partition};
use super::keys::definition;
use super::reader::Reader;
use super::records::RecordBuilder;
use super::steps::{Batch, Phase};
use crate::bson::{Document, Style};
use crate::client::{Deployment, SECRET_KEYS};

/// MongoDB's `MongoSourceConnector`.
pub struct MongoSource;

impl Connector for MongoSource {
    descriptor!(
        class = "com.mongodb.kafka.connect.MongoSourceConnector",
        task_class = "com.mongodb.kafka.connect.source.MongoSourceTask",
    );

    fn config(&self) -> ConfigDef {
        definition()
    }

    fn has_key(&self, name: &str) -> bool {
        SECRET_KEYS.contains(&name)
    }

    fn task_configs(&self, config: &Properties, _: usize) -> Result<Vec<Properties>, ConnectError> {
        MongoTask::new(config, &|_| None)?;
        Ok(vec![config.clone()])
    }
}

impl SourceConnector for MongoSource {
    fn start<'a>(
        &'a self,
        config: &'a Properties,
        offsets: &'a dyn SourceOffsets,
    ) -> BoxFuture<'a, Result<Box<dyn SourceTask>, ConnectError>> {
        Box::pin(async move {
            let task = MongoTask::new(config, &|partition| offsets.offset(partition))?;
            Ok(Box::new(task) as Box<dyn SourceTask>)
        })
    }

    fn preflight<'a>(
        &'a self,
        config: &'a Properties,
        offsets: &'a dyn SourceOffsets,
    ) -> BoxFuture<'a, Result<Vec<(String, String)>, ConnectError>> {
        Box::pin(async move {
            let settings = definition().parse(config)?;
            let deployment = Deployment::new(config, &settings)?;
            let offset = offsets.offset(&partition(&deployment.uri, &settings));
            let reader = reader_at(&settings, deployment, &offset.unwrap_or(Json::Null))?;
            let problem = reader.check().await.map_err(|failure| failure.error)?;
            Ok(Vec::from_iter(problem.map(|error| ("database".to_owned(), error.message))))
        })
    }

    /// Exactly-once delivery excludes the initial snapshot, which repeats records if it is
    /// interrupted.
    fn exactly_once(&self, config: &Properties) -> Option<bool> {
        Some(!SourceConfig::new(&definition().parse(config).ok()?).ok()?.has_initial_snapshot)
    }

    fn check_offset(&self, _: &Json, offset: &Json) -> Result<(), ConnectError> {
        if offset.is_null() { Ok(()) } else { token_of(offset).map(drop) }
    }
}

/// The pending read of the next batch, which survives a canceled poll.
type PendingRead = BoxFuture<'static, (Box<Reader>, Result<Batch, ConnectError>)>;

struct MongoTask {
    pending_read: PendingRead,
    records: RecordBuilder,
    partition: Json,
    heartbeat_topic: String,
    /// Zero disables heartbeats.
    heartbeat_interval: Duration,
    last_heartbeat: Option<Instant>,
    /// The latest offset given to the worker, and the offset to report after this poll's records.
    last_offset: Json,
    pending_offset: Option<Json>,
}

impl SourceTask for MongoTask {
    fn poll(&mut self) -> BoxFuture<'_, Result<Vec<SourceRecord>, ConnectError>> {
        Box::pin(async move {
            let (reader, batch) = (&mut self.pending_read).await;
            self.pending_read = start_read(reader);
            self.records_of(&batch?)
        })
    }

    fn derived_delete(
        &self,
        request: &ConnectRecord,
        stored: &ConnectRecord,
    ) -> Option<ConnectRecord> {
        self.records.delete(request, stored)
    }

    fn passed_offsets(&mut self) -> Vec<(Json, Json)> {
        self.pending_offset
            .take()
            .map(|offset| (self.partition.clone(), offset))
            .into_iter()
            .collect()
    }
}

impl MongoTask {
    fn new(
        properties: &Properties,
        offset_of: &dyn Fn(&Json) -> Option<Json>,
    ) -> Result<MongoTask, ConnectError> {
        let settings = definition().parse(properties)?;
        let deployment = Deployment::new(properties, &settings)?;
        let partition = partition(&deployment.uri, &settings);
        let offset = offset_of(&partition).unwrap_or(Json::Null);
        let reader = reader_at(&settings, deployment, &offset)?;
        Ok(MongoTask {
            pending_read: start_read(Box::new(reader)),
            records: RecordBuilder::new(properties, &settings)?,
            partition,
            heartbeat_topic: settings.string("heartbeat.topic.name"),
            heartbeat_interval: duration(&settings, "heartbeat.interval.ms"),
            last_heartbeat: None,
            last_offset: offset,
            pending_offset: None,
        })
    }

    fn records_of(&mut self, batch: &Batch) -> Result<Vec<SourceRecord>, ConnectError> {
        let token = batch.token.to_json(Style::Relaxed);
        let mut records = Vec::new();
        for event in &batch.events {
            let Some(record) = self.records.build(event)? else { continue };
            let id = event.get("_id").map(|id| id.to_json(Style::Relaxed)).unwrap_or_default();
            let offset = match batch.phase {
                Phase::Snapshot => offset(&id, &[("copy", "true"), ("resume", &token)]),
                Phase::Stream => offset(&id, &[]),
                Phase::Repair => offset(&token, &[]),
            };
            records.push(SourceRecord { record, partition: self.partition.clone(), offset });
        }
        for name in &batch.removed {
            let Some(record) = self.records.removal(name) else { continue };
            let offset = offset(&token, &[]);
            records.push(SourceRecord { record, partition: self.partition.clone(), offset });
        }
        // Advance the offset even without records, or an idle collection's offset would age out of
        // the oplog.
        let end = offset(&token, &[]);
        if batch.phase == Phase::Stream && end != self.last_offset {
            if records.is_empty() && self.is_heartbeat_due() {
                records.push(self.heartbeat(&token))
            } else {
                self.pending_offset = Some(end.clone());
            }
            self.last_offset = end;
        }
        Ok(records)
    }

    fn is_heartbeat_due(&self) -> bool {
        !self.heartbeat_interval.is_zero()
            && self.last_heartbeat.is_none_or(|last| last.elapsed() > self.heartbeat_interval)
    }

    fn heartbeat(&mut self, token: &str) -> SourceRecord {
        self.last_heartbeat = Some(Instant::now());
        let nothing = SchemaAndValue::new(Schema::optional(SchemaType::Bytes), Value::Null);
        let record = ConnectRecord::new(&self.heartbeat_topic, nothing);
        SourceRecord {
            record: ConnectRecord { key: SchemaAndValue::string(token), ..record },
            partition: self.partition.clone(),
            offset: offset(token, &[("HEARTBEAT", "true")]),
        }
    }
}

/// Creates the reader that resumes from an offset, which is null for a new connector.
fn reader_at(
    settings: &Settings,
    deployment: Deployment,
    offset: &Json,
) -> Result<Reader, ConnectError> {
    let token = if offset.is_null() { None } else { token_of(offset)? };
    let may_snapshot = offset.is_null() || offset.get("copy").is_some();
    Ok(Reader::new(SourceConfig::new(settings)?, deployment, token, may_snapshot))
}

fn start_read(mut reader: Box<Reader>) -> PendingRead {
    Box::pin(async move {
        let batch = reader.next().await;
        (reader, batch)
    })
}

fn offset(id: &str, more: &[(&str, &str)]) -> Json {
    Json::object([("_id", id)].iter().chain(more).map(|(name, text)| (*name, Json::from(*text))))
}

/// Extracts the resume token from an offset. Returns `None` for a snapshot that the Java connector
/// started.
fn token_of(offset: &Json) -> Result<Option<Document>, ConnectError> {
    let token = match (offset.get("copy"), offset.get("resume")) {
        (Some(_), None) => return Ok(None),
        (Some(_), resume) => resume,
        (None, _) => offset.get("_id"),
    };
    let token = token.and_then(|token| Document::parse(token.as_str()?).ok());
    let reason = "the offset needs _id, a string that contains a resume token as JSON";
    token.map(Some).ok_or_else(|| ConnectError::connect(reason))
}
