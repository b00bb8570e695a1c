//! Finds the rows that are gone from a table whose key has other columns. Performs no I/O.
//!
//! A row remains if a refreshed row has the same values in the columns of its former key. Both are
//! read from the records' values, because a key can have another converter.

use std::collections::{BTreeMap, HashSet};
use std::mem::{Discriminant, discriminant};

use ottla_connect_api::data::Value;

use super::super::delete_events::member;
use super::super::live_rows::key_hash;

type Kinds = Vec<Discriminant<Value>>;

/// The columns of a table's former keys, with the kinds of their values.
#[derive(Default)]
pub struct FormerKeys(BTreeMap<Vec<String>, Kinds>);

impl FormerKeys {
    /// Notes an old row whose key had these columns, and returns the hash that identifies it.
    /// Returns `None` if the row lacks one of their values.
    pub fn add(&mut self, columns: Vec<String>, row: &Value) -> Option<u64> {
        let (kinds, hash) = identify(&columns, row)?;
        self.0.insert(columns, kinds);
        Some(hash)
    }

    /// Removes a refreshed row from the rows that may be gone. Returns false if it cannot be
    /// compared with them, so that it could be any of them.
    pub fn remove_from(&self, gone: &mut HashSet<u64>, row: &Value) -> bool {
        self.0.iter().all(|(columns, former_kinds)| {
            let found = identify(columns, row).filter(|(kinds, _)| kinds == former_kinds);
            found.inspect(|(_, hash)| _ = gone.remove(hash)).is_some()
        })
    }
}

fn identify(columns: &[String], row: &Value) -> Option<(Kinds, u64)> {
    let value = |name: &String| member(row, name).filter(|value| !value.is_null()).cloned();
    let values: Vec<Value> = columns.iter().map(value).collect::<Option<_>>()?;
    Some((values.iter().map(discriminant).collect(), key_hash(&Value::Array(values))))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn row(id: Value) -> Value {
        Value::Map(vec![(Value::String("id".to_owned()), id)])
    }

    #[test]
    fn only_a_comparable_row_shows_which_rows_remain() {
        let mut keys = FormerKeys::default();
        let mut add = |id| keys.add(vec!["id".to_owned()], &row(id));
        let hashes = [1, 2].map(|id| add(Value::Int32(id)).expect("a value"));
        assert_eq!(add(Value::Null), None);
        let mut gone = HashSet::from(hashes);
        assert!(keys.remove_from(&mut gone, &row(Value::Int32(1))));
        assert_eq!(gone, HashSet::from([hashes[1]]));
        for id in [Value::Null, Value::String("2".to_owned())] {
            assert!(!keys.remove_from(&mut gone, &row(id)));
        }
    }
}
