//! The built-in connectors, which are selected by their Java class names or by alias.
//!
//! # Layout
//! - [`FileStreamSource`], [`FileStreamSink`] (`file`): read and write lines of files; the source
//!   can also tail a directory
//! - [`Datagen`] (`datagen`): generates mock records for demos
//! - [`AivenHttpSink`], [`ConfluentHttpSink`], [`HttpSource`] (`http`): send to and poll HTTP
//!   endpoints
//! - [`RedisSink`] (`redis`): writes records to Redis
//! - [`S3Sink`] (`s3`): writes records to object storage
//! - [`MqttSource`], [`MqttSink`] (`mqtt`): subscribe and publish to an MQTT broker
//! - [`SearchSink`] (`opensearch`): indexes records in OpenSearch or Elasticsearch
//! - [`MongoSource`], [`MongoSink`] (`mongodb`): read MongoDB change streams and write documents
//! - [`ClickHouseSink`] (`clickhouse`): inserts records into ClickHouse
//! - `keys`, `instants`: shared helpers for settings and ISO 8601 timestamps
//! - `zone`: time zones named in settings
//! - `outbound`: TLS and backoff for all connector clients
//! - `cdc`: events, filters and settings shared by the change data capture sources
//! - [`BinlogSource`] (`mysql`): change data capture for MySQL and MariaDB
//! - [`mirror`]: replicates topics and consumer groups between clusters
//! - [`PostgresSource`] (`postgres`): change data capture for PostgreSQL
//! - [`JdbcSource`], [`PostgresSink`], [`AivenJdbcSource`], [`AivenJdbcSink`] (`jdbc`): read and
//!   write rows in PostgreSQL, MySQL and MariaDB

mod cdc;
mod clickhouse;
mod datagen;
mod file;
#[doc(hidden)]
pub mod fuzzing;
mod http;
mod instants;
mod jdbc;
mod keys;
pub mod mirror;
// Public only for the tests against a real server.
#[doc(hidden)]
pub mod mongodb;
mod mqtt;
// Public only for the tests against real servers.
#[doc(hidden)]
pub mod mysql;
mod opensearch;
mod outbound;
mod postgres;
mod redis;
mod s3;
mod zone;

pub use clickhouse::ClickHouseSink;
pub use datagen::Datagen;
pub use file::{FileStreamSink, FileStreamSource};
pub use http::{AivenHttpSink, ConfluentHttpSink, HttpSource};
pub use jdbc::{AivenJdbcSink, AivenJdbcSource, JdbcSource, PostgresSink};
pub use mongodb::{MongoSink, MongoSource};
pub use mqtt::{MqttSink, MqttSource};
pub use mysql::source::BinlogSource;
pub use opensearch::SearchSink;
pub use postgres::PostgresSource;
pub use redis::RedisSink;
pub use s3::S3Sink;

/// The version that all connectors in this crate report: the Kafka release that they are compatible
/// with.
const VERSION: &str = "4.4.0";
