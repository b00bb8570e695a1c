//! Memory budgets, from which queries and filters reserve the memory that they hold.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

/// A limit on the sum of some reservations. A budget can be part of a larger one.
#[derive(Debug)]
pub struct MemoryBudget {
    limit: usize,
    used: AtomicUsize,
    /// The error for a reservation that exceeds the limit.
    message: String,
    parent: Option<Arc<Self>>,
    has_failed: AtomicBool,
}

/// An amount of a budget, which is released on drop.
#[derive(Debug)]
pub struct Reservation {
    budget: Arc<MemoryBudget>,
    bytes: AtomicUsize,
}

impl MemoryBudget {
    pub fn new(limit: usize, message: String, parent: Option<Arc<Self>>) -> Arc<Self> {
        let has_failed = AtomicBool::new(false);
        Arc::new(Self { limit, used: AtomicUsize::new(0), message, parent, has_failed })
    }

    pub fn unlimited() -> Arc<Self> {
        Self::new(usize::MAX, String::new(), None)
    }

    /// Returns a part of this budget that has no further limit, to tell whether one query's
    /// reservations [have failed](Self::has_failed).
    pub fn part(self: &Arc<Self>) -> Arc<Self> {
        Self::new(usize::MAX, String::new(), Some(Arc::clone(self)))
    }

    /// Returns true if a reservation of this budget or of one of its parts has ever failed.
    pub fn has_failed(&self) -> bool {
        self.has_failed.load(Ordering::Relaxed)
    }

    pub fn limit(&self) -> usize {
        self.limit
    }

    /// Returns the sum of the reservations.
    pub fn used(&self) -> usize {
        self.used.load(Ordering::Relaxed)
    }

    /// Returns an empty reservation.
    pub fn reserve(self: &Arc<Self>) -> Reservation {
        Reservation { budget: Arc::clone(self), bytes: AtomicUsize::new(0) }
    }

    fn with_ancestors(&self) -> impl Iterator<Item = &Self> {
        std::iter::successors(Some(self), |budget| budget.parent.as_deref())
    }
}

impl Reservation {
    pub fn bytes(&self) -> usize {
        self.bytes.load(Ordering::Relaxed)
    }

    /// Sets the reserved amount. Fails if it has grown, and a budget is exceeded. The amount stays
    /// reserved even then, because the caller holds the memory until it has stopped.
    pub fn resize(&self, bytes: usize) -> Result<(), String> {
        let before = self.bytes.swap(bytes, Ordering::Relaxed);
        if bytes == before {
            return Ok(());
        }
        let change = bytes.wrapping_sub(before);
        let mut exceeded = None;
        for budget in self.budget.with_ancestors() {
            let used = budget.used.fetch_add(change, Ordering::Relaxed).wrapping_add(change);
            if bytes > before && used > budget.limit {
                exceeded = exceeded.or(Some(budget));
            }
        }
        let Some(exceeded) = exceeded else { return Ok(()) };
        for budget in self.budget.with_ancestors() {
            budget.has_failed.store(true, Ordering::Relaxed);
        }
        Err(exceeded.message.clone())
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.resize(0).expect("a reservation can always shrink");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn queries_share_the_budget_of_their_server() {
        let server = MemoryBudget::new(100, "server".to_owned(), None);
        let query =
            || MemoryBudget::new(70, "query".to_owned(), Some(Arc::clone(&server))).reserve();
        let first = query();
        let second = query();
        assert_eq!(first.resize(71), Err("query".to_owned()));
        assert_eq!(first.resize(60), Ok(()));
        assert_eq!(second.resize(50), Err("server".to_owned()));
        assert_eq!(first.resize(59), Ok(()), "shrinking never fails");
        drop(second);
        assert_eq!(server.used(), 59);
    }

    #[test]
    fn only_the_part_whose_reservation_exceeds_a_limit_has_failed() {
        let server = MemoryBudget::new(100, "server".to_owned(), None);
        let parts = [server.part(), server.part()];
        let reservations = parts.each_ref().map(MemoryBudget::reserve);
        assert_eq!(reservations.each_ref().map(|part| part.resize(60).is_ok()), [true, false]);
        assert_eq!(parts.map(|part| part.has_failed()), [false, true]);
    }
}
