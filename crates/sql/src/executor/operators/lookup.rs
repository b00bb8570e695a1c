//! Joins a stream with a table as of each row's time.
//!
//! The stream's rows arrive only after the table's records that existed before them, so the table
//! runs ahead. Each of its changes is kept as a version until the stream has caught up with it. The
//! version then replaces the key's base row, which rows of any time see. As in Kafka Streams, a
//! backlog is thus joined in time order, and a row that is produced late sees the current table.
//!
//! The state has three parts, by the first byte of the key:
//! - 0: for each table key, a map from `i64::MAX - time`, or [`BASE`], to a row. A deletion is an
//!   empty value, and a row is a byte 1 followed by its values.
//! - 1, 2 and 4: the [`History`], which describes a version by its table key.

mod exists;
mod history;
mod lifetimes;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use ottla_streams_core::Result;

pub(crate) use self::exists::exists;
use self::history::{History, Version};
use crate::batch::{Batch, BatchBuilder, evaluate};
use crate::executor::operator::{Context, Operator, OperatorFactory, State};
use crate::executor::progress::Progress;
use crate::executor::sorted_maps::SortedMaps;
use crate::parser::syntax::JoinType;
use crate::standard::plan::{Join, Node};
use crate::types::Columns;

const STREAM: usize = 0;
const TABLE: usize = 1;
/// The position of a key's base row, after all its versions.
const BASE: [u8; 8] = [u8::MAX; 8];

/// Without `keeps_history`, every row sees the latest table. `lag_ms` is the lag of the stream's
/// timestamps, if an earlier operator holds its rows back for the watermark.
pub(crate) fn lookup(
    join: &Join,
    output: &Node,
    keeps_history: bool,
    lag_ms: Option<i64>,
) -> OperatorFactory {
    let join = join.clone();
    let columns = output.columns.clone();
    Arc::new(move || {
        Box::new(Lookup {
            join: join.clone(),
            columns: columns.clone(),
            keeps_history,
            versions: SortedMaps::new(0),
            history: History::new(lag_ms),
        })
    })
}

struct Lookup {
    join: Join,
    columns: Columns,
    keeps_history: bool,
    versions: SortedMaps,
    history: History,
}

/// Returns the position of a version. Later versions come first.
fn position(time: i64) -> [u8; 8] {
    (i64::MAX - time.max(0)).to_be_bytes()
}

fn set_base(
    versions: &mut SortedMaps,
    key: &[u8],
    value: &[u8],
    state: &mut dyn State,
) -> Result<()> {
    versions.put(state, key, &BASE, (!value.is_empty()).then_some(value))
}

impl Lookup {
    fn update(&mut self, changes: &Batch, state: &mut dyn State) -> Result<()> {
        let mut key = Vec::new();
        let mut value = Vec::new();
        for row in 0..changes.len() {
            if changes.has_null(row, &self.join.right_keys) {
                continue;
            }
            key.clear();
            changes.write_key(row, &self.join.right_keys, &mut key);
            value.clear();
            if changes.weights[row] > 0 {
                value.push(1);
                changes.write_row(row, &mut value);
            }
            if self.keeps_history {
                self.add_version(&key, changes.times[row], &value, state)?;
            } else {
                set_base(&mut self.versions, &key, &value, state)?;
            }
        }
        Ok(())
    }

    fn add_version(
        &mut self,
        key: &[u8],
        time: i64,
        value: &[u8],
        state: &mut dyn State,
    ) -> Result<()> {
        let position = position(time);
        // A key's last change is its newest version, even if it has an earlier time.
        if let Some((newest, _)) = self.versions.range(state, key, &[], 1)?.first()
            && newest[..] <= position[..]
        {
            return self.versions.put(state, key, newest, Some(value));
        }
        self.versions.put(state, key, &position, Some(value))?;
        self.history.push(state, position, key)?;
        Ok(())
    }

    fn probe(&mut self, stream: &Batch, context: &mut dyn Context) -> Result<()> {
        let mut joined = BatchBuilder::new(&self.columns);
        let mut matched = Vec::new();
        let mut start = 0;
        let mut key = Vec::new();
        for row in 0..stream.len() {
            key.clear();
            stream.write_key(row, &self.join.left_keys, &mut key);
            let found = self.versions.first(context, &key, &position(stream.times[row]))?;
            if let Some(values) = found.and_then(|(_, value)| value.get(1..)) {
                joined.push_columns(stream, row);
                joined.push_encoded(values)?;
                joined.end_row(stream.weights[row], stream.times[row]);
                matched.push(row);
            }
            if joined.is_full() || row + 1 == stream.len() {
                let output =
                    self.complete(stream, start..row + 1, joined.finish(), &matched, context);
                context.emit(output)?;
                matched.clear();
                start = row + 1;
            }
        }
        Ok(())
    }

    /// Applies the condition to the `joined` rows, which come from the stream's `matched` rows. In a
    /// left join, also pads the other `rows`, in the stream's order.
    fn complete(
        &self,
        stream: &Batch,
        rows: std::ops::Range<usize>,
        joined: Batch,
        matched: &[usize],
        context: &mut dyn Context,
    ) -> Batch {
        let mut passing: Vec<_> = (0..joined.len()).collect();
        if let Some(condition) = &self.join.condition {
            let mut test = |rows: &Batch| {
                evaluate(&condition.typed, rows, &mut |_, error| context.report(None, error))
            };
            let all = test(&joined);
            passing.retain(|index| match &all {
                Some(holds) => holds.is_true(*index),
                None => test(&joined.take(&[*index])).is_some_and(|holds| holds.is_true(0)),
            });
        }
        if passing.len() == rows.len() {
            return joined;
        }
        if self.join.kind == JoinType::Inner {
            return joined.take(&passing);
        }
        let mut passing = passing.into_iter().peekable();
        let mut output = BatchBuilder::new(&self.columns);
        for row in rows {
            if let Some(index) = passing.next_if(|index| matched[*index] == row) {
                output.push_columns(&joined, index);
            } else {
                output.push_columns(stream, row);
                output.push_nulls(self.columns.len() - stream.columns.len());
            }
            output.end_row(stream.weights[row], stream.times[row]);
        }
        output.finish()
    }
}

impl Operator for Lookup {
    fn process(&mut self, input: usize, batch: Batch, context: &mut dyn Context) -> Result<()> {
        if input == STREAM { self.probe(&batch, context) } else { self.update(&batch, context) }
    }

    fn advance(&mut self, inputs: &[Progress], context: &mut dyn Context) -> Result<bool> {
        self.history.advance(inputs, context, |state, version| {
            let Version { position, description: key, .. } = version;
            let Some(value) = self.versions.get(state, key, &position)? else { return Ok(()) };
            self.versions.put(state, key, &position, None)?;
            set_base(&mut self.versions, key, &value, state)
        })
    }

    fn save(&mut self, state: &mut dyn State) -> Result<()> {
        self.versions.save(state)?;
        self.history.save(state)
    }

    fn evict(&mut self) {
        self.versions.evict();
        self.history.evict();
    }

    fn memory_bytes(&self) -> usize {
        self.versions.memory_bytes() + self.history.memory_bytes()
    }
}
