//! Finds existing objects for offsets that the task has not written yet.

use std::collections::{BTreeSet, HashMap};

use ottla_object_store::{Object, ObjectStore, StoreError};

use crate::config::SinkConfig;

/// Limits on cached directories and object names. Beyond them, the cache is cleared and refilled on
/// demand.
const DIRECTORIES_MAX: usize = 10_000;
const NAMES_MAX: usize = 100_000;
/// The assumed maximum number of records that a task has written past its committed offset.
const RECORDS_AHEAD_MAX: i64 = 100_000_000;

/// A cache of listings. Each directory is listed once, because afterward only this task writes the
/// partition's objects there.
#[derive(Default)]
pub struct ExistingObjects {
    /// The start offsets of upcoming objects, by key prefix.
    offsets: HashMap<String, BTreeSet<i64>>,
    name_count: usize,
}

impl ExistingObjects {
    /// Returns whether an existing object starts at `offset`. Each prefix must be queried in offset
    /// order.
    pub async fn contains(
        &mut self,
        store: &dyn ObjectStore,
        config: &SinkConfig,
        prefix: &str,
        offset: i64,
    ) -> Result<bool, StoreError> {
        if !self.offsets.contains_key(prefix) {
            let listed = list(store, config, prefix, offset).await?;
            if self.offsets.len() >= DIRECTORIES_MAX || self.name_count >= NAMES_MAX {
                *self = Self::default();
            }
            self.name_count += listed.len();
            self.offsets.insert(prefix.to_owned(), listed);
        }
        let offsets = &self.offsets[prefix];
        let has = offsets.contains(&offset);
        // A truncated listing must be continued after its last name.
        if offsets.len() >= NAMES_MAX && offsets.last() <= Some(&offset) {
            *self = Self::default();
        }
        Ok(has)
    }
}

/// Looks up an object. A listing needs no read permission and, unlike HEAD, explains why it was
/// denied.
pub async fn find(store: &dyn ObjectStore, key: &str) -> Result<Option<Object>, StoreError> {
    Ok(store.list(key, None).await?.into_iter().find(|object| object.key == key))
}

async fn list(
    store: &dyn ObjectStore,
    config: &SinkConfig,
    prefix: &str,
    first: i64,
) -> Result<BTreeSet<i64>, StoreError> {
    // Names sort in offset order only while the offsets have the same number of digits.
    let stem = config.stem(prefix, first);
    let is_in_order =
        stem.len() == config.stem(prefix, first.saturating_add(RECORDS_AHEAD_MAX)).len();
    let mut after = (is_in_order && first > 0).then(|| config.stem(prefix, first - 1));
    let mut offsets = BTreeSet::new();
    loop {
        let mut page = store.list(prefix, after.as_deref()).await?;
        offsets.extend(page.iter().filter_map(|object| {
            let digits = object
                .key
                .strip_prefix(prefix)?
                .split(|next: char| !next.is_ascii_digit())
                .next()?;
            digits.parse::<i64>().ok().filter(|offset| *offset >= first)
        }));
        while offsets.len() > NAMES_MAX {
            offsets.pop_last();
        }
        after = page.pop().map(|last| last.key);
        if after.is_none() || (is_in_order && offsets.len() == NAMES_MAX) {
            return Ok(offsets);
        }
    }
}
