//! The aggregates whose result depends on the positions of values in a group's order.

use crate::datum::Datum;
use crate::rules::Collation;

/// A percentile or the mode.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Ranking {
    pub measure: Measure,
    pub is_descending: bool,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Measure {
    /// Interpolates between the two values around this fraction of the group.
    Continuous(f64),
    /// Like `Continuous`, but rounds an interval to milliseconds, as ksqlDB's statements do.
    ContinuousMs(f64),
    /// The first value at or after this fraction of the group.
    Discrete(f64),
    /// The first of the most frequent values.
    Mode,
}

/// The place of a percentile among sorted values.
#[derive(Clone, Copy)]
pub struct Position {
    pub index: usize,
    /// How far the result lies from the value at `index` toward the next one, from 0 to below 1.
    pub weight: f64,
    rounds_to_ms: bool,
}

impl Measure {
    /// Returns the position of a percentile, or `None` for the mode or if there are no values.
    pub fn position(self, count: usize) -> Option<Position> {
        let last = count.checked_sub(1)?;
        match self {
            Self::Continuous(fraction) | Self::ContinuousMs(fraction) => {
                let position = fraction * last as f64;
                let rounds_to_ms = matches!(self, Self::ContinuousMs(_));
                Some(Position { index: position as usize, weight: position.fract(), rounds_to_ms })
            }
            Self::Discrete(fraction) => {
                let number = (fraction * count as f64).ceil() as usize;
                Some(Position { index: number.saturating_sub(1), weight: 0.0, rounds_to_ms: false })
            }
            Self::Mode => None,
        }
    }

    /// Computes the result from values that are sorted and not null.
    pub(super) fn of_sorted(self, values: &[&Datum], collation: Collation) -> Datum {
        let Some(position) = self.position(values.len()) else {
            let runs = values.chunk_by(|left, right| collation.compare(left, right).is_eq());
            return runs
                .rev()
                .max_by_key(|run| run.len())
                .map_or(Datum::Null, |run| run[0].clone());
        };
        let value = values[position.index];
        position.interpolate(value, values.get(position.index + 1).unwrap_or(&value))
    }
}

impl Position {
    /// Returns the result, given the value at the position and the next one.
    pub fn interpolate(self, value: &Datum, next: &Datum) -> Datum {
        match (value, next) {
            _ if self.weight == 0.0 => value.clone(),
            // Interpolating between two negative zeros gives 0.
            (Datum::Double(0.0), Datum::Double(0.0)) if !self.rounds_to_ms => Datum::Double(0.0),
            _ if value == next => value.clone(),
            (Datum::Double(value), Datum::Double(next)) => {
                Datum::Double(value + self.weight * (next - value))
            }
            (Datum::Interval(value), Datum::Interval(next)) if self.rounds_to_ms => {
                let gap = next.plus_ksqldb(value.negated());
                let part = gap.and_then(|gap| gap.scaled_ksqldb(|field| field * self.weight));
                part.and_then(|part| value.plus_ksqldb(part)).map_or(Datum::Null, Datum::Interval)
            }
            (Datum::Interval(value), Datum::Interval(next)) => {
                let gap = next.minus(*value);
                let part = gap.and_then(|gap| gap.scaled(|field| field * self.weight));
                part.and_then(|part| value.plus(part)).map_or(Datum::Null, Datum::Interval)
            }
            _ => Datum::Null,
        }
    }
}
