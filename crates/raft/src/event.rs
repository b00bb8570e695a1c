//! The events that the quorum consumes and the effects that its driver executes.

use bytes::Bytes;
use ottla_ids::{LeaderEpoch, NodeId};
use ottla_wire::codec::Records;
use ottla_wire::messages::{RequestBody, ResponseBody};

use crate::log_index::LogPosition;
use crate::replica::Address;

/// Identifies a received request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Token(pub u64);

/// An input to the quorum.
#[derive(Clone, Debug)]
pub enum Event {
    /// The time returned by [`Quorum::next_deadline`](crate::Quorum::next_deadline) has been
    /// reached.
    Tick,
    /// A request from another replica or an administrator.
    Request(InboundRequest),
    /// The outcome of an [`Effect::Send`].
    Response { correlation_id: u64, outcome: Result<ResponseBody, SendError> },
    /// Batches from the active controller, built for
    /// [`Quorum::append_position`](crate::Quorum::append_position).
    Append(Bytes),
    /// A snapshot of committed records was written.
    SnapshotWritten { id: LogPosition, bytes: u64 },
    /// The log was deleted up to the end of a snapshot, along with older snapshots.
    LogStartMoved(i64),
    /// Raises the `kraft.version` feature; see
    /// [`Quorum::check_kraft_version`](crate::Quorum::check_kraft_version).
    UpgradeKRaftVersion(i16),
    /// Resigns leadership for an epoch. Ignored in other epochs.
    Resign { epoch: LeaderEpoch },
    /// Starts a graceful shutdown, which ends with [`Effect::Stopped`].
    Shutdown,
}

/// A received request.
#[derive(Clone, Debug)]
pub struct InboundRequest {
    pub token: Token,
    pub version: i16,
    /// The listener that received the request. Endpoints in the response refer to this listener.
    pub listener: String,
    /// One of the APIs in [`SERVED_APIS`](crate::SERVED_APIS).
    pub body: RequestBody,
}

/// Why a request got no response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SendError {
    /// The connection failed, or was closed before the response.
    Disconnected,
    /// The connection was refused, so no process is listening.
    ConnectionRefused,
    /// The receiver supports no version of the API that can express the request.
    UnsupportedVersion,
}

/// A replica to send a request to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Destination {
    /// Node ID; negative for a bootstrap server, whose ID is unknown.
    pub id: NodeId,
    pub address: Address,
}

/// An action for the driver to execute. See the crate documentation for the contract.
#[derive(Clone, Debug, PartialEq)]
pub enum Effect {
    /// Replace the file `quorum-state` atomically and sync it.
    WriteQuorumState(String),
    /// Append batches unchanged.
    Append(Bytes),
    /// Remove the records at and after this offset.
    Truncate(i64),
    /// Sync all appended records.
    Flush,
    /// The high watermark advanced to this offset, so the records before it can be applied.
    Commit(i64),
    /// The leader has changed.
    LeaderChange(Leadership),
    /// Send a request.
    Send { correlation_id: u64, to: Destination, request: RequestBody },
    /// Respond to a request, including the log or snapshot bytes that `payload` specifies, if any.
    Respond { token: Token, response: ResponseBody, payload: Option<Payload> },
    /// Write a chunk of the leader's snapshot at `position`. Position 0 starts a new file.
    WriteSnapshot { id: LogPosition, position: i64, bytes: Bytes },
    /// Sync the snapshot, restart the log empty at the snapshot's end offset, delete older
    /// snapshots, and load the image.
    InstallSnapshot(LogPosition),
    /// The shutdown is complete.
    Stopped,
    /// The log conflicts with the leader's log. Retrying cannot help, so stop the process.
    Fail(QuorumError),
}

/// The leader of an epoch.
///
/// This replica is reported as the leader only after its state machine has applied all records from
/// earlier epochs, and only until it resigns.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Leadership {
    pub epoch: LeaderEpoch,
    pub leader: Option<NodeId>,
}

/// A conflict between logs, which means that some disk has lost committed records.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum QuorumError {
    /// The leader is missing committed records.
    #[error(
        "leader {leader} of epoch {epoch} has different records starting at offset {offset}, \
         but the records before {high_watermark} were committed"
    )]
    CommittedRecordsLost { leader: NodeId, epoch: LeaderEpoch, offset: i64, high_watermark: i64 },
}

/// Bytes that the driver adds to a response with [`Payload::attach`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Payload {
    /// Batches starting at `offset`, up to `bytes_max` bytes but at least one batch.
    Log { offset: i64, bytes_max: i32 },
    /// A chunk of a snapshot file.
    Snapshot { id: LogPosition, position: i64, bytes: i32 },
}

impl Payload {
    /// Inserts a piece's bytes into the response that it belongs to.
    pub fn attach(response: &mut ResponseBody, bytes: Records) {
        match response {
            ResponseBody::Fetch(response) => {
                let partitions =
                    response.responses.iter_mut().flat_map(|topic| &mut topic.partitions);
                partitions.take(1).for_each(|partition| partition.records = Some(bytes.clone()));
            }
            ResponseBody::FetchSnapshot(response) => {
                let partitions = response.topics.iter_mut().flat_map(|topic| &mut topic.partitions);
                partitions
                    .take(1)
                    .for_each(|partition| partition.unaligned_records = Some(bytes.clone()));
            }
            _ => {}
        }
    }
}
