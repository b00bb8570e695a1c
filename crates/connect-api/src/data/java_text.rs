//! Java-compatible number formatting and `HashMap` iteration order.

use ottla_java::order::{self, HashCode};

use super::value::Value;

pub use ottla_java::number::{double_text, float_text};

/// Returns the entries in the order in which a Java `HashMap` iterates over and prints them.
pub fn hash_map_order(entries: &[(Value, Value)]) -> Vec<&(Value, Value)> {
    let mut ordered: Vec<&(Value, Value)> = entries.iter().collect();
    order::sort_as_hash_map(&mut ordered, |entry| &entry.0);
    ordered
}

/// Sorts items into the iteration order of a Java `HashMap` keyed by `name`.
pub fn sort_as_hash_map<T>(items: &mut [T], name: impl Fn(&T) -> &str) {
    order::sort_as_hash_map(items, name);
}

impl HashCode for Value {
    fn hash_code(&self) -> i32 {
        match self {
            Value::Int8(number) => i32::from(*number),
            Value::Int16(number) => i32::from(*number),
            Value::Int32(number) => *number,
            Value::Int64(number) => number.hash_code(),
            Value::String(text) => text.hash_code(),
            _ => 0,
        }
    }
}
