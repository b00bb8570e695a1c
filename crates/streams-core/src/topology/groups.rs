//! Groups nodes into subtopologies, whose nodes are connected directly or through a shared store.

use std::collections::HashMap;

/// A union-find structure over node names.
#[derive(Clone, Default)]
pub(super) struct NodeGroups {
    parents: HashMap<String, String>,
}

impl NodeGroups {
    pub fn add(&mut self, name: &str) {
        self.parents.insert(name.to_owned(), name.to_owned());
    }

    pub fn unite(&mut self, one: &str, other: &str) {
        let one = self.root(one).to_owned();
        let other = self.root(other).to_owned();
        self.parents.insert(one, other);
    }

    /// Returns the representative of a name's group.
    pub fn root<'a>(&'a self, name: &'a str) -> &'a str {
        let mut current = name;
        while let Some(parent) = self.parents.get(current).filter(|parent| *parent != current) {
            current = parent;
        }
        current
    }
}
