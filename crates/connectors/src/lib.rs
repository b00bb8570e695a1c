//! Connectors in the box, by Kafka's class names and by short ones.
//!
//! # Layout
//! - [`FileStreamSource`], [`FileStreamSink`] (`file`): lines of files; the source follows a whole directory as well
//! - [`Datagen`] (`datagen`): made-up records for demonstrations
//! - [`AivenHttpSink`], [`ConfluentHttpSink`], [`HttpSource`] (`http`): records to and from an HTTP server
//! - [`RedisSink`] (`redis`): records as keys of Redis
//! - [`S3Sink`] (`s3`): records as objects in a bucket
//! - [`MqttSource`], [`MqttSink`] (`mqtt`): messages of an MQTT server
//! - [`SearchSink`] (`opensearch`): records as documents of OpenSearch or Elasticsearch
//! - [`MongoSource`], [`MongoSink`] (`mongodb`): changes of MongoDB, and records as its documents
//! - [`ClickHouseSink`] (`clickhouse`): records as rows of ClickHouse
//! - `keys`, `instants`: kinds of keys that several connectors have; moments in ISO 8601
//! - `zone`: time zones that settings name
//! - `outbound`: TLS and back-off for the clients of all connectors
//! - `cdc`: events, filters and settings that the sources for databases share
//! - [`BinlogSource`] (`mysql`): tables of MySQL and MariaDB, and their changes
//! - [`mirror`]: topics and groups of one cluster on another
//! - [`PostgresSource`] (`postgres`): tables of PostgreSQL and their changes
//! - [`JdbcSource`], [`PostgresSink`], [`AivenJdbcSource`], [`AivenJdbcSink`] (`jdbc`): rows of PostgreSQL, MySQL and MariaDB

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
// Public for the tests against a real server alone.
#[doc(hidden)]
pub mod mongodb;
mod mqtt;
// Public for the tests against real servers alone.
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

/// Version that all connectors of this crate have: that of the Kafka whose connectors they stand for.
const VERSION: &str = "4.4.0";
