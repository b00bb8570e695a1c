//! An in-memory stand-in for on-disk storage in tests.

use std::collections::BTreeMap;
use std::sync::{Arc, PoisonError, RwLock, RwLockReadGuard};

use bytes::Bytes;

use super::rows::{Bounds, RowChange, StoredRange, StoredRows};
use crate::error::Result;

/// Rows that persist after their store is closed.
#[derive(Clone, Default)]
pub(crate) struct Disk(Arc<RwLock<BTreeMap<Bytes, Bytes>>>);

impl Disk {
    pub fn write(&self, changes: Vec<RowChange>) {
        let mut rows = self.0.write().unwrap_or_else(PoisonError::into_inner);
        for (key, value) in changes {
            match value {
                Some(value) => rows.insert(key, value),
                None => rows.remove(&key),
            };
        }
    }

    fn rows(&self) -> RwLockReadGuard<'_, BTreeMap<Bytes, Bytes>> {
        self.0.read().unwrap_or_else(PoisonError::into_inner)
    }
}

impl StoredRows for Disk {
    fn get(&self, key: &Bytes) -> Result<Option<Bytes>> {
        Ok(self.rows().get(key).cloned())
    }

    fn range(&self, bounds: Bounds) -> StoredRange<'_> {
        let mut next = Some(bounds);
        Box::new(std::iter::from_fn(move || {
            let (from, to) = next.take()?;
            let rows = self.rows();
            let (key, value) = rows.range((from, to.clone())).next()?;
            next = Some((std::ops::Bound::Excluded(key.clone()), to));
            next.take_if(|bounds| super::rows::is_empty(bounds));
            Some(Ok((key.clone(), value.clone())))
        }))
    }

    fn approximate_len(&self) -> usize {
        self.rows().len()
    }
}
