//! Reads the large (TOAST) values that an update left unchanged, if no recent change has them.
//!
//! The table may already reflect later changes. That never leaves a copy wrong: the event for a newer
//! value follows. If the row is gone, the event keeps its placeholder, and the
//! row's delete follows. A renamed or rewritten column is followed by a snapshot.

use ottla_connect_api::ConnectError;
use ottla_connect_warnings as warnings;

use super::catalog::{identifier, literal};
use super::commits::Commits;
use super::pgoutput::Cell;
use super::streamed::StreamedTable;
use crate::connection::Connection;
use crate::error::{PgError, failed};

/// The query for the values that one row lacks.
pub struct Lookup {
    /// The qualified name for messages.
    table: String,
    /// The query after its select list.
    from: String,
    columns: Vec<MissingColumn>,
    hides_rows: bool,
}

struct MissingColumn {
    cell: usize,
    name: String,
    type_id: u32,
}

impl Lookup {
    /// Returns `None` if the event needs no further values, or if nothing identifies the row.
    pub fn new(streamed: &StreamedTable, old: Option<&[Cell]>, new: &[Cell]) -> Option<Lookup> {
        if !new.contains(&Cell::Unchanged) {
            return None;
        }
        let StreamedTable { table, facts, full_name: (schema, name), names, .. } = streamed;
        let table = table.as_ref()?;
        let text = |index: usize| match (new.get(index)?, old.and_then(|old| old.get(index))) {
            (Cell::Text(text), _) | (Cell::Unchanged, Some(Cell::Text(text))) => Some(text),
            _ => None,
        };
        let columns = facts.definition.columns.iter().zip(new).enumerate();
        let columns: Vec<_> = columns
            .filter(|(cell, (_, value))| **value == Cell::Unchanged && text(*cell).is_none())
            .filter(|(_, (column, _))| table.has_column(&column.name))
            .map(|(cell, (column, _))| MissingColumn {
                cell,
                name: column.name.clone(),
                type_id: column.type_id,
            })
            .collect();
        let condition = |key: &Vec<String>| {
            let equality = |column: &String| {
                let value = text(names.iter().position(|name| name == column)?)?;
                Some(format!("{} = {}", identifier(column), literal(value)))
            };
            let parts = key.iter().map(equality).collect::<Option<Vec<_>>>()?;
            (!parts.is_empty()).then(|| parts.join(" AND "))
        };
        let keys = [&streamed.identity_columns(), &facts.definition.key];
        let condition = keys.into_iter().find_map(condition).filter(|_| !columns.is_empty())?;
        let only = if facts.is_partitioned { "" } else { "ONLY " };
        Some(Lookup {
            table: format!("{schema}.{name}"),
            from: format!(
                "FROM {only}{}.{} WHERE {condition}",
                identifier(schema),
                identifier(name)
            ),
            columns,
            hides_rows: facts.hides_rows,
        })
    }

    /// Fills in the values that the table still has.
    ///
    /// # Errors
    /// Fails if the connection is lost.
    pub async fn run(
        &self,
        queries: &mut Connection,
        commits: &mut Commits,
        row: &mut [Cell],
    ) -> Result<(), ConnectError> {
        commits.wait_until_visible(queries).await?;
        let mut pending = vec![self.columns.as_slice()];
        while let Some(columns) = pending.pop() {
            match self.select(queries, columns, row).await {
                Ok(false) if self.hides_rows => self.report("row-level security hides it"),
                Ok(_) => {}
                Err(error) if error.code() == "42703" && columns.len() > 1 => {
                    pending.extend(columns.chunks(1));
                }
                // The table or the column was dropped or renamed.
                Err(error) if matches!(error.code(), "42P01" | "42703") => {}
                Err(error @ PgError::Server { .. }) if !error.is_transient() => {
                    self.report(&format!("the query fails with SQLSTATE {}", error.code()));
                }
                Err(error) => {
                    return Err(failed("cannot read the unchanged values of a row")(error));
                }
            }
        }
        Ok(())
    }

    /// Returns false if there is no such row.
    async fn select(
        &self,
        queries: &mut Connection,
        columns: &[MissingColumn],
        row: &mut [Cell],
    ) -> Result<bool, PgError> {
        let selection = |column: &MissingColumn| {
            let name = identifier(&column.name);
            format!("{name}, pg_typeof({name})::oid = {}", column.type_id)
        };
        let list: Vec<String> = columns.iter().map(selection).collect();
        let sql = format!("SELECT {} {}", list.join(", "), self.from);
        let Some(mut found) = queries.query(&sql).await?.pop() else { return Ok(false) };
        for (column, [value, has_same_type]) in columns.iter().zip(found.as_chunks_mut::<2>().0) {
            if has_same_type.as_deref() == Some("t") {
                row[column.cell] = value.take().map_or(Cell::Null, Cell::Text);
            }
        }
        Ok(true)
    }

    fn report(&self, reason: &str) {
        let message = format!(
            "an update of {} lacks its unchanged large values, because the row cannot be read: \
             {reason}; hint: grant SELECT on the table, or give it REPLICA IDENTITY FULL",
            self.table
        );
        warnings::skipped(&message, &message);
    }
}
