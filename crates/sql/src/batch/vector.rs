//! The values of one column.

use std::sync::Arc;

use super::gather;
use super::value::{IntegerKind, SmallDecimal, ValueRef};
use crate::datum::{self, Datum};
use crate::stored::value_len;
use crate::types::SqlType;

/// A column's values. Numbers and strings need no allocation of their own.
///
/// A vector accepts any value. If one does not fit the compact representation of the column's type,
/// such as a decimal with 30 digits, the vector holds all its values as [`Datum`]s from then on.
#[derive(Clone, Debug)]
pub struct Vector {
    kind: SqlType,
    nulls: Vec<bool>,
    values: Values,
}

/// An entry for every row. The entry for a null is zero or empty.
#[derive(Clone, Debug)]
enum Values {
    Integers(IntegerKind, Vec<i64>),
    Doubles(Vec<f64>),
    Decimals {
        scale: u8,
        unscaled: Vec<i64>,
    },
    /// Decimals that each have their own scale.
    Numerics(Vec<SmallDecimal>),
    /// Row `i` is `text[offsets[i]..offsets[i + 1]]`.
    Strings {
        text: String,
        offsets: Vec<usize>,
    },
    Datums {
        datums: Vec<Datum>,
        heap_bytes: usize,
    },
}

impl Vector {
    /// Creates an empty vector.
    pub fn new(kind: &SqlType) -> Self {
        Self::with_capacity(kind, 0)
    }

    /// Creates an empty vector with room for `rows` values.
    pub fn with_capacity(kind: &SqlType, rows: usize) -> Self {
        let values = match kind {
            _ if let Some(kind) = IntegerKind::from_type(kind) => {
                Values::Integers(kind, Vec::with_capacity(rows))
            }
            SqlType::Double => Values::Doubles(Vec::with_capacity(rows)),
            SqlType::Decimal(_, scale) if let Ok(scale) = u8::try_from(*scale) => {
                Values::Decimals { scale, unscaled: Vec::with_capacity(rows) }
            }
            SqlType::Numeric => Values::Numerics(Vec::with_capacity(rows)),
            SqlType::String | SqlType::Uuid => {
                let mut offsets = Vec::with_capacity(rows + 1);
                offsets.push(0);
                Values::Strings { text: String::new(), offsets }
            }
            _ => Values::Datums { datums: Vec::with_capacity(rows), heap_bytes: 0 },
        };
        Self { kind: kind.clone(), nulls: Vec::with_capacity(rows), values }
    }

    /// Creates a `BOOLEAN` vector without nulls.
    pub fn from_booleans(values: impl IntoIterator<Item = bool>) -> Self {
        let numbers: Vec<i64> = values.into_iter().map(i64::from).collect();
        Self {
            kind: SqlType::Boolean,
            nulls: vec![false; numbers.len()],
            values: Values::Integers(IntegerKind::Boolean, numbers),
        }
    }

    /// Creates a `BOOLEAN` vector that is null where a value is `None`.
    pub fn from_truths(truths: impl IntoIterator<Item = Option<bool>>) -> Self {
        let entry = |truth: Option<bool>| (truth.is_none(), i64::from(truth == Some(true)));
        let (nulls, numbers) = truths.into_iter().map(entry).unzip();
        Self {
            kind: SqlType::Boolean,
            nulls,
            values: Values::Integers(IntegerKind::Boolean, numbers),
        }
    }

    /// Returns the column's type.
    pub fn kind(&self) -> &SqlType {
        &self.kind
    }

    /// Returns the number of rows.
    #[inline]
    pub fn len(&self) -> usize {
        self.nulls.len()
    }

    /// Returns true if there are no rows.
    pub fn is_empty(&self) -> bool {
        self.nulls.is_empty()
    }

    /// Returns true if a row is null.
    #[inline]
    pub fn is_null(&self, row: usize) -> bool {
        self.nulls[row]
    }

    /// Returns true if any row is null.
    pub fn has_nulls(&self) -> bool {
        self.nulls.contains(&true)
    }

    /// Returns true if a row is the boolean `TRUE`.
    #[inline]
    pub fn is_true(&self, row: usize) -> bool {
        match &self.values {
            Values::Integers(IntegerKind::Boolean, numbers) => numbers[row] != 0,
            Values::Datums { datums, .. } => matches!(datums[row], Datum::Boolean(true)),
            _ => false,
        }
    }

    /// Returns the values if they all have one [`IntegerKind`]. A null is 0.
    #[inline]
    pub fn integers(&self) -> Option<&[i64]> {
        match &self.values {
            Values::Integers(_, numbers) => Some(numbers),
            _ => None,
        }
    }

    /// Returns the values if they are all doubles. A null is 0.
    #[inline]
    pub fn doubles(&self) -> Option<&[f64]> {
        match &self.values {
            Values::Doubles(numbers) => Some(numbers),
            _ => None,
        }
    }

    /// Borrows a row's value.
    #[inline(always)]
    pub fn value(&self, row: usize) -> ValueRef<'_> {
        if self.nulls[row] {
            return ValueRef::Null;
        }
        match &self.values {
            Values::Integers(kind, numbers) => ValueRef::Integer(*kind, numbers[row]),
            Values::Doubles(numbers) => ValueRef::Double(numbers[row]),
            Values::Decimals { scale, unscaled } => {
                ValueRef::Decimal(SmallDecimal { unscaled: unscaled[row], scale: *scale })
            }
            Values::Numerics(numbers) => ValueRef::Decimal(numbers[row]),
            Values::Strings { text, offsets } => {
                ValueRef::String(&text[offsets[row]..offsets[row + 1]])
            }
            Values::Datums { datums, .. } => ValueRef::from(&datums[row]),
        }
    }

    /// Copies a row's value.
    #[inline]
    pub fn get(&self, row: usize) -> Datum {
        self.value(row).to_datum()
    }

    /// Appends a value.
    pub fn push(&mut self, value: Datum) {
        self.push_value(ValueRef::from(&value));
    }

    /// Appends a copy of a value. An `INTEGER` in a `BIGINT` column is widened.
    #[inline(always)]
    pub fn push_value(&mut self, value: ValueRef<'_>) {
        match (&mut self.values, value) {
            (_, ValueRef::Null) => return self.resize(self.len() + 1),
            (Values::Integers(expected, numbers), ValueRef::Integer(kind, number))
                if kind == *expected
                    || kind == IntegerKind::Integer && *expected == IntegerKind::Bigint =>
            {
                numbers.push(number);
            }
            (Values::Doubles(numbers), ValueRef::Double(number)) => numbers.push(number),
            (Values::Decimals { scale, unscaled }, ValueRef::Decimal(number))
                if number.scale == *scale =>
            {
                unscaled.push(number.unscaled);
            }
            (Values::Numerics(numbers), ValueRef::Decimal(number)) => numbers.push(number),
            (Values::Strings { text, offsets }, ValueRef::String(added)) => {
                text.push_str(added);
                offsets.push(text.len());
            }
            _ => self.push_datum(value),
        }
        self.nulls.push(false);
    }

    /// Removes the last rows or appends nulls, so that there are `rows` rows.
    pub fn resize(&mut self, rows: usize) {
        self.nulls.resize(rows, true);
        match &mut self.values {
            Values::Integers(_, numbers) | Values::Decimals { unscaled: numbers, .. } => {
                numbers.resize(rows, 0);
            }
            Values::Doubles(numbers) => numbers.resize(rows, 0.0),
            Values::Numerics(numbers) => numbers.resize(rows, SmallDecimal::default()),
            Values::Strings { text, offsets } => {
                offsets.resize(rows + 1, text.len());
                text.truncate(offsets[rows]);
            }
            Values::Datums { datums, .. } => datums.resize(rows, Datum::Null),
        }
    }

    /// Returns the given rows, in the given order.
    #[must_use]
    pub fn take(&self, rows: &[usize]) -> Self {
        if let Values::Integers(kind, numbers) = &self.values {
            let values = Values::Integers(*kind, gather(numbers, rows));
            return Self { kind: self.kind.clone(), nulls: gather(&self.nulls, rows), values };
        }
        let mut taken = Self::with_capacity(&self.kind, rows.len());
        if let (Values::Strings { offsets, .. }, Values::Strings { text, .. }) =
            (&self.values, &mut taken.values)
        {
            text.reserve(rows.iter().map(|row| offsets[row + 1] - offsets[*row]).sum());
        }
        for row in rows {
            taken.push_value(self.value(*row));
        }
        taken
    }

    /// Returns the most memory that [`take`](Self::take) allocates for the content of one value.
    pub fn copied_bytes_max(&self) -> usize {
        match &self.values {
            Values::Strings { offsets, .. } => {
                offsets.windows(2).map(|bounds| bounds[1] - bounds[0]).max().unwrap_or(0)
            }
            _ => 0,
        }
    }

    /// Estimates the heap memory of the values, in constant time.
    #[inline]
    pub fn memory_bytes(&self) -> usize {
        let values = match &self.values {
            Values::Strings { text, offsets } => text.len() + size_of_val(&offsets[..]),
            Values::Datums { datums, heap_bytes } => heap_bytes + size_of_val(&datums[..]),
            Values::Numerics(numbers) => size_of_val(&numbers[..]),
            _ => self.len() * size_of::<i64>(),
        };
        self.nulls.len() + values
    }

    /// Estimates the size of the values when they are stored, which is less than their memory if they
    /// are nested.
    pub fn stored_bytes(&self) -> usize {
        match &self.values {
            Values::Datums { datums, .. } => {
                datums.chunk_by(is_same_allocation).map(|same| value_len(&same[0])).sum()
            }
            _ => self.memory_bytes(),
        }
    }

    /// Appends an entry that has no compact representation.
    fn push_datum(&mut self, value: ValueRef<'_>) {
        let value = value.to_datum();
        if let Values::Datums { datums, heap_bytes } = &mut self.values {
            // A table function repeats an array for each element. Measuring every repetition would
            // take quadratic time.
            if !datums.last().is_some_and(|last| is_same_allocation(last, &value)) {
                *heap_bytes = heap_bytes.saturating_add(datum_bytes(&value));
            }
            datums.push(value);
        } else {
            let datums: Vec<_> = (0..self.len()).map(|row| self.get(row)).chain([value]).collect();
            let heap_bytes = datums.iter().map(datum_bytes).sum();
            self.values = Values::Datums { datums, heap_bytes };
        }
    }
}

fn datum_bytes(value: &Datum) -> usize {
    match value {
        Datum::Array(_) | Datum::Map(_) | Datum::Struct(_) => datum::heap_bytes(value),
        _ => value_len(value),
    }
}

fn is_same_allocation(left: &Datum, right: &Datum) -> bool {
    match (left, right) {
        (Datum::Array(left), Datum::Array(right)) => Arc::ptr_eq(left, right),
        (Datum::Map(left), Datum::Map(right)) => Arc::ptr_eq(left, right),
        (Datum::Struct(left), Datum::Struct(right)) => Arc::ptr_eq(left, right),
        _ => false,
    }
}
