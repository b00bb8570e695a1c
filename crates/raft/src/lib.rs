//! Pure. The quorum of the metadata log, as Apache Kafka's KRaft has it.
//!
//! A [`Quorum`] is one replica: a voter, or an observer such as a broker. It takes [`Event`]s with the time and
//! returns [`Effect`]s. Its messages are Kafka's own, so its peers may be nodes of Apache Kafka.
//!
//! # Contract for the driver
//! - One thread steps the quorum and carries out the effects of a step **in their order, each complete before the
//!   next**. So a vote is on disk before its response, and records are synced before a fetch acknowledges them.
//! - If an effect on the log, a snapshot or `quorum-state` fails, the quorum is dropped. It is started again from
//!   what is on disk, or the process ends.
//! - `Append`: batches have their offsets and epochs. They are written as they are.
//! - `Commit`: the state machine applies the records before the offset. What it needs from them is done before the
//!   next effect, since `LeaderChange` may name this node as the active controller.
//! - An active controller builds batches for [`Quorum::append_position`] and passes them in [`Event::Append`]. When
//!   `LeaderChange` names another epoch or leader, it forgets everything that is not committed.
//! - `Send`: the newest version that both sides know. A request that this version can't encode, or that the peer
//!   does not know, fails as `UnsupportedVersion`. Each request gets at most one response; a late one is ignored.
//! - `Respond`: [`Piece`] names bytes of the log or of a snapshot, which [`Piece::place`] puts into the response.
//! - `WriteSnapshot`: an unfinished snapshot is deleted when another one begins, and at a start.
//! - `Stopped` ends a shutdown. Without a successor it may never come: the driver waits some seconds at most.
//! - The time is [`Millis`] on a clock that never steps. `Tick` comes at [`Quorum::next_deadline`].
//!
//! At a start the driver describes its log: [`LogIndex::recovered`] with the epochs, [`LogIndex::load_snapshot`]
//! for the newest snapshot, [`LogIndex::append`] for each batch after it, and [`Election::read`] for `quorum-state`.
//! `format` makes a node the first voter by a snapshot `0-0` that names it; the others join by AddRaftVoter.
//!
//! # Layout
//! - `quorum`: steps, requests, responses; `state`, `transitions`: states of a replica
//! - `vote`, `epochs`: elections, and a leader's messages to the voters
//! - `leading`, `leader`: records and high watermark of a leader; `fetch`: what it sends to followers
//! - `follow`: a follower's copy; `peers`: requests under way
//! - `voter_changes`, `voter_set`: voters of the log; `voter_search`: voters that have moved; `describe`: DescribeQuorum
//! - `log_index`: positions in the log; `quorum_state`: the file; `event`, `config`, `replica`: types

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
    Destination, Effect, Event, Fault, Inbound, Leadership, Millis, Piece, SendFailure, Token,
};
pub use log_index::{IndexError, LogIndex, LogPosition};
pub use quorum::{AppendPosition, Quorum, Role, SERVED_APIS};
pub use quorum_state::{Election, QuorumStateError};
pub use replica::{Address, Endpoints, ReplicaKey};
pub use voter_set::{VersionRange, Voter, VoterSet};
