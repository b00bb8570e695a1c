//! Value getters, which look up a table's row by key whether or not the table is materialized.

use crate::error::{Error, Result};
use crate::functions::{Combiner, Mapper, Predicate, RowMapper};
use crate::store::StoreShape;
use crate::task::{ProcessorContext, StoreRef};
use crate::value::{Stamped, Value};
use crate::windows::WindowedKey;

/// An operation that derives a table's rows from its parent's rows.
#[derive(Clone)]
pub(crate) enum RowStep {
    /// Keeps the rows for which the predicate returns the given value.
    Filter(Predicate, bool),
    Map(Mapper),
    /// Maps rows, and drops those that map to null.
    FilterMap(Mapper),
    /// Maps rows with access to other stores. Also called for tombstones.
    Transform {
        mapper: RowMapper,
        stores: Vec<String>,
    },
}

/// Determines which sides must be present for a join to produce a result.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum JoinKind {
    Inner,
    Left,
    Outer,
}

/// How to look up a row in a table.
#[derive(Clone)]
pub(crate) enum ValueGetter {
    Rows(StoreRef),
    Windows(StoreRef),
    Sessions(StoreRef),
    Derived { parent: Box<ValueGetter>, step: RowStep },
    Joined { sides: Box<(ValueGetter, ValueGetter)>, kind: JoinKind, joiner: Combiner },
    Suppressed { buffer: StoreRef, parent: Box<ValueGetter> },
}

impl RowStep {
    /// Returns a row's new value, or `None` if it is filtered out. Tombstones pass through
    /// unchanged, except in `Transform`.
    pub fn apply(
        &self,
        context: &mut ProcessorContext<'_>,
        key: Option<&Value>,
        value: Option<&Value>,
    ) -> Result<Option<Value>> {
        match (self, value) {
            (Self::Transform { mapper, .. }, _) => mapper(context, key, value),
            (_, None) => Ok(None),
            (Self::Filter(predicate, expected), Some(value)) => {
                Ok((predicate(key, Some(value))? == *expected).then(|| value.clone()))
            }
            (Self::Map(mapper) | Self::FilterMap(mapper), _) => mapper(key, value),
        }
    }
}

impl ValueGetter {
    /// Returns the names of the stores that the getter reads.
    pub fn store_names(&self) -> Vec<String> {
        match self {
            Self::Rows(store) | Self::Windows(store) | Self::Sessions(store) => {
                vec![store.name().to_owned()]
            }
            Self::Derived { parent, step } => {
                let mut names = parent.store_names();
                if let RowStep::Transform { stores, .. } = step {
                    names.extend(stores.iter().cloned());
                }
                names
            }
            Self::Joined { sides, .. } => {
                let mut names = sides.0.store_names();
                names.extend(sides.1.store_names());
                names.sort();
                names.dedup();
                names
            }
            Self::Suppressed { buffer, parent } => {
                let mut names = vec![buffer.name().to_owned()];
                names.extend(parent.store_names());
                names
            }
        }
    }

    /// Returns true if the table is backed by a versioned store.
    pub fn is_versioned(&self, context: &mut ProcessorContext<'_>) -> Result<bool> {
        match self {
            Self::Rows(store) => {
                let id = store.id(context)?;
                Ok(matches!(context.slot(id).shape, StoreShape::Versioned { .. }))
            }
            Self::Derived { parent, .. } => parent.is_versioned(context),
            _ => Ok(false),
        }
    }

    /// Returns the current row for a key.
    pub fn get(&self, context: &mut ProcessorContext<'_>, key: &Value) -> Result<Option<Stamped>> {
        match self {
            Self::Rows(store) => {
                let id = store.id(context)?;
                current_row(context, id, key)
            }
            Self::Windows(store) => {
                let id = store.id(context)?;
                let WindowedKey { key, window } = key.cast::<WindowedKey>()?;
                let row = context.windows(id).fetch(key, window.start)?;
                Ok(row.map(|row| Stamped {
                    value: row.value,
                    timestamp: row.timestamp.unwrap_or(-1),
                }))
            }
            Self::Sessions(store) => {
                let id = store.id(context)?;
                let WindowedKey { key, window } = key.cast::<WindowedKey>()?;
                let value = context.sessions(id).fetch_session(key, *window)?;
                Ok(value.map(|value| Stamped { value, timestamp: window.end }))
            }
            Self::Derived { parent, step } => {
                let row = parent.get(context, key)?;
                step.apply_to_row(context, key, row)
            }
            Self::Joined { sides, kind, joiner } => {
                let left = sides.0.get(context, key)?;
                if left.is_none() && *kind != JoinKind::Outer {
                    return Ok(None);
                }
                let right = sides.1.get(context, key)?;
                join_rows(*kind, joiner, key, left, right)
            }
            Self::Suppressed { buffer, parent } => {
                let id = buffer.id(context)?;
                match context.prior_value(id, key)? {
                    Some(prior) => Ok(prior.map(|value| Stamped { value, timestamp: -1 })),
                    None => parent.get(context, key),
                }
            }
        }
    }

    /// Returns the row for a key as of `time`.
    pub fn get_as_of(
        &self,
        context: &mut ProcessorContext<'_>,
        key: &Value,
        time: i64,
    ) -> Result<Option<Stamped>> {
        match self {
            Self::Rows(store) => {
                let id = store.id(context)?;
                let found = context.versions(id).get_as_of(key, time)?;
                Ok(found.map(|found| Stamped { value: found.value, timestamp: found.timestamp }))
            }
            Self::Derived { parent, step } => {
                let row = parent.get_as_of(context, key, time)?;
                step.apply_to_row(context, key, row)
            }
            _ => Err(Error::unsupported(
                "get(key, timestamp) is only supported for versioned stores",
            )),
        }
    }
}

impl RowStep {
    fn apply_to_row(
        &self,
        context: &mut ProcessorContext<'_>,
        key: &Value,
        row: Option<Stamped>,
    ) -> Result<Option<Stamped>> {
        let timestamp = row.as_ref().map_or(-1, |row| row.timestamp);
        let value = row.map(|row| row.value);
        let value = self.apply(context, Some(key), value.as_ref())?;
        Ok(value.map(|value| Stamped { value, timestamp }))
    }
}

/// Returns the latest row from a timestamped or versioned store.
pub(super) fn current_row(
    context: &mut ProcessorContext<'_>,
    id: usize,
    key: &Value,
) -> Result<Option<Stamped>> {
    if matches!(context.slot(id).shape, StoreShape::Versioned { .. }) {
        let found = context.versions(id).get(key)?;
        return Ok(found.map(|found| Stamped { value: found.value, timestamp: found.timestamp }));
    }
    let row = context.rows(id).get(key)?;
    Ok(row.map(|row| Stamped { value: row.value, timestamp: row.timestamp.unwrap_or(-1) }))
}

fn join_rows(
    kind: JoinKind,
    joiner: &Combiner,
    key: &Value,
    left: Option<Stamped>,
    right: Option<Stamped>,
) -> Result<Option<Stamped>> {
    if (kind == JoinKind::Inner && right.is_none()) || (left.is_none() && right.is_none()) {
        return Ok(None);
    }
    let time = |row: &Option<Stamped>| row.as_ref().map_or(-1, |row| row.timestamp);
    let timestamp = time(&left).max(time(&right));
    let value = |row: Option<Stamped>| row.map(|row| row.value);
    let joined = joiner(Some(key), value(left).as_ref(), value(right).as_ref())?;
    Ok(joined.map(|value| Stamped { value, timestamp }))
}
