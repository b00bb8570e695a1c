//! Recovers the labels of `ENUM` and `SET` columns that the server prints incorrectly.
//!
//! `SHOW CREATE TABLE` and `information_schema` replace characters above U+FFFF, such as emoji,
//! with `?`. The binary log stores only a label's number. A label containing a question mark is
//! therefore uncertain until the server has converted its number to a value.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use ottla_connect_api::ConnectError;
use ottla_connect_warnings as warnings;
use tokio::time::Instant;

use super::catalog::{SchemaChange, TableChange, to_sql};
use super::definition::{Column, DataType, Definition, TableName};
use super::reader::Reader;
use crate::binlog::{Rows, Value};
use crate::client::{Connection, Flavor, MySqlError, Row, failed, quoted_name};

/// Timeout for searching a table's rows, and for acquiring the necessary lock.
const SEARCH_TIMEOUT: Duration = Duration::from_secs(10);
/// Delay before retrying the lookup for a label that was not found.
const RETRY_INTERVAL: Duration = Duration::from_secs(10);
/// Maximum number of distinct `SET` values that a search returns.
const SET_VALUES_MAX: usize = 10_000;

/// Identifies a label by its column index and its index within that column.
type LabelId = (usize, usize);

/// The results of earlier lookups.
#[derive(Default)]
pub struct LabelLookups(BTreeMap<TableName, BTreeMap<LabelId, Lookup>>);

enum Lookup {
    Confirmed,
    FailedAt(Instant),
}

impl LabelLookups {
    /// Discards the cached lookups for a table whose definition has changed.
    pub fn forget(&mut self, table: &TableName) {
        self.0.remove(table);
    }

    fn is_due(&self, table: &TableName, label: LabelId) -> bool {
        match self.0.get(table).and_then(|lookups| lookups.get(&label)) {
            None => true,
            Some(Lookup::Confirmed) => false,
            Some(Lookup::FailedAt(time)) => time.elapsed() >= RETRY_INTERVAL,
        }
    }

    fn set(&mut self, table: &TableName, label: LabelId, lookup: Lookup) {
        self.0.entry(table.clone()).or_default().insert(label, lookup);
    }
}

/// Returns true if the server prints `label` as `printed`.
pub fn prints_as(label: &str, printed: &str) -> bool {
    let replace = |character: char| if character > '\u{ffff}' { '?' } else { character };
    label == printed || label.chars().map(replace).eq(printed.chars())
}

/// Returns any labels in a table that may have lost characters.
pub fn uncertain(definition: &Definition) -> Vec<LabelId> {
    let mut labels = Vec::new();
    for (column_index, column) in definition.columns.iter().enumerate() {
        let charset = column.charset.as_deref().unwrap_or("utf8mb4");
        if ["utf8mb4", "utf16", "utf16le", "utf32", "gb18030"].contains(&charset) {
            let indexes =
                (0..column.labels.len()).filter(|index| column.labels[*index].contains('?'));
            labels.extend(indexes.map(|index| (column_index, index)));
        }
    }
    labels
}

impl Reader {
    /// Corrects the labels in the definitions that a snapshot has read.
    pub(super) async fn correct_snapshot_labels(
        &mut self,
        queries: &mut Connection,
        changes: &mut [SchemaChange],
    ) -> Result<(), ConnectError> {
        self.label_lookups = LabelLookups::default();
        for change in changes.iter_mut().filter_map(|change| change.table.as_mut()) {
            let Some(definition) = &change.definition else { continue };
            let labels = uncertain(definition);
            if labels.is_empty() || !self.config.has_table(&change.name) {
                continue;
            }
            if let Some(corrected) =
                self.correct(queries, &change.name, definition, &labels).await?
            {
                change.definition = Some(Arc::new(corrected));
                self.catalog.set(change);
            }
        }
        Ok(())
    }

    /// Looks up the `uncertain` labels that these rows use. Returns true if the table's definition has changed.
    pub(super) async fn correct_row_labels(
        &mut self,
        rows: &Rows,
        uncertain: &[LabelId],
    ) -> Result<bool, ConnectError> {
        let name = self.catalog.folded(&TableName::new(&rows.table.database, &rows.table.table));
        let mut due = uncertain.to_vec();
        due.retain(|label| self.label_lookups.is_due(&name, *label));
        let mut used = used_labels(rows, &due);
        let Some(definition) = self.catalog.table(&name).filter(|_| !used.is_empty()).cloned()
        else {
            return Ok(false);
        };
        // The rows may have been matched against the binlog's own table description rather than
        // this definition.
        used.retain(|(column, index)| {
            definition.columns.get(*column).is_some_and(|column| *index < column.labels.len())
        });
        let mut queries = self.connect().await?;
        let timeout = format!("SET SESSION lock_wait_timeout = {}", SEARCH_TIMEOUT.as_secs());
        queries.execute(&timeout).await.map_err(failed("cannot look up labels"))?;
        let corrected = self.correct(&mut queries, &name, &definition, &used).await?;
        queries.close().await;
        for (column, index) in used {
            if self.label_lookups.is_due(&name, (column, index)) {
                self.label_lookups.set(&name, (column, index), Lookup::FailedAt(Instant::now()));
                let column = &definition.columns[column];
                warnings::warn(
                    &format!("labels of {name}.{}", column.name),
                    format!(
                        "cannot confirm the label '{}' of column {name}.{}, in which the server may have replaced characters with '?'; \
                     hint: set binlog_row_metadata=FULL, or grant the connector's user CREATE TEMPORARY TABLES",
                        column.labels[index], column.name
                    ),
                );
            }
        }
        let Some(corrected) = corrected else { return Ok(false) };
        let database = name.database.clone();
        let change = TableChange {
            kind: "ALTER",
            lineage: self.catalog.lineage(&name),
            name,
            previous: None,
            definition: Some(Arc::new(corrected)),
        };
        self.catalog.set(&change);
        let change = SchemaChange { database, ddl: String::new(), table: Some(change) };
        self.record_recovered(&[change]).await?;
        Ok(true)
    }

    /// Looks up labels, and returns the definition with the corrected labels if any differ.
    async fn correct(
        &mut self,
        queries: &mut Connection,
        name: &TableName,
        definition: &Definition,
        labels: &[LabelId],
    ) -> Result<Option<Definition>, ConnectError> {
        let mut corrected = definition.clone();
        for same_column in labels.chunk_by(|left, right| left.0 == right.0) {
            let column_index = same_column[0].0;
            let column = &mut corrected.columns[column_index];
            let indexes: Vec<usize> = same_column.iter().map(|(_, index)| *index).collect();
            let found = look_up(queries, name, column, &indexes).await;
            for (index, label) in found.map_err(failed("cannot look up labels"))? {
                // The table may have been altered in the meantime.
                let Some(known) =
                    column.labels.get_mut(index).filter(|known| prints_as(&label, known))
                else {
                    continue;
                };
                self.label_lookups.set(name, (column_index, index), Lookup::Confirmed);
                if *known != label {
                    column.default.take_if(|default| default.contains('?'));
                    *known = label;
                }
            }
        }
        Ok((corrected != *definition).then_some(corrected))
    }
}

/// Returns the labels that occur in the rows, sorted. Unreadable rows are reported when they are
/// converted.
fn used_labels(rows: &Rows, labels: &[LabelId]) -> Vec<LabelId> {
    let mut used = BTreeSet::new();
    let mut images = rows.images();
    let mut cells = Vec::new();
    while !labels.is_empty() && images.read(&mut cells).unwrap_or(false) {
        used.extend(labels.iter().copied().filter(|(column, index)| match cells.get(*column) {
            Some(Value::Enum(number)) => usize::from(*number) == index + 1,
            Some(Value::Set(bits)) => bits & set_bit(*index) != 0,
            _ => false,
        }));
    }
    used.into_iter().collect()
}

fn set_bit(index: usize) -> u64 {
    1_u64.checked_shl(index as u32).unwrap_or(0)
}

/// Returns labels keyed by index, omitting any that the server does not reveal.
async fn look_up(
    queries: &mut Connection,
    table: &TableName,
    column: &Column,
    indexes: &[usize],
) -> Result<Vec<(usize, String)>, MySqlError> {
    let is_set = column.data_type == DataType::Set;
    let number = |index: &usize| if is_set { set_bit(*index) } else { *index as u64 + 1 };
    let numbers: Vec<u64> = indexes.iter().map(number).collect();
    let name = quoted_name(&column.name);
    let mut rows = match queries.flavor() {
        Flavor::MariaDb => convert_in_variable(queries, table, &name, &numbers).await,
        Flavor::MySql => convert_in_temporary_table(queries, table, &name, &numbers).await,
    };
    if matches!(rows, Err(MySqlError::Server { .. })) {
        rows = search_rows(queries, table, column, &numbers).await;
    }
    let rows = match rows {
        Err(MySqlError::Server { .. }) => Vec::new(),
        rows => rows?,
    };
    let mut labels = Vec::new();
    for row in rows {
        let [Some(number), Some(value)] = &row[..] else { continue };
        let Ok(number) = number.parse::<u64>() else { continue };
        if is_set {
            let indexes = (0..u64::BITS as usize).filter(|index| number & set_bit(*index) != 0);
            labels.extend(indexes.zip(value.split(',').map(str::to_owned)));
        } else if let Some(index) = number.checked_sub(1) {
            labels.push((index as usize, value.clone()));
        }
    }
    Ok(labels)
}

/// Converts numbers to values using a variable of the column's type. Requires no privileges.
async fn convert_in_variable(
    queries: &mut Connection,
    table: &TableName,
    column: &str,
    numbers: &[u64],
) -> Result<Vec<Row>, MySqlError> {
    let mut rows = Vec::new();
    for number in numbers {
        let sql = format!(
            "BEGIN NOT ATOMIC DECLARE v TYPE OF {}.{column}; SET v = {number}; SELECT {number}, v; END",
            to_sql(table)
        );
        rows.extend(queries.query(&sql).await?);
    }
    Ok(rows)
}

/// Converts numbers to values using a temporary table with a copy of the column. Requires
/// `CREATE TEMPORARY TABLES`.
async fn convert_in_temporary_table(
    queries: &mut Connection,
    table: &TableName,
    column: &str,
    numbers: &[u64],
) -> Result<Vec<Row>, MySqlError> {
    let copy = to_sql(&TableName::new(&table.database, "__ottla_labels"));
    let create = format!(
        "CREATE TEMPORARY TABLE {copy} SELECT {column} AS v FROM {} LIMIT 0",
        to_sql(table)
    );
    queries.execute(&create).await?;
    let values: Vec<String> = numbers.iter().map(|number| format!("({number})")).collect();
    let rows = async {
        queries.execute(&format!("INSERT INTO {copy} (v) VALUES {}", values.join(", "))).await?;
        queries.query(&format!("SELECT CAST(v AS UNSIGNED), v FROM {copy}")).await
    }
    .await;
    queries.execute(&format!("DROP TEMPORARY TABLE {copy}")).await?;
    rows
}

/// Searches the table for rows that use the labels.
async fn search_rows(
    queries: &mut Connection,
    table: &TableName,
    column: &Column,
    numbers: &[u64],
) -> Result<Vec<Row>, MySqlError> {
    let name = quoted_name(&column.name);
    let (condition, limit) = if column.data_type == DataType::Set {
        let mask = numbers.iter().fold(0, |mask, bit| mask | bit);
        (format!("{name} & {mask}"), if numbers.len() == 1 { 1 } else { SET_VALUES_MAX })
    } else {
        let list: Vec<String> = numbers.iter().map(u64::to_string).collect();
        (format!("{name} + 0 IN ({})", list.join(", ")), numbers.len())
    };
    let sql = format!(
        "SELECT /*+ MAX_EXECUTION_TIME({}) */ DISTINCT CAST({name} AS UNSIGNED), {name} FROM {} WHERE {condition} LIMIT {limit}",
        SEARCH_TIMEOUT.as_millis(),
        to_sql(table)
    );
    queries.query(&sql).await
}
