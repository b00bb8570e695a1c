//! Tracks the changed groups and emits their rows.

use ottla_streams_core::Result;

use super::{Groups, WindowId};
use crate::batch::BatchBuilder;
use crate::datum::Datum;
use crate::executor::failure::{Failure, RowId};
use crate::executor::operator::Context;
use crate::executor::operators::aggregate::kernels::Update;
use crate::executor::operators::aggregate::layout::CallInput;
use crate::stored;

impl Groups {
    /// Makes an aggregate without `GROUP BY` emit its row, even if it has had no input.
    pub fn ensure_global_result(&mut self, context: &mut dyn Context, time: i64) -> Result<()> {
        let slot = self.load(context, &[])?;
        if !self.has_result(slot) {
            self.mark_changed(slot);
            self.groups[slot].time = self.groups[slot].time.max(time);
        }
        Ok(())
    }

    /// Must be called before a group changes, to remember the results that were emitted.
    pub fn mark_changed(&mut self, slot: usize) {
        let group = &mut self.groups[slot];
        if group.is_changed {
            return;
        }
        group.is_changed = true;
        if !group.is_unsaved {
            group.is_unsaved = true;
            self.unsaved.push(slot);
        }
        let mut results = std::mem::take(&mut self.previous_results);
        let start = results.len();
        let mut has_failed = false;
        if group.has_result && !self.layout.is_final {
            // Any error was reported when the row was emitted.
            self.write_results(slot, &mut results, |_| has_failed = true);
        }
        self.groups[slot].has_failed = has_failed;
        self.changed.push((slot, start..results.len()));
        self.previous_results = results;
    }

    pub fn has_changes(&self) -> bool {
        !self.changed.is_empty()
    }

    /// Emits the changed rows, unless only final results are emitted, and removes empty groups.
    pub fn flush(&mut self, context: &mut dyn Context) -> Result<()> {
        if !self.has_changes() {
            return Ok(());
        }
        let previous_results = std::mem::take(&mut self.previous_results);
        let mut output = BatchBuilder::new(&self.layout.output);
        let mut results = Vec::new();
        for (slot, range) in std::mem::take(&mut self.changed) {
            let group = &mut self.groups[slot];
            let has_failed = group.has_failed && context.fails_rows();
            let previous = (group.has_result && !has_failed).then(|| &previous_results[range]);
            let has_result = group.rows > 0 || self.layout.is_global();
            group.has_result = has_result;
            group.is_changed = false;
            if !self.layout.is_final {
                results.clear();
                if has_failed {
                    self.fail(context, slot, "", -1);
                }
                let mut current = None;
                if has_result {
                    self.refresh_extremes(context, slot)?;
                    current = self.compute(context, slot, &mut results).then_some(&results[..]);
                }
                if current != previous {
                    if let Some(previous) = previous {
                        self.push_row(context, &mut output, slot, previous, -1)?;
                    }
                    if let Some(current) = current {
                        self.push_row(context, &mut output, slot, current, 1)?;
                    }
                }
            }
            if !has_result {
                // Values are left only if a retraction did not match any row.
                while self.remove_values(context, slot)? > 0 {}
                self.remove(context, slot)?;
            }
        }
        if output.is_empty() { Ok(()) } else { context.emit(output.finish()) }
    }

    /// Appends a group's current row to `output`, which is emitted if it is full.
    pub fn push_result(
        &self,
        context: &mut dyn Context,
        output: &mut BatchBuilder,
        slot: usize,
    ) -> Result<()> {
        let mut results = Vec::new();
        if !self.compute(context, slot, &mut results) {
            return Ok(());
        }
        self.push_row(context, output, slot, &results, 1)
    }

    /// Writes a group's current results, and reports their errors. Returns false if its row fails.
    fn compute(&self, context: &mut dyn Context, slot: usize, results: &mut Vec<u8>) -> bool {
        let mut has_row = true;
        self.write_results(slot, results, |error| {
            if !context.fails_rows() {
                context.log(None, error);
            } else if std::mem::take(&mut has_row) {
                self.fail(context, slot, error, 1);
            }
        });
        has_row
    }

    fn fail(&self, context: &mut dyn Context, slot: usize, message: &str, weight: i64) {
        context.fail(Failure::retractable(message, RowId::new(&[self.keys.key(slot)]), weight));
    }

    fn refresh_extremes(&mut self, context: &mut dyn Context, slot: usize) -> Result<()> {
        for index in 0..self.layout.calls.len() {
            let result = match self.layout.calls[index].input {
                CallInput::Sorted { .. } => {
                    self.values.map(context, self.keys.key(slot), index).first_value(&[])?
                }
                CallInput::Ranked(ranking) => {
                    self.ranked(context, slot, index, ranking).result()?
                }
                CallInput::Rows | CallInput::Distinct => continue,
            };
            self.accumulators[index].reset(slot);
            self.accumulators[index].add(context, slot, &[result], Update::ADD_ONE);
        }
        Ok(())
    }

    /// Writes the columns after the grouping columns. A call that fails is NULL.
    fn write_results(&self, slot: usize, out: &mut Vec<u8>, mut on_error: impl FnMut(&str)) {
        let mut on_value = |value: Datum| stored::write(&value, out);
        for accumulator in &self.accumulators {
            let result = accumulator.result(slot).inspect_err(|error| on_error(error));
            on_value(result.unwrap_or_default());
        }
        if let (Some(rules), Some(window)) = (&self.layout.windows, self.groups[slot].window) {
            rules.bounds(window).for_each(on_value);
        }
    }

    fn push_row(
        &self,
        context: &mut dyn Context,
        output: &mut BatchBuilder,
        slot: usize,
        results: &[u8],
        weight: i64,
    ) -> Result<()> {
        output.push_encoded(self.grouping(slot))?;
        output.push_encoded(results)?;
        self.end_row(context, output, slot, weight)
    }

    /// Returns the grouping values, unless they are among the results.
    fn grouping(&self, slot: usize) -> &[u8] {
        if self.layout.spelled_groups > 0 {
            return &[];
        }
        let key = self.keys.key(slot);
        let id_bytes = if self.layout.windows.is_some() { size_of::<WindowId>() } else { 0 };
        &key[..key.len() - id_bytes]
    }

    fn end_row(
        &self,
        context: &mut dyn Context,
        output: &mut BatchBuilder,
        slot: usize,
        weight: i64,
    ) -> Result<()> {
        let group = &self.groups[slot];
        let time = match (&self.layout.windows, group.window) {
            (Some(rules), Some(window)) => rules.result_time(window, group.time),
            _ => group.time,
        };
        output.end_row(weight, time);
        if output.is_full() { context.emit(output.finish()) } else { Ok(()) }
    }
}
