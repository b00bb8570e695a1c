//! Finds the rows that are gone from a table whose key has other columns. Performs no I/O.
//!
//! A sink may identify rows by either key. An old row therefore remains if a refreshed row has its
//! values in the columns of the former key, or in those of the current key. The values are read
//! from the records' values, because a key can have another converter.

use std::collections::{BTreeMap, HashSet};
use std::mem::{Discriminant, discriminant};

use ottla_connect_api::data::Value;

use super::super::delete_events::member;
use super::super::live_rows::key_hash;

type Kinds = Vec<Discriminant<Value>>;

/// The hashes of an old row's values in the columns of each key.
#[derive(Clone, Copy)]
pub struct Identity {
    former: u64,
    /// Absent if the row predates a value of the current key.
    current: Option<u64>,
}

impl Identity {
    pub fn hashes(self) -> impl Iterator<Item = u64> {
        std::iter::once(self.former).chain(self.current)
    }

    pub fn has_both_keys(self) -> bool {
        self.current.is_some()
    }

    /// Returns true if the row remains, but with other values in the columns of the current key. A copy
    /// with that key then has the row twice.
    pub fn is_outdated(self, gone: &HashSet<u64>) -> bool {
        !gone.contains(&self.former) && self.current.is_some_and(|hash| gone.contains(&hash))
    }
}

/// The columns by which a table's old rows are identified, with the kinds of their values.
#[derive(Default)]
pub struct FormerKeys(BTreeMap<Vec<String>, Kinds>);

impl FormerKeys {
    /// Notes an old row. Returns `None` if it lacks a value of its former key.
    pub fn add<'a>(
        &mut self,
        former: impl Iterator<Item = &'a str>,
        current: impl Iterator<Item = &'a str>,
        row: &Value,
    ) -> Option<Identity> {
        let mut add = |columns: Vec<String>| {
            let (kinds, hash) = identify(&columns, row)?;
            self.0.insert(columns, kinds);
            Some(hash)
        };
        let former = add(former.map(str::to_owned).collect())?;
        Some(Identity { former, current: add(current.map(str::to_owned).collect()) })
    }

    /// Removes a refreshed row's hashes from those that may be gone. Returns false if the row cannot
    /// be compared with the old rows, so that it could be any of them.
    pub fn remove_from(&self, gone: &mut HashSet<u64>, row: &Value) -> bool {
        self.0.iter().all(|(columns, old_kinds)| {
            let has_null = columns.iter().any(|name| member(row, name).is_some_and(Value::is_null));
            let found = identify(columns, row).filter(|(kinds, _)| kinds == old_kinds);
            found.inspect(|(_, hash)| _ = gone.remove(hash)).is_some() || has_null
        })
    }
}

fn identify(columns: &[String], row: &Value) -> Option<(Kinds, u64)> {
    let value = |name: &String| member(row, name).filter(|value| !value.is_null()).cloned();
    let mut values: Vec<Value> = columns.iter().map(value).collect::<Option<_>>()?;
    let kinds = values.iter().map(discriminant).collect();
    values.extend(columns.iter().cloned().map(Value::String));
    Some((kinds, key_hash(&Value::Array(values))))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn row(id: Value, code: i32) -> Value {
        let entry = |name: &str, value| (Value::String(name.to_owned()), value);
        Value::Map(vec![entry("id", id), entry("code", Value::Int32(code))])
    }

    /// Returns whether the row (1, 2) is gone after the key has moved from `id` to `code`, or `None`
    /// if the only refreshed row does not show that.
    fn is_gone(refreshed: &Value) -> Option<bool> {
        let mut keys = FormerKeys::default();
        let old = keys.add(["id"].into_iter(), ["code"].into_iter(), &row(Value::Int32(1), 2));
        let old = old.expect("values");
        let mut gone = old.hashes().collect();
        let is_compared = keys.remove_from(&mut gone, refreshed);
        is_compared.then(|| old.hashes().all(|hash| gone.contains(&hash)))
    }

    #[test]
    fn a_row_remains_if_either_key_has_its_values() {
        assert_eq!(is_gone(&row(Value::Int32(1), 9)), Some(false));
        assert_eq!(is_gone(&row(Value::Int32(9), 2)), Some(false));
        assert_eq!(is_gone(&row(Value::Int32(2), 1)), Some(true));
        assert_eq!(is_gone(&row(Value::Null, 9)), Some(true));
        assert_eq!(is_gone(&row(Value::String("1".to_owned()), 9)), None);
    }
}
