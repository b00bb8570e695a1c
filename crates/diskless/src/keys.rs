//! The keys of objects in the bucket. This module performs no I/O.
//!
//! ```text
//! snapshots/TOPICID/INDEX/manifest-NUMBER
//! snapshots/TOPICID/INDEX/piece-NUMBER-RANDOM   NUMBER: the first manifest that may list it
//! wal/NODE/EPOCH/NUMBER                         records, or a fence
//! wal/NODE/EPOCH/start-NUMBER                   empty: the objects before NUMBER no longer count
//! ```
use std::fmt;

use ottla_tiered::PartitionId;
use ottla_wire::Uuid;

pub(crate) const SNAPSHOTS: &str = "snapshots/";
pub(crate) const JOURNALS: &str = "wal/";
/// A temporary object whose modification time reveals the object store's clock.
pub(crate) const CLOCK: &str = "snapshots/clock";

/// Identifies a partition by topic ID and index.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct PartitionKey {
    pub(crate) topic_id: Uuid,
    pub(crate) index: i32,
}

/// The unique name of a piece within its partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct PieceId {
    pub(crate) number: u64,
    pub(crate) random: u64,
}

/// The parsed name of a snapshot object.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SnapshotName {
    Manifest(u64),
    Piece(PieceId),
}

/// Identifies the journal of one broker in one broker epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct JournalId {
    pub node_id: i32,
    pub broker_epoch: i64,
}

/// The parsed name of a journal object or start marker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum JournalName {
    Object(u64),
    Start(u64),
}

impl PartitionKey {
    pub(crate) fn of(partition: &PartitionId) -> Self {
        Self { topic_id: partition.topic_id, index: partition.partition }
    }

    pub(crate) fn manifests(self) -> String {
        format!("{SNAPSHOTS}{self}/manifest-")
    }

    pub(crate) fn manifest(self, number: u64) -> String {
        format!("{}{number:020}", self.manifests())
    }

    pub(crate) fn pieces(self) -> String {
        format!("{SNAPSHOTS}{self}/piece-")
    }

    pub(crate) fn piece(self, id: PieceId) -> String {
        format!("{}{:020}-{:016x}", self.pieces(), id.number, id.random)
    }

    pub(crate) fn parse(key: &str) -> Option<(Self, SnapshotName)> {
        let (topic_id, rest) = key.strip_prefix(SNAPSHOTS)?.split_once('/')?;
        let (index, name) = rest.split_once('/')?;
        let name = match name.split_once('-')? {
            ("manifest", number) => SnapshotName::Manifest(number.parse().ok()?),
            ("piece", id) => {
                let (number, random) = id.split_once('-')?;
                let random = u64::from_str_radix(random, 16).ok()?;
                SnapshotName::Piece(PieceId { number: number.parse().ok()?, random })
            }
            _ => return None,
        };
        Some((Self { topic_id: topic_id.parse().ok()?, index: index.parse().ok()? }, name))
    }
}

impl fmt::Display for PartitionKey {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}/{}", self.topic_id, self.index)
    }
}

impl JournalId {
    pub(crate) fn folder(self) -> String {
        format!("{JOURNALS}{}/{}/", self.node_id, self.broker_epoch)
    }

    pub(crate) fn object(self, number: u64) -> String {
        format!("{}{number:020}", self.folder())
    }

    pub(crate) fn starts(self) -> String {
        format!("{}start-", self.folder())
    }

    pub(crate) fn start(self, number: u64) -> String {
        format!("{}{number:020}", self.starts())
    }

    pub(crate) fn parse(key: &str) -> Option<(Self, JournalName)> {
        let (node_id, rest) = key.strip_prefix(JOURNALS)?.split_once('/')?;
        let (epoch, name) = rest.split_once('/')?;
        let name = match name.strip_prefix("start-") {
            Some(number) => JournalName::Start(number.parse().ok()?),
            None => JournalName::Object(name.parse().ok()?),
        };
        Some((Self { node_id: node_id.parse().ok()?, broker_epoch: epoch.parse().ok()? }, name))
    }
}
