//! Emulates Java's `TreeSet` for elements whose ordering changes after insertion.
//!
//! A new element is only compared with the elements on its search path. Once the existing elements
//! are out of order, its position depends on the exact shape of the tree.

use std::cmp::Ordering;

/// A red-black tree of numbers.
#[derive(Clone, Default)]
pub(super) struct TreeSet {
    entries: Vec<Entry>,
    root: Option<usize>,
}

#[derive(Clone)]
struct Entry {
    value: usize,
    parent: Option<usize>,
    /// Left and right.
    children: [Option<usize>; 2],
    is_red: bool,
}

impl TreeSet {
    /// Inserts a value unless it compares equal to an element on its search path.
    pub fn insert(&mut self, value: usize, order: impl Fn(usize, usize) -> Ordering) {
        let mut parent = None;
        let mut side = 0;
        let mut next = self.root;
        while let Some(index) = next {
            let entry = &self.entries[index];
            side = match order(value, entry.value) {
                Ordering::Less => 0,
                Ordering::Greater => 1,
                Ordering::Equal => return,
            };
            parent = next;
            next = entry.children[side];
        }
        let new = self.entries.len();
        self.entries.push(Entry { value, parent, children: [None; 2], is_red: true });
        match parent {
            Some(parent) => self.entries[parent].children[side] = Some(new),
            None => self.root = Some(new),
        }
        self.balance(new);
    }

    /// Restores the red-black invariants after an insertion.
    fn balance(&mut self, mut index: usize) {
        while let Some(mut parent) = self.entries[index].parent.filter(|node| self.is_red(*node)) {
            let Some(grandparent) = self.entries[parent].parent else { break };
            let side = self.side_of(grandparent, parent);
            if let Some(uncle) =
                self.entries[grandparent].children[1 - side].filter(|node| self.is_red(*node))
            {
                self.entries[parent].is_red = false;
                self.entries[uncle].is_red = false;
                self.entries[grandparent].is_red = true;
                index = grandparent;
                continue;
            }
            if self.side_of(parent, index) != side {
                self.rotate(parent, side);
                std::mem::swap(&mut index, &mut parent);
            }
            self.entries[parent].is_red = false;
            self.entries[grandparent].is_red = true;
            self.rotate(grandparent, 1 - side);
        }
        if let Some(root) = self.root {
            self.entries[root].is_red = false;
        }
    }

    fn is_red(&self, index: usize) -> bool {
        self.entries[index].is_red
    }

    fn side_of(&self, parent: usize, child: usize) -> usize {
        usize::from(self.entries[parent].children[1] == Some(child))
    }

    /// Rotates an entry down toward `side`. Its child on the other side replaces it.
    fn rotate(&mut self, index: usize, side: usize) {
        let Some(pivot) = self.entries[index].children[1 - side] else { return };
        let between = self.entries[pivot].children[side];
        self.entries[index].children[1 - side] = between;
        if let Some(between) = between {
            self.entries[between].parent = Some(index);
        }
        let grandparent = self.entries[index].parent;
        match grandparent {
            Some(grandparent) => {
                let node = self.side_of(grandparent, index);
                self.entries[grandparent].children[node] = Some(pivot);
            }
            None => self.root = Some(pivot),
        }
        self.entries[pivot].parent = grandparent;
        self.entries[pivot].children[side] = Some(index);
        self.entries[index].parent = Some(pivot);
    }

    /// Returns the values by in-order traversal.
    pub fn values(&self) -> Vec<usize> {
        let mut found = Vec::new();
        let mut grandparent = Vec::new();
        let mut next = self.root;
        loop {
            while let Some(index) = next {
                grandparent.push(index);
                next = self.entries[index].children[0];
            }
            let Some(index) = grandparent.pop() else { return found };
            found.push(self.entries[index].value);
            next = self.entries[index].children[1];
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn elements_in_order_come_out_in_order() {
        let mut set = TreeSet::default();
        let numbers: Vec<usize> = (0..100).map(|number| number * 37 % 100).collect();
        numbers.iter().for_each(|number| set.insert(*number, |one, other| one.cmp(&other)));
        assert_eq!(set.values(), (0..100).collect::<Vec<_>>());
    }
}
