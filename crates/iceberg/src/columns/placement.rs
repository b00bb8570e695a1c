//! Maps values from a writer schema or an older data file to the order and types of the table's
//! columns.

use ottla_file_formats::parquet::Value;
use ottla_registry::decoding::Budget;

use super::conversion::{Conversion, is_placeholder};
use super::error::RowError;
use super::layout::DEFAULT_PLACEHOLDER;
use crate::metadata::Primitive;

/// The mapping from a value of the writer's type to the column's type. It is valid until the
/// columns change.
#[derive(Debug)]
pub enum Placement {
    Same,
    /// An `int` in a `long` column, or a `float` in a `double` column.
    Widened,
    /// A value converted to its column's type. Errors include the field name.
    Converted {
        name: String,
        conversion: Conversion,
    },
    /// A value of a logical type in a column of its underlying type.
    Unconverted {
        name: String,
        conversion: Conversion,
    },
    /// For each writer field, its index among the `width` table fields, or `None` if it is dropped.
    Struct {
        width: usize,
        positions: Vec<Option<(usize, Placement)>>,
        copies: Vec<DecimalCopy>,
    },
    /// Each element takes `leaves` values in the file, even if it is null.
    List {
        leaves: usize,
        element: Box<Placement>,
    },
    Map {
        leaves: usize,
        value: Box<Placement>,
    },
}

/// A decimal that is also written to a column that its field had with another scale.
#[derive(Debug)]
pub struct DecimalCopy {
    pub from: usize,
    pub to: usize,
    /// The scale of the other column minus the scale of the value.
    pub added_places: i32,
    /// The precision of the other column.
    pub precision: u8,
}

impl DecimalCopy {
    /// Returns the value for the other column if it fits exactly.
    fn convert(&self, value: &Value) -> Option<Value> {
        let Value::Decimal(unscaled) = *value else { return None };
        let factor = 10_i128.checked_pow(self.added_places.unsigned_abs())?;
        let unscaled = if self.added_places >= 0 {
            unscaled.checked_mul(factor)?
        } else {
            (unscaled % factor == 0).then_some(unscaled / factor)?
        };
        let limit = 10_u128.checked_pow(self.precision.into())?;
        (unscaled.unsigned_abs() < limit).then_some(Value::Decimal(unscaled))
    }
}

impl Placement {
    /// Maps a row to the table's columns. Fails if the result would exceed the budget.
    pub fn map_row(&self, values: Vec<Value>, budget: Budget) -> Result<Vec<Value>, RowError> {
        self.map_row_with_placeholder(values, budget, DEFAULT_PLACEHOLDER)
    }

    /// Like `row`, but keeps `placeholder`, which marks unchanged values, recognizable after
    /// conversion.
    pub fn map_row_with_placeholder(
        &self,
        values: Vec<Value>,
        mut budget: Budget,
        placeholder: &str,
    ) -> Result<Vec<Value>, RowError> {
        match self.map_value(Value::Struct(values), &mut budget, placeholder)? {
            Value::Struct(row) => Ok(row),
            _ => unreachable!("a struct always maps to a struct"),
        }
    }

    fn map_value(
        &self,
        value: Value,
        budget: &mut Budget,
        placeholder: &str,
    ) -> Result<Value, RowError> {
        Ok(match (self, value) {
            (Self::Widened, Value::Int(number)) => Value::Long(number.into()),
            (Self::Widened, Value::Float(number)) => Value::Double(number.into()),
            (Self::Converted { conversion, .. }, value)
                if conversion.primitive() == Primitive::String
                    && is_placeholder(&value, placeholder) =>
            {
                Value::String(placeholder.to_owned())
            }
            (Self::Converted { name, conversion }, value) => {
                conversion.apply(value, budget).map_err(|error| error.in_field(name))?
            }
            (Self::Unconverted { name, conversion }, value) => {
                conversion.apply_legacy(value).map_err(|error| error.in_field(name))?
            }
            (Self::Struct { width, positions: indexes, copies }, Value::Struct(values)) => {
                let mut mapped = vec![Value::Null; *width];
                for (index, value) in indexes.iter().zip(values) {
                    let Some((index, placement)) = index else { continue };
                    mapped[*index] = placement.map_value(value, budget, placeholder)?;
                }
                for copy in copies {
                    mapped[copy.to] = copy.convert(&mapped[copy.from]).unwrap_or(Value::Null);
                }
                Value::Struct(mapped)
            }
            (Self::List { leaves, element }, Value::List(values)) => {
                if let (Self::Converted { conversion, .. }, [value]) = (&**element, &values[..])
                    && is_placeholder(value, placeholder)
                    && let Some(numbers) = conversion.placeholder_as_numbers(placeholder)
                {
                    return Ok(Value::List(numbers));
                }
                budget.spend_values(values.len().saturating_mul(*leaves))?;
                let mapped =
                    values.into_iter().map(|value| element.map_value(value, budget, placeholder));
                Value::List(mapped.collect::<Result<_, _>>()?)
            }
            (Self::Map { leaves, value: placement }, Value::Map(entries)) => {
                budget.spend_values(entries.len().saturating_mul(*leaves))?;
                let entry =
                    |(key, value)| Ok((key, placement.map_value(value, budget, placeholder)?));
                Value::Map(entries.into_iter().map(entry).collect::<Result<_, RowError>>()?)
            }
            (_, value) => value,
        })
    }
}
