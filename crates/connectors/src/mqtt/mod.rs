//! `MqttSource` and `MqttSink`, which use MQTT 3.1.1 and accept the settings of Confluent's
//! connectors.
//!
//! In this module, "server" means the MQTT broker and "broker" means a Kafka broker.
//!
//! # Layout
//! - `source`: the source connector, which converts messages to records
//! - `session`: the source's connection, which runs in the background
//! - `pending_acks`: tracks messages that Kafka has not acknowledged yet; no I/O
//! - `sink`: the sink connector and its task
//! - `config`: settings
//! - `packet`: packet encoding and decoding; no I/O
//! - `connection`: the socket and authentication
//! - `retries`: reconnect backoff and the retry time limit
//! - `preflight`: the checks for configuration validation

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
