//! Names that the bucket has already for the records of a partition that are still to come.

use std::collections::{BTreeSet, HashMap};

use ottla_object_store::{ObjectStore, StoreError};

use super::config::SinkConfig;

/// Folders, and names in all of them, beyond which all is forgotten and listed again as it is needed.
const FOLDERS_MAX: usize = 10_000;
const NAMES_MAX: usize = 100_000;
/// Most records that a task is taken to have written beyond its committed offset.
const RECORDS_AHEAD_MAX: i64 = 100_000_000;

/// Each folder is listed once: from then on only this task writes such names there.
#[derive(Default)]
pub struct Existing {
    /// Offsets in the names that are ahead, by the key up to the offset.
    offsets: HashMap<String, BTreeSet<i64>>,
    name_count: usize,
}

impl Existing {
    /// True if an object begins with the record at this offset. Offsets of a prefix are asked for in their order.
    pub async fn has(
        &mut self,
        store: &dyn ObjectStore,
        config: &SinkConfig,
        prefix: &str,
        offset: i64,
    ) -> Result<bool, StoreError> {
        if !self.offsets.contains_key(prefix) {
            let listed = list(store, config, prefix, offset).await?;
            if self.offsets.len() >= FOLDERS_MAX || self.name_count >= NAMES_MAX {
                *self = Self::default();
            }
            self.name_count += listed.len();
            self.offsets.insert(prefix.to_owned(), listed);
        }
        let offsets = &self.offsets[prefix];
        let has = offsets.contains(&offset);
        // A listing that was cut short goes on behind its last name.
        if offsets.len() >= NAMES_MAX && offsets.last() <= Some(&offset) {
            *self = Self::default();
        }
        Ok(has)
    }
}

async fn list(
    store: &dyn ObjectStore,
    config: &SinkConfig,
    prefix: &str,
    first: i64,
) -> Result<BTreeSet<i64>, StoreError> {
    // Names are in the order of their offsets only while these have the same number of digits.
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
