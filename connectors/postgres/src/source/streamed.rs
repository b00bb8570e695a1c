//! The tables that the stream announces, and queries for what their changes do not contain.

use ottla_connect_api::ConnectError;

use super::catalog::{self, identifier, literal};
use super::checks::Stage;
use super::definition;
use super::facts::{self, TableFacts};
use super::pgoutput::{Cell, Identity, Relation};
use super::publication::ListedTable;
use super::reader::Reader;
use super::rows::Table;
use super::survey::TABLES;
use crate::connection::Connection;
use crate::error::{PgError, failed};

/// A table announced in the stream: its columns and, if it is captured, its event builder.
pub struct StreamedTable {
    pub table: Option<Table>,
    /// The facts that `table` was built from.
    pub facts: TableFacts,
    /// Schema and name.
    pub full_name: (String, String),
    pub names: Vec<String>,
    /// Whether each column is part of the replica identity.
    identity: Vec<bool>,
}

impl StreamedTable {
    /// Returns true if a null in an old row is a value, and never stands for an omitted column. The
    /// stream does not announce the replica identities of a root table's partitions.
    pub fn has_whole_old_rows(&self) -> bool {
        !self.facts.is_partitioned && !self.identity.contains(&false)
    }

    /// Returns the names of the replica identity's columns.
    pub fn identity_columns(&self) -> Vec<String> {
        let columns = self.names.iter().zip(&self.identity).filter(|(_, is_key)| **is_key);
        columns.map(|(name, _)| name.clone()).collect()
    }
}

impl Reader {
    /// Checks a table that the stream announces, and creates its event builder. Column names and
    /// types come from the stream; nullability, defaults and the key come from the catalogs.
    pub(super) async fn streamed(
        &mut self,
        queries: &mut Connection,
        relation: Relation,
    ) -> Result<StreamedTable, ConnectError> {
        let Relation { schema, name, columns, .. } = &relation;
        let mut streamed = StreamedTable {
            table: None,
            facts: TableFacts::default(),
            full_name: (schema.clone(), name.clone()),
            names: columns.iter().map(|column| column.name.clone()).collect(),
            identity: columns.iter().map(|column| column.is_key).collect(),
        };
        let id = relation.id;
        if !self.config.cdc.filter.has_table(schema, name) {
            self.track_excluded(&streamed.full_name, id);
            return Ok(streamed);
        }
        // The transaction may have altered the table.
        self.chunks.commits.wait_until_visible(queries).await?;
        let read_error = || failed("cannot read a table's definition");
        let lineage = &mut self.tracking.lineage;
        let condition = format!("c.oid = {id}");
        lineage.refresh(queries, &condition, &self.config).await.map_err(read_error())?;
        if lineage.hides_id(id, &streamed.full_name, &self.config) {
            return Ok(streamed);
        }
        if let Some(problem) = &lineage.problem {
            return Err(problem.clone().into());
        }
        if columns.iter().any(|column| !self.types.contains_key(&column.type_id)) {
            self.types = catalog::types(queries).await.map_err(read_error())?;
        }
        // A new table may map to the topic of another table.
        if !self.tables.iter().any(|table| table.is(&streamed.full_name)) {
            self.tables = catalog::relations(queries, &TABLES).await.map_err(read_error())?;
            self.tables.retain(|table| {
                table.is_sent(self.via_partition_root) && self.config.includes(table)
            });
            self.config.cdc.naming.check_topics(self.tables.iter().map(ListedTable::names))?;
        }
        let now = current_facts(queries, &self.config.publication, &relation).await;
        streamed.facts = definition::at_change(relation, now.map_err(read_error())?);
        let names: Vec<&str> = streamed.names.iter().map(String::as_str).collect();
        self.track_announced(&streamed.full_name, id, &names);
        streamed.facts.aliases = self.tracking.lineage.aliases(id, &names);
        let table = self.events_of(&streamed.facts, Stage::Streaming)?;
        self.track_key(&streamed.full_name, &table, &streamed.facts);
        streamed.table = Some(table);
        Ok(streamed)
    }

    /// Rebuilds a table's schemas if a row predates a `NOT NULL` constraint.
    pub(super) fn allow_nulls(
        &mut self,
        streamed: &mut StreamedTable,
        row: &[Cell],
    ) -> Result<(), ConnectError> {
        if definition::allow_nulls(&mut streamed.facts.definition, row) {
            streamed.table = Some(self.events_of(&streamed.facts, Stage::Streaming)?);
        }
        Ok(())
    }
}

/// Reads the current facts of an announced table. With `REPLICA IDENTITY FULL`, only the catalogs
/// know the key, so a table that has since been renamed is found by its ID.
async fn current_facts(
    queries: &mut Connection,
    publication: &str,
    relation: &Relation,
) -> Result<TableFacts, PgError> {
    let mut facts = facts::table(queries, publication, &relation.schema, &relation.name).await?;
    if facts.definition.columns.is_empty()
        && relation.identity == Identity::Row
        && let Some((schema, name)) = catalog::table_name(queries, relation.id).await?
    {
        facts = facts::table(queries, publication, &schema, &name).await?;
        facts.definition.schema.clone_from(&relation.schema);
        facts.definition.name.clone_from(&relation.name);
    }
    Ok(facts)
}

/// Returns the names and values of a row's key columns, or `None` if a value is unknown or the
/// table has no key.
fn key_cells<'a>(table: &'a StreamedTable, cells: &'a [Cell]) -> Option<Vec<(&'a str, &'a str)>> {
    let cell = |name: &'a str| {
        let index = table.names.iter().position(|known| known == name)?;
        match cells.get(index)? {
            Cell::Text(text) => Some((name, text.as_str())),
            _ => None,
        }
    };
    let columns = table.table.as_ref()?.events.key_columns();
    columns.into_iter().map(cell).collect::<Option<Vec<_>>>().filter(|cells| !cells.is_empty())
}

/// Returns true if an update did not change the key.
pub fn is_same_row(table: Option<&StreamedTable>, old: &[Cell], new: &[Cell]) -> bool {
    table.is_none_or(|table| key_cells(table, old) == key_cells(table, new))
}

/// Returns true if no current row has the same key as `old`.
pub async fn is_deleted(
    queries: &mut Connection,
    table: Option<&StreamedTable>,
    old: &[Cell],
) -> Result<bool, ConnectError> {
    let Some((table, key)) = table.and_then(|table| Some((table, key_cells(table, old)?))) else {
        return Ok(false);
    };
    let condition =
        key.iter().map(|(name, text)| format!("{} = {}", identifier(name), literal(text)));
    let sql = format!(
        "SELECT count(*) FROM {}.{} WHERE {}",
        identifier(&table.full_name.0),
        identifier(&table.full_name.1),
        condition.collect::<Vec<_>>().join(" AND ")
    );
    match catalog::value(queries, &sql).await {
        Ok(count) => Ok(count == "0"),
        // The table itself was dropped.
        Err(error) if error.code() == "42P01" => Ok(true),
        Err(PgError::Server { .. }) => Ok(false),
        Err(error) => Err(failed("cannot check whether a row was deleted")(error)),
    }
}
