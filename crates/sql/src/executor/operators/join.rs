//! A join that follows the changes of both inputs.
//!
//! Each side stores its rows by join key. The changes of a side are combined until the next flush,
//! and are then joined with the stored rows of the other side. A row of an outer side also stores
//! how many rows it matches, and has a NULL-padded result while that number is 0. Insertions are
//! joined before retractions, so an update produces no padded rows in between. The output is not in
//! key order.
//!
//! A task can commit, send output and evict caches only between calls, so a persistent query limits
//! the work of each call. One side's combined changes form a *round*, which can stop and resume.
//! Only one round runs at a time, so its candidates do not change. Later changes wait in the
//! [`Backlog`], and are combined again when they leave it.
//!
//! For `IN` and `EXISTS`, a left row counts its matches in the same way, and is emitted while it has
//! any, or while it has none. Equal right rows count once, so only the first and the last copy are
//! joined. Unless the condition reads them, right rows have no values, and those of a key are equal.
//!
//! With a [`Band`], the rows of a join key are sorted by their positions, and a change reads only the
//! rows that can be its partners.
//!
//! # Stored encoding
//!
//! The left rows are in [`SortedMaps`] with prefix 0, and the right rows with prefix 1. The group
//! is the join key, and the key is the row. The value is the row's weight, its time, and the total
//! weight of its matches (0 unless the side counts them), as big-endian 8-byte integers. A row with
//! NULL in its join key is not stored, unless NULL can match. The [`backlog`] uses the prefixes 2 to 5.
//!
//! With a band, each row follows its [encoded position](encode_position), also in the backlog. A row
//! without a position is treated like a row with NULL in its join key, and has the position 0.

mod backlog;
#[cfg(test)]
mod band_tests;
mod condition;
mod probe;
#[cfg(test)]
pub(super) mod testing;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use ottla_streams_core::Result;

use self::backlog::{Backlog, Round};
pub(super) use self::condition::Condition;
use self::probe::Probe;
use super::band::{encode_position, split_position};
use super::changes::{NetChanges, Output};
use crate::batch::Batch;
use crate::executor::operator::{Context, Operator, OperatorFactory, State};
use crate::executor::progress::Progress;
use crate::executor::sorted_maps::SortedMaps;
use crate::parser::syntax::JoinType;
use crate::standard::plan::{Band, Join, JoinOutput, Node};

pub(super) const LEFT: usize = 0;
pub(super) const RIGHT: usize = 1;

/// The budget for a join that can resume its work in [`Operator::advance`].
pub(crate) const BUDGET: usize = 1 << 20;
const COST_MIN: usize = 512;

/// Returns the work for a row or a pair of this size. One budget thus limits both bytes and rows.
fn cost(bytes: usize) -> usize {
    bytes.max(COST_MIN)
}

/// Returns true if a join of this type emits an input's rows that have no match.
pub(super) fn is_outer(kind: JoinType, input: usize) -> bool {
    match kind {
        JoinType::Inner => false,
        JoinType::Left => input == LEFT,
        JoinType::Right => input == RIGHT,
        JoinType::Full => true,
    }
}

/// Returns the operator for a join. The time of a result is the later time of its two rows.
///
/// `budget` limits the [`cost`] of a round's fan-out per call. Without it, a flush emits everything.
pub(crate) fn join(
    join: &Join,
    left: &Node,
    right: &Node,
    output: &Node,
    budget: Option<usize>,
) -> OperatorFactory {
    let join = join.clone();
    let inputs = [left.clone(), right.clone()];
    let columns = output.columns.clone();
    Arc::new(move || {
        Box::new(TableJoin {
            sides: [LEFT, RIGHT].map(|input| Side::new(&join, input, &inputs[input])),
            condition: Condition::new(join.condition.as_ref(), inputs[LEFT].columns.len()),
            output: Output::new(&columns),
            output_kind: join.output,
            budget,
            backlog: Backlog::default(),
        })
    })
}

struct TableJoin {
    sides: [Side; 2],
    condition: Condition,
    output: Output,
    output_kind: JoinOutput,
    budget: Option<usize>,
    backlog: Backlog,
}

struct Side {
    input: usize,
    key: Vec<usize>,
    /// The key columns in which NULL matches nothing.
    strict_key: Vec<usize>,
    band: Option<Band>,
    width: usize,
    /// Whether the result depends on whether a row has matches, as on an outer side.
    counts_matches: bool,
    /// Whether this is the right side of `IN` or `EXISTS`.
    is_subquery: bool,
    /// The changes that have not been joined, grouped by join key.
    pending: NetChanges,
    rows: SortedMaps,
}

/// The group of the pending rows that have NULL in their join key. No encoded key is equal to it.
const NULL_GROUP: &[u8] = &[0xFF];

impl Side {
    fn new(join: &Join, input: usize, node: &Node) -> Self {
        let key = if input == LEFT { &join.left_keys } else { &join.right_keys };
        let strict = key.iter().zip(&join.matches_null).filter(|(_, matches_null)| !**matches_null);
        let is_test = join.output != JoinOutput::Pairs;
        let is_subquery = is_test && input == RIGHT;
        Self {
            input,
            key: key.clone(),
            strict_key: strict.map(|(column, _)| *column).collect(),
            band: join.band,
            width: node.columns.len(),
            counts_matches: if is_test { input == LEFT } else { is_outer(join.kind, input) },
            is_subquery,
            pending: NetChanges::default(),
            rows: SortedMaps::new(input as u8),
        }
    }

    /// Returns the position and the values of a stored row. Without a band, all positions are 0.
    fn split<'r>(&self, row: &'r [u8]) -> Result<(i128, &'r [u8])> {
        if self.band.is_some() { split_position(row) } else { Ok((0, row)) }
    }
}

impl Operator for TableJoin {
    fn process(&mut self, input: usize, batch: Batch, context: &mut dyn Context) -> Result<()> {
        let side = &mut self.sides[input];
        let mut bytes = Vec::new();
        for row in 0..batch.len() {
            bytes.clear();
            let position = side.band.map(|band| band.position(input, &batch, row));
            if !batch.has_null(row, &side.strict_key) && position != Some(None) {
                batch.write_key(row, &side.key, &mut bytes);
            } else if side.counts_matches {
                bytes.extend_from_slice(NULL_GROUP);
            } else {
                continue;
            }
            let group_len = bytes.len();
            if let Some(position) = position {
                bytes.extend_from_slice(&encode_position(position.unwrap_or(0)));
            }
            if !side.is_subquery || self.condition.reads(input) {
                batch.write_row(row, &mut bytes);
            }
            side.pending.add(&bytes, group_len, batch.weights[row], batch.times[row]);
        }
        if side.pending.is_full() { self.work(&[input], context) } else { Ok(()) }
    }

    fn advance(&mut self, _inputs: &[Progress], context: &mut dyn Context) -> Result<bool> {
        self.work(&[], context)?;
        Ok(self.budget.is_some() && self.backlog.has_work())
    }

    fn has_deferred(&self) -> bool {
        self.backlog.has_work() || self.sides.iter().any(|side| !side.pending.is_empty())
    }

    fn flush(&mut self, context: &mut dyn Context) -> Result<()> {
        self.work(&[LEFT, RIGHT], context)
    }

    fn save(&mut self, state: &mut dyn State) -> Result<()> {
        self.backlog.save(state)?;
        self.sides.iter_mut().try_for_each(|side| side.rows.save(state))
    }

    fn evict(&mut self) {
        for side in &mut self.sides {
            side.rows.evict();
            side.pending = NetChanges::default();
        }
    }

    fn memory_bytes(&self) -> usize {
        self.sides.iter().map(|side| side.pending.memory_bytes() + side.rows.memory_bytes()).sum()
    }
}

impl TableJoin {
    /// Puts an outer side last, so that its new rows find their matches and are not padded first.
    fn input_order(&self) -> [usize; 2] {
        if self.sides[RIGHT].counts_matches { [LEFT, RIGHT] } else { [RIGHT, LEFT] }
    }

    /// Resumes the current round, and then starts at most one round per input. The pending changes
    /// of the `due` inputs either start a round or are queued.
    fn work(&mut self, due: &[usize], context: &mut dyn Context) -> Result<()> {
        self.backlog.load(context)?;
        // The inputs take turns, so that a hot row cannot starve the other side.
        let round = &self.backlog.round;
        let order =
            if round.is_finished() { self.input_order() } else { [1 - round.input, round.input] };
        self.run_round(context)?;
        for input in order {
            let mut pending =
                due.contains(&input).then(|| std::mem::take(&mut self.sides[input].pending));
            if self.backlog.round.is_finished() {
                if let Some(changes) =
                    self.backlog.dequeue(context, input)?.or_else(|| pending.take())
                {
                    self.backlog.round = Round::new(input, &changes);
                }
                self.run_round(context)?;
            }
            if let Some(pending) = pending {
                self.backlog.enqueue(context, input, &pending)?;
            }
        }
        Ok(())
    }

    fn run_round(&mut self, context: &mut dyn Context) -> Result<()> {
        let Self { sides, condition, output, backlog: Backlog { round, .. }, .. } = self;
        // The budget grows with the round, so that a round without fan-out takes a single call.
        // The join then keeps up with its input, and a row changes its join key without a gap.
        let budget = self.budget.map_or(usize::MAX, |budget| budget + 2 * round.cost());
        let [own, other] =
            sides.get_disjoint_mut([round.input, 1 - round.input]).expect("a join has two inputs");
        let output_kind = self.output_kind;
        Probe { own, other, condition, output, output_kind, context, budget, spent: 0 }.run(round)
    }
}
