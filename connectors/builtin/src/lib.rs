//! The built-in connectors, which are selected by their Java class names or by alias.
//!
//! The connectors for databases and object storage are in the `ottla-connectors-*` crates and are
//! re-exported here. This crate implements the rest.
//!
//! # Layout
//! - [`FileStreamSource`], [`FileStreamSink`] (`file`): read and write lines of files; the source
//!   can also tail a directory
//! - [`Datagen`] (`datagen`): generates mock records for demos
//! - [`AivenHttpSink`], [`ConfluentHttpSink`], [`HttpSource`] (`http`): send to and poll HTTP
//!   endpoints
//! - [`MqttSource`], [`MqttSink`] (`mqtt`): subscribe and publish to an MQTT broker
//! - [`mirror`]: replicates topics and consumer groups between clusters

mod datagen;
mod file;
#[doc(hidden)]
pub mod fuzzing;
mod http;
pub mod mirror;
mod mqtt;

pub use datagen::Datagen;
pub use file::{FileStreamSink, FileStreamSource};
pub use http::{AivenHttpSink, ConfluentHttpSink, HttpSource};
pub use mqtt::{MqttSink, MqttSource};
pub use ottla_connectors_clickhouse::ClickHouseSink;
pub use ottla_connectors_jdbc::{
    AivenJdbcSink, AivenJdbcSource, DebeziumJdbcSink, JdbcSink, JdbcSource,
};
pub use ottla_connectors_mongodb::{MongoSink, MongoSource};
pub use ottla_connectors_mysql::BinlogSource;
pub use ottla_connectors_opensearch::SearchSink;
pub use ottla_connectors_postgres::PostgresSource;
pub use ottla_connectors_redis::RedisSink;
pub use ottla_connectors_s3::S3Sink;
