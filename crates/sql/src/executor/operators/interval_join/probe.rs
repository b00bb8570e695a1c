//! Joins one row with the stored rows of the other side.

use bytes::{Buf, BufMut};
use ottla_streams_core::Result;

use super::chunk::{Position, TimedRow, Visit};
use super::{IntervalJoin, Side};
use crate::executor::operator::Context;
use crate::executor::operators::changes::Output;
use crate::executor::operators::join::{LEFT, RIGHT};
use crate::standard::plan::JoinOutput;
use crate::stored::{read_bytes, write_bytes};
use crate::types::Columns;

/// A row that has not been joined with all its candidates yet.
pub(super) struct Arrival<'a> {
    pub input: usize,
    /// The join key. It is empty if the row cannot match, because of a NULL or empty bounds.
    pub key: &'a [u8],
    pub row: TimedRow<'a>,
    /// The candidates before this position have been joined.
    pub from: Position,
}

impl<'a> Arrival<'a> {
    /// Returns the input's index as a byte, the position `from`, the key's length in 4 bytes, the
    /// key, and the row as in a chunk.
    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = vec![self.input as u8];
        bytes.put_slice(&self.from.encode());
        write_bytes(self.key, &mut bytes);
        self.row.write(&mut bytes);
        bytes
    }

    pub fn decode(mut bytes: &'a [u8]) -> Option<Self> {
        Some(Self {
            input: bytes.try_get_u8().ok().map(usize::from).filter(|input| *input <= RIGHT)?,
            from: Position::read(&mut bytes)?,
            key: read_bytes(&mut bytes)?,
            row: TimedRow::read(&mut bytes)?,
        })
    }
}

/// Why a probe has ended.
enum Outcome {
    /// All candidates have been joined.
    Complete,
    /// A left row of `IN` or `EXISTS` has a match, and needs no other.
    Decided,
    /// The budget is spent.
    Paused,
}

impl IntervalJoin {
    /// Joins and stores a row. Returns false if the budget ran out first.
    pub(super) fn join_row(
        &mut self,
        arrival: &mut Arrival<'_>,
        horizons: [i128; 2],
        context: &mut dyn Context,
    ) -> Result<bool> {
        match self.probe(arrival, horizons[1 - arrival.input], context)? {
            Outcome::Complete => {}
            Outcome::Decided => return Ok(true),
            Outcome::Paused => return Ok(false),
        }
        let Arrival { input, key, row, .. } = *arrival;
        if i128::from(row.position.time) < horizons[input] {
            if row.is_unmatched {
                self.results.push_single(context, input, &row)?;
            }
        } else if row.is_unmatched || !key.is_empty() {
            let Side { rows, layout, .. } = &mut self.sides[input];
            let packed = layout.pack(key, row, &mut self.packed);
            rows.insert(context, layout.stored_key(key), &packed, layout.head_bytes_max())?;
        }
        Ok(true)
    }

    /// Emits a row's matches among the other side's rows whose time is at least `horizon`.
    fn probe(
        &mut self,
        arrival: &mut Arrival<'_>,
        horizon: i128,
        context: &mut dyn Context,
    ) -> Result<Outcome> {
        let Self { sides, condition, decoded, results, budget, .. } = self;
        let Arrival { input, key, row, .. } = *arrival;
        let other = 1 - input;
        let time = i128::from(row.position.time);
        let earliest = (time + sides[input].lower_ms).max(horizon).max(i64::MIN.into());
        let latest = time + sides[input].upper_ms;
        let Some(earliest) = i64::try_from(earliest).ok().filter(|_| !key.is_empty()) else {
            return Ok(Outcome::Complete);
        };
        let from = arrival.from.max(Position { time: earliest, ..Position::MIN });
        let mut outcome = Outcome::Complete;
        let mut is_decoded = false;
        let Side { rows, layout, .. } = &mut sides[other];
        rows.visit(context, layout.stored_key(key), from, |context, candidate| {
            if i128::from(candidate.position.time) > latest {
                return Ok(Visit::Stop);
            }
            if budget.is_spent() {
                arrival.from = candidate.position;
                outcome = Outcome::Paused;
                return Ok(Visit::Stop);
            }
            budget.spend(candidate.values);
            let (candidate_key, candidate) = layout.unpack(*candidate)?;
            if candidate_key.is_some_and(|candidate_key| candidate_key != key) {
                return Ok(Visit::Keep);
            }
            if !std::mem::replace(&mut is_decoded, true) {
                condition.decode_into(input, row.values, &mut decoded[input])?;
            }
            condition.decode_into(other, candidate.values, &mut decoded[other])?;
            let report = |message: &str| context.report(None, message);
            if !condition.holds([&decoded[LEFT], &decoded[RIGHT]], report) {
                return Ok(Visit::Keep);
            }
            arrival.row.is_unmatched = false;
            if results.kind == JoinOutput::Pairs {
                budget.spend(row.values);
                let weight = row.weight.saturating_mul(candidate.weight);
                let timestamp = row.timestamp.max(candidate.timestamp);
                let partner = Some(candidate.values);
                results.push(context, input, row.values, partner, weight, timestamp)?;
                return Ok(if candidate.is_unmatched { Visit::MarkMatched } else { Visit::Keep });
            }
            if results.kind == JoinOutput::Matched {
                let left = if input == LEFT { row } else { candidate };
                results.push_single(context, LEFT, &left)?;
            }
            if input == RIGHT {
                return Ok(Visit::Remove);
            }
            outcome = Outcome::Decided;
            Ok(Visit::Stop)
        })?;
        Ok(outcome)
    }
}

/// Collects the rows that the join emits.
pub(super) struct Results {
    kind: JoinOutput,
    /// The number of result columns from each side.
    widths: [usize; 2],
    output: Output,
}

impl Results {
    pub fn new(kind: JoinOutput, mut widths: [usize; 2], columns: &Columns) -> Self {
        if kind != JoinOutput::Pairs {
            widths[RIGHT] = 0;
        }
        Self { kind, widths, output: Output::new(columns) }
    }

    /// Adds the values of a row from `input`, and those of its partner or else NULL.
    pub fn push(
        &mut self,
        context: &mut dyn Context,
        input: usize,
        values: &[u8],
        partner: Option<&[u8]>,
        weight: i64,
        timestamp: i64,
    ) -> Result<()> {
        for side in [LEFT, RIGHT] {
            match if side == input { Some(values) } else { partner } {
                Some(values) => self.output.rows.push_encoded(values)?,
                None => self.output.rows.push_nulls(self.widths[side]),
            }
        }
        self.output.rows.end_row(weight, timestamp);
        self.output.emit_if_full(context)
    }

    /// Adds a row without a partner.
    pub fn push_single(
        &mut self,
        context: &mut dyn Context,
        input: usize,
        row: &TimedRow<'_>,
    ) -> Result<()> {
        self.push(context, input, row.values, None, row.weight, row.timestamp)
    }

    pub fn emit(&mut self, context: &mut dyn Context) -> Result<()> {
        self.output.emit(context)
    }
}
