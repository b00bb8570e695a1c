//! Decides whether a side's rows are stored by their join key.
//!
//! An index costs a state entry and a timer for each key. That is wasted if the other side has only
//! one row per window, such as the window's maximum. The rows are then stored together under the
//! empty key, and each probe scans its range of times. The values of such a row start with the
//! length of its join key (4 bytes) and that key.

use ottla_streams_core::Result;

use super::chunk::TimedRow;
use crate::executor::entries::malformed_state;
use crate::parser::syntax::WindowKind;
use crate::standard::plan::{Aggregate, NodeId, Operation, Plan, TimeBounds, Windowing};
use crate::stored::{read_bytes, write_bytes};

/// A row that would be scanned more often than this is indexed.
const SCANS_PER_ROW_MAX: i64 = 4;

/// How the rows of a side are stored.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Layout {
    Indexed,
    Scanned,
}

impl Layout {
    /// Returns the cheaper layout for rows that are probed by the rows of `other`.
    pub fn choose(plan: &Plan, mut other: NodeId, bounds: TimeBounds) -> Self {
        while let Operation::Filter(_) | Operation::Project(_) = plan.nodes[other].operation {
            other = plan.nodes[other].inputs[0];
        }
        if let Operation::Aggregate(Aggregate { groups, window, .. }) = &plan.nodes[other].operation
            && groups.is_empty()
            && let Some(Windowing::Function(windows)) = window
            && let WindowKind::Tumbling(slide_ms) | WindowKind::Hopping(_, slide_ms) = windows.kind
            && bounds.upper_ms.saturating_sub(bounds.lower_ms) / SCANS_PER_ROW_MAX <= slide_ms
        {
            Self::Scanned
        } else {
            Self::Indexed
        }
    }

    /// Returns the key under which the rows with a join key are stored.
    pub fn stored_key(self, key: &[u8]) -> &[u8] {
        match self {
            Self::Indexed => key,
            Self::Scanned => &[],
        }
    }

    /// Limits a key's head. A save rewrites the head of each key that has a new row, so heads are
    /// small unless there is only one.
    pub fn head_bytes_max(self) -> usize {
        match self {
            Self::Indexed => 2048,
            Self::Scanned => 8192,
        }
    }

    /// Returns a row as it is stored.
    pub fn pack<'a>(self, key: &[u8], row: TimedRow<'a>, buffer: &'a mut Vec<u8>) -> TimedRow<'a> {
        if self == Self::Indexed {
            return row;
        }
        buffer.clear();
        write_bytes(key, buffer);
        buffer.extend_from_slice(row.values);
        TimedRow { values: buffer, ..row }
    }

    /// Returns the join key that a stored row contains, if any, and the original row.
    pub fn unpack(self, mut row: TimedRow<'_>) -> Result<(Option<&[u8]>, TimedRow<'_>)> {
        let key = match self {
            Self::Indexed => None,
            Self::Scanned => Some(read_bytes(&mut row.values).ok_or_else(malformed_state)?),
        };
        Ok((key, row))
    }
}
