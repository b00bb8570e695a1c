//! Kafka Streams for Rust: topologies of processors, streams and tables over Kafka's topics.
//!
//! Topologies, their tasks and stores, and the driver for tests are `ottla-streams-core`, re-exported here. This crate
//! runs them on a cluster: [`KafkaStreams`].
//!
//! ```no_run
//! use std::time::Duration;
//!
//! use ottla_streams::{KStream, KafkaStreams, Materialized, StreamsBuilder, StreamsConfig};
//!
//! # async fn example() -> ottla_streams::Result<()> {
//! let config = StreamsConfig::new([("application.id", "word-count"), ("bootstrap.servers", "127.0.0.1:9092")]);
//! let builder = StreamsBuilder::new(&config);
//! let lines: KStream<Option<String>, String> = builder.stream("lines");
//! let words = lines.flat_map_values(|line| line.split_whitespace().map(str::to_lowercase).collect());
//! words.group_by(|_, word| word.to_owned()).count_with(Materialized::named("counts")).to_stream().to("words");
//!
//! let streams = KafkaStreams::new(&builder.build()?, config)?;
//! streams.start()?;
//! tokio::time::sleep(Duration::from_secs(60)).await;
//! streams.close(Duration::from_secs(30)).await;
//! # Ok(())
//! # }
//! ```
//!
//! # Layout
//! - `streams`, `state`: the public type, its states
//! - `queries`, `metadata`, `meters`: stores of a running instance, its threads and tasks, its metrics
//! - `settings`, `warnings`, `errors`: Kafka's keys, those without effect, failures of the clients
//! - `task_assignor`: tasks of each member of a classic group; `group_member`: topology and identity for a streams group
//! - `task_timeout`: outages of the cluster, and the limit for operations that do not succeed
//! - `topics`: repartition topics and changelogs in the cluster; `sources`: topics as they were at the beginning
//! - `global`: global stores
//! - `listeners`: callbacks for the progress of restored stores
//! - `state_dir`: stores on disk
//! - `thread`: stream threads, which run the tasks

#![warn(missing_docs)]

mod application;
mod errors;
mod global;
mod group_member;
mod listeners;
mod metadata;
mod meters;
mod queries;
mod settings;
mod sources;
mod state;
mod state_dir;
mod streams;
mod task_assignor;
mod task_timeout;
mod thread;
mod topics;
mod warnings;

pub use listeners::{StandbyUpdateListener, StateRestoreListener, SuspendReason};
pub use metadata::{KeyQueryMetadata, LagInfo, StreamsMetadata, ThreadMetadata};
pub use ottla_client::TopicPartition;
pub use ottla_streams_core::*;
pub use queries::*;
pub use settings::KEY_PREFIXES;
pub use state::State;
pub use streams::{CloseOptions, ExceptionResponse, KafkaStreams};

// The topologies of the integration tests, which unit tests use too, name the crate as its users do.
#[cfg(test)]
extern crate self as ottla_streams;

/// Compiles the examples of the manual's page.
#[cfg(doctest)]
#[doc = include_str!("../../../docs/streams.md")]
struct StreamsPage;

/// Compiles and runs the examples of the manual's first steps.
#[cfg(doctest)]
#[doc = include_str!("../../../docs/streams-first-steps.md")]
struct FirstStepsPage;

/// Compiles the example in the README.
#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct ReadmeDoctests;
