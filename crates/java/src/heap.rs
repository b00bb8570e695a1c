//! A binary heap that breaks ties in the same way as Java's `PriorityQueue`.

/// A min-heap of elements ordered by key.
#[derive(Debug)]
pub struct Heap<K, T>(Vec<(K, T)>);

impl<K, T> Default for Heap<K, T> {
    fn default() -> Self {
        Self(Vec::new())
    }
}

impl<K: PartialOrd, T> Heap<K, T> {
    /// Adds an element.
    pub fn push(&mut self, key: K, element: T) {
        self.0.push((key, element));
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

    /// Removes the element with the smallest key.
    pub fn pop(&mut self) -> Option<(K, T)> {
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

    /// Returns the smallest key, or `None` if the heap is empty.
    #[must_use]
    pub fn peek(&self) -> Option<&K> {
        self.0.first().map(|(key, _)| key)
    }

    /// Returns true if the heap has no elements.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn elements_are_popped_in_key_order() {
        let mut heap = Heap::default();
        for key in [5, 1, 4, 1, 3] {
            heap.push(key, ());
        }
        assert_eq!(heap.peek(), Some(&1));
        let keys: Vec<_> = std::iter::from_fn(|| heap.pop()).map(|(key, ())| key).collect();
        assert_eq!(keys, [1, 1, 3, 4, 5]);
        assert!(heap.is_empty());
    }

    /// The expected order comes from a `PriorityQueue` that compares only the first letter.
    #[test]
    fn equal_keys_are_popped_as_in_java() {
        let mut heap = Heap::default();
        for name in ["b1", "a1", "a2", "b2", "a3"] {
            heap.push(&name[..1], name);
        }
        let names: Vec<_> = std::iter::from_fn(|| heap.pop()).map(|(_, name)| name).collect();
        assert_eq!(names, ["a1", "a3", "a2", "b2", "b1"]);
    }
}
