//! A set of broker indexes, stored as bits.

use std::iter::successors;
use std::ops::{BitAnd, SubAssign};

use smallvec::SmallVec;

const WORD_BITS: usize = 64;

/// A set of brokers. Sets that are combined must be for the same number of brokers.
#[derive(Clone, Debug)]
pub(super) struct BrokerSet(SmallVec<u64, 4>);

impl BrokerSet {
    pub fn empty(broker_count: usize) -> Self {
        Self(std::iter::repeat_n(0, broker_count.div_ceil(WORD_BITS)).collect())
    }

    pub fn full(broker_count: usize) -> Self {
        let mut set = Self(std::iter::repeat_n(u64::MAX, broker_count / WORD_BITS).collect());
        if !broker_count.is_multiple_of(WORD_BITS) {
            set.0.push((1 << (broker_count % WORD_BITS)) - 1);
        }
        set
    }

    /// Returns the brokers of this set that satisfy `predicate`.
    pub fn filter(&self, mut predicate: impl FnMut(usize) -> bool) -> Self {
        let mut set = self.clone();
        self.iter().filter(|broker| !predicate(*broker)).for_each(|broker| set.remove(broker));
        set
    }

    pub fn insert(&mut self, broker: usize) {
        self.0[broker / WORD_BITS] |= 1 << (broker % WORD_BITS);
    }

    pub fn remove(&mut self, broker: usize) {
        self.0[broker / WORD_BITS] &= !(1 << (broker % WORD_BITS));
    }

    pub fn contains(&self, broker: usize) -> bool {
        self.0[broker / WORD_BITS] & (1 << (broker % WORD_BITS)) != 0
    }

    pub fn is_empty(&self) -> bool {
        self.0.iter().all(|word| *word == 0)
    }

    /// Iterates in ascending order.
    pub fn iter(&self) -> impl Iterator<Item = usize> {
        self.0.iter().enumerate().flat_map(|(index, word)| {
            let nonzero = |bits: u64| (bits != 0).then_some(bits);
            successors(nonzero(*word), move |bits| nonzero(bits & (bits - 1)))
                .map(move |bits| index * WORD_BITS + bits.trailing_zeros() as usize)
        })
    }
}

impl BitAnd for &BrokerSet {
    type Output = BrokerSet;

    fn bitand(self, other: Self) -> BrokerSet {
        let mut set = BrokerSet(SmallVec::from(self.0.as_slice()));
        set.0.iter_mut().zip(&other.0).for_each(|(word, other)| *word &= other);
        set
    }
}

impl SubAssign<&BrokerSet> for BrokerSet {
    fn sub_assign(&mut self, other: &BrokerSet) {
        self.0.iter_mut().zip(&other.0).for_each(|(word, other)| *word &= !other);
    }
}
