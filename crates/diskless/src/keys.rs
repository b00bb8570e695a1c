//! Object keys in the bucket. This module performs no I/O.
//!
//! ```text
//! snapshots/TOPICID/INDEX/manifest-NUMBER
//! snapshots/TOPICID/INDEX/piece-NUMBER-RANDOM   NUMBER: the first manifest that may list it
//! wal/NODE/EPOCH/NUMBER                         records, or a fence
//! wal/NODE/EPOCH/start-NUMBER                   empty: the objects before NUMBER no longer count
//! ```
use std::fmt;

use ottla_ids::{BrokerEpoch, NodeId};
use ottla_wire::TopicIdPartition;

pub(crate) const SNAPSHOTS_PREFIX: &str = "snapshots/";
pub(crate) const JOURNALS_PREFIX: &str = "wal/";
/// A temporary object whose modification time reveals the object store's clock.
pub(crate) const CLOCK_KEY: &str = "snapshots/clock";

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

/// Identifies a broker's journal for a given broker epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct JournalId {
    pub node_id: NodeId,
    pub broker_epoch: BrokerEpoch,
}

/// The parsed name of a journal object or start marker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum JournalName {
    Object(u64),
    Start(u64),
}

/// Returns `TOPICID/INDEX`, the partition's directory under [`SNAPSHOTS_PREFIX`].
pub(crate) fn partition_path(partition: TopicIdPartition) -> impl fmt::Display {
    fmt::from_fn(move |formatter| {
        write!(formatter, "{}/{}", partition.topic_id, partition.partition)
    })
}

pub(crate) fn manifest_prefix(partition: TopicIdPartition) -> String {
    format!("{SNAPSHOTS_PREFIX}{}/manifest-", partition_path(partition))
}

pub(crate) fn manifest_key(partition: TopicIdPartition, number: u64) -> String {
    format!("{}{number:020}", manifest_prefix(partition))
}

pub(crate) fn piece_prefix(partition: TopicIdPartition) -> String {
    format!("{SNAPSHOTS_PREFIX}{}/piece-", partition_path(partition))
}

pub(crate) fn piece_key(partition: TopicIdPartition, id: PieceId) -> String {
    format!("{}{:020}-{:016x}", piece_prefix(partition), id.number, id.random)
}

impl SnapshotName {
    pub(crate) fn parse(key: &str) -> Option<(TopicIdPartition, Self)> {
        let (topic_id, rest) = key.strip_prefix(SNAPSHOTS_PREFIX)?.split_once('/')?;
        let (index, name) = rest.split_once('/')?;
        let name = match name.split_once('-')? {
            ("manifest", number) => Self::Manifest(number.parse().ok()?),
            ("piece", id) => {
                let (number, random) = id.split_once('-')?;
                let random = u64::from_str_radix(random, 16).ok()?;
                Self::Piece(PieceId { number: number.parse().ok()?, random })
            }
            _ => return None,
        };
        Some((TopicIdPartition::new(topic_id.parse().ok()?, index.parse().ok()?), name))
    }
}

impl JournalId {
    pub(crate) fn prefix(self) -> String {
        format!("{JOURNALS_PREFIX}{}/{}/", self.node_id, self.broker_epoch)
    }

    pub(crate) fn object_key(self, number: u64) -> String {
        format!("{}{number:020}", self.prefix())
    }

    pub(crate) fn start_marker_prefix(self) -> String {
        format!("{}start-", self.prefix())
    }

    pub(crate) fn start_marker_key(self, number: u64) -> String {
        format!("{}{number:020}", self.start_marker_prefix())
    }

    pub(crate) fn parse(key: &str) -> Option<(Self, JournalName)> {
        let (node_id, rest) = key.strip_prefix(JOURNALS_PREFIX)?.split_once('/')?;
        let (epoch, name) = rest.split_once('/')?;
        let name = match name.strip_prefix("start-") {
            Some(number) => JournalName::Start(sequence_number(number)?),
            None => JournalName::Object(sequence_number(name)?),
        };
        Some((Self { node_id: node_id.parse().ok()?, broker_epoch: epoch.parse().ok()? }, name))
    }
}

/// Parses a journal's sequence number. Limiting it to `i64::MAX` ensures that it cannot overflow.
fn sequence_number(text: &str) -> Option<u64> {
    u64::try_from(text.parse::<i64>().ok()?).ok()
}
