//! The building blocks of Avro's binary encoding: integers, strings and blocks. The reader enforces
//! limits, so that data with bogus sizes cannot exhaust the stack or memory.

use crate::decoding::{Budget, TooLarge};
use crate::framing::{read_number, write_number};

/// Maximum nesting depth of values.
const DEPTH_MAX: usize = 200;

/// The limit on values that take no bytes, such as the items of an array of nulls.
const EMPTY_VALUES_MAX: usize = 1_000_000;

/// Data that is not valid for its schema.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidData {
    #[error("the Avro data is nested too deeply")]
    Depth,
    #[error("the Avro data has an invalid {0}")]
    Part(&'static str),
    #[error(transparent)]
    TooLarge(#[from] TooLarge),
}

/// A sequential reader of Avro binary data.
#[derive(Debug)]
pub struct Reader<'a> {
    rest: &'a [u8],
    depth: usize,
    values_left: usize,
    budget: Budget,
}

impl<'a> Reader<'a> {
    #[must_use]
    pub fn new(bytes: &'a [u8]) -> Self {
        let values_left = bytes.len().saturating_add(EMPTY_VALUES_MAX);
        Self { rest: bytes, depth: 0, values_left, budget: Budget::for_input(bytes.len()) }
    }

    /// Returns the unread bytes.
    #[must_use]
    pub fn rest(&self) -> &'a [u8] {
        self.rest
    }

    /// Begins a value. Values entered before the matching [`Reader::leave`] are nested in it.
    ///
    /// # Errors
    /// Fails if there are too many values or they are nested too deeply.
    pub fn enter(&mut self) -> Result<(), InvalidData> {
        let left = self.values_left.checked_sub(1);
        self.values_left = left.ok_or(InvalidData::Part("number of values"))?;
        self.budget.spend_values(1)?;
        self.enter_union()
    }

    /// Begins a union, which ends with [`Reader::leave`]. Only its branch counts as a value.
    ///
    /// # Errors
    /// Fails if values are nested too deeply.
    pub fn enter_union(&mut self) -> Result<(), InvalidData> {
        self.depth += 1;
        if self.depth > DEPTH_MAX { Err(InvalidData::Depth) } else { Ok(()) }
    }

    /// Ends a value.
    pub fn leave(&mut self) {
        self.depth -= 1;
    }

    /// Returns the budget, so that a decoder can charge output other than the values and bytes that
    /// it reads.
    pub fn budget(&mut self) -> &mut Budget {
        &mut self.budget
    }

    /// Reads an enum symbol.
    ///
    /// # Errors
    /// The enum has no such symbol, or the budget is exceeded.
    pub fn symbol<'s>(&mut self, symbols: &'s [String]) -> Result<&'s str, InvalidData> {
        let symbol = self.one_of(symbols)?;
        self.copy(symbol)
    }

    /// Charges for a name copied from the schema into the decoded value.
    ///
    /// # Errors
    /// The budget is exceeded.
    pub fn copy<'s>(&mut self, name: &'s str) -> Result<&'s str, InvalidData> {
        self.budget.spend(name.len())?;
        Ok(name)
    }

    /// Reads an `int` or a `long`.
    ///
    /// # Errors
    /// Fails if the varint is truncated or too long.
    pub fn number(&mut self) -> Result<i64, InvalidData> {
        read_number(&mut self.rest).ok_or(InvalidData::Part("number"))
    }

    /// Reads an enum or union index, and returns that element of `list`.
    ///
    /// # Errors
    /// Fails if the index is out of range.
    pub fn one_of<'l, T>(&mut self, list: &'l [T]) -> Result<&'l T, InvalidData> {
        let index = usize::try_from(self.number()?).ok();
        index.and_then(|index| list.get(index)).ok_or(InvalidData::Part("index"))
    }

    /// Reads exactly `N` bytes, such as a `float` or a `double`.
    ///
    /// # Errors
    /// Fails if the data is truncated.
    pub fn array<const N: usize>(&mut self) -> Result<[u8; N], InvalidData> {
        let split = self.rest.split_first_chunk();
        let (bytes, rest) = split.ok_or(InvalidData::Part("length"))?;
        self.rest = rest;
        Ok(*bytes)
    }

    /// Reads a `fixed`.
    ///
    /// # Errors
    /// Fails if the data is truncated or exceeds the budget.
    pub fn fixed(&mut self, size: u64) -> Result<&'a [u8], InvalidData> {
        let size = usize::try_from(size).ok();
        let split = size.and_then(|size| self.rest.split_at_checked(size));
        let (bytes, rest) = split.ok_or(InvalidData::Part("length"))?;
        self.budget.spend(bytes.len())?;
        self.rest = rest;
        Ok(bytes)
    }

    /// Reads `bytes` or a `string`.
    ///
    /// # Errors
    /// Fails if the data is truncated or exceeds the budget.
    pub fn sized(&mut self) -> Result<&'a [u8], InvalidData> {
        let size = u64::try_from(self.number()?);
        self.fixed(size.map_err(|_| InvalidData::Part("length"))?)
    }

    /// Reads the item count of the next block of an array or map. Returns `None` after the last
    /// block.
    ///
    /// # Errors
    /// Fails if the data is truncated.
    pub fn block(&mut self) -> Result<Option<u64>, InvalidData> {
        let count = self.number()?;
        if count < 0 {
            // The size of the block, for readers that skip it.
            self.number()?;
        }
        Ok(Some(count.unsigned_abs()).filter(|count| *count > 0))
    }
}

/// Appends `bytes` or a `string`.
pub fn write_sized(bytes: &[u8], out: &mut Vec<u8>) {
    write_count(bytes.len(), out);
    out.extend_from_slice(bytes);
}

/// Appends a length, an index, or the number of items in a block.
pub fn write_count(count: usize, out: &mut Vec<u8>) {
    write_number(i64::try_from(count).expect("an in-memory count fits in an i64"), out);
}

/// Begins an array or map that has a single block. The caller appends the terminating zero, which
/// is the whole encoding if there are no items.
pub fn begin_block(items: usize, out: &mut Vec<u8>) {
    if items > 0 {
        write_count(items, out);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn data_with_a_wrong_size_is_rejected() {
        let mut long = Vec::new();
        write_count(1 << 40, &mut long);
        assert_eq!(Reader::new(&long).sized(), Err(InvalidData::Part("length")));
        assert_eq!(Reader::new(&[1]).sized(), Err(InvalidData::Part("length")));
        let mut reader = Reader::new(&long);
        let entered = (0..).map_while(|_| reader.enter().ok().map(|()| reader.leave())).count();
        assert_eq!(entered, long.len() + EMPTY_VALUES_MAX);
        let mut reader = Reader::new(&long);
        assert_eq!((0..).map_while(|_| reader.enter().ok()).count(), DEPTH_MAX);
    }

    #[test]
    fn blocks_are_read_as_they_were_written() {
        let mut out = Vec::new();
        for items in [&[][..], &[7, -8]] {
            begin_block(items.len(), &mut out);
            items.iter().for_each(|item| write_number(*item, &mut out));
            out.push(0);
        }
        // A negative count means that the block's size in bytes follows.
        out.extend([1, 2, 18, 0]);
        let mut reader = Reader::new(&out);
        let mut blocks = Vec::new();
        while !reader.rest().is_empty() {
            let count = reader.block().expect("a block");
            blocks.push(count);
            for _ in 0..count.unwrap_or_default() {
                reader.number().expect("a number");
            }
        }
        assert_eq!(blocks, [None, Some(2), None, Some(1), None]);
    }
}
