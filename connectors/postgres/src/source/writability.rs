//! Finds the tables whose updates and deletes PostgreSQL rejects because they are published.
//!
//! The default publication includes every table, so this also affects tables that are not captured.
//! The connector never alters them. It names them, with the statement that repairs them.

use super::catalog::{self, identifier, literal};
use super::config::SourceConfig;
use super::publication::{ListedTable, Publication};
use crate::connection::Connection;
use crate::error::PgError;

/// Maximum number of tables that a warning lists.
const SHOWN_MAX: usize = 50;

/// The index that serves as the replica identity of table `c`.
const IDENTITY_INDEX: &str = "SELECT FROM pg_index i WHERE indrelid = c.oid AND indisvalid \
    AND indimmediate AND CASE relreplident WHEN 'd' THEN indisprimary WHEN 'i' THEN indisreplident END";

/// The tables that reject updates and deletes if they are published, by cause.
#[derive(Default)]
pub struct Unwritable {
    without_identity: Vec<ListedTable>,
    /// Since PostgreSQL 18, the replica identity must not have an unpublished generated column.
    with_stored_column: Vec<ListedTable>,
    /// The same for a virtual generated column, which cannot be published.
    with_virtual_column: Vec<ListedTable>,
}

impl Unwritable {
    /// Queries the server. `all` lists its tables.
    pub async fn read(
        queries: &mut Connection,
        publication: &str,
        all: &[ListedTable],
    ) -> Result<Unwritable, PgError> {
        let lacks_identity = format!("relreplident <> 'f' AND NOT EXISTS ({IDENTITY_INDEX})");
        let without_identity = tables_where(queries, all, &lacks_identity).await?;
        if catalog::version(queries).await? < 180_000 {
            return Ok(Unwritable { without_identity, ..Unwritable::default() });
        }
        let has_column = |condition: &str| {
            format!(
                "EXISTS (SELECT FROM pg_attribute WHERE attrelid = c.oid AND NOT attisdropped \
                 AND {condition} \
                 AND (relreplident = 'f' OR EXISTS ({IDENTITY_INDEX} AND attnum = ANY (indkey))))"
            )
        };
        let has_stored = has_column(&format!(
            "attgenerated = 's' AND NOT EXISTS (SELECT FROM pg_publication p \
               LEFT JOIN pg_publication_rel ON prpubid = p.oid AND prrelid = c.oid \
               WHERE pubname = {} AND coalesce(attnum = ANY (prattrs), pubgencols = 's'))",
            literal(publication)
        ));
        Ok(Unwritable {
            without_identity,
            with_stored_column: tables_where(queries, all, &has_stored).await?,
            with_virtual_column: tables_where(queries, all, &has_column("attgenerated = 'v'"))
                .await?,
        })
    }

    /// Returns a warning for each cause that affects tables of the publication.
    pub fn warnings(&self, publication: &Publication, config: &SourceConfig) -> Vec<String> {
        if !publication.needs_identities() {
            return Vec::new();
        }
        let name = identifier(&config.publication);
        let warning = |tables: Vec<&ListedTable>, cause: &str, hint: &str| {
            let published: Vec<_> =
                tables.into_iter().filter(|table| publication.covers(table)).collect();
            (!published.is_empty()).then(|| {
                format!(
                    "PostgreSQL rejects updates and deletes in {}, because publication {name} \
                     includes them and {cause}; hint: {hint}",
                    list(&published)
                )
            })
        };
        // The checks of a captured table report its missing identity.
        let uncaptured = self.without_identity.iter().filter(|table| {
            let root = table.root.as_ref().filter(|_| publication.via_partition_root);
            let (schema, name) = root.map_or(table.names(), |(schema, name)| (schema, name));
            !config.cdc.filter.has_table(schema, name)
        });
        let warnings = [
            warning(
                uncaptured.collect(),
                "they have no replica identity",
                "run ALTER TABLE ... REPLICA IDENTITY FULL for each, or publish only the captured \
                 tables",
            ),
            warning(
                self.with_stored_column.iter().collect(),
                "their replica identity has a generated column that is not published",
                &format!("run ALTER PUBLICATION {name} SET (publish_generated_columns = stored)"),
            ),
            warning(
                self.with_virtual_column.iter().collect(),
                "their replica identity has a virtual generated column",
                "give each a primary key and REPLICA IDENTITY DEFAULT, or make the column STORED",
            ),
        ];
        warnings.into_iter().flatten().collect()
    }
}

/// Returns the tables that store rows and meet a condition on `pg_class c`.
async fn tables_where(
    queries: &mut Connection,
    all: &[ListedTable],
    condition: &str,
) -> Result<Vec<ListedTable>, PgError> {
    let names = catalog::table_names(queries, &format!("relkind = 'r' AND {condition}")).await?;
    let is_found = |table: &&ListedTable| names.contains(&table.owned_names());
    Ok(all.iter().filter(is_found).cloned().collect())
}

fn list(tables: &[&ListedTable]) -> String {
    let shown: Vec<_> = tables.iter().take(SHOWN_MAX).map(|table| table.full_name()).collect();
    match tables.len() - shown.len() {
        0 => format!("the tables {}", shown.join(", ")),
        more => format!("the tables {} and {more} more", shown.join(", ")),
    }
}
