//! File statistics: counts and bounds for each leaf column.

use std::cmp::Ordering;

use super::schema::Primitive;
use super::value::Value;

#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub struct Summary {
    pub row_count: u64,
    /// Size of the whole file.
    pub bytes: u64,
    /// One entry per primitive field, in depth-first order.
    pub leaves: Vec<LeafSummary>,
}

#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub struct LeafSummary {
    pub id: Option<i32>,
    pub primitive: Primitive,
    /// True inside a list or map, where a row can have any number of values.
    pub is_repeated: bool,
    /// The number of values, including nulls and NaNs.
    pub value_count: u64,
    /// The number of nulls, including cases where an enclosing struct, list or map is null or
    /// empty.
    pub null_count: u64,
    pub nan_count: u64,
    /// The untruncated minimum and maximum according to [`Value::compare`], ignoring nulls and
    /// NaNs.
    pub bounds: Option<(Value, Value)>,
    /// The column's compressed size in the file.
    pub bytes: u64,
}

impl LeafSummary {
    pub(super) fn new(id: Option<i32>, primitive: Primitive, is_repeated: bool) -> Self {
        Self {
            id,
            primitive,
            is_repeated,
            value_count: 0,
            null_count: 0,
            nan_count: 0,
            bounds: None,
            bytes: 0,
        }
    }

    pub(super) fn count(&mut self, value: &Value) {
        self.value_count += 1;
        match (value, &mut self.bounds) {
            (Value::Null, _) => self.null_count += 1,
            (Value::Float(number), _) if number.is_nan() => self.nan_count += 1,
            (Value::Double(number), _) if number.is_nan() => self.nan_count += 1,
            (_, None) => self.bounds = Some((value.clone(), value.clone())),
            (_, Some((lower, upper))) => {
                if value.compare(lower) == Some(Ordering::Less) {
                    *lower = value.clone();
                } else if value.compare(upper) == Some(Ordering::Greater) {
                    *upper = value.clone();
                }
            }
        }
    }
}
