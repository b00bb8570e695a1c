//! Membership in a streams group (KIP-1071), in which the group coordinator assigns Kafka Streams
//! tasks.
//!
//! The member knows only task IDs. The caller manages the tasks' partitions and state, and the
//! order in which tasks are closed.

mod member;
mod state;
mod view;

pub use member::{StreamsEvent, StreamsMember};
pub use state::StreamsMemberConfig;
pub use view::{StreamsGroupView, StreamsStatus, StreamsTask, StreamsTasks, TaskOffsets};
