//! Assigns an application's tasks to the members of its group in the same way as Kafka Streams.
//!
//! Each stream thread is a group member, and the threads in a process share its local state. The
//! group leader groups the input partitions into tasks ([`GroupedTasks`]), chooses a process and a
//! thread for each task ([`assign`](assign::assign)), and sends every member an [`AssignmentInfo`].

mod assign;
mod assignment_info;
mod client;
mod codec;
mod custom;
mod flow;
mod grouping;
mod high_availability;
mod ids;
mod movement;
mod previous_owners;
mod racks;
mod single_thread;
mod standby;
mod subscription;
#[cfg(test)]
mod tests;
mod threads;
mod version;

use std::sync::Arc;

pub use assign::{Assignment, AssignmentConfig, MemberAssignment, assign, assign_with, refuse};
pub use assignment_info::AssignmentInfo;
pub use client::{ClientState, Member};
pub use custom::{
    ApplicationState, ProcessAssignment, ProcessState, TaskAssignor, TaskAssignorRef,
};
pub use grouping::{GroupedTask, GroupedTasks};
pub use ids::{HostInfo, ProcessId};
pub use racks::{RackAwareStrategy, RackAwareness};
pub use subscription::{RUNNING, SubscriptionInfo, UNKNOWN_OFFSET_SUM};
pub use version::{LATEST_VERSION, subscription_version};

/// A topic name and partition index.
pub type Partition = (Arc<str>, i32);

/// The protocol name in JoinGroup requests.
///
/// Kafka Streams for the JVM uses `stream`. The coordinator rejects a member that shares no
/// protocol with the group, so Rust and JVM instances never end up in the same group, and the
/// rejected instance does not disrupt the others.
pub const PROTOCOL: &str = "ottla-stream";

/// Error message for a join that fails with `INCONSISTENT_GROUP_PROTOCOL`.
pub const JVM_MEMBERS: &str = "The application's group has incompatible members, such as instances of Kafka Streams for the \
     JVM. Stop them all, then start this instance. It will resume from their offsets and \
     changelogs.";

/// Error codes in subscriptions and assignments.
pub mod error_code {
    /// No error.
    pub const NONE: i32 = 0;
    /// Source topics do not exist.
    pub const INCOMPLETE_SOURCE_TOPIC_METADATA: i32 = 1;
    /// The leader does not support the member's subscription version.
    pub const VERSION_PROBING: i32 = 2;
    /// The leader failed to compute an assignment.
    pub const ASSIGNMENT_ERROR: i32 = 3;
    /// All instances of the application must shut down.
    pub const SHUTDOWN_REQUESTED: i32 = 4;
}
