//! Joins the changes of one side with the stored rows of the other side.

use std::ops::Range;

use ottla_streams_core::Result;

use super::backlog::{Position, Round, RoundChange};
use super::condition::Condition;
use super::{LEFT, NULL_GROUP, Side, cost};
use crate::datum::Row;
use crate::executor::entries::read_integers;
use crate::executor::failure::{Failure, RowId};
use crate::executor::operator::{Context, State};
use crate::executor::operators::band::encode_position;
use crate::executor::operators::changes::{Change, Output};
use crate::executor::sorted_maps::{Cursor, SortedMaps};
use crate::standard::plan::JoinOutput;

pub(super) struct Probe<'a> {
    /// The side that has changed.
    pub own: &'a mut Side,
    pub other: &'a mut Side,
    pub condition: &'a Condition,
    pub output: &'a mut Output,
    pub output_kind: JoinOutput,
    pub context: &'a mut dyn Context,
    /// The [`cost`] after which the probe stops at the next candidate. At twice this cost, it also
    /// stops within a candidate.
    pub budget: usize,
    pub spent: usize,
}

struct ChangedRow<'a> {
    change: Change<'a>,
    /// The row's position in the band.
    position: i128,
    /// The row's encoded values, without its position.
    encoded: &'a [u8],
    /// The change in the matches of each row that this row matches.
    effect: i64,
    /// The values that the condition reads.
    values: Row,
    /// The row's stored value before the change.
    stored: Stored,
    /// The total weight of the matches found so far, if the side counts them.
    matches: &'a mut i64,
}

/// The stored value of a row.
#[derive(Clone, Copy, Default)]
struct Stored {
    weight: i64,
    time: i64,
    matches: i64,
}

impl Probe<'_> {
    /// Continues a round until it is finished or the budget is spent.
    pub fn run(mut self, round: &mut Round) -> Result<()> {
        let mut cursor = Cursor::default();
        while let Some(start) = round.last_group() {
            if self.own.counts_matches {
                round.saved_len = round.saved_len.min(start);
            }
            let mut rows = Vec::new();
            for change in &mut round.changes[start..] {
                rows.extend(self.prepare(change)?);
            }
            rows.sort_by_key(|row| (row.effect == 0, row.position));
            let effective = rows.partition_point(|row| row.effect != 0);
            let from = std::mem::take(&mut round.position);
            if let Some(position) = self.join_group(&mut rows[..effective], from, &mut cursor)? {
                round.position = position;
                return self.output.emit(self.context);
            }
            rows.iter().try_for_each(|row| self.finish_row(row))?;
            round.changes.truncate(start);
        }
        *round = Round::default();
        self.output.emit(self.context)
    }

    /// Looks up a changed row. Returns `None` if the change has no effect, as for the retraction
    /// of an absent row. The result stays the same until the row's group is finished.
    fn prepare<'c>(&mut self, change: &'c mut RoundChange) -> Result<Option<ChangedRow<'c>>> {
        let (mut change, matches) = change.parts();
        let mut stored = Stored::default();
        if change.group != NULL_GROUP {
            if let Some(value) = self.own.rows.value(self.context, change.group, change.row)? {
                stored = Stored::decode(value)?;
            }
            change.weight = change.weight.max(-stored.weight);
            change.time = change.time.max(stored.time);
        }
        if change.weight == 0 {
            return Ok(None);
        }
        let (position, encoded) = self.own.split(change.row)?;
        let values = self.condition.decode(self.own.input, encoded)?;
        let effect = if self.own.is_subquery {
            stored.weight.saturating_add(change.weight).signum() - stored.weight.signum()
        } else {
            change.weight
        };
        Ok(Some(ChangedRow { change, position, encoded, effect, values, stored, matches }))
    }

    /// Joins the changes that have the same join key. Returns where to resume, if it stops early.
    fn join_group(
        &mut self,
        rows: &mut [ChangedRow<'_>],
        mut from: Position,
        cursor: &mut Cursor,
    ) -> Result<Option<Position>> {
        let group = rows.first().map(|row| row.change.group);
        let Some(group) = group.filter(|group| *group != NULL_GROUP) else { return Ok(None) };
        let first = self.first_candidate(&rows[0]).filter(|_| from.candidate.is_empty());
        cursor.seek(first.as_ref().unwrap_or(&from.candidate));
        while let Some(page) = cursor.next_page(&mut self.other.rows, self.context, group)? {
            // The next change, if the last candidate was too early for it and too late for the others.
            let mut after_gap = None;
            for (candidate, value) in page.iter() {
                let partners = self.partners(rows, candidate)?;
                if partners.start == rows.len() {
                    return Ok(None);
                }
                after_gap = partners.is_empty().then_some(partners.start);
                let rows = &mut rows[partners];
                let mut row = std::mem::take(&mut from.row);
                if self.spent < self.budget && row < rows.len() {
                    row +=
                        self.join_candidate(&mut rows[row..], candidate, Stored::decode(value)?)?;
                }
                if row < rows.len() {
                    return Ok(Some(Position { candidate: candidate.to_vec(), row }));
                }
            }
            if let Some(first) = after_gap.and_then(|index| self.first_candidate(&rows[index])) {
                cursor.seek(&first);
            }
        }
        Ok(None)
    }

    /// Returns the lowest key that a change's partners can have, if the join has a band.
    fn first_candidate(&self, row: &ChangedRow<'_>) -> Option<Vec<u8>> {
        let positions = self.own.band?.partners(self.own.input, row.position);
        Some(encode_position(*positions.start()).to_vec())
    }

    /// Returns the indexes of the changes that can match a candidate. They are sorted by position.
    fn partners(&self, rows: &[ChangedRow<'_>], candidate: &[u8]) -> Result<Range<usize>> {
        let Some(band) = self.other.band else { return Ok(0..rows.len()) };
        let positions = band.partners(self.other.input, self.other.split(candidate)?.0);
        let start = rows.partition_point(|row| row.position < *positions.start());
        Ok(start..rows.partition_point(|row| row.position <= *positions.end()))
    }

    /// Joins changes with one row of the other side. Returns how many the budget allowed.
    fn join_candidate(
        &mut self,
        rows: &mut [ChangedRow<'_>],
        candidate: &[u8],
        stored: Stored,
    ) -> Result<usize> {
        let (_, encoded) = self.other.split(candidate)?;
        let values = self.condition.decode(self.other.input, encoded)?;
        let mut matches = stored.matches;
        let mut latest_time = stored.time;
        let mut joined = 0;
        let copies = if self.other.is_subquery { 1 } else { stored.weight };
        for row in rows.iter_mut() {
            if self.spent / 2 >= self.budget {
                break;
            }
            self.spent += cost(row.change.row.len() + candidate.len());
            joined += 1;
            if !self.is_match(row, encoded, &values, copies) {
                continue;
            }
            let Change { weight, time, .. } = row.change;
            matches = matches.saturating_add(row.effect).max(0);
            latest_time = latest_time.max(time);
            if self.own.counts_matches {
                *row.matches = row.matches.saturating_add(copies);
            }
            if self.output_kind == JoinOutput::Pairs {
                let weight = weight.saturating_mul(stored.weight);
                self.emit(Some(row.encoded), Some(encoded), weight, time.max(stored.time))?;
            }
        }

        if self.other.counts_matches && matches != stored.matches {
            let sign =
                i64::from(self.emits_alone(matches)) - i64::from(self.emits_alone(stored.matches));
            if sign != 0 {
                self.emit(None, Some(encoded), sign * stored.weight, latest_time)?;
            }
            let group = rows[0].change.group;
            let stored = Stored { matches, ..stored };
            stored.write(&mut self.other.rows, self.context, group, candidate)?;
        }
        Ok(joined)
    }

    /// Stores a change that has been joined with all candidates, and emits its own result.
    fn finish_row(&mut self, changed: &ChangedRow<'_>) -> Result<()> {
        let Change { group, row, weight, time } = changed.change;
        let matches = *changed.matches;
        if self.own.counts_matches && self.emits_alone(matches) {
            self.emit(Some(changed.encoded), None, weight, time)?;
        }
        if group != NULL_GROUP {
            let weight = changed.stored.weight.saturating_add(weight);
            Stored { weight, time, matches }.write(&mut self.own.rows, self.context, group, row)?;
        }
        Ok(())
    }

    /// Returns true if a row with this many matches is emitted without a partner.
    fn emits_alone(&self, matches: i64) -> bool {
        (matches > 0) == (self.output_kind == JoinOutput::Matched)
    }

    /// Tests a change against a candidate, which counts `copies` times.
    fn is_match(
        &mut self,
        row: &ChangedRow<'_>,
        candidate: &[u8],
        values: &Row,
        copies: i64,
    ) -> bool {
        let pair = self.left_first(row.values.as_slice(), values);
        let encoded = self.left_first(row.encoded, candidate);
        self.condition.holds(pair, |message| {
            if self.context.fails_rows() {
                let weight = row.effect.saturating_mul(copies);
                self.context.fail(Failure::retractable(message, RowId::new(&encoded), weight));
            } else if row.change.weight > 0 {
                // A pair's error is not logged again when the pair is retracted.
                self.context.log(None, message);
            }
        })
    }

    /// Emits a result, with NULL for a missing side.
    fn emit(
        &mut self,
        own: Option<&[u8]>,
        other: Option<&[u8]>,
        weight: i64,
        time: i64,
    ) -> Result<()> {
        for (row, side) in self.left_first((own, &*self.own), (other, &*self.other)) {
            match row {
                Some(row) => self.output.rows.push_encoded(row)?,
                None if side.is_subquery => {}
                None => self.output.rows.push_nulls(side.width),
            }
        }
        self.output.rows.end_row(weight, time);
        self.output.emit_if_full(self.context)
    }

    fn left_first<T>(&self, own: T, other: T) -> [T; 2] {
        if self.own.input == LEFT { [own, other] } else { [other, own] }
    }
}

impl Stored {
    fn decode(value: &[u8]) -> Result<Self> {
        let ([weight, time, matches], _) = read_integers(value)?;
        Ok(Self { weight, time, matches })
    }

    fn write(
        self,
        rows: &mut SortedMaps,
        state: &mut dyn State,
        group: &[u8],
        row: &[u8],
    ) -> Result<()> {
        let value = [self.weight, self.time, self.matches].map(i64::to_be_bytes);
        rows.put(state, group, row, (self.weight > 0).then_some(value.as_flattened()))
    }
}
