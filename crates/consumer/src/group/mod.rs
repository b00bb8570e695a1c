//! Group membership: joining, heartbeats, offset commits and leaving.
//!
//! [`GroupMember`] joins a group that uses a custom protocol. A [`PartitionAssignor`] customizes
//! how partitions are assigned to each [`Consumer`](crate::Consumer). A [`StreamsMember`] receives
//! Kafka Streams tasks from the coordinator.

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
