//! The request with which a server reads rows from the server that runs their view.

use std::ops::Range;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::selection::Access;
use super::{Ordering, Selection};
use crate::cuts::Offsets;

/// Selected rows of a view, as of one of its marks.
#[derive(Clone, Serialize, Deserialize)]
pub struct RowRequest {
    /// The ID of the view's query.
    pub query: String,
    ends: Vec<i64>,
    accesses: Vec<RequestedAccess>,
}

#[derive(Clone, Serialize, Deserialize)]
struct RequestedAccess {
    index: Option<String>,
    columns: Vec<u32>,
    ranges: Vec<Range<Vec<u8>>>,
}

impl RowRequest {
    /// Leaves out the selection's limit, because only the reader knows how many rows have matched.
    pub fn new(query: &str, ends: &Offsets, selection: &Selection) -> Self {
        let requested = |access: &Arc<Access>| RequestedAccess {
            index: access.ordering.index.clone(),
            columns: access.ordering.columns.iter().map(|column| *column as u32).collect(),
            ranges: access.runs.concat(),
        };
        let accesses = selection.accesses.iter().filter(|access| access.is_restricted());
        Self {
            query: query.to_owned(),
            ends: ends.iter().map(|(_, end)| end).collect(),
            accesses: accesses.map(requested).collect(),
        }
    }

    pub fn encode(&self) -> String {
        serde_json::to_string(self).expect("the request has only strings and numbers")
    }

    /// Reads the output of [`encode`](Self::encode).
    pub fn decode(text: &str) -> Option<Self> {
        let is_valid = |access: &RequestedAccess| u8::try_from(access.columns.len()).is_ok();
        serde_json::from_str(text)
            .ok()
            .filter(|request: &Self| request.accesses.iter().all(is_valid))
    }

    /// Returns the offsets of the view's topic in the mark.
    pub fn ends(&self) -> Offsets {
        (0..).zip(self.ends.iter().copied()).collect()
    }

    pub fn selection(&self) -> Selection {
        let access = |RequestedAccess { index, columns, ranges }: &RequestedAccess| {
            let columns = columns.iter().map(|column| *column as usize).collect();
            Arc::new(Access::of_ranges(Ordering { index: index.clone(), columns }, ranges.clone()))
        };
        Selection { accesses: self.accesses.iter().map(access).collect() }
    }
}
