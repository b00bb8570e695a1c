//! Finds the selected tables and checks that all of their rows can be read. Each poll and
//! configuration validation run the same checks.

use std::collections::BTreeMap;

use ottla_connect_api::ConnectError;

use super::conditions::Conditions;
use super::config::SourceConfig;
use super::dialect::{Origin, SourceDialect};
use super::rows::{Rows, name_of, topic_of};
use crate::{DatabaseError as _, Quotes};

/// The query or a selected table.
pub struct Selected {
    pub origin: Origin,
    /// Whether a problem skips the table instead of failing the task. This applies to unlogged
    /// tables that were not listed by name, because they usually hold temporary data.
    is_optional: bool,
}

impl Selected {
    /// Returns `error`, unless the table can be skipped with a warning.
    fn skip(&self, conditions: &mut Conditions, error: ConnectError) -> Result<(), ConnectError> {
        if !self.is_optional || error.is_retriable() {
            return Err(error);
        }
        let name = name_of(&self.origin);
        conditions.warn(format!("unlogged table {name} is not read: {}", error.message));
        Ok(())
    }
}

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
        let mut conditions = Conditions::default();
        for selected in select(&mut connection, config, &mut conditions).await? {
            inspect(&mut connection, config, &mut conditions, &selected, true).await?;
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
pub async fn select<D: SourceDialect>(
    connection: &mut D,
    config: &SourceConfig,
    conditions: &mut Conditions,
) -> Result<Vec<Selected>, ConnectError> {
    if let Some(query) = &config.query {
        return Ok(vec![Selected { origin: Origin::Query(query.clone()), is_optional: false }]);
    }
    let filter = &config.tables;
    let failed = |error: D::Error| error.into_task_error("cannot read the list of tables");
    let mut tables = connection.tables(&filter.types).await.map_err(failed)?;
    // A missing table is not an error, because it may be created later.
    if let Some(selection) = filter.unmatched(&tables) {
        conditions.warn(format!(
            "no table matches {selection}; hint: check the name and its case, the user's \
             privileges, and table.types for views and partitioned tables"
        ));
    }
    let optional = if filter.lists_names() {
        Vec::new()
    } else {
        connection.unlogged_tables().await.map_err(failed)?
    };
    tables.retain(|table| filter.matches(table));
    // The other tables claim their topics first.
    tables.sort_by_key(|table| optional.contains(table));
    let mut owners = BTreeMap::new();
    let mut all = Vec::new();
    for table in tables {
        let name = table.full_name();
        let selected =
            Selected { is_optional: optional.contains(&table), origin: Origin::Table(table) };
        let topic = topic_of(config, &selected.origin);
        if let Some(owner) = owners.get(&topic) {
            let error = ConnectError::connect(format!(
                "tables {owner} and {name} would both be written to topic {topic}; hint: select \
                 one as SCHEMA.TABLE in {}, and read the other with a second connector",
                filter.setting()
            ));
            selected.skip(conditions, error)?;
        } else {
            owners.insert(topic, name);
            all.push(selected);
        }
    }
    Ok(all)
}

/// Describes and checks a table or query. Returns `None` if it is skipped. `is_first_poll` adds the
/// checks that are too expensive for every poll.
///
/// # Errors
/// Polling would not find all rows and columns.
pub async fn inspect<D: SourceDialect>(
    connection: &mut D,
    config: &SourceConfig,
    conditions: &mut Conditions,
    selected: &Selected,
    is_first_poll: bool,
) -> Result<Option<Rows<D::Form>>, ConnectError> {
    let inspected = async {
        let rows = describe(connection, config, conditions, selected.origin.clone()).await?;
        check_nulls(connection, config, &rows, is_first_poll).await.map(|()| Some(rows))
    }
    .await;
    let Err(error) = inspected else { return inspected };
    selected.skip(conditions, error)?;
    connection.run("ROLLBACK").await.map_err(|error| error.into_task_error("cannot roll back"))?;
    Ok(None)
}

/// Reads the current definition of a table or query.
///
/// # Errors
/// The user cannot read all columns, or the columns do not suit the mode.
async fn describe<D: SourceDialect>(
    connection: &mut D,
    config: &SourceConfig,
    conditions: &mut Conditions,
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
    let columns = connection.columns(&origin, config.numbers, config.keeps_rounded_types);
    let columns = columns.await.map_err(failed)?;
    let mut mode = config.mode_of(&name)?;
    if let Origin::Table(table) = &origin {
        if connection.hides_rows(table).await.map_err(failed)? {
            return Err(ConnectError::connect(format!(
                "row-level security hides rows of {name}, and no policy names this user; hint: \
                 give the user BYPASSRLS or a policy, or read the visible rows with `query`"
            )));
        }
        if let Some(column) = mode.incrementing.as_ref().filter(|_| mode.timestamps.is_empty())
            && connection.may_repeat(table, column).await.map_err(failed)?
        {
            conditions.warn(format!(
                "column {column} of {name} is not unique, so a new row that repeats its highest \
                 value is never read; hint: add a unique index"
            ));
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

/// Looks for rows that polling would miss because their timestamp or incrementing column has no
/// usable value. As in Confluent's source, a null in a table fails the task. The other cases fail it
/// only if `validate.non.null` is explicitly enabled.
async fn check_nulls<D: SourceDialect>(
    connection: &mut D,
    config: &SourceConfig,
    rows: &Rows<D::Form>,
    is_first_poll: bool,
) -> Result<(), ConnectError> {
    if config.validates_non_null == Some(false) || (config.query.is_some() && !is_first_poll) {
        return Ok(());
    }
    let read_error = |error: D::Error| rows.read_error(error);
    let table = rows.origin.sql(Quotes(Some(D::QUOTE)));
    let no_time = rows.mode.no_time_condition::<D>().filter(|_| is_first_poll);
    for condition in rows.mode.null_conditions().iter().chain(&no_time) {
        let sql = format!("SELECT 1 FROM {table} WHERE {condition} LIMIT 1");
        connection.select(&sql).await.map_err(read_error)?;
        if !connection.fetch(1).await.map_err(read_error)?.is_empty() {
            let message = format!(
                "{}: its rows where {condition} would not be read; hint: give these rows a valid \
                 value, or set validate.non.null=false to skip them",
                rows.name
            );
            let is_null_in_table = config.query.is_none() && Some(condition) != no_time.as_ref();
            if is_null_in_table || config.validates_non_null == Some(true) {
                let message = format!("Cannot make incremental queries on {message}");
                return Err(ConnectError::connect(message));
            }
            ottla_connect_warnings::skipped(&message, &message);
        }
        connection.run("COMMIT").await.map_err(read_error)?;
    }
    Ok(())
}
