//! Queries with event time, and what their constructs share.
//!
//! For SQLite, each operator that waits for the watermark leaves out the results that are not final
//! at `CLOCK.WATERMARK`. The same text thus gives the result at any watermark. A view without
//! `EMIT FINAL` waits for nothing, as if its watermark were infinite.

use ottla_sim_support::SimRng;

use super::select::into_query;
use super::{Generator, Query, Relation, Shape};
use crate::case::Registry;
use crate::construct::Construct;
use crate::dialect::{each, either};
use crate::expression::{Column, Time};
use crate::random::Choices;
use crate::timeline::{END_MS, Timing};

pub(super) const WATERMARK: &str = "(SELECT WATERMARK FROM CLOCK)";
/// Limits the cost of a query.
const OPERATORS_MAX: usize = 5;

impl Query {
    /// Generates a query that has event time, `IN` or `EXISTS`.
    pub(crate) fn timed(rng: &SimRng, prefix: &str, registry: Registry) -> Option<Self> {
        let mut generator = Generator::new(rng, prefix, registry);
        generator.allows_streams = !rng.one_in(12);
        generator.timing = Some(Timing {
            delay_ms: rng.pick(&[0, 1000, 1000, 3000]),
            idle_ms: rng.one_in(3).then(|| rng.pick(&[0, 300, 1000])),
            operators: 0,
            drops_late_rows: false,
        });
        generator.sometimes_uses(3, Construct::FilteredClosingRecords);
        let depth = rng.pick(&[0, 1, 1, 1, 2, 2]);
        let is_final = generator.allows_streams && !rng.one_in(3);
        if is_final {
            generator.uses(Construct::EmitFinal);
        }
        let has_stream = is_final || generator.allows_streams && rng.one_in(3);
        let shape = if has_stream { Shape::Stream } else { generator.any_table() };
        let select = generator.select(depth, shape)?;
        let timing = generator.timing.as_mut()?;
        timing.drops_late_rows = !select.passes_late_rows;
        let operators = timing.operators;
        let query = generator.finish(&select);
        let is_valid = if is_final {
            operators > 0 && !query.uses(&[Construct::StreamTestsTable])
        } else {
            let has_test = query.uses(&[Construct::TableTestsTable, Construct::StreamTestsTable]);
            (operators > 0 || has_test) && !query.uses(&[Construct::Session, Construct::Over])
        };
        (is_valid && operators <= OPERATORS_MAX).then_some(query)
    }

    /// Returns true if an operator may have to wait beyond its watermark for the rows of a join.
    pub(crate) fn has_lag(&self) -> bool {
        use Construct::{DifferentWindows, IntervalJoin, StreamTestsStream, Within};

        self.timing.is_some_and(|timing| timing.operators > 1)
            && self.uses(&[IntervalJoin, Within, StreamTestsStream, DifferentWindows])
    }

    /// Returns true if the view has `EMIT FINAL`, and so uses the watermark.
    pub fn is_final(&self) -> bool {
        self.uses(&[Construct::EmitFinal])
    }

    pub(crate) fn final_timing(&self) -> Option<Timing> {
        self.timing.filter(|_| self.is_final())
    }

    /// Returns true if the query's last results wait for partitions to become idle.
    pub fn needs_idleness(&self) -> bool {
        self.final_timing().is_some_and(|timing| timing.idle_ms.is_some())
    }

    /// Returns true if the query must hold no rows in its state after its whole input.
    pub fn ends_without_state(&self) -> bool {
        use Construct::{FilteredClosingRecords, FirstRow, Lag, RowsFrame, UnboundedFrame};

        self.is_final()
            && !self.reads_tables()
            && self.uses(&[FilteredClosingRecords])
            && !self.uses(&[FirstRow, Lag, RowsFrame, UnboundedFrame])
    }
}

impl Generator<'_> {
    /// Returns true with probability `1 / count` in a query with event time. In any other query, it
    /// draws no random number.
    pub(super) fn is_timed_one_in(&self, count: u64) -> bool {
        self.timing.is_some() && self.rng.one_in(count)
    }

    /// Generates a stream whose rows wait for the watermark.
    pub(super) fn timed_select(&mut self, depth: u32) -> Option<Relation> {
        match self.rng.below(7) {
            0 => self.first_row(depth),
            1 | 2 => self.over(depth),
            3 if depth > 0 => {
                // The table can change while the rows wait.
                let query = self.over(depth - 1)?;
                let input = self.subquery_or_name(query);
                let joined = self.lookup(depth - 1, input)?;
                Some(into_query("SELECT", self.choose_columns(joined, Shape::Stream)))
            }
            _ => self.window_result(depth),
        }
    }

    /// Notes that `rows` pass through an operator that uses the watermark.
    pub(super) fn add_operator(&mut self, construct: Construct, rows: &mut Relation) {
        self.uses(construct);
        self.timing.as_mut().expect("the query has event time").operators += 1;
        rows.passes_late_rows = false;
        rows.source = None;
    }

    pub(super) fn has_operators(&self) -> bool {
        self.timing.is_some_and(|timing| timing.operators > 0)
    }

    /// Returns true if every row so far has its source row's timestamp. The timestamps of joined rows
    /// and of window results are not specified.
    pub(super) fn keeps_timestamps(&self) -> bool {
        let joins = [Construct::IntervalJoin, Construct::Within];
        self.windows.is_none() && !joins.iter().any(|join| self.constructs.contains(join))
    }

    /// Filters a source, so that its closing records advance the watermark but leave no state.
    pub(super) fn without_closing_records(&mut self, mut source: Relation) -> Relation {
        let time = each("ROWTIME", "ROWTIME", "ROWTIME_MS");
        source.text += &format!(" WHERE {}.{time} < {END_MS}", source.alias);
        self.parenthesized(into_query("SELECT", source))
    }

    /// Chooses a time column that an outer join has not padded.
    pub(super) fn time_column(&self, input: &Relation) -> Option<Column> {
        let times =
            input.columns.iter().filter(|column| column.is_event_time() && !column.is_padded);
        self.rng.choose(times).cloned()
    }

    /// Returns an interval of whole seconds, which is a number of milliseconds for SQLite.
    pub(super) fn interval(&self, length_ms: i64) -> String {
        let (unit_ms, unit) = [(86_400_000, "DAY"), (3_600_000, "HOUR"), (60_000, "MINUTE")]
            .into_iter()
            .find(|(unit_ms, _)| length_ms % unit_ms == 0)
            .unwrap_or((1000, "SECOND"));
        let text =
            format!("INTERVAL '{}' {unit}{}", length_ms / unit_ms, self.rng.pick(&["", "S"]));
        either(&text, &length_ms.to_string())
    }
}

impl Relation {
    /// For SQLite, keeps only the rows of a `FROM` clause that satisfy the condition.
    pub(super) fn wait_until(&mut self, condition: &str) {
        self.text += &either("", &format!(" JOIN (SELECT 1) ON {condition}"));
    }

    /// Returns the indexes of a window result's start and end.
    pub(super) fn window_bounds(&self) -> Option<[usize; 2]> {
        let find = |time| self.columns.iter().position(|column| column.time == Some(time));
        Some([find(Time::WindowStart)?, find(Time::WindowEnd)?])
    }
}
