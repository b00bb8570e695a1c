//! Pure. The Raft quorum of the metadata log, compatible with Apache Kafka's KRaft.
//!
//! A [`Quorum`] is one replica: a voter, or an observer such as a broker. It consumes [`Event`]s
//! together with the current time and returns [`Effect`]s. It uses Kafka's own messages, so its
//! peers can be Apache Kafka nodes.
//!
//! # Protocol
//! A voter that loses contact with the leader first asks for pre-votes, and starts a new epoch only
//! if a majority would support it. Each voter grants at most one vote per epoch, and only to a
//! candidate whose log is at least as up-to-date as its own. An epoch therefore has at most one
//! leader, and that leader has every committed record.
//!
//! Replication is pull-based. A follower fetches with its log end offset and last epoch. If they
//! match the leader's log, the fetch also acknowledges all earlier records. Otherwise the leader
//! tells the follower where to truncate or which snapshot to fetch. Records are committed once a
//! majority of voters has synced them along with a record from the current epoch. A leader that
//! stops hearing from a majority resigns.
//!
//! # Contract for the driver
//! - One thread steps the quorum and executes each step's effects **in order, completing each
//!   effect before starting the next**. This ensures that a vote is on disk before its response is
//!   sent, and that records are synced before a fetch acknowledges them.
//! - If an effect on the log, a snapshot or `quorum-state` fails, the driver drops the quorum. It
//!   then restarts the quorum from the state on disk, or exits.
//! - `Append`: the batches already have their offsets and epochs, and are written unchanged.
//! - `Commit`: the state machine applies the records before the offset. This must finish before the
//!   next effect, since `LeaderChange` may make this node the active controller.
//! - The active controller builds batches for [`Quorum::append_position`] and passes them in
//!   [`Event::Append`]. When `LeaderChange` reports a different epoch or leader, it discards all
//!   uncommitted state.
//! - `Send`: the driver uses the highest version that both sides support. A request that this
//!   version cannot encode, or that the peer does not support, fails with `UnsupportedVersion`.
//!   Each request gets at most one response, and late responses are ignored.
//! - `Respond`: a [`Payload`] specifies log or snapshot bytes, which the driver inserts into the
//!   response with [`Payload::attach`].
//! - `WriteSnapshot`: the driver deletes a partial snapshot when another download starts, and at
//!   startup.
//! - `Stopped` completes a shutdown. It may never arrive if no successor is elected, so the driver
//!   waits a few seconds at most.
//! - Time is monotonic, in milliseconds. The driver delivers `Tick` at [`Quorum::next_deadline`].
//!
//! At startup, the driver describes its log by calling [`LogIndex::recovered`] with the epochs,
//! [`LogIndex::load_snapshot`] for the latest snapshot, [`LogIndex::append`] for each later batch,
//! and [`ElectionState::read`] for `quorum-state`. `format` makes a node the initial voter by writing
//! snapshot `0-0` with that voter set. Other voters join with AddRaftVoter.
//!
//! # Layout
//! - `quorum`: steps, requests and responses
//! - `state`, `transitions`: the states of a replica
//! - `vote`, `epochs`: elections and leader announcements
//! - `leading`, `leader`: the leader's appends and high watermark
//! - `fetch`, `follow`: the leader and follower sides of replication
//! - `peers`: in-flight requests
//! - `voter_changes`, `voter_set`: the voter set and its changes
//! - `voter_search`: finds voters that have moved
//! - `describe`: DescribeQuorum
//! - `log_index`: positions in the log
//! - `quorum_state`: the `quorum-state` file
//! - `event`, `config`, `replica`: shared types

mod config;
mod describe;
mod epochs;
mod event;
mod fetch;
mod follow;
mod jitter;
mod leader;
mod leading;
mod log_index;
mod messages;
mod peers;
mod quorum;
mod quorum_state;
mod replica;
mod state;
mod transitions;
mod vote;
mod voter_changes;
mod voter_search;
mod voter_set;

pub use config::{QuorumConfig, Timeouts};
pub use event::{
    Destination, Effect, Event, InboundRequest, Leadership, Payload, QuorumError, SendError, Token,
};
pub use log_index::{IndexError, LogIndex, LogPosition};
pub use quorum::{AppendPosition, Quorum, Role, SERVED_APIS};
pub use quorum_state::{ElectionState, QuorumStateError};
pub use replica::{Address, Endpoints, ReplicaKey};
pub use voter_set::{VersionRange, Voter, VoterSet};
