//! `MqttSource` and `MqttSink`: messages of an MQTT server, over MQTT 3.1.1 and with the settings of Confluent's connectors.
//!
//! "Server" is the MQTT broker here, and "brokers" are Kafka's.
//!
//! # Layout
//! - `source`: the connector, and records of messages; `session`: its connection, which lives beside the task;
//!   `unanswered`: pure: messages whose records the brokers do not have yet
//! - `sink`: the connector, and its task
//! - `config`: settings
//! - `packet`: pure: bytes of packets
//! - `connection`: the socket and the login; `retries`: pauses between connections, and their end

mod config;
mod connection;
pub(crate) mod packet;
mod retries;
mod session;
mod sink;
mod source;
mod unanswered;

pub use sink::MqttSink;
pub use source::MqttSource;
