//! The MQTT sink, which publishes each record to the MQTT topic of the same name.
//!
//! It always uses a clean session. Kafka offsets determine which records are resent, and a server
//! that remembered QoS 2 packet IDs would mistake new messages for duplicates.

use bytes::Bytes;
use ottla_connect_api::config::{ConfigDef, Properties};
use ottla_connect_api::data::Value;
use ottla_connect_api::record::ConnectRecord;
use ottla_connect_api::{BoxFuture, ConnectError, Connector, SinkConnector, SinkTask};
use ottla_connectors_common::descriptor;
use tokio::time::Instant;

use super::config::{CLIENT_ID, ClientConfig, is_text, sink_definition};
use super::connection::Connection;
use super::packet::{self, AckKind, Message, PAYLOAD_BYTES_MAX, PINGREQ, Packet};
use super::preflight;
use super::retries::Retries;

/// The maximum number of unacknowledged messages for each QoS. Servers allow few at QoS 2;
/// Mosquitto allows 20.
const IN_FLIGHT_MAX: [usize; 3] = [500, 100, 10];
/// How many times the server must disconnect on a single message before the message is considered
/// rejected.
const INDIVIDUAL_ATTEMPTS: usize = 3;

/// Confluent's `MqttSinkConnector`.
pub struct MqttSink;

impl Connector for MqttSink {
    descriptor!(
        class = "io.confluent.connect.mqtt.MqttSinkConnector",
        task_class = "io.confluent.connect.mqtt.MqttSinkTask",
    );

    fn config(&self) -> ConfigDef {
        sink_definition()
    }

    fn task_configs(
        &self,
        config: &Properties,
        tasks_max: usize,
    ) -> Result<Vec<Properties>, ConnectError> {
        let mut tasks = vec![config.clone(); tasks_max.max(1)];
        for (number, task) in tasks.iter_mut().enumerate().skip(1) {
            if let Some(id) = task.get_mut(CLIENT_ID).filter(|id| !id.trim().is_empty()) {
                *id = format!("{}-{number}", id.trim());
            }
        }
        Ok(tasks)
    }
}

impl SinkConnector for MqttSink {
    fn start<'a>(
        &'a self,
        properties: &'a Properties,
    ) -> BoxFuture<'a, Result<Box<dyn SinkTask>, ConnectError>> {
        Box::pin(async move {
            let settings = sink_definition().parse(properties)?;
            let config = ClientConfig::new(&settings, None)?;
            let task = MqttTask {
                retries: Retries::new(config.retry_time_max),
                config,
                retains: settings.flag("mqtt.retained.enabled"),
                connection: None,
                sent_at: Instant::now(),
                rejected: Vec::new(),
            };
            Ok(Box::new(task) as Box<dyn SinkTask>)
        })
    }

    /// Checks the TLS stores and the credentials.
    fn preflight<'a>(
        &'a self,
        properties: &'a Properties,
    ) -> BoxFuture<'a, Result<Vec<(String, String)>, ConnectError>> {
        Box::pin(async move { preflight::check(&sink_definition().parse(properties)?).await })
    }
}

struct MqttTask {
    config: ClientConfig,
    retains: bool,
    retries: Retries,
    connection: Option<Connection>,
    sent_at: Instant,
    rejected: Vec<(usize, ConnectError)>,
}

impl SinkTask for MqttTask {
    fn put<'a>(
        &'a mut self,
        records: &'a [ConnectRecord],
    ) -> BoxFuture<'a, Result<(), ConnectError>> {
        Box::pin(async move {
            self.retries.backoff.ready().await?;
            self.write(records).await.map_err(|error| self.retries.failed(error))?;
            self.retries.succeeded();
            Ok(())
        })
    }

    fn refused_records(&mut self) -> Vec<(usize, ConnectError)> {
        std::mem::take(&mut self.rejected)
    }

    fn tick(&mut self) -> BoxFuture<'_, Result<(), ConnectError>> {
        Box::pin(async move {
            if self.connection.is_some() && self.sent_at.elapsed() >= self.config.ping_interval() {
                self.publish(&[]).await?;
            }
            Ok(())
        })
    }
}

impl MqttTask {
    async fn write(&mut self, records: &[ConnectRecord]) -> Result<(), ConnectError> {
        self.rejected.clear();
        let in_flight_max = IN_FLIGHT_MAX[usize::from(self.config.qos)];
        let mut messages = Vec::new();
        for (index, record) in records.iter().enumerate() {
            let id = (messages.len() % in_flight_max + 1) as u16;
            match self.message(record, id) {
                Ok(message) => messages.push((index, message)),
                Err(error) => self.rejected.push((index, error)),
            }
        }
        for part in messages.chunks(in_flight_max) {
            if !self.publish(part).await? {
                for message in part {
                    self.publish_individually(message).await?;
                }
            }
        }
        self.rejected.sort_by_key(|(index, _)| *index);
        Ok(())
    }

    fn message(&self, record: &ConnectRecord, id: u16) -> Result<Message, ConnectError> {
        let topic = record.topic.clone();
        if topic.is_empty() || topic.contains(['+', '#']) || !is_text(&topic) {
            return Err(ConnectError::data(
                "An MQTT topic must have 1 to 65535 bytes, and no +, # or null character",
            ));
        }
        let payload = match &record.value.value {
            Value::Null => Bytes::new(),
            Value::Bytes(bytes) => bytes.clone(),
            Value::String(text) => Bytes::copy_from_slice(text.as_bytes()),
            _ => {
                return Err(ConnectError::data(
                    "The value of a record must be a string or bytes, as produced by \
                     StringConverter or ByteArrayConverter",
                ));
            }
        };
        if payload.len() > PAYLOAD_BYTES_MAX {
            return Err(ConnectError::data(
                "The value exceeds the maximum size of an MQTT message",
            ));
        }
        Ok(Message {
            topic,
            payload,
            qos: self.config.qos,
            id,
            is_retained: self.retains,
            is_duplicate: false,
        })
    }

    /// Publishes a single message. Its record is rejected if the server always disconnects on this
    /// message but otherwise stays connected.
    async fn publish_individually(
        &mut self,
        message: &(usize, Message),
    ) -> Result<(), ConnectError> {
        for _ in 0..INDIVIDUAL_ATTEMPTS {
            if self.publish(std::slice::from_ref(message)).await? {
                return Ok(());
            }
        }
        if !self.publish(&[]).await? {
            return Err(ConnectError::retriable("the MQTT server closes every connection"));
        }
        let reason = "The MQTT server closes the connection when it receives this message; hint: it may be \
             too large, or its topic, mqtt.qos or mqtt.retained.enabled may not be allowed";
        self.rejected.push((message.0, ConnectError::data(reason)));
        Ok(())
    }

    /// Publishes messages and waits for their acknowledgments. Returns `false` if the server closed
    /// the connection.
    async fn publish(&mut self, messages: &[(usize, Message)]) -> Result<bool, ConnectError> {
        let mut connection = match self.connection.take() {
            Some(connection) => connection,
            None => Connection::open(&self.config).await?,
        };
        self.sent_at = Instant::now();
        match exchange(&mut connection, messages).await {
            Ok(()) => self.connection = Some(connection),
            Err(_) if connection.is_closed => return Ok(false),
            Err(error) => return Err(error),
        }
        Ok(true)
    }
}

async fn exchange(
    connection: &mut Connection,
    messages: &[(usize, Message)],
) -> Result<(), ConnectError> {
    let mut out = Vec::new();
    messages.iter().for_each(|(_, message)| packet::publish(&mut out, message));
    // QoS 0 has no acknowledgments, but a ping response shows that the server has read everything
    // before the ping.
    out.extend(PINGREQ);
    connection.send_request(&out).await?;
    let acked = messages.iter().filter(|(_, message)| message.qos > 0);
    let mut open: Vec<u16> = acked.map(|(_, message)| message.id).collect();
    let mut has_pong = false;
    while !has_pong || !open.is_empty() {
        match connection.receive().await? {
            Packet::Ack(AckKind::Received, id) => {
                out.clear();
                packet::ack(&mut out, AckKind::Released, id);
                connection.send(&out).await?;
            }
            Packet::Ack(AckKind::Acknowledged | AckKind::Completed, id) => {
                open.retain(|item| *item != id)
            }
            Packet::Pong => has_pong = true,
            _ => return Err(connection.malformed()),
        }
    }
    Ok(())
}
