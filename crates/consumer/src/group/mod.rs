//! Group membership: joining, heartbeats, offset commits and leaving.
//!
//! [`GroupMember`] joins a group that uses a custom protocol. A [`PartitionAssignor`] customizes
//! how partitions are assigned to each [`Consumer`](crate::Consumer). A [`StreamsMember`] receives
//! Kafka Streams tasks from the coordinator.
//!
//! # Layout
//! - `protocol`, `join`, `heartbeat`: the classic protocol's handler trait, JoinGroup and
//!   SyncGroup, and heartbeat task
//! - `member`: members with any protocol type
//! - `subscribed_join`, `assignor`: joining as a consumer; custom assignors
//! - `consumer_protocol`: membership with the consumer protocol (KIP-848)
//! - `streams_protocol`: membership in a streams group (KIP-1071)
//! - `heartbeat_loop`: the heartbeat loop shared by the consumer and streams protocols
//! - `commit`: OffsetCommit
//! - `membership`: shared membership state and LeaveGroup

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
pub(super) use subscribed_join::{JoinResult, SubscribedJoin};
