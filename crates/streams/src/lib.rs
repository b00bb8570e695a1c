//! Kafka Streams for Rust: processor topologies, streams and tables over Kafka topics.
//!
//! Topologies, tasks, state stores and the test driver are re-exported from `ottla-streams-core`.
//! This crate adds [`KafkaStreams`], which runs a topology against a cluster.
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
//! - `streams`, `state`: the `KafkaStreams` type and its states
//! - `queries`, `metadata`, `meters`: interactive queries, thread and task metadata, metrics
//! - `settings`, `warnings`, `errors`: configuration, warnings about ignored settings, conversion
//!   of client errors
//! - `task_assignor`: task assignment for the classic group protocol
//! - `group_member`: topology and identity for the streams group protocol
//! - `task_timeout`: cluster outages and the timeout for operations that keep failing
//! - `topics`: repartition and changelog topics in the cluster
//! - `progress`, `sources`, `gaps`: what the application knows about its source topics
//! - `predecessor`: removal of the group members that a crash left behind
//! - `completeness`: confirmation that a consumer has read all records up to some time
//! - `global`: global stores
//! - `listeners`: callbacks for restoration progress
//! - `state_dir`: persistent stores
//! - `thread`: stream threads, which run the tasks

#![warn(missing_docs)]

mod abort;
mod application;
mod batch_settings;
mod completeness;
mod errors;
mod gaps;
mod global;
mod group_member;
mod listeners;
mod metadata;
mod meters;
mod predecessor;
mod progress;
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

#[doc(hidden)]
pub use completeness::Completeness;
#[doc(hidden)]
pub use errors::NO_TRANSACTIONS;
pub use gaps::InputGap;
pub use listeners::{StandbyUpdateListener, StateRestoreListener, SuspendReason};
pub use metadata::{KeyQueryMetadata, LagInfo, StreamsMetadata, ThreadMetadata};
pub use ottla_client::TopicPartition;
pub use ottla_client::consumer::Discontinuity;
pub use ottla_streams_core::*;
#[doc(hidden)]
pub use progress::{Entry as ProgressEntry, topic_name as progress_topic};
pub use queries::*;
pub use settings::{KEY_PREFIXES, main_consumer_config};
pub use state::State;
pub use streams::{CloseOptions, ExceptionResponse, KafkaStreams};
#[doc(hidden)]
pub use thread::to_input_record;

// Unit tests reuse the integration tests' topologies, which import the crate by its public name.
#[cfg(test)]
extern crate self as ottla_streams;

/// Compiles the examples in `docs/streams.md`.
#[cfg(doctest)]
#[doc = include_str!("../../../docs/streams.md")]
struct StreamsPage;

/// Compiles and runs the examples in `docs/streams-first-steps.md`.
#[cfg(doctest)]
#[doc = include_str!("../../../docs/streams-first-steps.md")]
struct FirstStepsPage;

/// Compiles the example in the README.
#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct ReadmeDoctests;
