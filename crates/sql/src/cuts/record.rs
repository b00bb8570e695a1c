//! The records of a service's topic of cuts.
//!
//! ```text
//! key "cut TOPIC"            value = version:u8 (1)  offsets
//! key "mark APPLICATION-ID"  value = version:u8 (1)  status:u8  cut  from_ms  until_ms  topic  input*
//! input   = topic  offsets  (0:u8 | 1:u8 topic_id:u128)
//! offsets = count  offset*
//! topic   = length  UTF-8
//! ```
//!
//! The other numbers are varints. A tombstone removes a view's marks. A record with another key or
//! version is ignored.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use bytes::{Buf as _, Bytes};

use super::{Frontier, Offsets};
use crate::stored::{read_varint, write_varint};

const VERSION: u8 = 1;

/// Says that a view's topic, up to its offsets in `frontier`, is the result for the other offsets.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Mark {
    /// The application ID of the view's query.
    pub writer: Arc<str>,
    pub topic: Arc<str>,
    /// Has the view's topic, and every topic that it depends on, directly or not.
    pub frontier: Frontier,
    /// The values of `NOW()` for which the result holds, in milliseconds since the Unix epoch.
    pub span: Range<i64>,
    /// The offset in the topic of cuts at which the view has stopped.
    pub cut: i64,
    /// The IDs of the topics that the view reads directly, where they are known.
    pub topic_ids: BTreeMap<Arc<str>, u128>,
    pub status: MarkStatus,
}

/// Whether a view's topic has the result. Otherwise, its mark only shows how far the view has read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MarkStatus {
    Published = 0,
    /// The topic may still have rows of a query that this one replaces.
    Replacing = 1,
    /// The view holds its changes back, because it has a failed row.
    Failed = 2,
}

/// A record of the topic of cuts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CutRecord {
    /// For a view's topic, this asks the view for a mark that covers the offsets.
    Cut(Arc<str>, Offsets),
    Mark(Arc<Mark>),
    /// The query with this application ID was terminated.
    Removal(Arc<str>),
}

impl Mark {
    /// Returns the offsets of the view's own topic.
    pub fn ends(&self) -> &Offsets {
        &self.frontier[&self.topic]
    }
}

impl CutRecord {
    pub(super) fn key(&self) -> Bytes {
        match self {
            Self::Cut(topic, _) => format!("cut {topic}"),
            Self::Mark(mark) => format!("mark {}", mark.writer),
            Self::Removal(writer) => format!("mark {writer}"),
        }
        .into()
    }

    pub(super) fn encode_value(&self) -> Option<Bytes> {
        let mut out = vec![VERSION];
        match self {
            Self::Cut(_, offsets) => write_offsets(offsets, &mut out),
            Self::Mark(mark) => {
                out.push(mark.status as u8);
                for number in [mark.cut, mark.span.start, mark.span.end] {
                    write_varint(number, &mut out);
                }
                write_topic(&mark.topic, &mut out);
                for (topic, offsets) in &mark.frontier {
                    write_topic(topic, &mut out);
                    write_offsets(offsets, &mut out);
                    let id = mark.topic_ids.get(topic);
                    out.push(id.is_some().into());
                    out.extend(id.into_iter().flat_map(|id| id.to_be_bytes()));
                }
            }
            Self::Removal(_) => return None,
        }
        Some(out.into())
    }

    /// Returns `None` for a record that this release does not know.
    pub fn decode(key: &[u8], value: Option<&[u8]>) -> Option<Self> {
        let (kind, name) = str::from_utf8(key).ok()?.split_once(' ')?;
        let Some(value) = value else {
            return (kind == "mark").then(|| Self::Removal(name.into()));
        };
        let rest = &mut value.strip_prefix(&[VERSION])?;
        match kind {
            "cut" => Some(Self::Cut(name.into(), read_offsets(rest)?)),
            "mark" => Some(Self::Mark(Arc::new(read_mark(name, rest)?))),
            _ => None,
        }
    }
}

fn read_mark(writer: &str, rest: &mut &[u8]) -> Option<Mark> {
    let statuses = [MarkStatus::Published, MarkStatus::Replacing, MarkStatus::Failed];
    let mut mark = Mark {
        writer: writer.into(),
        status: *statuses.get(usize::from(rest.try_get_u8().ok()?))?,
        cut: read_varint(rest)?,
        span: read_varint(rest)?..read_varint(rest)?,
        topic: read_topic(rest)?,
        frontier: Frontier::new(),
        topic_ids: BTreeMap::new(),
    };
    while !rest.is_empty() {
        let topic = read_topic(rest)?;
        mark.frontier.insert(Arc::clone(&topic), read_offsets(rest)?);
        if rest.try_get_u8().ok()? != 0 {
            mark.topic_ids.insert(topic, rest.try_get_u128().ok()?);
        }
    }
    mark.frontier.contains_key(&mark.topic).then_some(mark)
}

fn write_topic(topic: &str, out: &mut Vec<u8>) {
    write_varint(topic.len() as i64, out);
    out.extend_from_slice(topic.as_bytes());
}

fn read_topic(rest: &mut &[u8]) -> Option<Arc<str>> {
    let length = usize::try_from(read_varint(rest)?).ok()?;
    Some(str::from_utf8(rest.split_off(..length)?).ok()?.into())
}

fn write_offsets(offsets: &Offsets, out: &mut Vec<u8>) {
    write_varint(offsets.iter().count() as i64, out);
    offsets.iter().for_each(|(_, offset)| write_varint(offset, out));
}

fn read_offsets(rest: &mut &[u8]) -> Option<Offsets> {
    let count = i32::try_from(read_varint(rest)?).ok()?;
    (0..count).map(|partition| Some((partition, read_varint(rest)?))).collect()
}
