//! Maintains a percentile or the mode of a view's group. A change costs the same in a group of any
//! size.
//!
//! A call has three of the group's sorted maps. Each entry has a count as a varint, then a value.
//!
//! | Map | Percentile | Mode |
//! |---|---|---|
//! | 0 | The values up to the result, by inverted full key | The counts, by sort key |
//! | 1 | The values after the result, by full key | The counts, by inverted count and sort key |
//! | 2 | The number of rows in map 0 and in map 1, under that number | The values, by full key |
//!
//! The first entries of a percentile's maps are thus the values on either side of it. A full key is
//! the sort key and the value's encoding, so a spelling such as 1.50 disappears with its last row.

use ottla_streams_core::Result;

use super::malformed;
use super::values::{Counted, ValueMap, Values};
use crate::batch::write_sort_value;
use crate::datum::Datum;
use crate::executor::operator::State;
use crate::functions::aggregate::{Measure, Ranking};
use crate::rules::Collation;
use crate::stored;

const LOWER: usize = 0;
const UPPER: usize = 1;
const SIZES: usize = 2;
const SPELLINGS: usize = 2;

/// The maps of one group and call.
pub(super) struct RankedValues<'a> {
    pub values: &'a mut Values,
    pub state: &'a mut dyn State,
    pub group: &'a [u8],
    /// The indexes of the maps among those of the group.
    pub maps: [usize; 3],
    pub ranking: Ranking,
}

impl RankedValues<'_> {
    /// Counts a value that is not null.
    pub fn add(mut self, value: &Datum, weight: i64) -> Result<()> {
        let mut key = Vec::new();
        write_sort_value(value, self.ranking.is_descending, Collation::Postgresql, &mut key);
        let length = key.len();
        stored::write(value, &mut key);
        let (sort_key, encoded) = key.split_at(length);
        if self.ranking.measure == Measure::Mode {
            self.map(SPELLINGS).add(&key, encoded, weight)?;
            return self.add_to_mode(sort_key, weight);
        }
        let lower_key = inverted(&key);
        let is_lower = self.map(LOWER).first()?.is_some_and(|first| lower_key >= first.key);
        if is_lower {
            self.add_to_side(LOWER, &lower_key, encoded, weight)
        } else {
            self.add_to_side(UPPER, &key, encoded, weight)
        }
    }

    /// Returns the result. For a percentile, this first moves the boundary between the maps to it.
    pub fn result(mut self) -> Result<Datum> {
        if self.ranking.measure == Measure::Mode {
            let Some(first) = self.map(UPPER).first()? else { return Ok(Datum::Null) };
            return self.map(SPELLINGS).first_value(&first.key[size_of::<i64>()..]);
        }
        let mut lower_rows = self.size(LOWER)?;
        let rows = lower_rows + self.size(UPPER)?;
        let Some(position) = self.ranking.measure.position(rows as usize) else {
            return Ok(Datum::Null);
        };
        let index = position.index as i64;
        while lower_rows <= index {
            lower_rows += self.move_first(UPPER, LOWER)?;
        }
        while lower_rows - self.map(LOWER).first()?.ok_or_else(malformed)?.count > index {
            lower_rows -= self.move_first(LOWER, UPPER)?;
        }
        let value = self.first_value(LOWER)?;
        let next = if index + 1 < lower_rows { value.clone() } else { self.first_value(UPPER)? };
        Ok(position.interpolate(&value, &next))
    }

    fn add_to_mode(&mut self, key: &[u8], weight: i64) -> Result<()> {
        let [previous, count] = self.map(LOWER).add(key, &[], weight)?;
        let by_count = |count: i64| [&(!count).to_be_bytes(), key].concat();
        self.map(UPPER).add(&by_count(previous), &[], -previous)?;
        self.map(UPPER).add(&by_count(count), &[], count).map(drop)
    }

    fn add_to_side(&mut self, side: usize, key: &[u8], encoded: &[u8], weight: i64) -> Result<()> {
        let [previous, count] = self.map(side).add(key, encoded, weight)?;
        self.map(SIZES).add(&[side as u8], &[], count - previous).map(drop)
    }

    /// Moves the value next to the boundary to the other side, and returns its count.
    fn move_first(&mut self, from: usize, to: usize) -> Result<i64> {
        let Counted { key, count, value } = self.map(from).first()?.ok_or_else(malformed)?;
        self.add_to_side(from, &key, &value, -count)?;
        self.add_to_side(to, &inverted(&key), &value, count)?;
        Ok(count)
    }

    fn size(&mut self, side: usize) -> Result<i64> {
        self.map(SIZES).count(&[side as u8])
    }

    fn first_value(&mut self, map: usize) -> Result<Datum> {
        self.map(map).first_value(&[])
    }

    fn map(&mut self, map: usize) -> ValueMap<'_> {
        self.values.map(self.state, self.group, self.maps[map])
    }
}

/// Returns the sort key for the opposite order.
fn inverted(key: &[u8]) -> Vec<u8> {
    key.iter().map(|byte| !byte).collect()
}
