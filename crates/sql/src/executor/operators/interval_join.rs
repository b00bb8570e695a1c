//! Joins two streams whose rows match only within time bounds.
//!
//! A row is joined on arrival with the stored rows of the other side. It is then stored until it
//! *expires*, which is when the other side's frontier is above the last time that it can match. An
//! outer row that expires without a match is emitted then, so no result is ever retracted. For `IN`
//! and `EXISTS`, the first match decides a left row, and removes it.
//!
//! A row below its frontier is late, because it may have missed partners that have expired. It is
//! reported and is never emitted as unmatched, but it still joins the remaining rows.
//!
//! The result for an outer row, or for a row that `IN` or `EXISTS` tests, is final only when the row
//! expires. Its possible partners are therefore kept until then, and it is not late before. That does
//! not work in a full join, where the partners must be emitted as unmatched in time.
//!
//! A task can commit, send output and evict caches only between calls, so a persistent query limits
//! the work of each call. The unfinished row and all later rows then wait in a queue. The watermark
//! stands still until that queue is empty, so the stored rows do not change under an unfinished row.
//!
//! # Stored encoding
//!
//! | Prefix | Content |
//! |---|---|
//! | 0 | the [`Watermark`] |
//! | 1 | the number of the last row |
//! | 2 | a [`TimeQueue`] of the waiting rows, all with time 0 (see [`Arrival::encode`]) |
//! | 16 to 20 | the left [`rows`] |
//! | 21 | 1 if the left [`Layout`] is scanned, and absent if it is indexed |
//! | 32 to 37 | the same for the right rows |

mod chunk;
mod layout;
mod probe;
mod rows;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use ottla_streams_core::Result;

use self::chunk::{Position, TimedRow};
use self::layout::Layout;
use self::probe::{Arrival, Results};
use self::rows::Rows;
use super::join::{Condition, LEFT, RIGHT, is_outer};
use super::timed::{TimeQueue, Watermark};
use super::windows::time_at;
use crate::batch::Batch;
use crate::datum::Row;
use crate::executor::entries::malformed_state;
use crate::executor::operator::{Context, Operator, OperatorFactory, State};
use crate::executor::progress::Progress;
use crate::executor::state::Counter;
use crate::standard::plan::{Join, JoinOutput, Node, Plan, QueryMode, TimeBounds, TimeColumn};

/// The size of the rows that one call may read and emit, in addition to twice its input.
const BUDGET_BYTES: usize = 8 << 20;
/// The cost of each row in addition to its values.
const ROW_OVERHEAD_BYTES: usize = 32;

/// Returns the operator for an interval join. A pair has the later timestamp of its two rows.
pub(crate) fn interval_join(
    join: &Join,
    bounds: TimeBounds,
    node: &Node,
    plan: &Plan,
) -> OperatorFactory {
    let inputs = [LEFT, RIGHT].map(|input| &plan.nodes[node.inputs[input]]);
    let layouts = [RIGHT, LEFT].map(|other| Layout::choose(plan, node.inputs[other], bounds));
    with_budget(join, bounds, inputs, layouts, node, plan.mode, BUDGET_BYTES)
}

fn with_budget(
    join: &Join,
    bounds: TimeBounds,
    inputs: [&Node; 2],
    layouts: [Layout; 2],
    output: &Node,
    mode: QueryMode,
    budget_bytes: usize,
) -> OperatorFactory {
    let join = join.clone();
    let widths = inputs.map(|input| input.columns.len());
    let columns = output.columns.clone();
    Arc::new(move || {
        Box::new(IntervalJoin {
            sides: [LEFT, RIGHT].map(|input| Side::new(&join, bounds, input, layouts[input])),
            condition: Condition::new(join.condition.as_ref(), widths[LEFT]),
            decoded: Default::default(),
            packed: Vec::new(),
            results: Results::new(join.output, widths, &columns),
            watermark: Watermark::new(0),
            last_number: Counter::new(&[1]),
            waiting: TimeQueue::new(2),
            can_pause: mode == QueryMode::Persistent,
            budget_bytes,
            budget: Budget(0),
        })
    })
}

struct IntervalJoin {
    sides: [Side; 2],
    condition: Condition,
    /// The values that the condition reads from each side.
    decoded: [Row; 2],
    /// A buffer for [`Layout::pack`].
    packed: Vec<u8>,
    results: Results,
    watermark: Watermark,
    last_number: Counter,
    waiting: TimeQueue,
    /// Whether rows may wait for a later call.
    can_pause: bool,
    budget_bytes: usize,
    budget: Budget,
}

struct Side {
    key: Vec<usize>,
    time: TimeColumn,
    /// The inclusive bounds of a partner's time minus the row's own time. The wider type keeps
    /// arithmetic exact for any bounds.
    lower_ms: i128,
    upper_ms: i128,
    /// Whether a row without matches is emitted.
    is_outer: bool,
    /// Whether the result depends on whether a row has any match.
    is_tested: bool,
    /// Whether the input is finished, which expires all rows of the other side.
    has_ended: bool,
    rows: Rows,
    layout: Layout,
    /// The stored layout, which takes precedence over the planned one once a row has arrived.
    is_scanned: Counter,
}

impl Side {
    fn new(join: &Join, bounds: TimeBounds, input: usize, layout: Layout) -> Self {
        let lower_ms = i128::from(bounds.lower_ms);
        let upper_ms = i128::from(bounds.upper_ms);
        let is_left = input == LEFT;
        let prefix = if is_left { 16 } else { 32 };
        Self {
            key: if is_left { join.left_keys.clone() } else { join.right_keys.clone() },
            time: if is_left { bounds.left } else { bounds.right },
            lower_ms: if is_left { lower_ms } else { -upper_ms },
            upper_ms: if is_left { upper_ms } else { -lower_ms },
            is_outer: is_outer(join.kind, input),
            is_tested: is_outer(join.kind, input) || is_left && join.output != JoinOutput::Pairs,
            has_ended: false,
            rows: Rows::new(prefix),
            layout,
            is_scanned: Counter::new(&[prefix + 5]),
        }
    }
}

/// The bytes that the current call may still read and emit.
struct Budget(usize);

impl Budget {
    fn spend(&mut self, row: &[u8]) {
        self.0 = self.0.saturating_sub(ROW_OVERHEAD_BYTES + row.len());
    }

    fn is_spent(&self) -> bool {
        self.0 == 0
    }
}

impl Operator for IntervalJoin {
    fn process(&mut self, input: usize, batch: Batch, context: &mut dyn Context) -> Result<()> {
        self.budget = Budget(self.budget_bytes + 2 * batch.memory_bytes());
        self.resume(context)?;
        let watermark = self.watermark.get(context)?;
        let horizons = self.horizons(watermark);
        let mut key = Vec::new();
        let mut values = Vec::new();
        for index in 0..batch.len() {
            let side = &self.sides[input];
            let weight = batch.weights[index];
            let timestamp = batch.times[index];
            values.clear();
            batch.write_row(index, &mut values);
            let Some(time) = time_at(&batch, side.time.column, index) else {
                if side.is_outer {
                    self.results.push(context, input, &values, None, weight, timestamp)?;
                }
                continue;
            };
            let has_expired = i128::from(time) < horizons[input];
            let is_late = time < side.time.frontier(watermark)
                && (has_expired || !self.keeps_partners(input));
            if is_late {
                context.report_late(weight, time, watermark);
                if has_expired && side.is_tested {
                    continue;
                }
            }
            key.clear();
            if !batch.has_null(index, &side.key) && side.lower_ms <= side.upper_ms {
                batch.write_key(index, &side.key, &mut key);
            }
            let position = Position { time, number: self.last_number.increment(context)? };
            let is_unmatched = side.is_outer && !is_late;
            let row = TimedRow { position, is_unmatched, weight, timestamp, values: &values };
            let mut arrival = Arrival { input, key: &key, row, from: Position::MIN };
            while self.budget.is_spent() || !self.join_row(&mut arrival, horizons, context)? {
                if self.can_pause {
                    self.waiting.push(context, 0, &arrival.encode())?;
                    break;
                }
                context.check_limits(self.memory_bytes())?;
                self.budget = Budget(self.budget_bytes);
            }
        }
        self.results.emit(context)
    }

    fn advance(&mut self, inputs: &[Progress], context: &mut dyn Context) -> Result<bool> {
        self.budget = Budget(self.budget_bytes);
        self.resume(context)?;
        if !self.budget.is_spent() {
            self.expire(inputs, context)?;
        }
        self.results.emit(context)?;
        Ok(self.budget.is_spent())
    }

    fn save(&mut self, state: &mut dyn State) -> Result<()> {
        self.watermark.save(state)?;
        self.last_number.save(state)?;
        self.waiting.save(state)?;
        for side in &mut self.sides {
            side.is_scanned.save(state)?;
            side.rows.save(state)?;
        }
        Ok(())
    }

    fn evict(&mut self) {
        self.waiting.evict();
        for side in &mut self.sides {
            side.rows.evict();
        }
    }

    fn memory_bytes(&self) -> usize {
        let rows: usize = self.sides.iter().map(|side| side.rows.memory_bytes()).sum();
        rows + self.waiting.memory_bytes()
    }
}

impl IntervalJoin {
    /// Stores the planned layouts of a new join, and adopts the stored ones.
    fn settle_layouts(&mut self, state: &mut dyn State) -> Result<()> {
        let is_new = self.last_number.get(state)? == 0;
        for side in &mut self.sides {
            let starts_scanned = is_new && side.layout == Layout::Scanned;
            let is_scanned = side.is_scanned.raise(state, starts_scanned.into())? == 1;
            side.layout = if is_scanned { Layout::Scanned } else { Layout::Indexed };
        }
        Ok(())
    }

    /// Joins waiting rows until none is left or the budget is spent.
    fn resume(&mut self, context: &mut dyn Context) -> Result<()> {
        self.settle_layouts(context)?;
        let watermark = self.watermark.get(context)?;
        let horizons = self.horizons(watermark);
        while !self.budget.is_spent()
            && let Some((_, bytes)) = self.waiting.pop_before(context, i64::MAX)?
        {
            let mut arrival = Arrival::decode(&bytes).ok_or_else(malformed_state)?;
            if !self.join_row(&mut arrival, horizons, context)? {
                self.waiting.put_back(&arrival.encode());
            }
            self.budget.spend(arrival.row.values);
        }
        Ok(())
    }

    /// Raises the watermark, and removes expired rows until the budget is spent.
    fn expire(&mut self, inputs: &[Progress], context: &mut dyn Context) -> Result<()> {
        let watermark = self.watermark.raise(context, Progress::lowest(inputs).watermark)?;
        for (side, progress) in self.sides.iter_mut().zip(inputs) {
            side.has_ended = progress.is_end();
        }
        for (input, horizon) in self.horizons(watermark).into_iter().enumerate() {
            let Side { rows, layout, .. } = &mut self.sides[input];
            rows.expire(context, horizon, &mut self.budget, |context, row| {
                let (_, row) = layout.unpack(*row)?;
                self.results.push_single(context, input, &row)
            })?;
        }
        Ok(())
    }

    /// Returns, for each side, the lowest time of a row that has not expired.
    fn horizons(&self, watermark: i64) -> [i128; 2] {
        [LEFT, RIGHT].map(|input| {
            let other = &self.sides[1 - input];
            if other.has_ended || watermark == i64::MAX {
                return i128::MAX;
            }
            let side = &self.sides[input];
            let mut earliest_partner = i128::from(other.time.frontier(watermark));
            if self.keeps_partners(1 - input) {
                let other_horizon = i128::from(side.time.frontier(watermark)) - other.upper_ms;
                earliest_partner = earliest_partner.min(other_horizon);
            }
            earliest_partner - side.upper_ms
        })
    }

    /// Returns true if every row of this input that has not expired finds all its partners.
    fn keeps_partners(&self, input: usize) -> bool {
        self.sides[input].is_tested && !self.sides[1 - input].is_tested
    }
}
