//! Finds the selected tables and checks that all of their rows can be read. Each poll and
//! configuration validation run the same checks.

use std::collections::BTreeMap;

use ottla_connect_api::ConnectError;
use ottla_connect_warnings::{resolve, warn};

use super::config::SourceConfig;
use super::dialect::{Origin, SourceDialect};
use super::rows::{Rows, name_of, topic_of};
use crate::{DatabaseError as _, Quotes};

/// Returns the problems that would fail a task, as pairs of a setting and a message.
///
/// # Errors
/// The database is unavailable.
pub async fn preflight<D: SourceDialect>(
    config: &SourceConfig,
    server: &D::Server,
) -> Result<Vec<(String, String)>, ConnectError> {
    let mut connection = D::open(server).await?;
    let checked: Result<(), ConnectError> = async {
        for origin in origins(&mut connection, config).await? {
            let rows = describe(&mut connection, config, origin).await?;
            check_nulls(&mut connection, config, &rows).await?;
        }
        Ok(())
    }
    .await;
    connection.close().await;
    let setting = if config.query.is_some() { "query" } else { config.tables.setting() };
    match checked {
        Ok(()) => Ok(Vec::new()),
        Err(error) if error.is_retriable() => Err(error),
        Err(error) => Ok(vec![(setting.to_owned(), error.message)]),
    }
}

/// Returns the query or the selected tables.
///
/// # Errors
/// Two tables would be written to one topic.
pub async fn origins<D: SourceDialect>(
    connection: &mut D,
    config: &SourceConfig,
) -> Result<Vec<Origin>, ConnectError> {
    if let Some(query) = &config.query {
        return Ok(vec![Origin::Query(query.clone())]);
    }
    let filter = &config.tables;
    let mut tables = connection
        .tables(&filter.types)
        .await
        .map_err(|error| error.into_task_error("cannot read the list of tables"))?;
    // A missing table is not an error, because it may be created later.
    match filter.unmatched(&tables) {
        Some(selection) => warn(
            "tables",
            format_args!(
                "no table matches {selection}; hint: check the name and its case, the user's \
                 privileges, and table.types for views and partitioned tables"
            ),
        ),
        None => resolve("tables"),
    }
    tables.retain(|table| filter.matches(table));
    let origins: Vec<Origin> = tables.into_iter().map(Origin::Table).collect();
    let mut topics = BTreeMap::new();
    for origin in &origins {
        let topic = topic_of(config, origin);
        if let Some(other) = topics.insert(topic.clone(), origin) {
            return Err(ConnectError::connect(format!(
                "tables {} and {} would both be written to topic {topic}; hint: select one as \
                 SCHEMA.TABLE in {}, and read the other with a second connector",
                name_of(other),
                name_of(origin),
                filter.setting()
            )));
        }
    }
    Ok(origins)
}

/// Reads the current definition of a table or query.
///
/// # Errors
/// The user cannot read all rows and columns, or the columns do not suit the mode.
pub async fn describe<D: SourceDialect>(
    connection: &mut D,
    config: &SourceConfig,
    origin: Origin,
) -> Result<Rows<D::Form>, ConnectError> {
    let name = name_of(&origin);
    let failed = |error: D::Error| match &origin {
        Origin::Query(_) => error.into_task_error("cannot run the query"),
        Origin::Table(_) => {
            let mut error = error.into_task_error(&format!("cannot read table {name}"));
            if !error.is_retriable() {
                error.message += "; hint: the user needs SELECT on all columns, unless `query` selects some of them";
            }
            error
        }
    };
    connection.begin().await.map_err(failed)?;
    let columns = connection.columns(&origin, config.numbers).await.map_err(failed)?;
    let mut mode = config.mode_of(&name)?;
    if let Origin::Table(table) = &origin {
        if connection.hides_rows(table).await.map_err(failed)? {
            return Err(ConnectError::connect(format!(
                "row-level security may hide rows of {name} from this user; hint: give the user \
                 BYPASSRLS or a policy USING (true), or read the visible rows with `query`"
            )));
        }
        if let Some(column) = mode.incrementing.as_ref().filter(|_| mode.timestamps.is_empty()) {
            let subject = format!("incrementing column of {name}");
            if connection.may_repeat(table, column).await.map_err(failed)? {
                warn(
                    &subject,
                    format_args!(
                        "column {column} of {name} is not unique, so a new row that repeats its \
                     highest value is never read; hint: add a unique index"
                    ),
                );
            } else {
                resolve(&subject);
            }
        }
    }
    if mode.incrementing.as_ref().is_some_and(String::is_empty) {
        mode.incrementing = connection.auto_increment_column(&origin).await.map_err(failed)?;
        if mode.incrementing.is_none() {
            return Err(ConnectError::connect(format!(
                "{name} has no auto-incremented column; hint: set incrementing.column.name"
            )));
        }
    }
    connection.run("COMMIT").await.map_err(failed)?;
    Rows::new::<D>(config, &mode, origin, columns)
}

/// Fails if a table has rows that polling would miss because their timestamp or incrementing column
/// is null.
pub async fn check_nulls<D: SourceDialect>(
    connection: &mut D,
    config: &SourceConfig,
    rows: &Rows<D::Form>,
) -> Result<(), ConnectError> {
    if !config.validates_non_null {
        return Ok(());
    }
    let read_error = |error: D::Error| error.into_task_error(&format!("cannot read {}", rows.name));
    let table = rows.origin.sql(Quotes(Some(D::QUOTE)));
    for condition in rows.mode.null_conditions() {
        let sql = format!("SELECT 1 FROM {table} WHERE {condition} LIMIT 1");
        connection.select(&sql).await.map_err(read_error)?;
        if !connection.fetch(1).await.map_err(read_error)?.is_empty() {
            return Err(ConnectError::connect(format!(
                "Cannot make incremental queries on {}: its rows where {condition} would not be read; \
                 hint: make the column NOT NULL, or set validate.non.null=false to skip these rows",
                rows.name
            )));
        }
        connection.run("COMMIT").await.map_err(read_error)?;
    }
    Ok(())
}
