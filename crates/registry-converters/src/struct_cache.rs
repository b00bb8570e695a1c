//! Caches a schema's converted structs, so that a frequently referenced type is converted only
//! once.

use std::collections::BTreeMap;

use ottla_connect_api::data::Schema;

/// Converted structs by source type. A struct that refers to an enclosing struct is not cached,
/// because that struct may not enclose its other uses.
pub struct StructCache<K> {
    structs: BTreeMap<K, Schema>,
    /// Depth of the outermost enclosing struct that the current struct refers to.
    outermost: usize,
}

impl<K: Ord> Default for StructCache<K> {
    fn default() -> Self {
        Self { structs: BTreeMap::new(), outermost: usize::MAX }
    }
}

impl<K: Ord> StructCache<K> {
    /// Returns the cached struct for a type. Its field schemas are shared.
    pub fn get(&self, key: &K) -> Option<Schema> {
        self.structs.get(key).cloned()
    }

    /// Records a reference to the enclosing struct at the given depth.
    pub fn record_reference(&mut self, depth: usize) {
        self.outermost = self.outermost.min(depth);
    }

    /// Starts a struct. Pass the result to [`leave`](Self::leave).
    pub fn enter(&mut self) -> usize {
        std::mem::replace(&mut self.outermost, usize::MAX)
    }

    /// Finishes the struct at the given depth, and caches it if it is self-contained.
    pub fn leave(&mut self, outer: usize, depth: usize, key: K, schema: &Schema) {
        if self.outermost >= depth {
            self.structs.insert(key, schema.clone());
            self.outermost = outer;
        } else {
            self.outermost = self.outermost.min(outer);
        }
    }
}
