//! The MQTT source, which writes one record per message.
//!
//! The server tracks progress instead of the worker: a message is acknowledged only after Kafka has
//! acknowledged its record. The committed offset just lists the subscriptions, so that a later
//! configuration can unsubscribe from the filters that it no longer uses.

use std::sync::Arc;
use std::time::Duration;

use ottla_connect_api::config::{ConfigDef, Properties};
use ottla_connect_api::data::{Schema, SchemaAndValue, SchemaType, Value};
use ottla_connect_api::json::Json;
use ottla_connect_api::record::{ConnectRecord, Header};
use ottla_connect_api::{
    BoxFuture, ConnectError, Connector, RecordPosition, SourceConnector, SourceOffsets,
    SourceRecord, SourceTask,
};
use ottla_connect_warnings::inherit;
use ottla_connectors_common::descriptor;
use ottla_connectors_common::tolerance::Tolerance;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinHandle;
use tokio::time::timeout;

use super::config::{CLEAN_SESSION, ClientConfig, is_text, source_definition};
use super::packet::Message;
use super::pending_acks::PendingAcks;
use super::preflight;
use super::retries::Retries;
use super::session::{Event, Session};

/// How long to wait for acknowledgments to be sent after a commit, which may be the task's last.
const ACK_TIMEOUT: Duration = Duration::from_millis(500);

/// Confluent's `MqttSourceConnector`.
pub struct MqttSource;

impl Connector for MqttSource {
    descriptor!(
        class = "io.confluent.connect.mqtt.MqttSourceConnector",
        task_class = "io.confluent.connect.mqtt.MqttSourceTask",
    );

    fn config(&self) -> ConfigDef {
        source_definition()
    }

    /// Returns a single task. Otherwise, changing the task count would strand messages in abandoned
    /// sessions.
    fn task_configs(&self, config: &Properties, _: usize) -> Result<Vec<Properties>, ConnectError> {
        Ok(vec![config.clone()])
    }
}

impl SourceConnector for MqttSource {
    fn start<'a>(
        &'a self,
        config: &'a Properties,
        offsets: &'a dyn SourceOffsets,
    ) -> BoxFuture<'a, Result<Box<dyn SourceTask>, ConnectError>> {
        Box::pin(async move {
            let task = MqttTask::start(config, offsets.offset(&partition()))?;
            Ok(Box::new(task) as Box<dyn SourceTask>)
        })
    }

    /// Checks the TLS stores and the credentials.
    fn preflight<'a>(
        &'a self,
        properties: &'a Properties,
        _: &'a dyn SourceOffsets,
    ) -> BoxFuture<'a, Result<Vec<(String, String)>, ConnectError>> {
        Box::pin(async move {
            let settings = source_definition().parse(properties)?;
            preflight::check(&settings).await
        })
    }

    fn exactly_once(&self, _: &Properties) -> Option<bool> {
        Some(false)
    }
}

fn partition() -> Json {
    Json::object([("mqtt", Json::from("subscriptions"))])
}

struct MqttTask {
    topic: String,
    batch_max: usize,
    /// The offset to commit. Records carry their sequence number instead.
    subscriptions: Json,
    has_just_subscribed: bool,
    schemas: Schemas,
    session: JoinHandle<()>,
    events: mpsc::UnboundedReceiver<Event>,
    written: watch::Sender<i64>,
    acked: watch::Receiver<i64>,
    /// The error that ended the session, which is reported after its last messages.
    failure: Option<ConnectError>,
}

struct Schemas {
    bytes: Arc<Schema>,
    number: Arc<Schema>,
    flag: Arc<Schema>,
}

impl MqttTask {
    fn start(properties: &Properties, committed: Option<Json>) -> Result<MqttTask, ConnectError> {
        let settings = source_definition().parse(properties)?;
        let count = |key: &str| settings.number(key).unwrap_or(1) as usize;
        let connector = properties.get("name").cloned().unwrap_or_default();
        let is_persistent = !settings.flag(CLEAN_SESSION);
        let config = ClientConfig::new(&settings, is_persistent.then_some(connector.as_str()))?;
        let filters = settings.list("mqtt.topics").to_vec();
        let persistent_filters = if is_persistent { filters.join(",") } else { String::new() };
        let earlier = committed
            .as_ref()
            .and_then(|offset| offset.get("topics")?.as_str())
            .unwrap_or_default();
        let is_stale =
            |filter: &String| !filter.is_empty() && is_text(filter) && !filters.contains(filter);
        let (event_sender, events) = mpsc::unbounded_channel();
        let (written, written_receiver) = watch::channel(0);
        let (acked_sender, acked) = watch::channel(0);
        let session = Session {
            connector,
            stale_filters: earlier.split(',').map(str::to_owned).filter(is_stale).collect(),
            filters,
            expects_session: is_persistent && !earlier.is_empty(),
            has_subscribed: false,
            tolerance: Tolerance::new(properties, &[]),
            retries: Retries::new(config.retry_time_max),
            config,
            pending_acks: PendingAcks::new(count("records.buffer.queue.size")),
            events: event_sender,
            written: written_receiver,
            acked: acked_sender,
        };
        let schema = |kind| Arc::new(Schema::new(kind));
        Ok(MqttTask {
            topic: settings.string("kafka.topic"),
            batch_max: count("records.buffer.queue.max.batch.size"),
            subscriptions: Json::object([("topics", Json::from(persistent_filters))]),
            has_just_subscribed: false,
            schemas: Schemas {
                bytes: schema(SchemaType::Bytes),
                number: schema(SchemaType::Int32),
                flag: schema(SchemaType::Boolean),
            },
            session: tokio::spawn(inherit(session.run())),
            events,
            written,
            acked,
            failure: None,
        })
    }

    fn record(&self, number: i64, message: Message) -> SourceRecord {
        let Schemas { bytes, number: integer, flag } = &self.schemas;
        let headers = [
            ("mqtt.message.id", integer, Value::Int32(message.id.into())),
            ("mqtt.qos", integer, Value::Int32(message.qos.into())),
            ("mqtt.retained", flag, Value::Boolean(message.is_retained)),
            ("mqtt.duplicate", flag, Value::Boolean(message.is_duplicate)),
        ];
        let headers = headers.map(|(key, schema, value)| Header {
            key: key.to_owned(),
            value: SchemaAndValue::new(Arc::clone(schema), value),
        });
        let value = SchemaAndValue::new(Arc::clone(bytes), Value::Bytes(message.payload));
        let record = ConnectRecord {
            key: SchemaAndValue::string(message.topic),
            headers: headers.into(),
            ..ConnectRecord::new(self.topic.as_str(), value)
        };
        SourceRecord { record, partition: Json::Null, offset: Json::Integer(number) }
    }
}

impl SourceTask for MqttTask {
    fn poll(&mut self) -> BoxFuture<'_, Result<Vec<SourceRecord>, ConnectError>> {
        Box::pin(async move {
            let mut events = Vec::new();
            let mut records = Vec::new();
            if self.events.recv_many(&mut events, self.batch_max).await == 0 {
                let unexplained = || ConnectError::connect("the MQTT session has ended");
                return Err(self.failure.take().unwrap_or_else(unexplained));
            }
            for event in events {
                match event {
                    Event::Message(number, message) => records.push(self.record(number, message)),
                    Event::Subscribed => self.has_just_subscribed = true,
                    Event::Failed(error) => self.failure = Some(error),
                }
            }
            Ok(records)
        })
    }

    fn passed_offsets(&mut self) -> Vec<(Json, Json)> {
        if std::mem::take(&mut self.has_just_subscribed) {
            vec![(Json::Null, self.subscriptions.clone())]
        } else {
            Vec::new()
        }
    }

    fn written_out(&self, _: Json, _: Json) -> (Json, Json) {
        (partition(), self.subscriptions.clone())
    }

    fn acknowledged(&mut self, _: &Json, offset: &Json, _: Option<&RecordPosition>) {
        if let Json::Integer(number) = offset {
            self.written.send_replace(*number);
        }
    }

    fn committed<'a>(&'a mut self, _: &'a [(Json, Json)]) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            let written = *self.written.borrow();
            // Messages that are not acknowledged in time are redelivered.
            let _ = timeout(ACK_TIMEOUT, self.acked.wait_for(|acked| *acked >= written)).await;
        })
    }
}

impl Drop for MqttTask {
    fn drop(&mut self) {
        self.session.abort();
    }
}
