//! The connector, and its task.
//!
//! An offset is `{"_id": TOKEN}`, with the resume token as a text in JSON. That of a heartbeat also has `HEARTBEAT`; one
//! within a copy has `copy`, the document's id in place of the token, and the token from before the copy as `resume`.

use std::time::{Duration, Instant};

use ottla_connect_api::config::{ConfigDef, Properties};
use ottla_connect_api::data::{Schema, SchemaAndValue, SchemaType, Value};
use ottla_connect_api::json::Json;
use ottla_connect_api::record::ConnectRecord;
use ottla_connect_api::{
    BoxFuture, ConnectError, Connector, SourceConnector, SourceOffsets, SourceRecord, SourceTask,
};

use super::config::{SourceConfig, partition};
use super::keys::definition;
use super::reader::{Batch, Reader};
use super::records::Records;
use crate::keys::duration;
use crate::mongodb::bson::{Document, Style};
use crate::mongodb::client::{Deployment, SECRET_KEYS};

/// MongoDB's `MongoSourceConnector`.
pub struct MongoSource;

impl Connector for MongoSource {
    fn class(&self) -> &'static str {
        "com.mongodb.kafka.connect.MongoSourceConnector"
    }

    fn task_class(&self) -> &'static str {
        "com.mongodb.kafka.connect.source.MongoSourceTask"
    }

    fn version(&self) -> &'static str {
        crate::VERSION
    }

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

    /// A copy that is broken off repeats its records.
    fn exactly_once(&self, config: &Properties) -> Option<bool> {
        Some(SourceConfig::new(&definition().parse(config).ok()?).ok()?.copy.is_none())
    }

    fn check_offset(&self, _: &Json, offset: &Json) -> Result<(), ConnectError> {
        if offset.is_null() { Ok(()) } else { token_of(offset).map(drop) }
    }
}

/// A reader on its way to the next batch. It is kept when a poll is dropped.
type Reading = BoxFuture<'static, (Box<Reader>, Result<Batch, ConnectError>)>;

struct MongoTask {
    reading: Reading,
    records: Records,
    partition: Json,
    heartbeat_topic: String,
    /// Zero for no heartbeats.
    heartbeat_interval: Duration,
    last_heartbeat: Option<Instant>,
    /// Latest offset that the worker has got, and the one that it gets behind the records of this poll.
    reached: Json,
    passed: Option<Json>,
}

impl SourceTask for MongoTask {
    fn poll(&mut self) -> BoxFuture<'_, Result<Vec<SourceRecord>, ConnectError>> {
        Box::pin(async move {
            let (reader, batch) = (&mut self.reading).await;
            self.reading = reading(reader);
            self.records_of(&batch?)
        })
    }

    fn passed_offsets(&mut self) -> Vec<(Json, Json)> {
        self.passed.take().map(|offset| (self.partition.clone(), offset)).into_iter().collect()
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
        let token = if offset.is_null() { None } else { token_of(&offset)? };
        let may_copy = offset.is_null() || offset.get("copy").is_some();
        let reader = Reader::new(SourceConfig::new(&settings)?, deployment, token, may_copy);
        Ok(MongoTask {
            reading: reading(Box::new(reader)),
            records: Records::new(properties, &settings)?,
            partition,
            heartbeat_topic: settings.string("heartbeat.topic.name"),
            heartbeat_interval: duration(&settings, "heartbeat.interval.ms"),
            last_heartbeat: None,
            reached: offset,
            passed: None,
        })
    }

    fn records_of(&mut self, batch: &Batch) -> Result<Vec<SourceRecord>, ConnectError> {
        let token = batch.token.to_json(Style::Relaxed);
        let mut records = Vec::new();
        for event in &batch.events {
            let Some(record) = self.records.of(event)? else { continue };
            let id = event.get("_id").map(|id| id.to_json(Style::Relaxed)).unwrap_or_default();
            let offset = match batch.is_copy {
                true => offset(&id, &[("copy", "true"), ("resume", &token)]),
                false => offset(&id, &[]),
            };
            records.push(SourceRecord { record, partition: self.partition.clone(), offset });
        }
        // The place moves on without records too, or the oplog would lose that of a quiet collection.
        let end = offset(&token, &[]);
        if !batch.is_copy && end != self.reached {
            match records.is_empty() && self.is_heartbeat_due() {
                true => records.push(self.heartbeat(&token)),
                false => self.passed = Some(end.clone()),
            }
            self.reached = end;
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

fn reading(mut reader: Box<Reader>) -> Reading {
    Box::pin(async move {
        let batch = reader.next().await;
        (reader, batch)
    })
}

fn offset(id: &str, more: &[(&str, &str)]) -> Json {
    Json::object([("_id", id)].iter().chain(more).map(|(name, text)| (*name, Json::from(*text))))
}

/// The resume token in an offset; `None` within a copy that the original has begun.
fn token_of(offset: &Json) -> Result<Option<Document>, ConnectError> {
    let token = match (offset.get("copy"), offset.get("resume")) {
        (Some(_), None) => return Ok(None),
        (Some(_), resume) => resume,
        (None, _) => offset.get("_id"),
    };
    let token = token.and_then(|token| Document::parse(token.as_str()?).ok());
    let reason = "the offset needs _id, a text with a resume token in JSON";
    token.map(Some).ok_or_else(|| ConnectError::connect(reason))
}
