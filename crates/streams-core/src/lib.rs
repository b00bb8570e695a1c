//! Pure. The core of Kafka Streams for Rust: processor topologies, streams and tables, with no I/O.
//!
//! # Layout
//! - [`typed`]: `StreamsBuilder`, `KStream`, `KTable` and the rest of the typed API; start here
//! - [`dsl`]: untyped streams and tables; `plan` holds their graph until it becomes a topology
//! - [`topology`]: named nodes and stores; `operators` has the built-in processors
//! - [`task`]: runs a topology on input records and collects its output
//! - [`assignor`]: assigns tasks to the members of the application's group
//! - [`store`]: key-value, window and session stores, with caching and changelogs
//! - [`gate`]: drops records that a topic would reject
//! - [`metrics`]: rates, totals and averages
//! - [`serde`], [`value`], [`record`]: keys, values and their serialization
//! - [`test_driver`]: runs a topology in a test
//!
//! Everything that a typed application needs is re-exported at the crate root. Where a name such as
//! `Record` has a typed and an untyped form, the root exports the one from [`typed`].

#![warn(missing_docs)]

pub mod assignor;
pub mod config;
pub mod dsl;
pub mod error;
pub mod extractor;
pub mod functions;
pub mod gate;
pub mod handlers;
mod hash;
pub mod metrics;
mod operators;
mod plan;
pub mod record;
pub mod serde;
pub mod store;
pub mod task;
pub mod test_driver;
pub mod topology;
pub mod typed;
pub mod value;
pub mod windows;
mod wrapper;

pub use config::StreamsConfig;
pub use dsl::{
    AutoOffsetReset, BufferConfig, Consumed, Grouped, Joined, Materialized, Produced,
    Repartitioned, StoreType, StreamJoined, Suppressed, TopicSelection,
};
pub use error::{Error, ErrorKind, Result};
pub use metrics::{Metric, MetricValue};
pub use store::Stores;
pub use task::{Cancellable, PunctuationType};
pub use test_driver::{TestInputTopic, TestOutputTopic, TestRecord, TopologyTestDriver};
pub use topology::Topology;
pub use typed::*;
pub use uuid::Uuid;
pub use windows::{
    EmitStrategy, JoinWindows, SessionWindows, SlidingWindows, TimeWindows, UnlimitedWindows,
    Window,
};
pub use wrapper::{NextProcessor, ProcessorWrapper, ProcessorWrapperRef};
