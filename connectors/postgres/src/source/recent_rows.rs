//! Keeps the latest large rows that the stream has delivered. They supply the TOAST values that a
//! later update omits, even if the table no longer has the row. Performs no I/O.
//!
//! A row is valid only while the stream delivers all its changes. The server announces a table again
//! after anything else that can change its rows, and a new connection starts without rows.

use std::collections::{BTreeMap, HashMap};

use super::pgoutput::{Cell, Message, Tuple};

/// Minimum size of a row that is kept. By default, the server moves no value out of a smaller row.
const ROW_BYTES_MIN: usize = 1800;
/// Maximum size of each of the two generations.
const GENERATION_BYTES_MAX: usize = 8 << 20;

/// The values of a row's replica identity.
type Identity = Vec<String>;
/// Rows by their table's ID and their identity.
type Generation = HashMap<u32, HashMap<Identity, Tuple>>;

/// The most recently changed large rows.
#[derive(Default)]
pub struct RecentRows {
    /// The positions of each table's identity columns, unless its changes have whole old rows.
    identities: BTreeMap<u32, Vec<usize>>,
    current: Generation,
    previous: Generation,
    /// The size of the rows that have been added to the current generation.
    bytes: usize,
}

impl RecentRows {
    /// Applies a message to the rows, and fills in the known values that an update lacks.
    pub fn apply(&mut self, message: &mut Message) {
        match message {
            Message::Relation(relation) => {
                self.forget(relation.id);
                let columns = &relation.columns;
                let mut identity: Vec<_> =
                    (0..columns.len()).filter(|index| columns[*index].is_key).collect();
                if identity.len() == columns.len() {
                    identity.clear();
                }
                self.identities.insert(relation.id, identity);
            }
            Message::Truncate { relations } => relations.iter().for_each(|id| self.forget(*id)),
            Message::Insert { relation, new } => self.add(*relation, new),
            Message::Update { relation, old, new } => {
                let known = self.take(*relation, old.as_ref().unwrap_or(new));
                for (cell, known) in new.iter_mut().zip(known.unwrap_or_default()) {
                    if *cell == Cell::Unchanged {
                        *cell = known;
                    }
                }
                self.add(*relation, new);
            }
            Message::Delete { relation, old } => _ = self.take(*relation, old),
            _ => {}
        }
    }

    fn forget(&mut self, table: u32) {
        self.current.remove(&table);
        self.previous.remove(&table);
    }

    fn add(&mut self, table: u32, row: &[Cell]) {
        let length = |cell: &Cell| if let Cell::Text(text) = cell { text.len() } else { 0 };
        let bytes: usize = row.iter().map(length).sum();
        if !(ROW_BYTES_MIN..=GENERATION_BYTES_MAX).contains(&bytes) {
            return;
        }
        let Some(identity) = self.identity(table, row) else { return };
        if self.bytes + bytes > GENERATION_BYTES_MAX {
            self.previous = std::mem::take(&mut self.current);
            self.bytes = 0;
        }
        self.bytes += bytes + size_of_val(row);
        self.current.entry(table).or_default().insert(identity, row.to_vec());
    }

    fn take(&mut self, table: u32, row: &[Cell]) -> Option<Tuple> {
        if !self.current.contains_key(&table) && !self.previous.contains_key(&table) {
            return None;
        }
        let Some(identity) = self.identity(table, row) else {
            self.forget(table);
            return None;
        };
        let remove = |generation: &mut Generation| generation.get_mut(&table)?.remove(&identity);
        let previous = remove(&mut self.previous);
        remove(&mut self.current).or(previous)
    }

    fn identity(&self, table: u32, row: &[Cell]) -> Option<Identity> {
        let value = |index: &usize| match row.get(*index)? {
            Cell::Text(text) => Some(text.clone()),
            _ => None,
        };
        self.identities.get(&table).filter(|all| !all.is_empty())?.iter().map(value).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn row(id: usize, value: Cell) -> Tuple {
        vec![Cell::Text(id.to_string()), value]
    }

    fn update(rows: &mut RecentRows, old_id: usize, new_id: usize, value: Cell) -> Cell {
        let old = (old_id != new_id).then(|| row(old_id, Cell::Null));
        let mut message = Message::Update { relation: 1, old, new: row(new_id, value) };
        rows.apply(&mut message);
        let Message::Update { mut new, .. } = message else { unreachable!() };
        new.remove(1)
    }

    #[test]
    fn an_update_gets_only_the_latest_value_of_its_row() {
        let large = || Cell::Text("x".repeat(1 << 20));
        let mut rows = RecentRows::default();
        rows.identities.insert(1, vec![0]);
        (0..20)
            .for_each(|id| rows.apply(&mut Message::Insert { relation: 1, new: row(id, large()) }));
        assert!(update(&mut rows, 0, 0, Cell::Unchanged) == Cell::Unchanged, "evicted");
        assert!(update(&mut rows, 19, 20, Cell::Unchanged) == large());
        assert!(update(&mut rows, 19, 19, Cell::Unchanged) == Cell::Unchanged, "moved");
        assert!(update(&mut rows, 20, 20, Cell::Unchanged) == large());
        update(&mut rows, 20, 20, Cell::Null);
        assert!(update(&mut rows, 20, 20, Cell::Unchanged) == Cell::Unchanged, "replaced");
        rows.apply(&mut Message::Truncate { relations: vec![1] });
        assert!(update(&mut rows, 18, 18, Cell::Unchanged) == Cell::Unchanged, "truncated");
    }
}
