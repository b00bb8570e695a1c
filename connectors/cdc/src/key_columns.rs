//! The columns and the format of a table's record keys. Performs no I/O.
//!
//! Keys are stored data, so a connector keeps the format with which it has started. In the first
//! format, custom key columns have the table's order, and a conversion can give different rows the
//! same key. The offsets of a connector that uses the second format say so.

use ottla_connect_api::ConnectError;
use ottla_connect_api::config::{Settings, invalid};
use ottla_connect_api::json::Json;

use crate::filters::NamePatterns;
use crate::key_widths::KeyWidths;
use crate::keys::{KEY_COLUMNS, KEY_ORDER, mode};

/// Offset field that holds the format of the keys, unless it is the first.
const FORMAT: &str = "key_format";

/// Custom key columns that override the tables' primary keys (`message.key.columns`).
pub struct KeyColumns {
    listed: Vec<KeyColumn>,
    order: Option<Order>,
    has_first_format: bool,
    pub(crate) widths: KeyWidths,
}

/// The order of a custom key's fields, which determines the record's partition. Debezium uses the
/// listed order.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Order {
    Listed,
    Table,
}

/// One column of an entry in `message.key.columns`.
struct KeyColumn {
    /// The entry's table expression without escapes, which is a table's name unless it has wildcards.
    table: String,
    column: String,
    /// Matches `SCHEMA.TABLE.COLUMN`.
    pattern: NamePatterns,
}

impl KeyColumn {
    fn matches(&self, schema: &str, table: &str, column: &str) -> bool {
        self.pattern.matches(&format!("{schema}.{table}.{column}"))
    }
}

impl KeyColumns {
    /// Parses `TABLES:COLUMN,COLUMN;TABLES:COLUMN`, where `TABLES` is a regular expression.
    ///
    /// # Errors
    /// Fails if the value is malformed.
    pub fn new(settings: &Settings) -> Result<KeyColumns, ConnectError> {
        let text = &settings.string(KEY_COLUMNS);
        let to_error = || {
            let reason = "expected the form SCHEMA.TABLE:COLUMN,COLUMN;SCHEMA.TABLE:COLUMN";
            ConnectError::config(invalid(KEY_COLUMNS, text, reason))
        };
        let mut names = Vec::new();
        for part in text.split(';').map(str::trim).filter(|part| !part.is_empty()) {
            let (tables, columns) = part.rsplit_once(':').ok_or_else(to_error)?;
            for column in columns.split(',').map(str::trim) {
                if tables.trim().is_empty() || column.is_empty() {
                    return Err(to_error());
                }
                let tables = tables.trim();
                names.push(KeyColumn {
                    table: tables.replace('\\', ""),
                    column: column.to_owned(),
                    pattern: NamePatterns::from_items(
                        KEY_COLUMNS,
                        vec![format!("(?:{tables})\\.{column}")],
                    )?,
                });
            }
        }
        let order = match mode(settings, KEY_ORDER).as_str() {
            "listed" => Some(Order::Listed),
            "table" => Some(Order::Table),
            _ => None,
        };
        Ok(KeyColumns {
            listed: names,
            order,
            has_first_format: true,
            widths: KeyWidths::default(),
        })
    }

    /// Selects the format of the keys from the connector's stored offset, if it has one.
    pub fn resume(&mut self, offset: Option<&Json>) {
        self.widths = KeyWidths::resume(offset);
        self.has_first_format = offset.is_some_and(|offset| offset.get(FORMAT).is_none());
        if !self.has_first_format {
            self.order.get_or_insert(Order::Listed);
        }
    }

    /// Returns true if the connector has written keys in the first format.
    pub fn has_first_format(&self) -> bool {
        self.has_first_format
    }

    /// Returns the field that each of the connector's stored offsets must have.
    pub fn offset_field(&self) -> Option<(String, Json)> {
        (!self.has_first_format).then(|| (FORMAT.to_owned(), Json::Integer(2)))
    }

    /// Returns a table's key columns: the custom columns if there are any, and otherwise `primary`.
    ///
    /// # Errors
    /// Fails if the table lacks a column that is listed for it by name, and the remaining columns
    /// may not identify a row. An entry with wildcards may list columns that only some tables have.
    pub fn key<'a>(
        &self,
        schema: &str,
        table: &str,
        columns: impl Iterator<Item = &'a str>,
        primary: &[String],
    ) -> Result<Vec<String>, ConnectError> {
        let custom = self.for_table(schema, table, columns);
        let key = custom.map_or_else(|| primary.to_vec(), |key| self.ordered(schema, table, key));
        let name = format!("{schema}.{table}");
        let subject = format!("{KEY_COLUMNS} of {name}");
        let missing = self.listed.iter().find(|listed| {
            listed.table.eq_ignore_ascii_case(&name)
                && !key.iter().any(|column| listed.matches(schema, table, column))
        });
        let Some(KeyColumn { column, .. }) = missing else {
            ottla_connect_warnings::resolve(&subject);
            return Ok(key);
        };
        let message = format!("{KEY_COLUMNS} lists the column {column}, which {name} lacks");
        let is_unique = !primary.is_empty() && primary.iter().all(|column| key.contains(column));
        if !key.is_empty() && !is_unique {
            return Err(ConnectError::config(format!(
                "{message}, so different rows could get the same key; hint: correct the setting"
            )));
        }
        ottla_connect_warnings::warn(&subject, message);
        Ok(key)
    }

    fn ordered(&self, schema: &str, table: &str, key: Vec<String>) -> Vec<String> {
        let mut listed = key.clone();
        listed.sort_by_key(|column| {
            self.listed.iter().position(|listed| listed.matches(schema, table, column))
        });
        if self.order.is_none() && listed != key {
            let message = format!(
                "the keys of {schema}.{table} have the columns of {KEY_COLUMNS} in the table's \
                 order, so their partitions differ from Debezium's; hint: set {KEY_ORDER}=listed \
                 for a new topic or one that Debezium wrote, or {KEY_ORDER}=table to keep the keys"
            );
            ottla_connect_warnings::warn(&message, &message);
        }
        if self.order == Some(Order::Listed) { listed } else { key }
    }

    /// Returns a table's custom key columns in the table's order, or `None` if its key is not overridden.
    pub fn for_table<'a>(
        &self,
        schema: &str,
        table: &str,
        columns: impl Iterator<Item = &'a str>,
    ) -> Option<Vec<String>> {
        let is_key =
            |column: &&str| self.listed.iter().any(|key| key.matches(schema, table, column));
        let key: Vec<String> = columns.filter(is_key).map(str::to_owned).collect();
        (!key.is_empty()).then_some(key)
    }
}
