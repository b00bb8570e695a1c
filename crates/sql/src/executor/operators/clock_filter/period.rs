//! Finds the clock times between which a row satisfies its conditions.
//!
//! A bound can be any chain of shifts, truncations and conversions, so it is not inverted but
//! searched. The search depends only on the row's value, so a retraction finds the same period.

use crate::datum::Datum;
use crate::parser::syntax::Comparison;
use crate::standard::plan::{CLOCK_MAX_MS, ClockCondition};
use crate::time::DAY;

/// A time that the clock never reaches.
pub(super) const NEVER: i64 = i64::MAX;

const HOUR: i64 = DAY / 24;
/// The distances at which a bound can repeat its values: when daylight saving time ends, and when
/// subtracting months moves several days to the last day of a shorter month.
const REPEATS_MS: [i64; 5] = [HOUR / 2, HOUR, DAY - HOUR, DAY, DAY + HOUR];
/// The factor by which the search widens its steps.
const STEP_FACTOR: i64 = 32;

/// A range of clock times in milliseconds, without its end.
#[derive(Clone, Copy)]
pub(super) struct Period {
    pub start: i64,
    pub end: i64,
}

impl Period {
    pub const ALWAYS: Self = Self { start: 0, end: NEVER };
    const EMPTY: Self = Self { start: NEVER, end: 0 };

    pub fn is_empty(self) -> bool {
        self.start >= self.end
    }

    /// Returns the part of the period in which a value satisfies a condition.
    pub fn restricted(self, condition: &ClockCondition, value: &Datum) -> Self {
        let narrowed = || {
            let value_us = microseconds(value)?;
            let reaches = || first_time(condition, value_us);
            let exceeds = || first_time(condition, value_us + 1);
            let (start, end) = match condition.comparison {
                Comparison::Less => (exceeds()?, NEVER),
                Comparison::LessOrEqual => (reaches()?, NEVER),
                Comparison::Equal => (reaches()?, exceeds()?),
                Comparison::GreaterOrEqual => (0, exceeds()?),
                Comparison::Greater => (0, reaches()?),
                Comparison::NotEqual | Comparison::Distinct | Comparison::NotDistinct => {
                    unreachable!("the planner accepts only conditions that hold for one period")
                }
            };
            Some(Self { start: start.max(self.start), end: end.min(self.end) })
        };
        if self.is_empty() { self } else { narrowed().unwrap_or(Self::EMPTY) }
    }
}

/// Returns the first clock time at which the bound is at least `target_us`, or `None` if the bound
/// is NULL.
fn first_time(condition: &ClockCondition, target_us: i128) -> Option<i64> {
    let bound_us = |clock_ms| microseconds(&condition.bound_at(clock_ms).ok()?);
    let is_reached = |clock_ms| bound_us(clock_ms).is_some_and(|bound_us| bound_us >= target_us);
    let to_clock = |time_us: i128| ((time_us + 999) / 1000).clamp(0, CLOCK_MAX_MS.into()) as i64;
    // The guess is exact for a bound that only shifts the clock.
    let probe = to_clock(target_us);
    let guess = to_clock(i128::from(probe) * 1000 + target_us - bound_us(probe)?);
    let mut time = nearest_change(guess, is_reached);
    while time != NEVER
        && let Some(earlier) = REPEATS_MS
            .iter()
            .map(|distance| time - distance)
            .find(|earlier| *earlier >= 0 && is_reached(*earlier))
    {
        time = nearest_change(earlier, is_reached);
    }
    Some(time)
}

/// Returns a time near `guess` at which `is_reached` becomes true. That is 0 if it is true from the
/// beginning, and [`NEVER`] if it stays false.
fn nearest_change(guess: i64, is_reached: impl Fn(i64) -> bool) -> i64 {
    let is_late = is_reached(guess);
    let mut near = guess;
    let mut step = if is_late { -1 } else { 1 };
    let far = loop {
        let far = (near + step).clamp(0, CLOCK_MAX_MS);
        if far == near {
            return if is_late { 0 } else { NEVER };
        }
        if is_reached(far) != is_late {
            break far;
        }
        near = far;
        step *= STEP_FACTOR;
    };
    let mut before = near.min(far);
    let mut after = near.max(far);
    while after - before > 1 {
        let middle = before.midpoint(after);
        if is_reached(middle) {
            after = middle;
        } else {
            before = middle;
        }
    }
    after
}

/// Returns a date or a timestamp in microseconds since its epoch, or `None` for NULL.
fn microseconds(time: &Datum) -> Option<i128> {
    match *time {
        Datum::Date(day) => Some(i128::from(day) * i128::from(DAY) * 1000),
        Datum::Timestamp(time_ms) => Some(i128::from(time_ms) * 1000),
        Datum::LocalTimestamp(time_us) | Datum::Timestamptz(time_us) => Some(time_us.into()),
        _ => None,
    }
}
