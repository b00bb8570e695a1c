//! Finds the tables whose rows a foreign key may have changed. Performs no I/O.
//!
//! InnoDB applies `CASCADE` and `SET NULL` below the binlog, which has only the change to the parent
//! row. Such a key is harmless until a parent row is deleted or its referenced columns change.

use std::collections::{BTreeMap, BTreeSet};

use super::ddl::{ForeignKey, ReferentialAction};
use super::definition::{Definition, TableName};
use crate::binlog::{Change, Rows};

/// The kinds of change to a table's existing rows.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RowChanges {
    has_deletes: bool,
    /// The lowercase names of the columns whose value has changed in a row.
    columns: BTreeSet<String>,
}

impl RowChanges {
    /// Adds the changes of a rows event.
    pub fn add_rows(&mut self, rows: &Rows, definition: Option<&Definition>) {
        self.has_deletes |= rows.change == Change::Delete;
        if rows.change != Change::Update {
            return;
        }
        let name = |index: usize| {
            let known = definition.and_then(|definition| definition.columns.get(index));
            rows.table.columns.get(index)?.name.as_ref().or(known.map(|column| &column.name))
        };
        let mut changed = BTreeSet::new();
        let mut images = rows.images();
        let mut before = Vec::new();
        let mut after = Vec::new();
        while let (Ok(true), Ok(true)) = (images.read(&mut before), images.read(&mut after)) {
            let pairs = before.iter().zip(&after).enumerate();
            changed.extend(pairs.filter(|(_, (old, new))| old != new).map(|(index, _)| index));
        }
        self.columns.extend(changed.into_iter().filter_map(name).map(|name| name.to_lowercase()));
    }

    /// Adds other changes, and returns true if any of them is new.
    pub fn merge(&mut self, other: RowChanges) -> bool {
        let is_new =
            (other.has_deletes && !self.has_deletes) || !other.columns.is_subset(&self.columns);
        self.has_deletes |= other.has_deletes;
        self.columns.extend(other.columns);
        is_new
    }

    /// Returns what these changes to a key's parent do to the key's own table.
    fn through(&self, key: &ForeignKey) -> RowChanges {
        let is_rekeyed = key.referenced.iter().any(|column| self.columns.contains(column));
        let is_updated = (self.has_deletes && key.on_delete == ReferentialAction::Set)
            || (is_rekeyed && key.on_update != ReferentialAction::Restrict);
        RowChanges {
            has_deletes: self.has_deletes && key.on_delete == ReferentialAction::Cascade,
            columns: key.columns.iter().filter(|_| is_updated).cloned().collect(),
        }
    }
}

/// Returns each table that the logged changes reach through foreign keys, with the parent through
/// which they reach it. `keys` holds each table's own foreign keys.
pub fn affected(
    keys: &BTreeMap<TableName, Vec<ForeignKey>>,
    mut changes: BTreeMap<TableName, RowChanges>,
) -> BTreeMap<&TableName, &TableName> {
    let mut affected = BTreeMap::new();
    let mut has_grown = !changes.is_empty();
    while std::mem::take(&mut has_grown) {
        for (child, key) in
            keys.iter().flat_map(|(name, own)| own.iter().map(move |key| (name, key)))
        {
            let Some(parent) = changes.get(&key.parent) else { continue };
            let caused = parent.through(key);
            if caused != RowChanges::default() {
                affected.entry(child).or_insert(&key.parent);
                has_grown |= changes.entry(child.clone()).or_default().merge(caused);
            }
        }
    }
    affected
}

#[cfg(test)]
mod tests {
    use super::super::ddl::cascading_keys;
    use super::*;

    #[test]
    fn only_deletes_and_key_changes_of_a_parent_reach_its_descendants() {
        let keys = [
            ("a", "CONSTRAINT `f` FOREIGN KEY (`p`) REFERENCES `e`.`top` (`Id`) ON DELETE CASCADE"),
            ("b", "FOREIGN KEY (p) REFERENCES a (id) ON DELETE SET NULL ON UPDATE CASCADE"),
            ("c", "FOREIGN KEY (p) REFERENCES b (id) ON DELETE CASCADE"),
            ("d", "FOREIGN KEY (p) REFERENCES a (id) ON DELETE NO ACTION"),
        ];
        let keys = BTreeMap::from(keys.map(|(table, key)| {
            let sql = format!("CREATE TABLE {table} (id INT, p INT, {key}) COMMENT 'x'");
            (TableName::new("d", table), cascading_keys(&sql, "d"))
        }));
        for (database, table, column, expected) in [
            ("e", "top", None, "ab"),
            ("e", "top", Some("id"), ""),
            ("d", "a", Some("id"), "b"),
            ("d", "a", Some("note"), ""),
            ("d", "c", None, ""),
        ] {
            let columns = column.map(str::to_owned).into_iter().collect();
            let own = RowChanges { has_deletes: column.is_none(), columns };
            let changes = BTreeMap::from([(TableName::new(database, table), own)]);
            let tables = affected(&keys, changes).into_keys().map(|name| name.table.as_str());
            assert_eq!(tables.collect::<String>(), expected, "{table} {column:?}");
        }
    }
}
