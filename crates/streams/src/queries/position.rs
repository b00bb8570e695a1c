//! Positions, which describe how much of its input a store reflects.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_streams_core::store;

/// For each input partition, the offset of the last record that updated a store.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Position(pub(super) store::Position);

/// The minimum position that a store must have reached to serve a query.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PositionBound(Position);

impl Position {
    /// Creates a position with no partitions.
    pub fn empty() -> Self {
        Self::default()
    }

    /// Adds an offset for a partition. If the partition is already present, the larger offset wins.
    #[must_use]
    pub fn with_component(mut self, topic: &str, partition: i32, offset: i64) -> Self {
        let known = self.0.entry((Arc::from(topic), partition)).or_insert(offset);
        *known = offset.max(*known);
        self
    }

    /// Returns a topic's offsets by partition.
    pub fn partition_positions(&self, topic: &str) -> BTreeMap<i32, i64> {
        let own = self.0.iter().filter(|((known, _), _)| **known == *topic);
        own.map(|((_, partition), offset)| (*partition, *offset)).collect()
    }

    /// Merges two positions, keeping the larger offset for each partition.
    #[must_use]
    pub fn merge(self, other: &Self) -> Self {
        other.0.iter().fold(self, |merged, ((topic, partition), offset)| {
            merged.with_component(topic, *partition, *offset)
        })
    }

    /// Returns true if the position has no partitions.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl PositionBound {
    /// Creates a bound that every position satisfies.
    pub fn unbounded() -> Self {
        Self::default()
    }

    /// Creates a bound at `position`, such as the position of the previous result.
    pub fn at(position: Position) -> Self {
        Self(position)
    }

    /// Returns true if `position` satisfies the bound for `partition`.
    pub(super) fn permits(&self, position: &Position, partition: i32) -> bool {
        let own = self.0.0.iter().filter(|((_, bounded), _)| *bounded == partition);
        own.into_iter().all(|(key, offset)| position.0.get(key).is_some_and(|seen| seen >= offset))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bounds_hold_for_their_own_partition() {
        let position = Position::empty().with_component("in", 0, 5).with_component("in", 1, 2);
        let bound = |partition, offset| {
            PositionBound::at(Position::empty().with_component("in", partition, offset))
        };
        assert!(PositionBound::unbounded().permits(&position, 0));
        assert!(bound(0, 5).permits(&position, 0));
        assert!(!bound(0, 6).permits(&position, 0));
        assert!(bound(0, 6).permits(&position, 1));
        assert!(!bound(2, 0).permits(&position, 2));
        let merged = position.merge(&Position::empty().with_component("in", 0, 9));
        assert_eq!(merged.partition_positions("in"), BTreeMap::from([(0, 9), (1, 2)]));
    }
}
