//! Decides whether a table can be captured without losing, merging or altering rows. Performs no
//! I/O.
//!
//! [`table`] is the only way to obtain an event builder, so validation, snapshots and the stream all
//! apply the same rules. A definition that makes events wrong is a [`Problem`]. A restriction that
//! may be intended, or that matters only for some changes, is a warning.

#[cfg(test)]
mod tests;

use ottla_connect_api::ConnectError;

use super::config::SourceConfig;
use super::events::{Column, TableDefinition};
use super::facts::{Leaf, ReplicaIdentity, TableFacts};
use super::rows::Table;
use super::types::{ColumnConverter, PgTypes};

/// The setting under which validation reports a problem with a table.
pub const TABLES_SETTING: &str = "table.include.list";
const KEY_SETTING: &str = "message.key.columns";

/// The operation that the connector is about to perform.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stage {
    /// Taking the initial snapshot, or repeating it.
    Snapshot,
    /// Resuming the stream from an offset.
    Restart,
    /// Reading a chunk of an incremental snapshot.
    Chunk,
    Streaming,
}

/// A reason to fail the task.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problem {
    /// The setting under which validation reports the problem.
    pub setting: &'static str,
    /// The cause and the remedy.
    pub message: String,
}

impl Problem {
    pub fn new(setting: &'static str, message: String) -> Problem {
        Problem { setting, message }
    }
}

impl From<Problem> for ConnectError {
    fn from(problem: Problem) -> ConnectError {
        ConnectError::connect(problem.message)
    }
}

/// Checks a table, and returns its event builder and its warnings.
pub fn table(
    facts: &TableFacts,
    types: &PgTypes,
    config: &SourceConfig,
    stage: Stage,
) -> Result<(Table, Vec<String>), Problem> {
    let name = format!("{}.{}", facts.definition.schema, facts.definition.name);
    let mut check = TableCheck { facts, types, config, stage, name, warnings: Vec::new() };
    let key = check.complete_key()?;
    check.distinct_key(&key);
    let table = Table::new(facts, &key, types, config)
        .map_err(|error| Problem::new(TABLES_SETTING, error.message))?;
    check.columns();
    check.children();
    check.access(&table)?;
    if config.streams() {
        check.changes();
        check.replica_identity(&table, &key);
    }
    Ok((table, check.warnings))
}

struct TableCheck<'a> {
    facts: &'a TableFacts,
    types: &'a PgTypes,
    config: &'a SourceConfig,
    stage: Stage,
    /// The table's qualified name.
    name: String,
    warnings: Vec<String>,
}

impl TableCheck<'_> {
    /// Returns the key columns, all of which appear in every event.
    fn complete_key(&mut self) -> Result<Vec<String>, Problem> {
        let TableDefinition { schema, name, key: default_key, .. } = &self.facts.definition;
        let names = self.column_names().into_iter().map(String::as_str);
        let key = self.config.cdc.keys.key(schema, name, names, default_key);
        let mut key = key.map_err(|error| Problem::new(KEY_SETTING, error.message))?;
        let omitted = key.iter().find_map(|column| Some((column, self.omission(column)?)));
        let Some((column, reason)) = omitted else { return Ok(key) };
        let message = format!(
            "the key of {} needs the column {column}, which {reason}; hint: list other columns \
             that identify a row in {KEY_SETTING}, or exclude the table",
            self.name
        );
        let is_fallback = key == *default_key && !self.facts.has_primary_key;
        // All columns stand in for the key of a dropped table with `REPLICA IDENTITY FULL`.
        let is_whole_row = is_fallback
            && self.facts.unique_keys.is_empty()
            && self.facts.leaves.iter().all(|leaf| leaf.identity == ReplicaIdentity::Full);
        key.retain(|column| self.omission(column).is_none());
        let is_covered = |unique: &Vec<String>| unique.iter().all(|column| key.contains(column));
        // No rows are merged if the remaining columns are unique, or if the records have no key.
        let is_distinct =
            self.facts.unique_keys.iter().any(is_covered) || (is_fallback && key.is_empty());
        if is_distinct || is_whole_row {
            self.warnings.push(message);
            return Ok(key);
        }
        Err(Problem::new(KEY_SETTING, message))
    }

    /// Warns if rows that the database distinguishes can have equal keys.
    fn distinct_key(&mut self, key: &[String]) {
        let definition = &self.facts.definition;
        for column in definition.columns.iter().filter(|column| key.contains(&column.name)) {
            let rounding = self.converter(column).and_then(|kind| kind.rounded_by(column.modifier));
            let cause = match rounding {
                Some(setting) => format!("is rounded by {setting}"),
                None if !column.is_required && key == definition.key => "can be null".to_owned(),
                None => continue,
            };
            self.warnings.push(format!(
                "key column {}.{} {cause}, so different rows can get the same key",
                self.name, column.name
            ));
        }
    }

    /// Warns about selected columns that events lack.
    fn columns(&mut self) {
        let TableDefinition { schema, name, .. } = &self.facts.definition;
        let warning = |column: &String| {
            let reason = self.omission(column)?;
            let is_in_snapshots =
                self.facts.unpublished.contains(column) && !self.facts.generated.contains(column);
            let effect = if is_in_snapshots { "only snapshots read" } else { "events lack" };
            self.config.cdc.filter.has_column(schema, name, column, &self.facts.aliases).then(|| {
                format!(
                    "{effect} the column {schema}.{name}.{column}, which {reason}; hint: if the \
                     column is not needed, add it to column.exclude.list"
                )
            })
        };
        let warnings: Vec<String> = self.column_names().into_iter().filter_map(warning).collect();
        self.warnings.extend(warnings);
    }

    /// Warns about rows that queries of the table return, but that belong to uncaptured tables.
    fn children(&mut self) {
        let filter = &self.config.cdc.filter;
        let mut children = self.facts.children.iter();
        if let Some((schema, name)) =
            children.find(|(schema, name)| !filter.has_table(schema, name))
        {
            self.warnings.push(format!(
                "the topic of {} lacks the rows of the uncaptured tables that inherit from it, such \
                 as {schema}.{name}; hint: add them to {TABLES_SETTING}, and merge their topics \
                 with ByLogicalTableRouter",
                self.name
            ));
        }
    }

    /// Checks that a snapshot can read all rows. The stream is not subject to privileges or policies.
    fn access(&mut self, table: &Table) -> Result<(), Problem> {
        let name = &self.name;
        let is_in_snapshot = self.config.snapshots(name);
        let reads_table = match self.stage {
            // With a custom statement, the user decides which rows are read.
            Stage::Snapshot => is_in_snapshot && !self.config.cdc.selects.contains_key(name),
            Stage::Chunk => true,
            Stage::Restart | Stage::Streaming => false,
        };
        let denied = self.facts.unreadable.iter().find(|column| table.has_column(column));
        if let Some(column) = denied.filter(|_| reads_table) {
            let message = format!(
                "permission denied for column {name}.{column}; hint: grant the connector's user \
                 SELECT on the column and USAGE on the schema, or exclude the column"
            );
            return Err(Problem::new("database.user", message));
        }
        if self.facts.hides_rows && (reads_table || is_in_snapshot) {
            let message = format!(
                "row-level security can hide rows of {name} from snapshots; hint: give the \
                 connector's user the BYPASSRLS attribute, or a policy with USING (true)"
            );
            if reads_table {
                return Err(Problem::new("database.user", message));
            }
            self.warnings.push(message);
        }
        Ok(())
    }

    /// Warns about rows whose changes the server does not send.
    fn changes(&mut self) {
        if self.facts.has_row_filter {
            self.warnings.push(format!(
                "publication {} has a row filter for {}, so changes to other rows are not captured",
                self.config.publication, self.name
            ));
        }
        for leaf in self.facts.leaves.iter().filter(|leaf| !leaf.is_logged) {
            self.warnings.push(format!(
                "changes to {} are not captured in its unlogged or foreign partition {}",
                self.name, leaf.name
            ));
        }
    }

    /// Warns if the server does not send the key of a deleted row. A table that only receives
    /// inserts, such as an outbox, is captured correctly, so the task runs until a delete.
    fn replica_identity(&mut self, table: &Table, key: &[String]) {
        if self.facts.omits_updates && self.facts.omits_deletes {
            return;
        }
        let config = self.config;
        // `replica.identity.autoset.values` is applied only after the startup checks have passed.
        if self.stage != Stage::Streaming && config.identity_for(&self.name).is_some() {
            return;
        }
        let leaves = || self.facts.leaves.iter().filter(|leaf| leaf.is_logged);
        let hint =
            |leaf: &Leaf| format!("hint: run ALTER TABLE {} REPLICA IDENTITY FULL", leaf.name);
        if let Some(leaf) = leaves().find(|leaf| leaf.identity == ReplicaIdentity::Nothing) {
            self.warnings.push(format!(
                "{} has no replica identity, so PostgreSQL rejects its updates and deletes while \
                 they are published; {}",
                leaf.name,
                hint(leaf)
            ));
        }
        let omitted = leaves().find_map(|leaf| {
            key.iter().find(|column| leaf.identity.omits(column)).map(|column| (leaf, column))
        });
        let Some((leaf, column)) = omitted.filter(|_| !table.ignores_deletes) else {
            return;
        };
        let message = format!(
            "the replica identity of {} lacks the key column {column}, so deletes and key changes \
             cannot be captured; {}, list the identity's columns in {KEY_SETTING}, or add d to \
             skipped.operations if no deletes are needed",
            leaf.name,
            hint(leaf)
        );
        self.warnings.push(message);
    }

    /// Returns the names of all columns, including the columns that the definition lacks.
    fn column_names(&self) -> Vec<&String> {
        let TableFacts { definition, generated, unpublished, .. } = self.facts;
        let mut names: Vec<_> = definition.columns.iter().map(|column| &column.name).collect();
        for name in generated.iter().chain(unpublished) {
            if !names.contains(&name) {
                names.push(name);
            }
        }
        names
    }

    /// Returns the reason why events lack a column, or `None` if they have it.
    fn omission(&self, name: &String) -> Option<String> {
        if self.facts.generated.contains(name) {
            return Some("is generated and therefore not sent by PostgreSQL".to_owned());
        }
        if self.facts.unpublished.contains(name) && self.config.streams() {
            let publication = &self.config.publication;
            return Some(format!("is not in the column list of publication {publication}"));
        }
        let column = self.facts.definition.columns.iter().find(|column| column.name == *name)?;
        if self.converter(column).is_some() {
            return None;
        }
        Some(match self.types.get(&column.type_id) {
            Some(found) if found.element != 0 => "has an unsupported array type".to_owned(),
            Some(found) => format!("needs include.unknown.datatypes for its type {}", found.name),
            None => "has a type that was dropped".to_owned(),
        })
    }

    fn converter(&self, column: &Column) -> Option<ColumnConverter> {
        ColumnConverter::new(self.types, column.type_id, column.modifier, self.config.modes)
    }
}
