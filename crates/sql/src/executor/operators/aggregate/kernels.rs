//! The aggregate functions, as operations on the state of one group.
//!
//! The standard aggregates have typed states, and every other function runs through its [`Fold`].
//! Each kernel documents its stored state, in which a count is a varint.

use std::cmp::Ordering;
use std::sync::Arc;

use ottla_java::decimal::Decimal;

use super::exact_sum::{ExactSum, read_wide, write_wide};
use crate::batch::{ValueRef, Vector};
use crate::datum::{Datum, Row};
use crate::expression::cast::convert;
use crate::functions::CallResult;
use crate::functions::aggregate::Fold;
use crate::numeric;
use crate::rules::Collation;
use crate::stored::{self, read_value, read_varint, value_len, write_varint};
use crate::types::SqlType;

/// An error is a message for the processing log.
pub(super) type UpdateResult = Result<(), String>;

/// How a row changes a state.
#[derive(Clone, Copy)]
pub(crate) struct Update {
    pub weight: i64,
    /// The position of the row's first copy in processing order.
    pub order: i64,
}

impl Update {
    /// Adds one row to a function that ignores the order of rows.
    pub const ADD_ONE: Self = Self { weight: 1, order: 0 };
}

pub(crate) trait Kernel: Send + 'static {
    type State: Default + Send;

    fn initial(&self) -> Self::State {
        Self::State::default()
    }

    fn add(&self, state: &mut Self::State, arguments: &[Datum], update: Update) -> UpdateResult;

    /// Like [`add`](Self::add), with the arguments in columns.
    fn add_row(
        &self,
        state: &mut Self::State,
        columns: &[&Vector],
        row: usize,
        update: Update,
    ) -> UpdateResult {
        if let [column] = columns {
            return self.add(state, &[column.get(row)], update);
        }
        let arguments: Row = columns.iter().map(|column| column.get(row)).collect();
        self.add(state, &arguments, update)
    }

    fn merge(&self, state: &mut Self::State, later: Self::State) -> UpdateResult;

    /// Must not change when the state is written and read, because it also yields the retraction.
    fn result(&self, state: &Self::State) -> CallResult;

    fn write(state: &Self::State, out: &mut Vec<u8>);

    fn read(bytes: &mut &[u8]) -> Option<Self::State>;

    fn heap_bytes(_state: &Self::State) -> usize {
        0
    }
}

/// Adds to a count. Retracting an absent row does not make the count negative.
pub(crate) fn add_count(count: &mut i64, weight: i64) {
    *count = count.saturating_add(weight).max(0);
}

/// `COUNT`. Stores the count.
pub(crate) struct Count;

impl Kernel for Count {
    type State = i64;

    fn add(&self, count: &mut i64, arguments: &[Datum], update: Update) -> UpdateResult {
        if !arguments.first().is_some_and(Datum::is_null) {
            add_count(count, update.weight);
        }
        Ok(())
    }

    fn add_row(
        &self,
        count: &mut i64,
        columns: &[&Vector],
        row: usize,
        update: Update,
    ) -> UpdateResult {
        if !columns.first().is_some_and(|column| column.is_null(row)) {
            add_count(count, update.weight);
        }
        Ok(())
    }

    fn merge(&self, count: &mut i64, later: i64) -> UpdateResult {
        add_count(count, later);
        Ok(())
    }

    fn result(&self, count: &i64) -> CallResult {
        Ok(Datum::Bigint(*count))
    }

    fn write(count: &i64, out: &mut Vec<u8>) {
        write_varint(*count, out);
    }

    fn read(bytes: &mut &[u8]) -> Option<i64> {
        read_varint(bytes)
    }
}

/// A state and the number of non-null values in it.
#[derive(Default)]
pub(crate) struct Counted<T> {
    count: i64,
    value: T,
}

/// `SUM` or `AVG` of integers. Stores the count, and the sum as in [`write_wide`].
pub(crate) struct IntegerSum {
    pub is_average: bool,
    pub result: SqlType,
}

impl Kernel for IntegerSum {
    type State = Counted<i128>;

    fn add(&self, sum: &mut Self::State, arguments: &[Datum], update: Update) -> UpdateResult {
        let Some(number) = arguments[0].as_i64() else { return Ok(()) };
        let value = i128::from(number) * i128::from(update.weight);
        self.merge(sum, Counted { count: update.weight, value })
    }

    fn merge(&self, sum: &mut Self::State, later: Self::State) -> UpdateResult {
        add_count(&mut sum.count, later.count);
        sum.value = sum.value.wrapping_add(later.value);
        Ok(())
    }

    fn result(&self, sum: &Self::State) -> CallResult {
        match sum.count {
            0 => Ok(Datum::Null),
            count if self.is_average && self.result == SqlType::Numeric => {
                numeric::divide(&Decimal::new(sum.value, 0), &Decimal::new(count, 0))
                    .map(Datum::Decimal)
            }
            count if self.is_average => Ok(Datum::Double(sum.value as f64 / count as f64)),
            _ => Datum::from_integer(sum.value, &self.result),
        }
    }

    fn write(sum: &Self::State, out: &mut Vec<u8>) {
        write_varint(sum.count, out);
        write_wide(sum.value, out);
    }

    fn read(bytes: &mut &[u8]) -> Option<Self::State> {
        Some(Counted { count: read_varint(bytes)?, value: read_wide(bytes)? })
    }
}

/// `SUM` or `AVG` of doubles. Stores the count and the [`ExactSum`].
pub(crate) struct DoubleSum {
    pub is_average: bool,
    /// Whether finite values whose sum is out of range give an error instead of an infinity.
    pub fails_at_overflow: bool,
    pub result: SqlType,
}

impl Kernel for DoubleSum {
    type State = Counted<ExactSum>;

    fn add(&self, sum: &mut Self::State, arguments: &[Datum], update: Update) -> UpdateResult {
        if let Some(number) = arguments[0].as_f64() {
            add_count(&mut sum.count, update.weight);
            sum.value.add(number, update.weight);
        }
        Ok(())
    }

    fn merge(&self, sum: &mut Self::State, later: Self::State) -> UpdateResult {
        add_count(&mut sum.count, later.count);
        sum.value.merge(later.value);
        Ok(())
    }

    fn result(&self, sum: &Self::State) -> CallResult {
        let total = sum.value.to_double();
        if self.fails_at_overflow && total.is_infinite() && sum.value.to_integer().is_some() {
            return Err("Value out of range: overflow".to_owned());
        }
        Ok(match sum.count {
            0 => Datum::Null,
            count if self.is_average => Datum::Double(total / count as f64),
            _ if self.result == SqlType::Real => convert(&Datum::Double(total), &self.result)?,
            _ => Datum::Double(total),
        })
    }

    fn write(sum: &Self::State, out: &mut Vec<u8>) {
        write_varint(sum.count, out);
        sum.value.write(out);
    }

    fn read(bytes: &mut &[u8]) -> Option<Self::State> {
        Some(Counted { count: read_varint(bytes)?, value: ExactSum::read(bytes)? })
    }

    fn heap_bytes(sum: &Self::State) -> usize {
        sum.value.heap_bytes()
    }
}

/// PostgreSQL's `SUM` of floats, which is -0 if all values are. Stores the [`DoubleSum`], and then
/// the number of negative zeros.
pub(crate) struct SignedSum(pub DoubleSum);

impl Kernel for SignedSum {
    type State = (Counted<ExactSum>, i64);

    fn add(&self, state: &mut Self::State, arguments: &[Datum], update: Update) -> UpdateResult {
        let (sum, negative_zeros) = state;
        if arguments[0].as_f64().is_some_and(|number| number == 0.0 && number.is_sign_negative()) {
            add_count(negative_zeros, update.weight);
        }
        self.0.add(sum, arguments, update)
    }

    fn merge(&self, (sum, negative_zeros): &mut Self::State, later: Self::State) -> UpdateResult {
        add_count(negative_zeros, later.1);
        self.0.merge(sum, later.0)
    }

    fn result(&self, (sum, negative_zeros): &Self::State) -> CallResult {
        if sum.count > 0 && sum.count == *negative_zeros {
            return convert(&Datum::Double(-0.0), &self.0.result);
        }
        self.0.result(sum)
    }

    fn write((sum, negative_zeros): &Self::State, out: &mut Vec<u8>) {
        DoubleSum::write(sum, out);
        write_varint(*negative_zeros, out);
    }

    fn read(bytes: &mut &[u8]) -> Option<Self::State> {
        Some((DoubleSum::read(bytes)?, read_varint(bytes)?))
    }

    fn heap_bytes((sum, _): &Self::State) -> usize {
        DoubleSum::heap_bytes(sum)
    }
}

/// `MIN` or `MAX` of values that are only added. Stores the result.
pub(crate) struct Extreme {
    pub is_max: bool,
    pub collation: Collation,
}

impl Extreme {
    /// Returns true if a value that compares like this with the result replaces the result.
    fn prefers(&self, ordering: Ordering) -> bool {
        if self.is_max { ordering.is_gt() } else { ordering.is_lt() }
    }
}

impl Kernel for Extreme {
    type State = Datum;

    fn add(&self, extreme: &mut Datum, arguments: &[Datum], _: Update) -> UpdateResult {
        self.merge(extreme, arguments[0].clone())
    }

    fn add_row(
        &self,
        extreme: &mut Datum,
        columns: &[&Vector],
        row: usize,
        _: Update,
    ) -> UpdateResult {
        // Most rows leave the result unchanged, so compare them before creating a datum.
        let column = columns[0];
        let ordering = match (&*extreme, column.value(row)) {
            (_, ValueRef::Integer(_, value)) => extreme.as_i64().map(|number| value.cmp(&number)),
            (Datum::String(text), ValueRef::String(value)) if text.is_ascii() => {
                Some(value.cmp(text))
            }
            _ => None,
        };
        if ordering.is_some_and(|ordering| !self.prefers(ordering)) {
            return Ok(());
        }
        self.merge(extreme, column.get(row))
    }

    fn merge(&self, extreme: &mut Datum, later: Datum) -> UpdateResult {
        if !later.is_null()
            && (extreme.is_null() || self.collation.replaces_extreme(extreme, &later, self.is_max))
        {
            *extreme = later;
        }
        Ok(())
    }

    fn result(&self, extreme: &Datum) -> CallResult {
        Ok(extreme.clone())
    }

    fn write(extreme: &Datum, out: &mut Vec<u8>) {
        stored::write(extreme, out);
    }

    fn read(bytes: &mut &[u8]) -> Option<Datum> {
        read_value(bytes)
    }

    fn heap_bytes(extreme: &Datum) -> usize {
        heap_bytes(extreme)
    }
}

/// Any function of the registry. Stores the count and the fold's state.
pub(crate) struct RegistryFold {
    pub fold: Arc<dyn Fold>,
    pub is_null_without_values: bool,
    /// The size limit of the stored state.
    pub bytes_max: usize,
}

impl RegistryFold {
    fn check_size(&self, state: Datum) -> CallResult {
        if value_len(&state) > self.bytes_max {
            return Err(format!(
                "A group has reached its size limit: an aggregate's state can have at most {} bytes",
                self.bytes_max
            ));
        }
        Ok(state)
    }
}

/// A fold that fails keeps its previous state.
impl Kernel for RegistryFold {
    type State = Counted<Datum>;

    fn initial(&self) -> Self::State {
        Counted { count: 0, value: self.fold.initial() }
    }

    fn add(&self, state: &mut Self::State, arguments: &[Datum], update: Update) -> UpdateResult {
        if !arguments.iter().any(Datum::is_null) {
            add_count(&mut state.count, update.weight);
        }
        for copy in 0..update.weight.abs() {
            let previous = state.value.clone();
            state.value = if update.weight > 0 {
                self.check_size(self.fold.add(previous, arguments, update.order + copy)?)?
            } else {
                self.fold.undo(previous, arguments)?
            };
        }
        Ok(())
    }

    fn merge(&self, state: &mut Self::State, later: Self::State) -> UpdateResult {
        add_count(&mut state.count, later.count);
        state.value = self.check_size(self.fold.merge(state.value.clone(), later.value)?)?;
        Ok(())
    }

    fn result(&self, state: &Self::State) -> CallResult {
        if self.is_null_without_values && state.count == 0 {
            return Ok(Datum::Null);
        }
        self.fold.error(&state.value).map_or_else(|| Ok(self.fold.result(&state.value)), Err)
    }

    fn write(state: &Self::State, out: &mut Vec<u8>) {
        write_varint(state.count, out);
        stored::write(&state.value, out);
    }

    fn read(bytes: &mut &[u8]) -> Option<Self::State> {
        Some(Counted { count: read_varint(bytes)?, value: read_value(bytes)? })
    }

    fn heap_bytes(state: &Self::State) -> usize {
        heap_bytes(&state.value)
    }
}

/// Estimates the heap memory of a value.
pub(crate) fn heap_bytes(value: &Datum) -> usize {
    const ALLOCATION_BYTES: usize = 32;
    let nested = |value| size_of::<Datum>() + heap_bytes(value);
    let content_bytes = match value {
        Datum::Decimal(_)
        | Datum::String(_)
        | Datum::Bytes(_)
        | Datum::Json(_)
        | Datum::Jsonb(_) => value_len(value),
        Datum::Array(elements) => elements.iter().map(nested).sum(),
        Datum::Map(entries) => entries.iter().map(|(key, value)| nested(key) + nested(value)).sum(),
        Datum::Struct(fields) => fields.iter().map(|(_, field)| nested(field)).sum(),
        _ => return 0,
    };
    ALLOCATION_BYTES + content_bytes
}
