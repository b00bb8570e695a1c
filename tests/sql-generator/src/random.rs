//! Random choices from lists.

use ottla_sim_support::SimRng;

pub trait Choices {
    /// Returns a number in `0..count`.
    fn index(&self, count: usize) -> usize;

    /// Returns one of the items, or `None` if there are none.
    fn choose<T>(&self, items: impl IntoIterator<Item = T>) -> Option<T> {
        let mut items: Vec<T> = items.into_iter().collect();
        (!items.is_empty()).then(|| items.swap_remove(self.index(items.len())))
    }

    /// Returns up to `count` of the items, in random order.
    fn sample<T>(&self, items: impl IntoIterator<Item = T>, count: usize) -> Vec<T> {
        let mut items: Vec<T> = items.into_iter().collect();
        (0..count.min(items.len())).map(|_| items.swap_remove(self.index(items.len()))).collect()
    }
}

impl Choices for SimRng {
    fn index(&self, count: usize) -> usize {
        self.below(count as u64) as usize
    }
}
