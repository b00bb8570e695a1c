//! Per-owner concurrency limits, so that no user or address can monopolize a shared resource.

use std::collections::HashMap;
use std::hash::Hash;
use std::sync::Arc;

use parking_lot::Mutex;

type Counts<K> = Arc<Mutex<HashMap<K, usize>>>;

/// Counts the permits held by each owner.
pub struct Quota<K> {
    permits_max: usize,
    counts: Counts<K>,
}

/// One unit of an owner's quota, released on drop.
pub struct QuotaPermit<K: Eq + Hash> {
    owner: K,
    counts: Counts<K>,
}

impl<K: Clone + Eq + Hash> Quota<K> {
    #[must_use]
    pub fn new(permits_max: usize) -> Self {
        Self { permits_max, counts: Arc::default() }
    }

    /// Returns `None` if the owner already holds its maximum.
    pub fn try_acquire(&self, owner: K) -> Option<QuotaPermit<K>> {
        let mut counts = self.counts.lock();
        let count = counts.get(&owner).copied().unwrap_or(0);
        if count >= self.permits_max {
            return None;
        }
        counts.insert(owner.clone(), count + 1);
        Some(QuotaPermit { owner, counts: Arc::clone(&self.counts) })
    }
}

impl<K: Eq + Hash> Drop for QuotaPermit<K> {
    fn drop(&mut self) {
        let mut counts = self.counts.lock();
        match counts.get_mut(&self.owner) {
            Some(count) if *count > 1 => *count -= 1,
            _ => drop(counts.remove(&self.owner)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn owner_at_its_limit_does_not_block_others() {
        let quota = Quota::new(2);
        let mut held = vec![quota.try_acquire("ann"), quota.try_acquire("ann")];
        assert!(held.iter().all(Option::is_some));
        assert!(quota.try_acquire("ann").is_none());
        assert!(quota.try_acquire("bob").is_some());
        held.pop();
        assert!(quota.try_acquire("ann").is_some());
        held.clear();
        assert!(quota.counts.lock().is_empty());
    }
}
