//! Adds rows, partial aggregates and other groups to a group.

use std::sync::Arc;

use ottla_streams_core::Result;

use super::Groups;
use crate::batch::Batch;
use crate::executor::operator::Context;
use crate::executor::operators::aggregate::accumulator::Assignment;
use crate::executor::operators::aggregate::kernels::{Update, add_count};
use crate::executor::operators::aggregate::layout::CallInput;
use crate::executor::operators::aggregate::spelling::Spellings;
use crate::executor::operators::aggregate::values::{DistinctValue, read_arguments};
use crate::executor::operators::aggregate::{InputKind, malformed, partial};

impl Groups {
    /// Adds a row to a group. [`accumulate`](Self::accumulate) must follow, with the same batch.
    pub fn add(
        &mut self,
        context: &mut dyn Context,
        input: InputKind,
        batch: &Batch,
        row: usize,
        slot: usize,
    ) -> Result<()> {
        match input {
            InputKind::Rows => self.assign(batch, row, slot),
            InputKind::Partials => self.merge_partial(context, batch, row, slot)?,
        }
        Ok(())
    }

    fn assign(&mut self, batch: &Batch, row: usize, slot: usize) {
        // A group cannot lose more rows than it has.
        let weight = batch.weights[row].max(-self.groups[slot].rows);
        self.count_rows(slot, weight, batch.times[row]);
        let update = Update { weight, order: self.sequence };
        self.assignments.push(Assignment { row, slot, update });
        self.sequence = self.sequence.wrapping_add(weight.max(0));
    }

    /// Returns the number of assignments that have not been accumulated.
    pub fn assigned(&self) -> usize {
        self.assignments.len()
    }

    /// Adds the assigned rows to their groups' states, one call at a time.
    pub fn accumulate(&mut self, context: &mut dyn Context, batch: &Batch) -> Result<()> {
        if self.assignments.is_empty() {
            return Ok(());
        }
        let layout = Arc::clone(&self.layout);
        let mut assignments = std::mem::take(&mut self.assignments);
        for (index, call) in layout.calls.iter().enumerate() {
            match call.input {
                CallInput::Rows => self.accumulators[index].add_rows(context, batch, &assignments),
                CallInput::Sorted { is_descending } => {
                    let column = &batch.columns[call.arguments[0]];
                    for &Assignment { row, slot, update } in &assignments {
                        if call.accepts(batch, row) && !column.is_null(row) {
                            let map = self.values.map(context, self.keys.key(slot), index);
                            let order = call.sorted_order(column.kind());
                            map.add_sorted(&column.get(row), is_descending, order, update.weight)?;
                        }
                    }
                }
                CallInput::Ranked(ranking) => {
                    let column = &batch.columns[call.arguments[0]];
                    for &Assignment { row, slot, update } in &assignments {
                        if call.accepts(batch, row) && !column.is_null(row) {
                            let ranked = self.ranked(context, slot, index, ranking);
                            ranked.add(&column.get(row), update.weight)?;
                        }
                    }
                }
                CallInput::Distinct => {}
            }
        }
        let mut key = Vec::new();
        let mut spelling = Vec::new();
        for set in &layout.distinct_sets {
            for &Assignment { row, slot, update } in &assignments {
                let calls = layout.accepting_calls(set, batch, row);
                if calls == 0 {
                    continue;
                }
                key.clear();
                batch.write_key(row, &set.arguments, &mut key);
                if set.keeps_spellings {
                    spelling.clear();
                    batch.write_columns(row, &set.arguments, &mut spelling);
                    self.add_spelling(context, slot, set.calls[0], [&key, &spelling], update)?;
                } else {
                    let value = DistinctValue { set, calls, key: &key };
                    self.add_distinct(context, slot, value, update)?;
                }
            }
        }
        assignments.clear();
        self.assignments = assignments;
        Ok(())
    }

    /// Adds a partial aggregate, whose encoding [`partial`] describes.
    fn merge_partial(
        &mut self,
        context: &mut dyn Context,
        batch: &Batch,
        row: usize,
        slot: usize,
    ) -> Result<()> {
        let (rows, mut bytes) = partial::read(&self.layout, batch, row)?;
        // Only retractions need an exact count. Counting a continuation keeps its group alive.
        self.count_rows(slot, rows.max(1), batch.times[row]);
        for (call, accumulator) in self.layout.calls.iter().zip(&mut self.accumulators) {
            if rows > 0 && call.input == CallInput::Rows {
                accumulator.merge(context, slot, &mut bytes)?;
            }
        }
        if bytes.is_empty() {
            return Ok(());
        }
        let layout = Arc::clone(&self.layout);
        while !bytes.is_empty() {
            let value = partial::read_distinct(&layout, &mut bytes).ok_or_else(malformed)?;
            self.add_distinct(context, slot, value, Update::ADD_ONE)?;
        }
        Ok(())
    }

    /// Merges two groups of a stream and returns the slot of the result. The other group is left
    /// without rows, so the next flush retracts it.
    pub fn merge(
        &mut self,
        context: &mut dyn Context,
        earlier: usize,
        later: usize,
    ) -> Result<usize> {
        assert!(self.assignments.is_empty(), "rows are accumulated before their groups merge");
        // Keeping the larger group moves each distinct value at most a logarithmic number of times.
        let (target, source) = if self.rows(earlier) >= self.rows(later) {
            (earlier, later)
        } else {
            (later, earlier)
        };
        self.mark_changed(source);
        let rows = std::mem::take(&mut self.groups[source].rows);
        self.count_rows(target, rows, self.groups[source].time);

        let layout = Arc::clone(&self.layout);
        for (call, accumulator) in layout.calls.iter().zip(&mut self.accumulators) {
            if call.input == CallInput::Rows {
                let mut states = Vec::new();
                accumulator.write(earlier, &mut states);
                accumulator.write(later, &mut states);
                let mut states = &states[..];
                accumulator.read(target, &mut states)?;
                accumulator.merge(context, target, &mut states)?;
            }
        }
        for set in &layout.distinct_sets {
            loop {
                let page =
                    self.values.map(context, self.keys.key(source), set.calls[0]).take_page()?;
                if page.is_empty() {
                    break;
                }
                for (key, entry) in &page {
                    let update = Update { weight: 1, order: self.sequence };
                    self.sequence += 1;
                    if set.keeps_spellings {
                        let spellings = Spellings::read(&mut &entry[..]).ok_or_else(malformed)?;
                        let spelling = spellings.first().ok_or_else(malformed)?;
                        self.add_spelling(context, target, set.calls[0], [key, spelling], update)?;
                    } else {
                        let value = DistinctValue::from_entry(set, key, entry)?;
                        self.add_distinct(context, target, value, update)?;
                    }
                }
            }
        }
        Ok(target)
    }

    fn count_rows(&mut self, slot: usize, weight: i64, time: i64) {
        self.mark_changed(slot);
        let group = &mut self.groups[slot];
        add_count(&mut group.rows, weight);
        group.time = group.time.max(time);
    }

    /// Adds a distinct value that has spellings. The call sees one spelling that a row still has.
    fn add_spelling(
        &mut self,
        context: &mut dyn Context,
        slot: usize,
        call: usize,
        [key, spelling]: [&[u8]; 2],
        update: Update,
    ) -> Result<()> {
        let map = self.values.map(context, self.keys.key(slot), call);
        let [before, after] = map.add_spelling(key, spelling, update.weight)?;
        if before == after {
            return Ok(());
        }
        for (spelling, weight) in [(before, -1), (after, 1)] {
            let Some(spelling) = spelling else { continue };
            read_arguments(&spelling, &mut self.arguments)?;
            let update = Update { weight, ..update };
            self.accumulators[call].add(context, slot, &self.arguments, update);
        }
        Ok(())
    }

    fn add_distinct(
        &mut self,
        context: &mut dyn Context,
        slot: usize,
        value: DistinctValue<'_>,
        update: Update,
    ) -> Result<()> {
        let map = self.values.map(context, self.keys.key(slot), value.set.calls[0]);
        let changed_calls = map.add_distinct(value, update.weight, &mut self.arguments)?;
        let update = Update { weight: update.weight.signum(), ..update };
        for (position, call) in value.set.calls.iter().enumerate() {
            if changed_calls & (1 << position) != 0 {
                self.accumulators[*call].add(context, slot, &self.arguments, update);
            }
        }
        Ok(())
    }
}
