//! Reconstructs a table's definition at the time its changes were written. The stream provides
//! column names, types and the replica identity; the rest comes from the current catalogs. Performs
//! no I/O.

use super::events::{Column, TableDefinition};
use super::facts::{Leaf, ReplicaIdentity, TableFacts};
use super::pgoutput::{Cell, Identity, Relation, RelationColumn};

/// Returns the facts for the changes that follow `relation`, given the current facts under its name.
pub fn at_change(relation: Relation, mut facts: TableFacts) -> TableFacts {
    let is_sent = |name: &String| relation.columns.iter().any(|column| column.name == *name);
    facts.generated.retain(|name| !is_sent(name));
    facts.unpublished.retain(|name| !is_sent(name));
    let is_omitted =
        |name: &String| facts.generated.contains(name) || facts.unpublished.contains(name);
    let now = &facts.definition;
    // The stream flags only the key columns that it contains, which would hide a partial key.
    let key = if now.key.iter().any(is_omitted) {
        now.key.clone()
    } else {
        key_at_change(&relation, now)
    };
    // Old rows follow the replica identity of their partition, whatever the root table announces.
    if !facts.is_partitioned {
        let identity = match flagged_columns(&relation) {
            _ if relation.identity == Identity::Row => ReplicaIdentity::Full,
            columns if columns.is_empty() => ReplicaIdentity::Nothing,
            columns => ReplicaIdentity::Columns(columns),
        };
        let name = facts.leaves.pop().map(|leaf| leaf.name);
        let name = name.unwrap_or_else(|| format!("{}.{}", now.schema, now.name));
        facts.leaves = vec![Leaf { name, is_logged: true, identity }];
    }
    let column = |column: RelationColumn| {
        let known = now.columns.iter().find(|known| known.name == column.name);
        Column {
            is_required: known.map_or(key.contains(&column.name), |known| known.is_required),
            default: known.and_then(|known| known.default.clone()),
            name: column.name,
            type_id: column.type_id,
            modifier: column.modifier,
        }
    };
    facts.definition.columns = relation.columns.into_iter().map(column).collect();
    facts.definition.key = key;
    facts
}

/// Makes the columns optional that are null in a whole row, because their `NOT NULL` constraint was
/// added after the change. Returns true if the definition changed.
pub fn allow_nulls(definition: &mut TableDefinition, row: &[Cell]) -> bool {
    let mut is_changed = false;
    for (column, cell) in definition.columns.iter_mut().zip(row) {
        if column.is_required && matches!(cell, Cell::Null) {
            column.is_required = false;
            is_changed = true;
        }
    }
    is_changed
}

fn flagged_columns(relation: &Relation) -> Vec<String> {
    let flagged = relation.columns.iter().filter(|column| column.is_key);
    flagged.map(|column| column.name.clone()).collect()
}

/// Returns the key columns at the time of the change. A partial key would merge distinct rows.
fn key_at_change(relation: &Relation, now: &TableDefinition) -> Vec<String> {
    let exists = |name: &String| relation.columns.iter().any(|column| column.name == *name);
    let flagged = flagged_columns(relation);
    let is_same =
        flagged.len() == now.key.len() && flagged.iter().all(|name| now.key.contains(name));
    match relation.identity {
        // The primary key, in table column order.
        Identity::Key if !flagged.is_empty() && !is_same => flagged,
        _ if !now.key.is_empty() && now.key.iter().all(exists) => now.key.clone(),
        // With REPLICA IDENTITY FULL all columns are flagged, but this table has no key.
        Identity::Row if now.key.is_empty() && !now.columns.is_empty() => Vec::new(),
        Identity::Row => renamed_key(relation, now).unwrap_or(flagged),
        _ => flagged,
    }
}

/// Returns the former names of the key columns if the table differs only in its column names.
fn renamed_key(relation: &Relation, now: &TableDefinition) -> Option<Vec<String>> {
    let then = relation.columns.iter().map(|column| column.type_id);
    if now.key.is_empty() || !then.eq(now.columns.iter().map(|column| column.type_id)) {
        return None;
    }
    let former = |name: &String| {
        let index = now.columns.iter().position(|column| column.name == *name)?;
        Some(relation.columns[index].name.clone())
    };
    now.key.iter().map(former).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the key for changes to a table `a, b, c`, given the columns that the stream flags
    /// and the current columns and key.
    fn key(identity: Identity, marked: &str, columns: &str, key: &str) -> String {
        let column = |name: char| RelationColumn {
            name: name.to_string(),
            type_id: 23,
            modifier: -1,
            is_key: marked.contains(name),
        };
        let columns = columns.chars().map(|name| Column {
            name: name.to_string(),
            type_id: 23,
            modifier: -1,
            is_required: true,
            default: None,
        });
        let now = TableDefinition {
            schema: "public".to_owned(),
            name: "t".to_owned(),
            columns: columns.collect(),
            key: key.chars().map(|name| name.to_string()).collect(),
        };
        let relation = Relation {
            id: 1,
            schema: "public".to_owned(),
            name: "t".to_owned(),
            identity,
            columns: "abc".chars().map(column).collect(),
        };
        key_at_change(&relation, &now).concat()
    }

    #[test]
    fn keys_reflect_the_table_at_the_time_of_the_change() {
        for (identity, marked, columns, now, expected) in [
            (Identity::Key, "ab", "abc", "ba", "ba"),
            // The key has since been renamed, partly dropped, or replaced.
            (Identity::Key, "a", "xbc", "x", "a"),
            (Identity::Key, "ab", "ac", "a", "ab"),
            (Identity::Key, "a", "abc", "ab", "a"),
            (Identity::Key, "a", "", "", "a"),
            // Without a primary key, the unique index is used.
            (Identity::Key, "", "abc", "b", "b"),
            (Identity::Index, "b", "abc", "a", "a"),
            (Identity::Index, "b", "xbc", "x", "b"),
            (Identity::Row, "abc", "abc", "a", "a"),
            (Identity::Row, "abc", "xbc", "x", "a"),
            (Identity::Row, "abc", "", "", "abc"),
            (Identity::Row, "abc", "abc", "", ""),
        ] {
            assert_eq!(key(identity, marked, columns, now), expected, "{identity:?} {columns}");
        }
    }
}
