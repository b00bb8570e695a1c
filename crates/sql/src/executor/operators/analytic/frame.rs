//! Finds the peers and the frame of each row in a sorted partition.

use std::ops::Range;

use ottla_java::decimal::Decimal;

use crate::batch::{Batch, SortKey};
use crate::datum::Datum;
use crate::interval::Interval;
use crate::parser::syntax::{FrameBound, FrameDistance, FrameExclusion, FrameUnit, WindowFrame};
use crate::time::DAY;

/// The sorted rows of a partition. A *position* is an index into `rows`, and a *group* is a run of
/// rows with equal sort keys.
pub(super) struct Partition<'a> {
    pub batch: &'a Batch,
    pub rows: &'a [usize],
    /// The key that the distances of a `RANGE` frame apply to.
    range_key: Option<&'a SortKey>,
    /// The group of each position.
    groups: Vec<usize>,
    /// The first position of each group, followed by the number of rows.
    group_starts: Vec<usize>,
}

impl<'a> Partition<'a> {
    pub fn new(
        batch: &'a Batch,
        rows: &'a [usize],
        range_key: Option<&'a SortKey>,
        sort_key: impl Fn(usize) -> &'a [u8],
    ) -> Self {
        let mut groups = Vec::with_capacity(rows.len());
        let mut group_starts = vec![0];
        for (group, peers) in
            rows.chunk_by(|left, right| sort_key(*left) == sort_key(*right)).enumerate()
        {
            groups.extend(std::iter::repeat_n(group, peers.len()));
            group_starts.push(groups.len());
        }
        Self { batch, rows, range_key, groups, group_starts }
    }

    pub fn group(&self, position: usize) -> usize {
        self.groups[position]
    }

    /// Returns the positions of a row's group.
    pub fn peers(&self, position: usize) -> Range<usize> {
        let group = self.groups[position];
        self.group_starts[group]..self.group_starts[group + 1]
    }

    /// Returns the positions in a row's frame. Neither bound decreases from one row to the next.
    pub fn frame(&self, frame: &WindowFrame, position: usize) -> Range<usize> {
        let start = self.bound(frame.unit, frame.start, position, false);
        start..self.bound(frame.unit, frame.end, position, true).max(start)
    }

    /// Returns the parts of a row's frame that `EXCLUDE` leaves, in order.
    pub fn parts(&self, frame: &WindowFrame, position: usize) -> [Range<usize>; 3] {
        let Range { start, end } = self.frame(frame, position);
        let own = position..position + 1;
        let (excluded, kept) = match frame.exclusion {
            None => (end..end, 0..0),
            Some(FrameExclusion::CurrentRow) => (own, 0..0),
            Some(FrameExclusion::Group) => (self.peers(position), 0..0),
            Some(FrameExclusion::Ties) => (self.peers(position), own),
        };
        [start..excluded.start, kept, excluded.end..end]
            .map(|part| part.start.clamp(start, end)..part.end.clamp(start, end))
    }

    /// Returns the first position of a frame, or the one after its last if `is_end` is true.
    fn bound(&self, unit: FrameUnit, bound: FrameBound, position: usize, is_end: bool) -> usize {
        let distance = match bound {
            FrameBound::Unbounded => return if is_end { self.rows.len() } else { 0 },
            FrameBound::CurrentRow => None,
            FrameBound::Preceding(distance) => Some(negated(distance)),
            FrameBound::Following(distance) => Some(distance),
        };
        let steps = match distance {
            Some(distance) if unit == FrameUnit::Range => {
                return self.range_bound(distance, position, is_end);
            }
            Some(FrameDistance::Count(count)) => count as isize,
            _ => 0,
        };
        let moved = |index: usize| (index + usize::from(is_end)).saturating_add_signed(steps);
        match unit {
            FrameUnit::Rows => moved(position).min(self.rows.len()),
            FrameUnit::Range | FrameUnit::Groups => self
                .group_starts
                .get(moved(self.groups[position]))
                .copied()
                .unwrap_or(self.rows.len()),
        }
    }

    /// Like [`bound`](Self::bound), for a signed distance in the direction of the sort order.
    fn range_bound(&self, distance: FrameDistance, position: usize, is_end: bool) -> usize {
        let key = self.range_key.expect("a frame with distances has a sort key");
        let column = &self.batch.columns[key.column];
        if column.is_null(self.rows[position]) {
            let peers = self.peers(position);
            return if is_end { peers.end } else { peers.start };
        }
        let distance = if key.is_descending { negated(distance) } else { distance };
        let limit = shifted(measure(column.get(self.rows[position])), distance);
        let nulls_are_first = column.is_null(self.rows[0]);
        self.rows.partition_point(|row| {
            if column.is_null(*row) {
                return nulls_are_first;
            }
            let ordering = measure(column.get(*row)).cmp(&limit);
            let ordering = if key.is_descending { ordering.reverse() } else { ordering };
            ordering.is_lt() || is_end && ordering.is_eq()
        })
    }
}

fn negated(distance: FrameDistance) -> FrameDistance {
    match distance {
        FrameDistance::Count(count) => FrameDistance::Count(-count),
        FrameDistance::Interval(length) => FrameDistance::Interval(length.negated()),
    }
}

/// Converts a value to the widest type of its unit, so that distances can be added to them.
fn measure(value: Datum) -> Datum {
    match value {
        Datum::Date(days) => Datum::Bigint(i64::from(days) * DAY),
        Datum::Integer(number) | Datum::Time(number) => Datum::Bigint(number.into()),
        Datum::Timestamp(instant) => Datum::Bigint(instant),
        Datum::Real(number) => Datum::Double(number.into()),
        Datum::Timestamptz(time_us) | Datum::LocalTime(time_us) => Datum::LocalTimestamp(time_us),
        other => other,
    }
}

fn shifted(value: Datum, distance: FrameDistance) -> Datum {
    match (value, distance) {
        (Datum::Bigint(number), FrameDistance::Count(count)) => {
            Datum::Bigint(number.saturating_add(count))
        }
        (Datum::Double(number), FrameDistance::Count(count)) => {
            Datum::Double(number + count as f64)
        }
        (Datum::Decimal(number), FrameDistance::Count(count)) => {
            Datum::Decimal(number.plus(&Decimal::new(count, 0)))
        }
        (Datum::Bigint(instant), FrameDistance::Interval(length)) => Datum::Bigint(
            length.add_to(instant).unwrap_or_else(|| instant.saturating_add(length.length_ms())),
        ),
        (Datum::LocalTimestamp(time_us), FrameDistance::Interval(length)) => {
            let moved_ms = Interval { us: 0, ..length }.add_to(time_us.div_euclid(1000));
            let moved_us = moved_ms.map_or(i128::from(time_us) + length.length_us(), |moved_ms| {
                i128::from(moved_ms) * 1000
                    + i128::from(time_us.rem_euclid(1000))
                    + i128::from(length.us)
            });
            Datum::LocalTimestamp(moved_us.clamp(i64::MIN.into(), i64::MAX.into()) as i64)
        }
        _ => unreachable!("the planner checks that the distance fits the sort key"),
    }
}
