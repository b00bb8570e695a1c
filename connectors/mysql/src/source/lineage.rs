//! The tables and names from which each table descends, so that filters and masks follow its data.
//! Performs no I/O.
//!
//! A lineage belongs to a name and outlives the table. A table that is restored from a dump or
//! swapped in by a migration therefore keeps hiding the columns that its predecessor had renamed.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use ottla_connect_api::json::Json;
use ottla_connectors_cdc::aliases::Aliases;

use super::definition::{Definition, TableName};
use super::history_record::{names, texts};

/// Maximum number of names whose lineage is kept without a table.
const VACATED_MAX: usize = 10_000;
/// Maximum number of former names of one table, and of its former columns.
const FORMER_NAMES_MAX: usize = 32;

/// The origins of one table.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Lineage {
    /// The names that column filters and masks also match.
    pub aliases: Aliases,
    /// The names under which the table's rows were stored, which `table.exclude.list` also matches.
    /// A table that is swapped in for another has the former names of that table instead.
    pub former_names: Vec<String>,
    /// The names of the columns that were dropped or renamed, which a sink's table still has.
    pub former_columns: Vec<String>,
    /// Whether the aliases include tables that this table only [may copy](super::copies).
    pub is_presumed_copy: bool,
}

impl Lineage {
    /// Records the columns that an alteration has removed.
    pub fn alter_columns(&mut self, old: &Definition, new: &Definition) {
        self.former_columns.extend(old.columns.iter().map(|column| column.name.clone()));
        self.former_columns.retain(|name| new.column(name).is_none());
        let excess = self.former_columns.len().saturating_sub(FORMER_NAMES_MAX);
        self.former_columns.drain(..excess);
    }

    /// Records that the table has received the rows of a table with this name and lineage.
    pub fn receive_rows(&mut self, name: &TableName, origin: &Lineage) {
        self.add_former_names(&origin.former_names);
        self.add_former_names(&[name.to_string()]);
    }

    fn add_former_names(&mut self, names: &[String]) {
        for name in names {
            if !self.former_names.contains(name) {
                self.former_names.truncate(FORMER_NAMES_MAX - 1);
                self.former_names.push(name.clone());
            }
        }
    }

    /// Serializes the lineage, unless it is empty.
    pub fn to_json(&self) -> Option<Json> {
        let members = [
            ("aliases", self.aliases.to_json()),
            ("formerNames", texts(&self.former_names)),
            ("formerColumns", texts(&self.former_columns)),
            ("presumedCopy", Json::Boolean(self.is_presumed_copy)),
        ];
        (*self != Lineage::default()).then(|| Json::object(members))
    }

    pub fn from_json(json: &Json) -> Lineage {
        Lineage {
            aliases: json.get("aliases").map(Aliases::from_json).unwrap_or_default(),
            former_names: names(json, "formerNames"),
            former_columns: names(json, "formerColumns"),
            is_presumed_copy: json.get("presumedCopy") == Some(&Json::Boolean(true)),
        }
    }
}

/// The lineage of every name that a table has had. Names must have the catalog's case.
#[derive(Clone, Default)]
pub struct Lineages {
    by_name: BTreeMap<TableName, Lineage>,
    /// The names that have lost their table, oldest first.
    vacated: VecDeque<TableName>,
    /// The vacated names whose table was renamed rather than dropped.
    renamed: BTreeSet<TableName>,
    /// The names that were vacated by renames since the last other change to a table.
    swapped_out: BTreeSet<TableName>,
}

impl Lineages {
    /// Returns a table's lineage, which includes the table that its name marks it as a copy of.
    pub fn of(&self, name: &TableName) -> Lineage {
        let mut lineage = self.by_name.get(name).cloned().unwrap_or_default();
        for original in originals(name) {
            self.descend(&mut lineage, &original);
            if let Some(known) = self.by_name.get(&original) {
                lineage.add_former_names(&known.former_names);
            }
        }
        lineage
    }

    /// Returns the lineage of a table that gets the columns or rows of `original`.
    pub fn of_copy(&self, name: &TableName, original: &TableName) -> Lineage {
        let mut lineage = self.of(name);
        self.descend(&mut lineage, original);
        lineage
    }

    /// Returns a table's lineage after a rename, given its lineage before.
    pub fn after_rename(&self, mut lineage: Lineage, from: &TableName, to: &TableName) -> Lineage {
        if originals(from).all(|original| original != *to) {
            lineage.aliases.add_table(&from.database, &from.table);
        }
        if self.swapped_out.contains(to) {
            lineage.former_names.clear();
        } else {
            lineage.add_former_names(&[from.to_string()]);
        }
        if let Some(replaced) = self.by_name.get(to) {
            lineage.aliases.inherit(&replaced.aliases);
            lineage.add_former_names(&replaced.former_names);
        }
        lineage
    }

    /// Returns true if the name has or had a table.
    pub fn contains(&self, name: &TableName) -> bool {
        self.by_name.contains_key(name)
    }

    pub fn set(&mut self, name: TableName, lineage: Lineage) {
        self.renamed.remove(&name);
        self.swapped_out.remove(&name);
        self.by_name.insert(name, lineage);
    }

    pub fn mark_renamed(&mut self, name: TableName) {
        self.swapped_out.insert(name.clone());
        self.renamed.insert(name);
    }

    /// Records a change other than a rename, after which no rename completes an earlier swap.
    pub fn end_swaps(&mut self) {
        self.swapped_out.clear();
    }

    pub fn was_renamed(&self, name: &TableName) -> bool {
        self.renamed.contains(name)
    }

    /// Records that a name has lost its table, and forgets the oldest such name if there are too many.
    pub fn vacate(&mut self, name: TableName, has_table: impl Fn(&TableName) -> bool) {
        self.vacated.retain(|other| *other != name);
        self.vacated.push_back(name);
        if self.vacated.len() > VACATED_MAX
            && let Some(oldest) = self.vacated.pop_front().filter(|oldest| !has_table(oldest))
        {
            self.by_name.remove(&oldest);
            self.renamed.remove(&oldest);
            self.swapped_out.remove(&oldest);
        }
    }

    fn descend(&self, lineage: &mut Lineage, original: &TableName) {
        if let Some(known) = self.by_name.get(original) {
            lineage.aliases.inherit(&known.aliases);
        }
        lineage.aliases.add_table(&original.database, &original.table);
    }
}

/// Returns the tables of which an online schema change would give a copy this name.
///
/// Only gh-ost creates its copy with `LIKE`. pt-online-schema-change and LHM repeat the columns, and
/// the former adds underscores until the name is free.
pub fn originals(name: &TableName) -> impl Iterator<Item = TableName> {
    let suffixes = ["_new", "_old", "_gho", "_del"];
    let stem = suffixes.iter().find_map(|suffix| name.table.strip_suffix(suffix));
    let stems = std::iter::successors(stem, |stem| stem.strip_prefix('_')).skip(1);
    stems.chain(name.table.strip_prefix("lhmn_")).map(|table| TableName::new(&name.database, table))
}

#[cfg(test)]
mod tests {
    use super::super::catalog::Catalog;
    use super::super::config::config;
    use super::super::ddl::{Dialect, Statement};
    use super::super::events::{SourceBuilder, Table};
    use super::super::history_record::{record, replay};
    use super::super::position::Position;
    use super::*;

    /// Returns the published columns of a table after these statements and a restart, or `None` if
    /// the table is not captured.
    fn published(setting: (&str, &str), statements: &str, table: &str) -> Option<String> {
        let config = config(&[setting]).expect("valid");
        let dialect = Dialect::default();
        let position = Position::default();
        let mut catalog = Catalog::default();
        let mut restarted = Catalog::default();
        for sql in format!("CREATE TABLE users (id INT, ssn INT); {statements}").split("; ") {
            for change in catalog.apply(Statement::parse(sql, "d", dialect), sql) {
                let record = record(Json::Null, &position, &change, 0);
                assert!(replay(&mut restarted, &record, &Json::Null, &position, dialect));
            }
        }
        let name = TableName::new("d", table);
        let lineage = restarted.lineage(&name);
        assert_eq!(lineage, catalog.lineage(&name));
        let definition = restarted.table(&name).expect("the table exists");
        let sources = SourceBuilder::new(&config);
        let table = Table::new(&config, &sources, &restarted, &name, definition, None).unwrap();
        config.captures(&name, &restarted).then(|| table.expressions().concat().replace('`', ""))
    }

    #[test]
    fn an_excluded_column_stays_hidden() {
        let rename = "ALTER TABLE users CHANGE ssn tax INT";
        let swap = |copy| format!("RENAME TABLE users TO old, {copy} TO users");
        for (statements, table) in [
            (rename.to_owned(), "users"),
            ("ALTER TABLE users RENAME COLUMN ssn TO tax, RENAME TO people".to_owned(), "people"),
            ("RENAME TABLE users TO a, a TO b".to_owned(), "b"),
            (format!("{rename}; CREATE TABLE a LIKE users; CREATE TABLE b LIKE a"), "b"),
            ("CREATE TABLE __users_new (id INT, ssn INT)".to_owned(), "__users_new"),
            (format!("{rename}; CREATE TABLE _users_new (id INT, tax INT)"), "_users_new"),
            (format!("{rename}; CREATE TABLE a (id INT, tax INT); {}", swap("a")), "users"),
            (format!("{rename}; DROP DATABASE d; CREATE TABLE users (id INT, tax INT)"), "users"),
            (
                format!(
                    "CREATE TABLE _users_gho LIKE users; ALTER TABLE _users_gho CHANGE ssn tax INT; {}",
                    swap("_users_gho")
                ),
                "users",
            ),
            (
                "CREATE TABLE a (id INT, ssn INT); ALTER TABLE users EXCHANGE PARTITION p WITH TABLE a"
                    .to_owned(),
                "a",
            ),
        ] {
            let columns = published(("column.exclude.list", "d.users.ssn"), &statements, table);
            assert_eq!(columns.as_deref(), Some("id"), "{statements}");
        }
        let unrelated = "CREATE TABLE users_new (id INT, ssn INT)";
        let columns = published(("column.exclude.list", "d.users.ssn"), unrelated, "users_new");
        assert_eq!(columns.as_deref(), Some("idssn"));
    }

    #[test]
    fn an_excluded_table_stays_excluded_unless_it_is_swapped_with_a_captured_table() {
        let after = |statements| format!("CREATE TABLE a (id INT); {statements}");
        let exchange = "ALTER TABLE users EXCHANGE PARTITION p WITH TABLE a";
        for (statements, is_captured) in [
            ("DROP TABLE a; RENAME TABLE users TO a", false),
            ("RENAME TABLE a TO b; DROP TABLE b; RENAME TABLE users TO a", false),
            ("RENAME TABLE a TO b; RENAME TABLE users TO a", true),
            ("RENAME TABLE a TO b, users TO a, b TO users", true),
            (exchange, false),
            ("RENAME TABLE users TO b; ALTER TABLE b EXCHANGE PARTITION p WITH TABLE a", false),
            ("DROP TABLE a; ALTER TABLE users CONVERT PARTITION p TO TABLE a", false),
            ("ALTER TABLE users CONVERT TABLE a TO PARTITION p; CREATE TABLE a (id INT)", true),
            ("ALTER TABLE a EXCHANGE PARTITION p WITH TABLE users", true),
        ] {
            let columns = published(("table.exclude.list", "d.users"), &after(statements), "a");
            assert_eq!(columns.is_some(), is_captured, "{statements}");
        }
        for (excluded, statements, table, is_captured) in [
            ("d.users", "RENAME TABLE users TO a, a TO b", "b", false),
            ("d.users", "CREATE TABLE _users_new (id INT)", "_users_new", false),
            ("d.users", "DROP TABLE IF EXISTS a; RENAME TABLE users TO a", "a", false),
            ("d.users", "RENAME TABLE users TO a; CREATE TABLE _a_gho LIKE a", "_a_gho", false),
            ("d.users", "CREATE TABLE a LIKE users", "a", true),
            ("d.users", "CREATE TABLE a (id INT); RENAME TABLE a TO b, users TO a", "a", true),
            ("d.u.*", "RENAME TABLE users TO a", "a", true),
        ] {
            let columns = published(("table.exclude.list", excluded), statements, table);
            assert_eq!(columns.is_some(), is_captured, "{excluded}: {statements}");
        }
    }
}
