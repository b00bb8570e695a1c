//! Tracks how the time columns of a stream relate to the watermark and to each other.
//!
//! Operators pass the watermark on unchanged, although they hold rows back. Each time column
//! therefore has a *lag*: a row that is on time has a value of at least the watermark minus the lag.
//! An operator holds a row according to one column, which also delays the row's other time columns.
//! Their new lags follow from how far they can be behind that column.

use std::collections::BTreeMap;
use std::ops::{Add, Sub};

use super::graph::{ColumnId, RelationId};
use super::plan::TimeColumn;
use crate::parser::syntax::WindowKind;

/// Stands for a row's timestamp, which is not a column.
pub(super) const TIMESTAMP: ColumnId = ColumnId::MAX;
/// Exceeds the difference of any two times.
const UNBOUNDED_MS: i128 = 1 << 80;

/// An inclusive range of time differences in milliseconds.
#[derive(Clone, Copy)]
pub(super) struct Span {
    pub low: i128,
    pub high: i128,
}

impl Span {
    pub const ALL: Self = Self { low: -UNBOUNDED_MS, high: UNBOUNDED_MS };

    pub fn new(low: impl Into<i128>, high: impl Into<i128>) -> Self {
        let [low, high] =
            [low.into(), high.into()].map(|end| end.clamp(-UNBOUNDED_MS, UNBOUNDED_MS));
        Self { low, high }
    }

    pub fn exactly(value: i128) -> Self {
        Self::new(value, value)
    }

    pub fn intersection(self, other: Self) -> Self {
        Self::new(self.low.max(other.low), self.high.min(other.high))
    }

    fn hull(self, other: Self) -> Self {
        Self::new(self.low.min(other.low), self.high.max(other.high))
    }
}

impl Add for Span {
    type Output = Self;

    fn add(self, other: Self) -> Self {
        Self::new(self.low + other.low, self.high + other.high)
    }
}

impl Sub for Span {
    type Output = Self;

    fn sub(self, other: Self) -> Self {
        Self::new(self.low - other.high, self.high - other.low)
    }
}

/// The known limits for the values of a time column.
#[derive(Clone, Copy)]
pub(super) struct Time {
    pub lag_ms: i128,
    /// Whether an outer join can have padded the column.
    pub is_nullable: bool,
    /// Whether the value can also be earlier by a session's length, which only the executor knows.
    pub is_in_session: bool,
    /// Columns with the same origin are NULL together, and differ exactly by their shifts.
    pub origin: ColumnId,
    shift_ms: i128,
    /// The value minus a reference time that all columns of a row share.
    pub offset: Span,
}

impl Time {
    /// Describes a column that is its row's reference time.
    pub fn new(origin: ColumnId, lag_ms: i128) -> Self {
        Self {
            lag_ms,
            is_nullable: false,
            is_in_session: false,
            origin,
            shift_ms: 0,
            offset: Span::exactly(0),
        }
    }

    /// Describes a new column whose value is that of any of `times`.
    pub fn any_of(origin: ColumnId, times: &[Self]) -> Option<Self> {
        Some(Self {
            is_nullable: times.iter().any(|time| time.is_nullable),
            is_in_session: times.iter().any(|time| time.is_in_session),
            offset: times.iter().map(|time| time.offset).reduce(Span::hull)?,
            ..Self::new(origin, times.iter().map(|time| time.lag_ms).max()?)
        })
    }

    /// Describes this column plus a constant.
    pub fn shifted(self, shift_ms: i128) -> Self {
        Self {
            lag_ms: self.lag_ms - shift_ms,
            shift_ms: self.shift_ms + shift_ms,
            offset: self.offset + Span::exactly(shift_ms),
            ..self
        }
    }

    /// Returns the range of this column minus another column of the same row.
    pub fn minus(self, other: Self) -> Span {
        if self.origin == other.origin {
            Span::exactly(self.shift_ms - other.shift_ms)
        } else {
            self.offset - other.offset
        }
    }

    pub fn at(self, column: ColumnId) -> TimeColumn {
        TimeColumn { column, lag_ms: i64::try_from(self.lag_ms).unwrap_or(i64::MAX) }
    }
}

/// The time columns and the windows of a relation.
#[derive(Clone, Default)]
pub(super) struct Timing {
    /// Empty for a table.
    pub times: BTreeMap<ColumnId, Time>,
    /// The start and end columns of windows.
    pub windows: Vec<[ColumnId; 2]>,
    /// A window function whose rows have not been grouped, ranked or joined by both bounds yet.
    pub ungrouped: Option<(RelationId, WindowKind)>,
}

impl Timing {
    /// Returns the timing of a union. `outputs` maps each of its columns to a column of every input.
    pub fn from_union(inputs: &[&Self], outputs: &BTreeMap<ColumnId, Vec<ColumnId>>) -> Self {
        let mut times = BTreeMap::new();
        let mut origins = BTreeMap::new();
        let timestamps = vec![TIMESTAMP; inputs.len()];
        for (&output, columns) in outputs.iter().chain([(&TIMESTAMP, &timestamps)]) {
            let parts = inputs.iter().zip(columns).map(|(input, id)| input.times.get(id).copied());
            let Some(parts) = parts.collect::<Option<Vec<_>>>() else { continue };
            // Two columns share an origin if they differ by the same constant in every input.
            let shift_ms = parts[0].shift_ms;
            let identity: Vec<_> =
                parts.iter().map(|part| (part.origin, part.shift_ms - shift_ms)).collect();
            let time = Time::any_of(*origins.entry(identity).or_insert(output), &parts);
            times.extend(time.map(|time| (output, Time { shift_ms, ..time })));
        }
        let window = |bounds: &[ColumnId; 2]| {
            let [start, end] =
                bounds.map(|id| outputs.iter().find(|(_, columns)| columns[0] == id));
            let (start, starts) = start?;
            let (end, ends) = end?;
            (0..inputs.len())
                .all(|index| inputs[index].windows.contains(&[starts[index], ends[index]]))
                .then_some([*start, *end])
        };
        Self {
            times,
            windows: inputs[0].windows.iter().filter_map(window).collect(),
            ungrouped: inputs.iter().find_map(|input| input.ungrouped),
        }
    }

    /// Returns a column's description if it is a time column that is never NULL.
    pub fn complete(&self, column: ColumnId) -> Option<Time> {
        self.times.get(&column).copied().filter(|time| !time.is_nullable)
    }

    /// Accounts for an operator that can emit a row until the watermark passes `by` plus `hold_ms`.
    pub fn hold(&mut self, by: Time, hold_ms: i128) {
        for time in self.times.values_mut() {
            time.lag_ms = time.lag_ms.max(hold_ms + by.minus(*time).high);
        }
    }

    /// Adds the bounds of windows over `time`.
    pub fn assign(&mut self, kind: WindowKind, time: Time, [start, end]: [ColumnId; 2]) {
        match kind {
            WindowKind::Tumbling(size) | WindowKind::Hopping(size, _) => {
                let offset = time.offset + Span::new(1, size);
                let end_time = Time { offset, ..Time::new(end, time.lag_ms - 1) };
                self.times.extend([(start, end_time.shifted((-size).into())), (end, end_time)]);
            }
            // A session has no maximum length, so only its end follows the watermark.
            WindowKind::Session(_) => {
                self.hold(time, time.lag_ms);
                let timestamp = self.times[&TIMESTAMP];
                let timestamp =
                    Time { is_in_session: true, offset: timestamp.minus(time), ..timestamp };
                self.times = [(end, Time::new(end, time.lag_ms)), (TIMESTAMP, timestamp)].into();
            }
        }
        self.windows.push([start, end]);
    }

    /// Accounts for grouping or ranking by `columns`. If they include a window that the watermark
    /// closes, returns its bounds and its end.
    pub fn close_window(&mut self, columns: &[ColumnId]) -> Option<([ColumnId; 2], Time)> {
        let mut grouped = self.windows.clone();
        grouped.retain(|bounds| bounds.iter().all(|bound| columns.contains(bound)));
        if !grouped.is_empty() {
            self.ungrouped = None;
        }
        let (bounds, end) =
            grouped.iter().rev().find_map(|bounds| Some((*bounds, self.complete(bounds[1])?)))?;
        self.hold(end, end.lag_ms);
        Some((bounds, end))
    }
}
