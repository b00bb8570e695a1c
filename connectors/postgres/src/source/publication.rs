//! Determines the captured tables and the names under which their changes are published. Performs
//! no I/O.
//!
//! The rows of a partitioned table are stored in its partitions. A publication reports their
//! changes under the partition's name or, with `publish_via_partition_root`, under the root table's
//! name. The initial snapshot uses the same names.

use std::collections::BTreeSet;

use ottla_connectors_cdc::envelope::Operation;

use super::catalog::identifier;

/// A table in the database.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListedTable {
    pub schema: String,
    pub name: String,
    pub is_partitioned: bool,
    /// The schema and name of the root table in this table's partition hierarchy, which may be the
    /// table itself.
    pub root: Option<(String, String)>,
}

/// A publication as defined on the server.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Publication {
    pub has_all_tables: bool,
    pub via_partition_root: bool,
    /// The schema and table names under which changes are published.
    pub tables: BTreeSet<(String, String)>,
    /// The tables that were added by name.
    pub members: BTreeSet<(String, String)>,
    /// The operations that the `publish` option leaves out.
    pub omitted_operations: Vec<Operation>,
}

impl ListedTable {
    /// Returns the qualified name for messages.
    pub fn full_name(&self) -> String {
        format!("{}.{}", self.schema, self.name)
    }

    /// Returns the schema and the name.
    pub fn names(&self) -> (&str, &str) {
        (&self.schema, &self.name)
    }

    /// Returns a copy of the schema and the name.
    pub fn owned_names(&self) -> (String, String) {
        (self.schema.clone(), self.name.clone())
    }

    /// Returns the quoted, qualified name.
    pub fn to_sql(&self) -> String {
        format!("{}.{}", identifier(&self.schema), identifier(&self.name))
    }

    /// Returns a reference that covers the table's partitions, but no tables that inherit from it.
    pub fn rows_sql(&self) -> String {
        if self.is_partitioned { self.to_sql() } else { format!("ONLY {}", self.to_sql()) }
    }

    /// Returns true if the table has this schema and name.
    pub fn is(&self, (schema, name): &(String, String)) -> bool {
        self.schema == *schema && self.name == *name
    }

    /// Returns true if changes are published under this table's name.
    pub fn is_sent(&self, via_partition_root: bool) -> bool {
        match &self.root {
            Some(root) if via_partition_root => self.is(root),
            _ => !self.is_partitioned,
        }
    }
}

/// Selects the tables to capture from `all`.
///
/// # Errors
/// Returns the first included table whose rows are published under an excluded name.
pub fn captured(
    all: &[ListedTable],
    via_partition_root: bool,
    is_included: impl Fn(&ListedTable) -> bool,
) -> Result<Vec<ListedTable>, &ListedTable> {
    let is_excluded = |table: &&ListedTable| {
        let has_same_root =
            |other: &&ListedTable| other.is_sent(via_partition_root) && other.root == table.root;
        !table.is_sent(via_partition_root)
            && is_included(table)
            && all.iter().filter(has_same_root).any(|other| !is_included(other))
    };
    match all.iter().find(is_excluded) {
        Some(table) => Err(table),
        None => {
            let read =
                all.iter().filter(|table| table.is_sent(via_partition_root) && is_included(table));
            Ok(read.cloned().collect())
        }
    }
}

/// Returns the tables to list in a publication. An included root table replaces its partitions, so
/// that future partitions are covered.
pub fn tables_to_publish(
    tables: &[ListedTable],
    all: &[ListedTable],
    is_included: impl Fn(&ListedTable) -> bool,
) -> Vec<ListedTable> {
    let mut named: Vec<ListedTable> = Vec::new();
    for table in tables {
        let root = table.root.as_ref().and_then(|root| all.iter().find(|item| item.is(root)));
        let table = root.filter(|root| is_included(root)).unwrap_or(table);
        if !named.contains(table) {
            named.push(table.clone());
        }
    }
    named
}

impl Publication {
    /// Returns the tables that the publication does not include.
    pub fn missing_tables(&self, captured: &[ListedTable]) -> Vec<ListedTable> {
        captured.iter().filter(|table| !self.contains(table)).cloned().collect()
    }

    /// Returns true if changes are published under the table's name.
    pub fn contains(&self, table: &ListedTable) -> bool {
        self.has_all_tables || self.tables.contains(&table.owned_names())
    }

    /// Returns true if the table's changes are published, possibly under its root table's name.
    pub fn covers(&self, table: &ListedTable) -> bool {
        self.contains(table) || table.root.as_ref().is_some_and(|root| self.tables.contains(root))
    }

    /// Returns true if updates or deletes are published, for which a table needs a replica identity.
    pub fn needs_identities(&self) -> bool {
        let operations = [Operation::Update, Operation::Delete];
        operations.iter().any(|operation| !self.omitted_operations.contains(operation))
    }

    /// Returns the members that no needed table depends on.
    pub fn surplus_tables(
        &self,
        all: &[ListedTable],
        is_needed: impl Fn(&ListedTable) -> bool,
    ) -> Vec<ListedTable> {
        let has_needed_partition = |table: &ListedTable| {
            table.is_partitioned
                && all.iter().any(|other| other.root == table.root && is_needed(other))
        };
        let is_surplus = |table: &&ListedTable| {
            self.members.contains(&table.owned_names())
                && !is_needed(table)
                && !has_needed_partition(table)
        };
        all.iter().filter(is_surplus).cloned().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn listed(name: &str, is_partitioned: bool, root: Option<&str>) -> ListedTable {
        let schema = || "public".to_owned();
        let root = root.map(|root| (schema(), root.to_owned()));
        ListedTable { schema: schema(), name: name.to_owned(), is_partitioned, root }
    }

    #[test]
    fn tables_are_read_under_the_names_of_their_changes() {
        let all = [
            listed("a", false, None),
            listed("o", true, Some("o")),
            listed("o1", false, Some("o")),
            listed("o2", false, Some("o")),
        ];
        let read = |via_partition_root, names: &[&str]| {
            let is_included =
                |table: &ListedTable| names.is_empty() || names.contains(&table.name.as_str());
            let found =
                captured(&all, via_partition_root, is_included).map_err(|table| table.name.clone());
            found.map(|tables| {
                tables.into_iter().map(|table| table.name).collect::<Vec<_>>().join(" ")
            })
        };
        assert_eq!(read(false, &[]), Ok("a o1 o2".to_owned()));
        assert_eq!(read(true, &[]), Ok("a o".to_owned()));
        assert_eq!(read(true, &["o"]), Ok("o".to_owned()));
        assert_eq!(read(false, &["o1"]), Ok("o1".to_owned()));
        // Some or all of the rows would be silently missed.
        assert_eq!(read(false, &["o"]), Err("o".to_owned()));
        assert_eq!(read(false, &["o", "o1"]), Err("o".to_owned()));
        assert_eq!(read(true, &["o1"]), Err("o1".to_owned()));
    }

    #[test]
    fn partitions_are_published_by_their_table() {
        let all = [
            listed("a", false, None),
            listed("o", true, Some("o")),
            listed("o1", false, Some("o")),
            listed("o2", false, Some("o")),
        ];
        let read = [all[0].clone(), all[2].clone(), all[3].clone()];
        assert_eq!(tables_to_publish(&read, &all, |_| true), all[..2]);
        assert_eq!(tables_to_publish(&read, &all, |table| table.name != "o"), read);
    }

    #[test]
    fn a_root_table_stays_published_while_a_partition_is_needed() {
        let all = [
            listed("a", false, None),
            listed("o", true, Some("o")),
            listed("o1", false, Some("o")),
        ];
        let members = ["a", "o"].map(|name| ("public".to_owned(), name.to_owned())).into();
        let publication = Publication { members, ..Publication::default() };
        assert_eq!(publication.surplus_tables(&all, |table| table.name == "o1"), all[..1]);
        assert_eq!(publication.surplus_tables(&all, |table| table.name == "a"), all[1..2]);
    }

    #[test]
    fn publications_lack_tables_that_were_added_to_the_filters() {
        let names = ["a", "b"].map(|name| listed(name, false, None));
        let sent = BTreeSet::from([("public".to_owned(), "a".to_owned())]);
        let mut publication = Publication { tables: sent, ..Publication::default() };
        assert_eq!(publication.missing_tables(&names), [names[1].clone()]);
        publication.has_all_tables = true;
        assert_eq!(publication.missing_tables(&names), []);
    }
}
