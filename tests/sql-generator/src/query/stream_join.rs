//! Joins of two streams: with time bounds, with `WITHIN`, or on window bounds.

use super::from::{Equalities, JOINED_ROWS_MAX};
use super::timed::WATERMARK;
use super::{Generator, Relation, Shape};
use crate::construct::Construct::{self, FullJoin, InnerJoin, LeftJoin, RightJoin};
use crate::dialect::either;
use crate::expression::Time;
use crate::random::Choices;

const KINDS: [Construct; 6] = [InnerJoin, InnerJoin, LeftJoin, LeftJoin, RightJoin, FullJoin];
const DISTANCES_MS: [i64; 7] = [0, 0, 1000, 1000, 2000, 5000, 60_000];

/// A condition that keeps the right time minus the left time within inclusive bounds.
pub(super) struct TimeBounds {
    pub text: String,
    lower_ms: i64,
    pub upper_ms: i64,
}

impl Generator<'_> {
    pub(super) fn interval_join(&mut self, depth: u32, left: Relation) -> Option<Relation> {
        let left_time = self.joined_time(&left)?;
        let (kind, mut right, right_time) = if self.sometimes_uses(4, Construct::WindowEndBound) {
            let right = self.window_input(depth)?;
            let end = right.columns[right.window_bounds()?[1]].text.clone();
            (InnerJoin, right, end)
        } else {
            let right = self.input(depth, Shape::Stream)?;
            let time = self.joined_time(&right)?;
            (self.rng.pick(&KINDS), right, time)
        };
        let is_within = self.keeps_timestamps() && self.rng.one_in(3);
        let TimeBounds { text, lower_ms, upper_ms } = if is_within {
            self.within(&left_time, &right_time, &mut right)?
        } else {
            self.time_bounds(&left_time, &right_time)
        };
        let equalities = self.plain_equalities(&left, &right)?;
        let mut joined = self.stream_join(kind, left, right, &equalities)?;
        self.add_operator(
            if is_within { Construct::Within } else { Construct::IntervalJoin },
            &mut joined,
        );
        joined.text += &text;
        joined.wait_until(&format!(
            "CASE WHEN {right_time} IS NULL THEN IFNULL({left_time} + {upper_ms} < {WATERMARK}, 1) \
             WHEN {left_time} IS NULL THEN {right_time} - {lower_ms} < {WATERMARK} ELSE 1 END"
        ));
        Some(joined)
    }

    pub(super) fn window_join(&mut self, depth: u32) -> Option<Relation> {
        let left = self.window_input(depth)?;
        let right = self.window_input(depth)?;
        let equalities = self.plain_equalities(&left, &right).filter(|_| !self.rng.one_in(3));
        let mut equalities = equalities.unwrap_or_default();
        equalities.left.extend(left.window_bounds()?);
        equalities.right.extend(right.window_bounds()?);
        let mut joined = self.stream_join(self.rng.pick(&KINDS), left, right, &equalities)?;
        self.add_operator(Construct::WindowJoin, &mut joined);
        Some(joined)
    }

    fn stream_join(
        &mut self,
        kind: Construct,
        left: Relation,
        right: Relation,
        equalities: &Equalities,
    ) -> Option<Relation> {
        let pairs = left.estimated_rows * right.estimated_rows / 12;
        let estimated_rows = left.estimated_rows + right.estimated_rows + pairs;
        let mut joined = self.join(kind, left, right, equalities);
        for column in &mut joined.columns {
            column.time = column.is_event_time().then_some(Time::Repeated);
        }
        (estimated_rows <= JOINED_ROWS_MAX).then_some(Relation { estimated_rows, ..joined })
    }

    /// Chooses a time column, which may be padded.
    pub(super) fn joined_time(&self, input: &Relation) -> Option<String> {
        let times = input.columns.iter().filter(|column| column.is_event_time());
        self.rng.choose(times).map(|column| column.text.clone())
    }

    /// Equates one or two pairs of columns that are not times.
    pub(super) fn plain_equalities(&self, left: &Relation, right: &Relation) -> Option<Equalities> {
        let plain = left.plain_columns();
        (0..5).find_map(|_| {
            let columns = self.rng.sample(right.plain_columns(), self.rng.pick(&[1, 1, 1, 1, 2]));
            let left = self.counterparts(right, &columns, left)?;
            let is_valid = !left.is_empty() && left.iter().all(|index| plain.contains(index));
            is_valid.then_some(Equalities { left, right: columns })
        })
    }

    /// Appends a `WITHIN` clause to `input`, and returns its meaning for SQLite.
    fn within(&mut self, left: &str, right: &str, input: &mut Relation) -> Option<TimeBounds> {
        let before_ms = self.rng.pick(&[500, 1000, 4000]);
        let after_ms = self.rng.pick(&[before_ms, before_ms, 0, 2000]);
        let mut clause = if before_ms == after_ms {
            format!(" WITHIN {before_ms} MILLISECONDS")
        } else {
            format!(" WITHIN ({before_ms} MILLISECONDS, {after_ms} MILLISECONDS)")
        };
        if self.sometimes_uses(2, Construct::JoinGracePeriod) {
            clause += &format!(" GRACE PERIOD {} MILLISECONDS", self.timing?.delay_ms);
        }
        input.text += &either(&clause, "");
        let text =
            either("", &format!(" AND {right} - {left} BETWEEN -{before_ms} AND {after_ms}"));
        Some(TimeBounds { text, lower_ms: -before_ms, upper_ms: after_ms })
    }

    /// Returns bounds whose text starts with `AND`.
    pub(super) fn time_bounds(&mut self, left: &str, right: &str) -> TimeBounds {
        let shift_ms = self.rng.pick(&[0, 0, 0, 0, 0, 0, 2000, -2000]);
        let mut lower_ms = shift_ms - self.rng.pick(&DISTANCES_MS);
        let mut upper_ms = shift_ms + self.rng.pick(&DISTANCES_MS);
        let between = |time: &str, other: &str, from_ms: i64, to_ms: i64| {
            format!(
                " AND {time} BETWEEN {} AND {}",
                self.shifted(other, from_ms),
                self.shifted(other, to_ms)
            )
        };
        let text = match self.rng.below(4) {
            0 | 1 if lower_ms < upper_ms => {
                self.uses(Construct::ComparedTimes);
                let [lower, upper] = [(); 2].map(|()| self.rng.pick(&["", "="]));
                let terms = [
                    self.comparison(left, lower, right, -lower_ms),
                    self.comparison(right, upper, left, upper_ms),
                ];
                lower_ms += i64::from(lower.is_empty());
                upper_ms -= i64::from(upper.is_empty());
                self.rng.sample(terms, 2).concat()
            }
            2 => between(left, right, -upper_ms, -lower_ms),
            _ => between(right, left, lower_ms, upper_ms),
        };
        TimeBounds { text, lower_ms, upper_ms }
    }

    /// Writes `AND low < high + offset` in one of four ways. `or_equal` is `=` or empty.
    fn comparison(&self, low: &str, or_equal: &str, high: &str, offset_ms: i64) -> String {
        let moved_ms = self.rng.pick(&[0, offset_ms]);
        let low = self.shifted(low, -moved_ms);
        let high = self.shifted(high, offset_ms - moved_ms);
        if self.rng.one_in(2) {
            format!(" AND {low} <{or_equal} {high}")
        } else {
            format!(" AND {high} >{or_equal} {low}")
        }
    }

    fn shifted(&self, time: &str, offset_ms: i64) -> String {
        match offset_ms {
            0 => time.to_owned(),
            1.. => format!("{time} + {}", self.interval(offset_ms)),
            _ => format!("{time} - {}", self.interval(-offset_ms)),
        }
    }
}
