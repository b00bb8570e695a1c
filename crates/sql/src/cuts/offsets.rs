//! The offsets of a topic's partitions, and of several topics.

use std::collections::BTreeMap;
use std::sync::Arc;

/// An offset for each partition of a topic. A partition that is not listed has offset 0, so added
/// partitions change nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Offsets(Arc<[i64]>);

/// The offsets of several topics.
pub type Frontier = BTreeMap<Arc<str>, Offsets>;

impl Offsets {
    pub fn get(&self, partition: i32) -> i64 {
        let index = usize::try_from(partition).ok();
        index.and_then(|index| self.0.get(index).copied()).unwrap_or(0)
    }

    /// Returns the partitions and their offsets, up to the last one that is not 0.
    pub fn iter(&self) -> impl Iterator<Item = (i32, i64)> {
        (0..).zip(self.0.iter().copied())
    }

    /// Returns true if no offset is below that of `other`.
    pub fn covers(&self, other: &Self) -> bool {
        other.iter().all(|(partition, offset)| self.get(partition) >= offset)
    }

    /// Returns the higher offset of each partition.
    #[must_use]
    pub fn max(&self, other: &Self) -> Self {
        let higher = other.iter().filter(|(partition, offset)| *offset > self.get(*partition));
        self.iter().chain(higher).collect()
    }
}

/// A later offset of a partition replaces an earlier one.
impl FromIterator<(i32, i64)> for Offsets {
    fn from_iter<I: IntoIterator<Item = (i32, i64)>>(pairs: I) -> Self {
        let mut offsets = Vec::new();
        for (partition, offset) in pairs {
            let index = usize::try_from(partition).expect("a partition is not negative");
            offsets.resize(offsets.len().max(index + 1), 0);
            offsets[index] = offset;
        }
        let count = offsets.iter().rposition(|offset| *offset != 0).map_or(0, |last| last + 1);
        Self(offsets[..count].into())
    }
}

/// Returns true if a frontier has reached `floor` in each topic that both have.
pub(super) fn covers(frontier: &Frontier, floor: &Frontier) -> bool {
    floor.iter().all(|(topic, floor)| frontier.get(topic).is_none_or(|own| own.covers(floor)))
}
