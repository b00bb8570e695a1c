//! All table definitions as of a given binlog position. Performs no I/O.
//!
//! If a DDL statement cannot be applied, the table is removed from the catalog. Its next row then
//! finds no definition rather than a wrong one.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::Arc;

use super::ddl::{Body, Clause, Statement, apply_clauses};
use super::definition::{Definition, TableName};
use super::lineage::{Lineage, Lineages};
use crate::client::quoted_name;

/// Tables and databases.
#[derive(Clone, Default)]
pub struct Catalog {
    /// `lower_case_table_names`
    pub folds_case: bool,
    pub server_charset: Option<String>,
    /// Each database's character set.
    databases: BTreeMap<String, Option<String>>,
    tables: BTreeMap<TableName, Arc<Definition>>,
    pub lineages: Lineages,
}

/// The part of a DDL statement that affects one table or database.
#[derive(Clone, Debug)]
pub struct SchemaChange {
    pub database: String,
    pub ddl: String,
    pub table: Option<TableChange>,
}

#[derive(Clone, Debug)]
pub struct TableChange {
    /// `CREATE`, `ALTER` or `DROP`.
    pub kind: &'static str,
    pub name: TableName,
    /// The table's name before a rename.
    pub previous: Option<TableName>,
    /// `None` if the table was dropped or its definition is unknown.
    pub definition: Option<Arc<Definition>>,
    pub lineage: Lineage,
}

impl SchemaChange {
    /// Creates a change that affects no table definition.
    pub fn for_database(database: &str, ddl: &str) -> SchemaChange {
        SchemaChange { database: database.to_owned(), ddl: ddl.to_owned(), table: None }
    }
}

impl Catalog {
    /// Normalizes the case of a name as the server does for comparisons.
    pub fn folded(&self, name: &TableName) -> TableName {
        TableName { database: self.fold(&name.database), table: self.fold(&name.table) }
    }

    fn fold(&self, name: &str) -> String {
        if self.folds_case { name.to_lowercase() } else { name.to_owned() }
    }

    pub fn table(&self, name: &TableName) -> Option<&Arc<Definition>> {
        self.tables.get(&self.folded(name))
    }

    pub fn lineage(&self, name: &TableName) -> Lineage {
        self.lineages.of(&self.folded(name))
    }

    /// Returns the names of the tables that have a definition.
    pub fn names(&self) -> impl Iterator<Item = &TableName> {
        self.tables.keys()
    }

    /// Returns the names of a database's tables that have a definition.
    pub fn names_in(&self, database: &str) -> impl Iterator<Item = &TableName> + use<'_> {
        let database = self.fold(database);
        self.names().filter(move |name| name.database == database)
    }

    /// Returns true if the last table with this name has been renamed.
    pub fn was_renamed(&self, name: &TableName) -> bool {
        self.lineages.was_renamed(&self.folded(name))
    }

    /// Applies a parsed statement whose text is `ddl`, and returns the resulting changes.
    pub fn apply(&mut self, statement: Statement, ddl: &str) -> Vec<SchemaChange> {
        let database = match statement {
            Statement::CreateTable { name, if_not_exists, body } => {
                let (definition, lineage) = match (self.table(&name), body) {
                    (Some(known), _) if if_not_exists => {
                        (Some(Arc::clone(known)), self.lineage(&name))
                    }
                    (_, Body::Like(other)) => {
                        (self.table(&other).cloned(), self.lineage_of_copy(&name, &other))
                    }
                    (_, Body::Clauses(clauses)) => {
                        (self.alter(&name, &Definition::default(), clauses), self.lineage(&name))
                    }
                };
                let ddl = ddl.to_owned();
                return vec![self.change("CREATE", &name, None, definition, lineage, ddl)];
            }
            Statement::AlterTable { name, to, clauses } => {
                return self.alter_table(&name, to.as_ref(), clauses, ddl);
            }
            Statement::RenameTables(pairs) => {
                let rename = |(from, to): &(TableName, TableName)| {
                    let own = format!("RENAME TABLE {} TO {}", to_sql(from), to_sql(to));
                    let ddl = if pairs.len() == 1 { ddl.to_owned() } else { own };
                    let definition = self.table(from).cloned();
                    self.change("ALTER", to, Some(from), definition, self.lineage(from), ddl)
                };
                return pairs.iter().map(rename).collect();
            }
            Statement::DropTables(names) => {
                let keyword =
                    if ddl.contains("IF EXISTS") { "DROP TABLE IF EXISTS" } else { "DROP TABLE" };
                let remove = |name: &TableName| {
                    let ddl = format!("{keyword} {}", to_sql(name));
                    self.change("DROP", name, None, None, self.lineage(name), ddl)
                };
                return names.iter().map(remove).collect();
            }
            Statement::CreateIndex(name) => Some(name.database),
            other => self.apply_to_database(other),
        };
        database.iter().map(|database| SchemaChange::for_database(database, ddl)).collect()
    }

    fn alter_table(
        &mut self,
        name: &TableName,
        to: Option<&TableName>,
        clauses: Result<Vec<Clause>, String>,
        ddl: &str,
    ) -> Vec<SchemaChange> {
        let mut changes = Vec::new();
        if let Ok([Clause::UnloggedRows(operation)]) = clauses.as_deref()
            && let Some(other) = operation.other_table.as_ref()
            && operation.fills_other_table()
        {
            let mut lineage = self.lineage_of_copy(other, name);
            lineage.receive_rows(&self.folded(name), &self.lineage(name));
            if operation.creates_other_table {
                let definition = self.table(name).cloned();
                return vec![self.change("CREATE", other, None, definition, lineage, ddl.into())];
            }
            if lineage != self.lineage(other) {
                let definition = self.table(other).cloned();
                changes.push(self.change("ALTER", other, None, definition, lineage, ddl.into()));
            }
        }
        let mut lineage = self.lineage(name);
        let renames: Vec<_> = clauses.iter().flatten().filter_map(Clause::renamed_column).collect();
        lineage.aliases.rename_columns(&renames);
        let definition = self.table(name).and_then(|known| self.alter(name, known, clauses));
        if let (Some(old), Some(new)) = (self.table(name), &definition) {
            lineage.alter_columns(old, new);
        }
        let (current, previous) = to.map_or((name, None), |to| (to, Some(name)));
        changes.push(self.change("ALTER", current, previous, definition, lineage, ddl.to_owned()));
        changes
    }

    fn lineage_of_copy(&self, name: &TableName, original: &TableName) -> Lineage {
        self.lineages.of_copy(&self.folded(name), &self.folded(original))
    }

    /// Applies a database-level statement and returns the database name, which is empty for a
    /// server-level statement.
    fn apply_to_database(&mut self, statement: Statement) -> Option<String> {
        let (name, charset) = match statement {
            Statement::ServerCharset(charset) => {
                self.server_charset = Some(charset);
                return Some(String::new());
            }
            Statement::DropDatabase(name) => {
                self.empty(&name);
                return Some(name);
            }
            Statement::CreateDatabase { name, if_not_exists: true, .. }
                if self.databases.contains_key(&self.fold(&name)) =>
            {
                return Some(name);
            }
            Statement::CreateDatabase { name, charset, .. } => {
                self.empty(&name);
                (name, charset)
            }
            Statement::AlterDatabase { name, charset: None } => return Some(name),
            Statement::AlterDatabase { name, charset } => (name, charset),
            _ => return None,
        };
        let charset = charset.filter(|name| name != "default");
        self.databases.insert(self.fold(&name), charset.or(self.server_charset.clone()));
        Some(name)
    }

    fn empty(&mut self, database: &str) {
        let names: Vec<_> = self.names_in(database).cloned().collect();
        names.into_iter().for_each(|name| self.remove(name));
        self.databases.remove(&self.fold(database));
    }

    fn alter(
        &self,
        name: &TableName,
        table: &Definition,
        clauses: Result<Vec<Clause>, String>,
    ) -> Option<Arc<Definition>> {
        let charset = self
            .databases
            .get(&self.fold(&name.database))
            .unwrap_or(&self.server_charset)
            .as_deref();
        let changed = clauses.and_then(|clauses| apply_clauses(table, &clauses, charset));
        let warn = |reason: &String| {
            tracing::warn!(table = %name, "cannot apply a schema change, so the table's definition is now unknown: {reason}");
        };
        changed.inspect_err(warn).ok().map(Arc::new)
    }

    fn change(
        &mut self,
        kind: &'static str,
        name: &TableName,
        previous: Option<&TableName>,
        definition: Option<Arc<Definition>>,
        mut lineage: Lineage,
        ddl: String,
    ) -> SchemaChange {
        let name = self.folded(name);
        let previous = previous.map(|name| self.folded(name));
        let database = name.database.clone();
        if let Some(previous) = &previous {
            lineage = self.lineages.after_rename(lineage, previous, &name);
        }
        let change = TableChange { kind, name, previous, definition, lineage };
        self.set(&change);
        SchemaChange { database, ddl, table: Some(change) }
    }

    /// Stores the result of a table change.
    pub fn set(&mut self, change: &TableChange) {
        if let Some(previous) = &change.previous {
            self.remove(self.folded(previous));
            self.lineages.mark_renamed(self.folded(previous));
        } else {
            self.lineages.end_swaps();
        }
        let name = self.folded(&change.name);
        // `DROP TABLE IF EXISTS` can name a table that has never existed.
        let is_void = change.definition.is_none() && change.lineage == Lineage::default();
        if is_void && !self.tables.contains_key(&name) {
            return;
        }
        self.lineages.set(name.clone(), change.lineage.clone());
        match &change.definition {
            Some(definition) => _ = self.tables.insert(name, Arc::clone(definition)),
            None => self.remove(name),
        }
    }

    fn remove(&mut self, name: TableName) {
        self.tables.remove(&name);
        self.lineages.vacate(name, |name| self.tables.contains_key(name));
    }
}

/// Returns a table's quoted, qualified name.
pub fn to_sql(name: &TableName) -> String {
    format!("{}.{}", quoted_name(&name.database), quoted_name(&name.table))
}
