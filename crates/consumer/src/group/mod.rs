//! Group membership: joining, heartbeats, offset commits, leaving.
//!
//! [`GroupMember`] is a member of a group with a protocol of the application's own; a [`PartitionAssignor`] shares out the
//! partitions of a [`Consumer`](crate::Consumer); a [`StreamsMember`] gets tasks of Kafka Streams from the coordinator.
//!
//! # Layout
//! - `protocol`, `join`, `heartbeat`: classic protocol: the part of each protocol type; JoinGroup and SyncGroup; the
//!   heartbeat task
//! - `member`: members of any protocol type
//! - `subscribed_join`, `assignor`: consumers: joining with a subscription; assignors of the application's own
//! - `consumer_protocol`: membership with the consumer protocol (KIP-848)
//! - `streams_protocol`: membership in a streams group (KIP-1071)
//! - `heartbeat_loop`: timing, retries and end of the heartbeats of these two
//! - `commit`: OffsetCommit
//! - `membership`: shared state of the membership, LeaveGroup

mod assignor;
mod commit;
pub(super) mod consumer_protocol;
mod heartbeat;
mod heartbeat_loop;
mod join;
mod member;
mod membership;
mod protocol;
mod streams_protocol;
mod subscribed_join;

pub use assignor::{AssignedPartitions, AssignorMember, PartitionAssignor};
pub use member::{GroupEvent, GroupMember, GroupMemberConfig};
pub use ottla_client_core::members::GroupMetadata;
pub use protocol::{BoxFuture, GroupPeer, GroupProtocolHandler};
pub use streams_protocol::{
    StreamsEvent, StreamsGroupView, StreamsMember, StreamsMemberConfig, StreamsStatus, StreamsTask,
    StreamsTasks, TaskOffsets,
};

pub(super) use commit::commit;
pub(super) use heartbeat::Heartbeats;
pub(super) use join::{GroupTiming, is_removal};
pub(super) use membership::{Membership, RejoinReason, leave};
pub(super) use subscribed_join::{Joined, SubscribedJoin};
