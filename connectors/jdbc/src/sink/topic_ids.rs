//! Stores the ID of the topic from which a table's rows came, in a table in the same schema.
//!
//! The IDs are optional. If the sink cannot read or write them, it compares rows instead.

use ottla_connect_api::ConnectError;
use ottla_connect_api::data::{Schema, SchemaType, Value};

use super::dialect::SinkDialect;
use crate::{DatabaseError as _, Quotes, TOPIC_IDS_TABLE, TableName};

const COLUMNS: &str = "table_name VARCHAR(64), topic VARCHAR(255), topic_partition INT, \
                       topic_id VARCHAR(36), PRIMARY KEY (table_name, topic, topic_partition)";

/// The rows of one partition in one table.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct PartitionRows {
    pub table: TableName,
    /// The topic's name after transforms.
    pub topic: String,
    pub partition: i32,
}

/// Returns the stored ID. No transaction may be open.
pub async fn load<D: SinkDialect>(
    connection: &mut D,
    rows: &PartitionRows,
) -> Result<Option<String>, ConnectError> {
    let Entry { table, condition, .. } = Entry::new::<D>(rows)?;
    let loaded = async {
        connection.begin().await?;
        if connection.existing(&table).await?.is_empty() {
            return Ok(None);
        }
        let found =
            connection.query(&format!("SELECT topic_id FROM {table} WHERE {condition}")).await?;
        Ok(found.concat().pop().flatten())
    }
    .await;
    end_transaction(connection, loaded).await
}

/// Stores an ID. No transaction may be open.
pub async fn store<D: SinkDialect>(
    connection: &mut D,
    rows: &PartitionRows,
    id: &str,
    may_create: bool,
) -> Result<(), ConnectError> {
    let Entry { table, key, condition } = Entry::new::<D>(rows)?;
    let id = literal::<D>(id)?;
    let stored = async {
        connection.begin().await?;
        if connection.existing(&table).await?.is_empty() {
            if !may_create {
                return Ok(());
            }
            connection.run(&format!("CREATE TABLE {table} ({COLUMNS})")).await?;
        }
        let found = connection.query(&format!("SELECT 1 FROM {table} WHERE {condition}")).await?;
        let sql = if found.is_empty() {
            format!("INSERT INTO {table} VALUES ({key}, {id})")
        } else {
            format!("UPDATE {table} SET topic_id = {id} WHERE {condition}")
        };
        connection.run(&sql).await
    }
    .await;
    end_transaction(connection, stored).await
}

/// Formats a string as SQL.
pub fn literal<D: SinkDialect>(text: &str) -> Result<String, ConnectError> {
    let value = Value::String(text.to_owned());
    let sql = D::default_of(&value, &Schema::new(SchemaType::String), "varchar")?;
    Ok(sql.expect("a string is not null"))
}

/// The location of a stored ID, as SQL.
struct Entry {
    table: String,
    key: String,
    condition: String,
}

impl Entry {
    fn new<D: SinkDialect>(rows: &PartitionRows) -> Result<Entry, ConnectError> {
        let table =
            TableName { schema: rows.table.schema.clone(), name: TOPIC_IDS_TABLE.to_owned() };
        let name = literal::<D>(&rows.table.name)?;
        let topic = literal::<D>(&rows.topic)?;
        let partition = rows.partition;
        Ok(Entry {
            table: Quotes(Some(D::QUOTE)).table(&table),
            key: format!("{name}, {topic}, {partition}"),
            condition: format!(
                "table_name = {name} AND topic = {topic} AND topic_partition = {partition}"
            ),
        })
    }
}

/// Commits or rolls back. A permanent error, such as a missing privilege, is only logged.
async fn end_transaction<D: SinkDialect, T: Default>(
    connection: &mut D,
    outcome: Result<T, D::Error>,
) -> Result<T, ConnectError> {
    let failed = |error: D::Error| error.into_task_error(&format!("cannot use {TOPIC_IDS_TABLE}"));
    let error = match outcome {
        Ok(value) => return connection.run("COMMIT").await.map(|()| value).map_err(failed),
        // Another task created the table first.
        Err(error) if error.is_already_exists() => ConnectError::retriable(error.to_string()),
        Err(error) => failed(error),
    };
    if error.is_retriable() {
        return Err(error);
    }
    tracing::info!(%error, "replayed records will be compared with their rows");
    connection.run("ROLLBACK").await.map(|()| T::default()).map_err(failed)
}
