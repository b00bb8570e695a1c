//! Maps values from a writer schema or an older data file to the order and types of the table's
//! columns.

use ottla_file_formats::parquet::Value;
use ottla_registry::decoding::Budget;

use super::conversion::{Conversion, is_placeholder};
use super::layout::DEFAULT_PLACEHOLDER;
use crate::metadata::Primitive;

/// The mapping from a value of the writer's type to the column's type. It is valid until the
/// columns change.
#[derive(Debug)]
pub enum Placement {
    Same,
    /// An `int` in a `long` column, or a `float` in a `double` column.
    Widened,
    /// A value that is converted to the type of its column. Errors include the field name.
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
        places: Vec<Option<(usize, Placement)>>,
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

impl Placement {
    /// Maps a row to the table's columns. Fails if the result would exceed the budget.
    pub fn row(&self, values: Vec<Value>, budget: Budget) -> Result<Vec<Value>, String> {
        self.row_with(values, budget, DEFAULT_PLACEHOLDER)
    }

    /// Like `row`, but keeps `placeholder`, which marks unchanged values, recognizable after
    /// conversion.
    pub fn row_with(
        &self,
        values: Vec<Value>,
        mut budget: Budget,
        placeholder: &str,
    ) -> Result<Vec<Value>, String> {
        match self.place(Value::Struct(values), &mut budget, placeholder)? {
            Value::Struct(row) => Ok(row),
            _ => unreachable!("a struct always maps to a struct"),
        }
    }

    fn place(&self, value: Value, budget: &mut Budget, placeholder: &str) -> Result<Value, String> {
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
                conversion.apply(value, budget).map_err(|reason| format!("{name}: {reason}"))?
            }
            (Self::Unconverted { name, conversion }, value) => {
                conversion.skip(value).map_err(|reason| format!("{name}: {reason}"))?
            }
            (Self::Struct { width, places }, Value::Struct(values)) => {
                let mut placed = vec![Value::Null; *width];
                for (place, value) in places.iter().zip(values) {
                    let Some((place, placement)) = place else { continue };
                    placed[*place] = placement.place(value, budget, placeholder)?;
                }
                Value::Struct(placed)
            }
            (Self::List { leaves, element }, Value::List(values)) => {
                if let (Self::Converted { conversion, .. }, [value]) = (&**element, &values[..])
                    && is_placeholder(value, placeholder)
                    && let Some(numbers) = conversion.spell(placeholder)
                {
                    return Ok(Value::List(numbers));
                }
                budget.spend_values(values.len().saturating_mul(*leaves))?;
                let placed =
                    values.into_iter().map(|value| element.place(value, budget, placeholder));
                Value::List(placed.collect::<Result<_, _>>()?)
            }
            (Self::Map { leaves, value: placement }, Value::Map(entries)) => {
                budget.spend_values(entries.len().saturating_mul(*leaves))?;
                let entry = |(key, value)| Ok((key, placement.place(value, budget, placeholder)?));
                Value::Map(entries.into_iter().map(entry).collect::<Result<_, String>>()?)
            }
            (_, value) => value,
        })
    }
}
