//! Membership in a streams group (KIP-1071), in which the group coordinator assigns Kafka Streams
//! tasks.
//!
//! The member knows only task IDs. The caller manages the tasks' partitions and state, and the
//! order in which tasks are closed.
//!
//! # Layout
//! - `member`: the public API and the heartbeat task
//! - `state`: member state and the heartbeats that report it
//! - `view`: tasks, statuses and endpoints

mod member;
mod state;
mod view;

pub use member::{StreamsEvent, StreamsMember};
pub use state::StreamsMemberConfig;
pub use view::{StreamsGroupView, StreamsStatus, StreamsTask, StreamsTasks, TaskOffsets};
