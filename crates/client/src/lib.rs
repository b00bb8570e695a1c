//! Producer, consumer and admin client for any Kafka cluster.
//!
//! Settings have Kafka's names and, apart from two in [`ConsumerConfig`], its defaults. All clients
//! run inside a tokio runtime.
//!
//! ```no_run
//! use std::time::Duration;
//!
//! use ottla_client::{Consumer, ConsumerConfig, Error, Producer, ProducerConfig, ProducerRecord};
//!
//! #[tokio::main]
//! async fn main() -> Result<(), Error> {
//!     let producer = Producer::new(ProducerConfig::new("127.0.0.1:9092"))?;
//!     let delivery = producer.send(ProducerRecord::new("greetings", "hello")).await?;
//!     println!("written at offset {}", delivery.await?.offset);
//!
//!     let mut consumer = Consumer::new(ConsumerConfig::from_pairs([
//!         ("bootstrap.servers", "127.0.0.1:9092"),
//!         ("group.id", "readers"),
//!         ("auto.offset.reset", "earliest"),
//!     ])?)?;
//!     consumer.subscribe(["greetings"]).await?;
//!     let record = consumer.recv().await?;
//!     println!("read {:?}", record.value_str());
//!     consumer.close(Duration::from_secs(30)).await
//! }
//! ```
//!
//! # Cargo features
//! All features are on by default. Without them the crate needs no C compiler, and a setting that
//! needs a disabled feature returns an error that names the feature.
//! - `tls`: `security.protocol=SSL` and `SASL_SSL`, and `https` token endpoints
//! - `oauth`: `sasl.mechanism=OAUTHBEARER`
//! - `zstd`: writing and reading Zstandard batches
//! - `lz4-hc`: values of `compression.lz4.level` other than the default
//!
//! # Layout
//! The components are separate crates. This crate re-exports them and tests them together
//! (`tests/simulation`):
//! - [`admin`], [`cluster`], [`config`], [`connection`] (`ottla-client-core`): admin operations,
//!   metadata and connections
//! - [`producer`] (`ottla-producer`)
//! - [`consumer`] (`ottla-consumer`)
//! - [`wire`] (`ottla-wire`): Kafka protocol messages, for requests that have no dedicated method
#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]
#![warn(missing_docs)]

pub use bytes::Bytes;
pub use ottla_client_core::wire::records::{
    Compression, CompressionType, RecordHeader, TimestampType,
};
pub use ottla_client_core::wire::{self, ErrorCode, Uuid};
pub use ottla_client_core::{
    ApiError, ClientConfig, Cluster, Error, ErrorKind, PerItem, Target, TopicPartition, admin,
    cluster, config, connection,
};
pub use ottla_consumer as consumer;
pub use ottla_producer as producer;

pub use admin::Admin;
pub use consumer::{
    AcknowledgeType, Consumer, ConsumerConfig, ConsumerRecord, GroupMetadata, RebalanceListener,
    ShareConsumer, ShareConsumerConfig, ShareRecord,
};
pub use producer::{Producer, ProducerConfig, ProducerRecord, RecordMetadata};

/// Compiles the examples in `docs/client.md`.
#[cfg(doctest)]
#[doc = include_str!("../../../docs/client.md")]
struct ClientPage;

/// Compiles the examples in `docs/queues.md`.
#[cfg(doctest)]
#[doc = include_str!("../../../docs/queues.md")]
struct QueuesPage;

/// Compiles the example in the README.
#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct ReadmeDoctests;
