//! The records of a service's topic of cuts.
//!
//! ```text
//! key "cut TOPIC"            value = version:u8 (1)  offsets
//! key "mark APPLICATION-ID"  value = version:u8 (1)  is_final:u8  cut  from_ms  until_ms  topic  (topic offsets)*
//! offsets = count  offset*
//! topic   = length  UTF-8
//! ```
//!
//! The other numbers are varints. A tombstone removes a view's marks. A record with another key or
//! version is ignored.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;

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
    /// False while the topic may still have rows of a query that this one replaces.
    pub is_final: bool,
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
                out.push(mark.is_final.into());
                for number in [mark.cut, mark.span.start, mark.span.end] {
                    write_varint(number, &mut out);
                }
                write_topic(&mark.topic, &mut out);
                for (topic, offsets) in &mark.frontier {
                    write_topic(topic, &mut out);
                    write_offsets(offsets, &mut out);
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
            "mark" => {
                let is_final = *rest.split_off_first()? != 0;
                let cut = read_varint(rest)?;
                let span = read_varint(rest)?..read_varint(rest)?;
                let topic = read_topic(rest)?;
                let mut frontier = Frontier::new();
                while !rest.is_empty() {
                    frontier.insert(read_topic(rest)?, read_offsets(rest)?);
                }
                let mark = Mark { writer: name.into(), topic, frontier, span, cut, is_final };
                mark.frontier.contains_key(&mark.topic).then(|| Self::Mark(Arc::new(mark)))
            }
            _ => None,
        }
    }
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
