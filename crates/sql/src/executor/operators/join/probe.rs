//! Joins the changes of one side with the stored rows of the other side.

use ottla_streams_core::Result;

use super::condition::Condition;
use super::{LEFT, NULL_GROUP, Side};
use crate::datum::Row;
use crate::executor::entries::read_integers;
use crate::executor::operator::{Context, State};
use crate::executor::operators::changes::{Change, NetChanges, Output, Pass};
use crate::executor::sorted_maps::{Cursor, SortedMaps};

pub(super) struct Probe<'a> {
    /// The side that has changed.
    pub own: &'a mut Side,
    pub other: &'a mut Side,
    pub condition: &'a Condition,
    pub output: &'a mut Output,
    pub context: &'a mut dyn Context,
}

struct ChangedRow<'a> {
    change: Change<'a>,
    /// The values that the condition reads.
    values: Row,
    /// What was stored for the row before the change.
    stored: Stored,
    /// The total weight of the matches found so far.
    matches: i64,
}

/// The stored value of a row.
#[derive(Clone, Copy, Default)]
struct Stored {
    weight: i64,
    time: i64,
    matches: i64,
}

impl Probe<'_> {
    /// Emits the effect of the changes on the result, and stores them.
    pub fn run(mut self, changes: &NetChanges) -> Result<()> {
        let mut changes: Vec<_> = changes.iter().collect();
        changes.sort_by_key(|change| change.group);
        let mut rows = Vec::with_capacity(changes.len());
        for change in changes {
            rows.extend(self.prepare(change)?);
        }
        let mut cursor = Cursor::default();
        for pass in Pass::BOTH {
            for rows in rows.chunk_by_mut(|a, b| a.change.group == b.change.group) {
                self.join_group(pass, rows, &mut cursor)?;
            }
        }
        self.output.emit(self.context)
    }

    /// Looks up a changed row. Returns `None` for the retraction of an absent row.
    fn prepare<'c>(&mut self, mut change: Change<'c>) -> Result<Option<ChangedRow<'c>>> {
        let mut stored = Stored::default();
        if self.stores(change.group) {
            if let Some(value) = self.own.rows.value(self.context, change.group, change.row)? {
                stored = Stored::decode(value)?;
            }
            change.weight = change.weight.max(-stored.weight);
            change.time = change.time.max(stored.time);
        }
        let values = self.condition.decode(self.own.input, change.row)?;
        Ok((change.weight != 0).then_some(ChangedRow { change, values, stored, matches: 0 }))
    }

    /// Runs a pass over the changes that have the same join key.
    fn join_group(
        &mut self,
        pass: Pass,
        rows: &mut [ChangedRow<'_>],
        cursor: &mut Cursor,
    ) -> Result<()> {
        let group = rows[0].change.group;
        let has_output =
            self.other.is_outer || rows.iter().any(|row| pass.emits(row.change.weight));
        if has_output && group != NULL_GROUP {
            cursor.seek(&[]);
            while let Some(page) = cursor.next_page(&mut self.other.rows, self.context, group)? {
                for (candidate, value) in page.iter() {
                    self.join_candidate(pass, rows, candidate, Stored::decode(value)?)?;
                }
            }
        }
        for row in rows.iter().filter(|row| pass.emits(row.change.weight)) {
            let Change { weight, time, .. } = row.change;
            if self.own.is_outer && row.matches == 0 {
                self.emit(Some(row.change.row), None, weight, time)?;
            }
            if self.stores(group) {
                let matches = if self.own.is_outer { row.matches } else { 0 };
                let stored =
                    Stored { weight: row.stored.weight.saturating_add(weight), time, matches };
                stored.write(&mut self.own.rows, self.context, group, row.change.row)?;
            }
        }
        Ok(())
    }

    /// Joins the changes with one row of the other side.
    fn join_candidate(
        &mut self,
        pass: Pass,
        rows: &mut [ChangedRow<'_>],
        candidate: &[u8],
        stored: Stored,
    ) -> Result<()> {
        let values = self.condition.decode(self.other.input, candidate)?;
        // The first pass needs the new number of matches only to retract a padded row.
        let counts_matches = self.other.is_outer && (pass == Pass::Insert || stored.matches == 0);
        let mut matches = stored.matches;
        let mut latest_time = stored.time;
        for row in rows.iter_mut() {
            let Change { weight, time, .. } = row.change;
            if !(pass.emits(weight) || counts_matches) || !self.is_match(pass, row, &values) {
                continue;
            }
            matches = matches.saturating_add(weight);
            latest_time = latest_time.max(time);
            if pass.emits(weight) {
                row.matches = row.matches.saturating_add(stored.weight);
                let weight = weight.saturating_mul(stored.weight);
                self.emit(Some(row.change.row), Some(candidate), weight, time.max(stored.time))?;
            }
        }

        let matches = matches.max(0);
        if !counts_matches || matches == stored.matches {
            return Ok(());
        }
        if pass == Pass::Retract {
            return self.emit(None, Some(candidate), -stored.weight, latest_time);
        }
        if matches == 0 {
            self.emit(None, Some(candidate), stored.weight, latest_time)?;
        }
        let group = rows[0].change.group;
        Stored { matches, ..stored }.write(&mut self.other.rows, self.context, group, candidate)
    }

    fn is_match(&mut self, pass: Pass, row: &ChangedRow<'_>, candidate: &Row) -> bool {
        let pair = self.left_first(row.values.as_slice(), candidate);
        self.condition.holds(pair, |message| {
            // A pair is evaluated several times, but its error is logged only when it is formed.
            if pass == Pass::Insert && row.change.weight > 0 {
                self.context.report(None, message);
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
                Some(row) => self.output.rows.push_encoded(side.values(row))?,
                None => self.output.rows.push_nulls(side.width),
            }
        }
        self.output.rows.end_row(weight, time);
        self.output.emit_if_full(self.context)
    }

    /// Returns true if a later row of the other side could match the rows of this group.
    fn stores(&self, group: &[u8]) -> bool {
        !self.other.has_ended && group != NULL_GROUP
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
