//! `MqttSource` and `MqttSink`, which use MQTT 3.1.1 and accept the settings of Confluent's
//! connectors.
//!
//! In this module, "server" means the MQTT broker and "broker" means a Kafka broker.

mod config;
mod connection;
pub(crate) mod packet;
mod pending_acks;
mod preflight;
mod retries;
mod session;
mod sink;
mod source;

pub use sink::MqttSink;
pub use source::MqttSource;
