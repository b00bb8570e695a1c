//! Pure. Kafka Streams for Rust: topologies of processors, streams and tables over Kafka's topics.
//!
//! # Layout
//! - [`typed`]: `StreamsBuilder`, `KStream`, `KTable` and the others: begin here
//! - [`dsl`]: streams and tables of any type; `plan` holds their graph until it becomes a topology
//! - [`topology`]: nodes and stores by name; `operators` are the steps that this crate brings
//! - [`task`]: a topology at work: records in, records out
//! - [`assignor`]: shares out the tasks to the members of the application's group
//! - [`store`]: rows, windows and sessions with cache and changelog
//! - [`gate`]: leaves out what a topic would refuse
//! - [`metrics`]: rates and sizes of what happens
//! - [`serde`], [`value`], [`record`]: keys and values, and their bytes
//! - [`test_driver`]: runs a topology in a test
//!
//! All that a typed application names is at the root. Names that are there twice, such as `Record`, belong to [`typed`].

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
