//! Logical replication messages from the `pgoutput` plugin, protocol version 1. Performs no I/O.

use std::fmt;

use bytes::Buf;

/// PostgreSQL's epoch, 2000-01-01, in microseconds since the Unix epoch.
const EPOCH_US: i64 = 946_684_800_000_000;

/// Position in the write-ahead log, shown as `16/B374D848`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Lsn(pub u64);

impl Lsn {
    /// Parses an LSN such as `16/B374D848`.
    pub fn parse(text: &str) -> Option<Lsn> {
        let (high, low) = text.split_once('/')?;
        let part = |text| u64::from_str_radix(text, 16).ok();
        Some(Lsn(part(high)? << 32 | part(low)?))
    }
}

impl fmt::Display for Lsn {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{:X}/{:X}", self.0 >> 32, self.0 & 0xffff_ffff)
    }
}

/// A streaming replication protocol message.
#[derive(Debug, PartialEq, Eq)]
pub enum ReplicationMessage<'a> {
    /// A `pgoutput` message and its WAL position.
    Change { lsn: Lsn, message: &'a [u8] },
    /// Everything up to this position was sent.
    Keepalive { end: Lsn, wants_reply: bool },
}

/// Column value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Cell {
    Null,
    /// A TOAST value that the update did not change.
    Unchanged,
    Text(String),
}

pub type Tuple = Vec<Cell>;

/// A table description, which the stream sends before the table's first change and after each
/// change to its definition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Relation {
    pub id: u32,
    pub schema: String,
    pub name: String,
    pub identity: Identity,
    pub columns: Vec<RelationColumn>,
}

/// A table's replica identity: the columns of the old row that a change includes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Identity {
    /// The primary key, if there is one.
    Key,
    Index,
    /// All columns.
    Row,
    Nothing,
}

/// A column in a relation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RelationColumn {
    pub name: String,
    pub type_id: u32,
    pub modifier: i32,
    /// Whether the column is part of the replica identity.
    pub is_key: bool,
}

/// A `pgoutput` message.
#[derive(Debug, PartialEq, Eq)]
pub enum Message {
    Begin {
        /// LSN of the transaction's commit.
        commit: Lsn,
        commit_us: i64,
        transaction: u32,
    },
    Commit {
        end: Lsn,
    },
    Relation(Relation),
    Insert {
        relation: u32,
        new: Tuple,
    },
    Update {
        relation: u32,
        old: Option<Tuple>,
        new: Tuple,
    },
    Delete {
        relation: u32,
        old: Tuple,
    },
    Truncate {
        relations: Vec<u32>,
    },
    /// A logical decoding message written by an application.
    Text {
        prefix: String,
        content: Vec<u8>,
    },
    /// A message that is irrelevant to change events.
    Other,
}

impl Message {
    /// Returns the IDs of the tables that the message changes.
    pub fn relations(&self) -> &[u32] {
        match self {
            Message::Insert { relation, .. }
            | Message::Update { relation, .. }
            | Message::Delete { relation, .. } => std::slice::from_ref(relation),
            Message::Truncate { relations } => relations,
            _ => &[],
        }
    }
}

/// Parses a replication message. Returns `None` if it is malformed.
pub fn replication_message(mut bytes: &[u8]) -> Option<ReplicationMessage<'_>> {
    match bytes.try_get_u8().ok()? {
        b'w' => {
            let lsn = Lsn(bytes.try_get_u64().ok()?);
            bytes.try_get_u64().ok()?;
            bytes.try_get_i64().ok()?;
            Some(ReplicationMessage::Change { lsn, message: bytes })
        }
        b'k' => {
            let end = Lsn(bytes.try_get_u64().ok()?);
            bytes.try_get_i64().ok()?;
            Some(ReplicationMessage::Keepalive { end, wants_reply: bytes.try_get_u8().ok()? != 0 })
        }
        _ => None,
    }
}

/// Encodes a standby status update, which reports how much WAL has been received and how much may
/// be discarded.
pub fn status(received: Lsn, confirmed: Lsn, now_us: i64, wants_reply: bool) -> Vec<u8> {
    let mut bytes = vec![b'r'];
    for position in [received.max(confirmed), confirmed, confirmed] {
        bytes.extend(position.0.to_be_bytes());
    }
    bytes.extend((now_us - EPOCH_US).to_be_bytes());
    bytes.push(u8::from(wants_reply));
    bytes
}

/// Parses a `pgoutput` message. Returns `None` if it is malformed.
pub fn message(mut bytes: &[u8]) -> Option<Message> {
    let from = &mut bytes;
    Some(match from.try_get_u8().ok()? {
        b'B' => {
            let commit = Lsn(from.try_get_u64().ok()?);
            let commit_us = from.try_get_i64().ok()?.checked_add(EPOCH_US)?;
            Message::Begin { commit, commit_us, transaction: from.try_get_u32().ok()? }
        }
        b'C' => {
            from.try_get_u8().ok()?;
            from.try_get_u64().ok()?;
            Message::Commit { end: Lsn(from.try_get_u64().ok()?) }
        }
        b'R' => {
            let id = from.try_get_u32().ok()?;
            let schema = text(from)?;
            let name = text(from)?;
            let identity = match from.try_get_u8().ok()? {
                b'f' => Identity::Row,
                b'i' => Identity::Index,
                b'n' => Identity::Nothing,
                _ => Identity::Key,
            };
            let count = from.try_get_u16().ok()?;
            let column = |_| {
                let is_key = from.try_get_u8().ok()? & 1 != 0;
                Some(RelationColumn {
                    name: text(from)?,
                    type_id: from.try_get_u32().ok()?,
                    modifier: from.try_get_i32().ok()?,
                    is_key,
                })
            };
            let columns = (0..count).map(column).collect::<Option<_>>()?;
            Message::Relation(Relation { id, schema, name, identity, columns })
        }
        b'I' => {
            let relation = from.try_get_u32().ok()?;
            from.try_get_u8().ok()?;
            Message::Insert { relation, new: tuple(from)? }
        }
        b'U' => {
            let relation = from.try_get_u32().ok()?;
            let old = match from.try_get_u8().ok()? {
                b'N' => None,
                _ => {
                    let old = tuple(from)?;
                    from.try_get_u8().ok()?;
                    Some(old)
                }
            };
            Message::Update { relation, old, new: tuple(from)? }
        }
        b'D' => {
            let relation = from.try_get_u32().ok()?;
            from.try_get_u8().ok()?;
            Message::Delete { relation, old: tuple(from)? }
        }
        b'T' => {
            let count = from.try_get_u32().ok()?;
            from.try_get_u8().ok()?;
            let relations = (0..count).map(|_| from.try_get_u32().ok()).collect::<Option<_>>()?;
            Message::Truncate { relations }
        }
        b'M' => {
            from.try_get_u8().ok()?;
            from.try_get_u64().ok()?;
            let prefix = text(from)?;
            let len = from.try_get_u32().ok()? as usize;
            Message::Text { prefix, content: from.get(..len)?.to_vec() }
        }
        _ => Message::Other,
    })
}

fn text(from: &mut &[u8]) -> Option<String> {
    let end = from.iter().position(|byte| *byte == 0)?;
    let text = String::from_utf8_lossy(&from[..end]).into_owned();
    *from = &from[end + 1..];
    Some(text)
}

fn tuple(from: &mut &[u8]) -> Option<Tuple> {
    let count = from.try_get_u16().ok()?;
    let cell = |_| {
        Some(match from.try_get_u8().ok()? {
            b'n' => Cell::Null,
            b'u' => Cell::Unchanged,
            b't' => {
                let len = from.try_get_u32().ok()? as usize;
                let (text, rest) = from.split_at_checked(len)?;
                *from = rest;
                Cell::Text(String::from_utf8_lossy(text).into_owned())
            }
            _ => return None,
        })
    };
    (0..count).map(cell).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn positions_are_written_in_two_halves() {
        let lsn = Lsn(0x16_b374_d848);
        assert_eq!(lsn.to_string(), "16/B374D848");
        assert_eq!(Lsn::parse("16/B374D848"), Some(lsn));
        assert_eq!(Lsn::parse("16"), None);
    }

    #[test]
    fn changes_have_old_and_new_values() {
        let mut update = b"U\x00\x00\x00\x07K".to_vec();
        update.extend(b"\x00\x02t\x00\x00\x00\x011n");
        update.extend(b"N\x00\x02t\x00\x00\x00\x012u");
        let text = |text: &str| Cell::Text(text.to_owned());
        let expected = Message::Update {
            relation: 7,
            old: Some(vec![text("1"), Cell::Null]),
            new: vec![text("2"), Cell::Unchanged],
        };
        assert_eq!(message(&update), Some(expected));
        for len in 0..update.len() {
            assert_eq!(message(&update[..len]), None, "{len}");
        }
    }

    #[test]
    fn relations_name_their_columns() {
        let relation =
            b"R\x00\x00\x00\x07public\0t\0d\x00\x01\x01id\0\x00\x00\x00\x17\xff\xff\xff\xff";
        let expected = Relation {
            id: 7,
            schema: "public".to_owned(),
            name: "t".to_owned(),
            identity: Identity::Key,
            columns: vec![RelationColumn {
                name: "id".to_owned(),
                type_id: 23,
                modifier: -1,
                is_key: true,
            }],
        };
        assert_eq!(message(relation), Some(Message::Relation(expected)));
    }
}
