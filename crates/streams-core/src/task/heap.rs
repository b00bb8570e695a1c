//! A binary heap that breaks ties in the same way as Java's `PriorityQueue`.

/// A min-heap keyed by time. Ties follow Java's heap, because they decide which of two records is
/// processed first.
#[derive(Default)]
pub(crate) struct TimeHeap<T>(Vec<(i64, T)>);

impl<T> TimeHeap<T> {
    pub fn new() -> Self {
        Self(Vec::new())
    }

    pub fn push(&mut self, time: i64, element: T) {
        self.0.push((time, element));
        let mut index = self.0.len() - 1;
        while index > 0 {
            let parent = (index - 1) / 2;
            if self.0[index].0 >= self.0[parent].0 {
                break;
            }
            self.0.swap(index, parent);
            index = parent;
        }
    }

    pub fn peek_time(&self) -> Option<i64> {
        self.0.first().map(|(time, _)| *time)
    }

    pub fn pop(&mut self) -> Option<(i64, T)> {
        if self.0.is_empty() {
            return None;
        }
        let top = self.0.swap_remove(0);
        let mut index = 0;
        loop {
            let mut child = 2 * index + 1;
            if child >= self.0.len() {
                break;
            }
            if child + 1 < self.0.len() && self.0[child].0 > self.0[child + 1].0 {
                child += 1;
            }
            if self.0[index].0 <= self.0[child].0 {
                break;
            }
            self.0.swap(index, child);
            index = child;
        }
        Some(top)
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn elements_are_popped_in_time_order() {
        let mut heap = TimeHeap::new();
        for time in [5, 1, 4, 1, 3] {
            heap.push(time, ());
        }
        let times: Vec<_> = std::iter::from_fn(|| heap.pop()).map(|(time, ())| time).collect();
        assert_eq!(times, [1, 1, 3, 4, 5]);
    }
}
