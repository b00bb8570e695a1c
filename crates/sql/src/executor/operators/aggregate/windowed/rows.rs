//! Keeps the rows of sessions until their bounds are final.
//!
//! Rows do not refer to their session, so merging sessions moves nothing. Sessions close in order and
//! never overlap, so each takes all remaining rows up to its end.
//!
//! The rows with the same grouping values are a sorted map. A key is the time with its sign bit
//! inverted and a serial number, as big-endian 64-bit integers. A value is the weight and the
//! timestamp as varints, followed by the row. Another entry holds the last serial number, and
//! its key followed by a zero byte holds the length of the longest session so far.

use ottla_streams_core::Result;
use ottla_streams_core::windows::Window;

use super::{InputRow, STEP_ENTRIES};
use crate::batch::BatchBuilder;
use crate::executor::operator::{Context, State};
use crate::executor::operators::aggregate::windows::WindowRules;
use crate::executor::operators::aggregate::{malformed, prefix};
use crate::executor::sorted_maps::{Cursor, SortedMaps};
use crate::executor::state::Counter;
use crate::stored::{read_varint, write_varint};

pub(super) struct SessionRows {
    maps: SortedMaps,
    last_number: Counter,
    stored_longest_ms: Counter,
    /// The length of the longest session so far, including its last gap.
    pub longest_ms: i64,
    value: Vec<u8>,
}

impl SessionRows {
    pub fn new() -> Self {
        Self {
            maps: SortedMaps::new(prefix::ROWS),
            last_number: Counter::new(&[prefix::ROW_NUMBER]),
            stored_longest_ms: Counter::new(&[prefix::ROW_NUMBER, 0]),
            longest_ms: 0,
            value: Vec::new(),
        }
    }

    pub fn restore(&mut self, state: &mut dyn State) -> Result<()> {
        self.longest_ms = self.stored_longest_ms.get(state)?;
        if self.longest_ms == 0 && self.last_number.get(state)? > 0 {
            // State without this entry can have sessions of any length.
            self.longest_ms = i64::MAX;
        }
        Ok(())
    }

    pub fn add(&mut self, state: &mut dyn State, row: InputRow<'_>) -> Result<()> {
        let key = row_key(row.time, self.last_number.increment(state)?);
        self.value.clear();
        write_varint(row.batch.weights[row.index], &mut self.value);
        write_varint(row.batch.times[row.index], &mut self.value);
        row.batch.write_row(row.index, &mut self.value);
        self.maps.put(state, row.grouping, key.as_flattened(), Some(&self.value))
    }

    /// Moves rows of a closed session to `output`, which is emitted whenever it is full. Returns
    /// their number, which is less than [`STEP_ENTRIES`] only if no rows are left.
    pub fn emit(
        &mut self,
        context: &mut dyn Context,
        output: &mut BatchBuilder,
        rules: &WindowRules,
        grouping: &[u8],
        window: Window,
    ) -> Result<usize> {
        let mut cursor = Cursor::default();
        cursor.seek_between(&[], row_key(window.end, i64::MAX).as_flattened());
        let mut rows = 0;
        while rows < STEP_ENTRIES
            && let Some(page) = cursor.next_page(&mut self.maps, context, grouping)?
        {
            for (key, mut value) in page.iter().take(STEP_ENTRIES - rows) {
                let weight = read_varint(&mut value).ok_or_else(malformed)?;
                let time = read_varint(&mut value).ok_or_else(malformed)?;
                output.push_encoded(value)?;
                rules.bounds(window).for_each(|bound| output.push(bound));
                output.end_row(weight, time);
                if output.is_full() {
                    context.emit(output.finish())?;
                }
                self.maps.put(context, grouping, key, None)?;
                rows += 1;
            }
        }
        Ok(rows)
    }

    pub fn save(&mut self, state: &mut dyn State) -> Result<()> {
        self.stored_longest_ms.raise(state, self.longest_ms)?;
        self.stored_longest_ms.save(state)?;
        self.last_number.save(state)?;
        self.maps.save(state)
    }

    pub fn evict(&mut self) {
        self.maps.evict();
    }

    pub fn memory_bytes(&self) -> usize {
        self.maps.memory_bytes()
    }
}

fn row_key(time: i64, number: i64) -> [[u8; 8]; 2] {
    [time ^ i64::MIN, number].map(i64::to_be_bytes)
}
