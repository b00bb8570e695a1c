//! Creates the publication, and keeps a filtered publication in line with the filters.

use ottla_connect_api::ConnectError;
use ottla_connect_warnings as warnings;

use super::catalog::{self, identifier};
use super::config::PublicationMode;
use super::publication::{self, ListedTable};
use super::reader::Reader;
use super::survey::{self, Survey};
use crate::connection::Connection;
use crate::error::{PgError, failed};

impl Reader {
    /// Creates the publication, or adds missing tables to it if the connector manages it. Returns
    /// true if the survey's publication is outdated.
    pub(super) async fn publish(
        &mut self,
        queries: &mut Connection,
        survey: &Survey,
    ) -> Result<bool, ConnectError> {
        match survey.publication() {
            None => self.create_publication(queries, survey).await.map(|()| true),
            Some(publication) if self.config.publication_mode == PublicationMode::Filtered => {
                let missing = publication.missing_tables(&self.tables);
                self.add_tables(queries, &missing, &survey.all).await?;
                Ok(!missing.is_empty())
            }
            Some(_) => Ok(false),
        }
    }

    /// Adds the signaling table to a filtered publication.
    pub(super) async fn publish_signal_table(
        &mut self,
        queries: &mut Connection,
        survey: &Survey,
    ) -> Result<(), ConnectError> {
        let is_filtered = self.config.publication_mode == PublicationMode::Filtered;
        let is_signal_table =
            |table: &&ListedTable| self.config.cdc.signals.is_table(&table.schema, &table.name);
        if is_filtered
            && let Some(table) = survey.all.iter().find(is_signal_table)
            && survey.publication().is_none_or(|publication| !publication.contains(table))
            && let Err(error) = queries.query(&survey::add_table(table, &self.config)).await
        {
            let error = error.into_connect("cannot publish the signaling table");
            if error.is_retriable() {
                return Err(error);
            }
            self.monitor.add([error.message]);
        }
        Ok(())
    }

    async fn create_publication(
        &self,
        queries: &mut Connection,
        survey: &Survey,
    ) -> Result<(), ConnectError> {
        let name = &self.config.publication;
        let all = &survey.all;
        let tables = match self.config.publication_mode {
            PublicationMode::AllTables => " FOR ALL TABLES".to_owned(),
            PublicationMode::NoTables => String::new(),
            PublicationMode::Filtered => {
                format!(" FOR TABLE {}", self.table_list(queries, &self.tables, all).await?)
            }
            PublicationMode::Disabled => return Ok(()),
        };
        let mut options = Vec::new();
        if self.via_partition_root {
            options.push("publish_via_partition_root = true");
        }
        let version = catalog::version(queries).await;
        if version.map_err(failed("cannot read the server's settings"))? >= 180_000 {
            options.push("publish_generated_columns = stored");
        }
        let mut sql = format!("CREATE PUBLICATION {}{tables}", identifier(name));
        if !options.is_empty() {
            sql.push_str(&format!(" WITH ({})", options.join(", ")));
        }
        let action = format!("cannot create publication {name}{tables}");
        match queries.query(&sql).await {
            Ok(_) => tracing::info!(publication = name, "publication created"),
            // Another connector created it first, so the next attempt must check its tables.
            Err(error) if matches!(error.code(), "42710" | "23505") => {
                return Err(ConnectError::retriable(format!("{action}: {error}")));
            }
            Err(error) => return Err(error.into_connect(&action)),
        }
        Ok(())
    }

    async fn add_tables(
        &self,
        queries: &mut Connection,
        missing: &[ListedTable],
        all: &[ListedTable],
    ) -> Result<(), ConnectError> {
        if missing.is_empty() {
            return Ok(());
        }
        let name = &self.config.publication;
        let tables = self.table_list(queries, missing, all).await?;
        let sql = format!("ALTER PUBLICATION {} ADD TABLE {tables}", identifier(name));
        let names = missing.iter().map(ListedTable::full_name).collect::<Vec<_>>().join(", ");
        let action = format!("cannot add {names} to publication {name}");
        queries.query(&sql).await.map_err(failed(&action))?;
        Ok(())
    }

    /// Returns the list of tables for a publication, in SQL. Before PostgreSQL 13, a publication
    /// accepts partitions but not partitioned tables.
    async fn table_list(
        &self,
        queries: &mut Connection,
        tables: &[ListedTable],
        all: &[ListedTable],
    ) -> Result<String, ConnectError> {
        let version = catalog::version(queries).await;
        if version.map_err(failed("cannot read the server's settings"))? < 130_000 {
            return Ok(to_sql(tables));
        }
        Ok(to_sql(&publication::tables_to_publish(tables, all, |table| {
            self.config.includes(table)
        })))
    }

    /// Removes the tables that are no longer captured from a filtered publication, unless another
    /// reader of the publication may still need their changes.
    pub(super) async fn unpublish(
        &self,
        queries: &mut Connection,
        survey: &Survey,
    ) -> Result<(), PgError> {
        const SUBJECT: &str = "surplus tables";
        warnings::resolve(SUBJECT);
        let config = &self.config;
        let is_filtered = config.publication_mode == PublicationMode::Filtered;
        let Some(publication) = survey.publication().filter(|_| is_filtered) else {
            return Ok(());
        };
        let surplus = publication.surplus_tables(&survey.all, |table| {
            config.includes(table) || config.cdc.signals.is_table(&table.schema, &table.name)
        });
        if surplus.is_empty() {
            return Ok(());
        }
        let name = &config.publication;
        let tables = to_sql(&surplus);
        let sql = format!("ALTER PUBLICATION {} DROP TABLE {tables}", identifier(name));
        let reason = if catalog::has_decoding_standby(queries).await? {
            "a connector on a standby may use the publication".to_owned()
        } else if catalog::is_only_reader(queries, &config.slot, name).await? {
            match queries.query(&sql).await {
                Ok(_) => {
                    tracing::info!(publication = name, tables, "tables removed from publication");
                    return Ok(());
                }
                Err(error) if error.is_transient() => return Err(error),
                Err(error) => error.to_string(),
            }
        } else {
            "another connector may use the publication".to_owned()
        };
        let message =
            format!("tables that are not captured remain published: {reason}; hint: run {sql}");
        warnings::warn(SUBJECT, message);
        Ok(())
    }
}

fn to_sql(tables: &[ListedTable]) -> String {
    tables.iter().map(ListedTable::rows_sql).collect::<Vec<_>>().join(", ")
}
