//! Membership in a streams group (KIP-1071), where the group coordinator assigns the tasks of Kafka Streams.
//!
//! The member knows tasks by name only: their partitions, their state and their order of closing are the caller's.
//!
//! # Layout
//! - `member`: the public type, and its heartbeat task
//! - `state`: member state and the heartbeats that report it
//! - `view`: tasks, statuses and endpoints

mod member;
mod state;
mod view;

pub use member::{StreamsEvent, StreamsMember};
pub use state::StreamsMemberConfig;
pub use view::{StreamsGroupView, StreamsStatus, StreamsTask, StreamsTasks, TaskOffsets};
