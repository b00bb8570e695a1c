//! Typed streams and tables, built on [`dsl`](crate::dsl). Method names match Kafka Streams,
//! converted to snake case.
//!
//! Serdes are derived from the types; see [`Data`] for the supported types. User functions borrow
//! their keys and values, receiving strings as `&str` and numbers by value. Individual operations
//! do not return errors. Instead, [`StreamsBuilder::build`] returns the first error that occurred.
//!
//! ```
//! # mod ottla_streams { pub use ottla_streams_core::*; }
//! use ottla_streams::{KStream, Materialized, StreamsBuilder, StreamsConfig, TopologyTestDriver};
//!
//! let config = StreamsConfig::new([("application.id", "word-count")]);
//! let builder = StreamsBuilder::new(&config);
//! // Lines may come without a key.
//! let lines: KStream<Option<String>, String> = builder.stream("lines");
//! lines
//!     .flat_map_values(|line| line.split_whitespace().map(str::to_lowercase).collect())
//!     .group_by(|_, word| word.to_owned())
//!     .count_with(Materialized::named("counts"))
//!     .to_stream()
//!     .to("words");
//!
//! let driver = TopologyTestDriver::new(&builder.build()?, &config, 0)?;
//! let lines = driver.create_input_topic::<Option<String>, String>("lines");
//! let words = driver.create_output_topic::<String, i64>("words");
//! lines.pipe_input(None, "All streams lead to Kafka, all of them")?;
//! assert_eq!(words.read_key_values_to_map()?["all"], 2);
//! # Ok::<(), ottla_streams::Error>(())
//! ```

mod branch;
mod builder;
mod cogrouped;
mod data;
mod draft;
mod functions;
mod grouped;
mod json;
mod list;
mod lookups;
mod mock;
mod options;
mod outcome;
mod processor;
mod stores;
mod stream;
mod stream_joins;
mod table;
mod table_joins;
mod windowed;
mod windowed_key;

pub use branch::BranchedKStream;
pub use builder::StreamsBuilder;
pub use cogrouped::{CogroupedKStream, WindowedCogroupedKStream};
pub use data::{Data, Serializable};
pub use grouped::{KGroupedStream, KGroupedTable};
pub use json::Json;
pub use mock::{CapturedForward, MockProcessorContext};
pub use options::{Printed, timestamp_extractor};
pub use outcome::Outcome;
pub use processor::{
    Context, FixedKeyProcessor, FixedKeyProcessorContext, FixedKeyRecord, Forwarded, NoRecord,
    Processor, ProcessorContext, Record, StoreContext, processor_supplier,
};
pub use stores::{
    KeyValueStore, SessionStore, StateStore, ValueAndTimestamp, VersionedKeyValueStore,
    VersionedRecord, WindowStore,
};
pub use stream::KStream;
pub use table::{GlobalKTable, KTable};
pub use windowed::{SeparateWindows, SessionWindowedKStream, TimeWindowedKStream, WindowedKStream};
pub use windowed_key::Windowed;
