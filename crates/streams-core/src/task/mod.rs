//! Tasks. A task turns input records into output records, store changes and offsets to commit.
//!
//! Nothing here performs I/O or reads a clock. Time is an input, like the records.

#[doc(hidden)]
pub mod batch;
mod context;
#[cfg(test)]
mod final_result_tests;
#[cfg(test)]
mod foreign_key_tests;
mod id;
mod meters;
mod node;
mod observed_times;
mod punctuation;
mod queue;
#[cfg(test)]
mod restart_tests;
mod run;
mod sink;
mod state;
#[cfg(test)]
mod topic_tests;

pub use context::ProcessorContext;
pub(crate) use context::StoreRef;
pub use id::TaskId;
pub(crate) use meters::Operation;
pub use meters::Stopwatch;
pub use node::{FixedKeyProcessor, FixedKeyRecord, Processor};
pub(crate) use node::{
    Node, NodeRole, Operator, SinkNode, SourceNode, SourceTopics, UserFixedKeyProcessor,
    UserProcessor,
};
pub use observed_times::ObservedTimes;
pub(crate) use observed_times::{TimeCell, TimeKind};
pub use punctuation::{Cancellable, PunctuationType, Punctuator};
pub use queue::InputRecord;
pub use run::{Offsets, Task};
pub(crate) use sink::Destination;
pub use sink::{
    ExtractTopic, PartitionCount, ProducerRecord, StreamPartitioner, TopicNameExtractor,
};
pub(crate) use state::{TaskSettings, TaskState};
