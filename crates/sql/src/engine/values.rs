//! `INSERT INTO … VALUES`.

use super::{Engine, InsertedRecord, TopicFilter, requested_language};
use crate::catalog::Source;
use crate::datum::{Datum, Row};
use crate::error::{Error, Result, refuse};
use crate::expression::{Compiler, Settings};
use crate::formats::codec::{Layout, codec};
use crate::formats::registered;
use crate::parser::syntax::{Expr, SourceKind};
use crate::types::{ColumnRole, SqlType};

impl Engine {
    fn insert_target(&self, name: &str) -> Result<&Source> {
        if let Some(source) = self.catalog.sources.get(name) {
            return Ok(source);
        }
        let same = self.catalog.sources.keys().find(|other| other.eq_ignore_ascii_case(name));
        let hint = match same {
            Some(other) if *other == other.to_uppercase() => {
                format!(
                    "\nDid you mean {other}? Hint: try removing double quotes from the source name."
                )
            }
            Some(other) => format!(
                "\nDid you mean \"{other}\"? Hint: wrap the source name in double quotes to make it case-sensitive."
            ),
            None => String::new(),
        };
        refuse!(UndefinedTable, "Cannot insert values into an unknown stream/table: `{name}`{hint}")
    }

    /// Returns the record for `INSERT … VALUES`, using a session's settings. Has no side effects.
    ///
    /// # Errors
    /// Fails if the values cannot be inserted into the source.
    pub fn build_insert_record(
        &self,
        name: &str,
        columns: &[String],
        values: &[Expr],
        settings: &Settings,
    ) -> Result<InsertedRecord> {
        let source = self.insert_target(name)?;
        let topic = &source.format.topic;
        if TopicFilter::read_only(&self.settings)?.contains(topic) {
            refuse!(InsufficientPrivilege, "Cannot insert values into read-only topic: {topic}");
        }
        if source.is_read_only {
            refuse!(
                InsufficientPrivilege,
                "Cannot insert values into read-only {}: {name}",
                source.kind.name()
            );
        }
        if source.format.window.is_some() {
            refuse!("Cannot insert values into windowed {}!", source.kind.name());
        }
        let is_writable = |role: &ColumnRole| matches!(role, ColumnRole::Key | ColumnRole::Value);
        let all = source.columns.iter().filter(|column| is_writable(&column.role));
        let names: Vec<_> = if columns.is_empty() {
            all.clone().map(|column| column.name.clone()).collect()
        } else {
            columns.to_vec()
        };
        if names.len() != values.len() && !columns.is_empty() {
            refuse!(
                "Failed to prepare statement: Expected number columns and values to match: {}, {}",
                columns.len(),
                values.len()
            );
        }
        if names.len() != values.len() {
            refuse!(
                "Expected a value for each column. Expected Columns: {names:?}. Got {} values",
                values.len()
            );
        }
        let mut timestamp = (self.function_context.now)();
        let mut row: Vec<(String, Datum)> = Vec::new();
        for (column, value) in names.iter().zip(values) {
            let kind = match all.clone().find(|known| known.name == *column) {
                Some(known) => known.kind.clone(),
                None if column == "ROWTIME" => SqlType::Bigint,
                None if ["ROWPARTITION", "ROWOFFSET"].contains(&&column[..]) => {
                    refuse!("Inserting into column `{column}` is not allowed.")
                }
                None => refuse!(UndefinedColumn, "Column name {column} does not exist."),
            };
            if let Some(source) = first_qualifier(value) {
                refuse!(
                    "Failed to prepare statement: '{source}' is not a valid stream/table name or alias."
                );
            }
            let mut compiler = Compiler::new(&[], &self.functions, settings);
            compiler.rules = requested_language(settings).rules();
            let value = compiler.evaluate_for_insert(value, column, &kind).map_err(|error| {
                error.context(&format!("Failed to insert values into '{name}'. "))
            })?;
            match (column == "ROWTIME", value.as_i64()) {
                (true, Some(time)) => timestamp = time,
                _ => row.push((column.clone(), value)),
            }
        }
        let part = |role: ColumnRole| -> (Vec<(String, SqlType)>, Row) {
            let columns = source.columns.iter().filter(|column| column.role == role);
            let value = |name: &str| {
                row.iter().find(|(column, _)| column == name).map(|(_, value)| value.clone())
            };
            columns
                .map(|column| {
                    (
                        (column.name.clone(), column.kind.clone()),
                        value(&column.name).unwrap_or_default(),
                    )
                })
                .unzip()
        };
        let (key_columns, key) = part(ColumnRole::Key);
        let (value_columns, value) = part(ColumnRole::Value);
        if source.kind == SourceKind::Table && key.iter().any(Datum::is_null) {
            refuse!(
                NotNullViolation,
                "Failed to insert values into '{name}'. Value for primary key column(s) is required for tables"
            );
        }
        let format = &source.format;
        let write = |part: &str,
                     format: &crate::formats::Format,
                     is_unwrapped,
                     columns: &[(String, SqlType)],
                     row: &Row| {
            if row.iter().all(Datum::is_null) && (part == "key" || is_unwrapped && row.len() == 1) {
                return Ok(None);
            }
            let subject = format!("{}-{part}", source.format.topic);
            let codec =
                codec(format, &Layout { columns, is_unwrapped, subject: &subject }, &self.schemas)?;
            let written = columns.iter().zip(row).filter(|(_, value)| !value.is_null());
            registered::check_fields(&*codec, &subject, written.map(|((name, _), _)| name))?;
            codec.write(row).map(Some).map_err(|error| {
                Error::new(format!(
                    "Failed to insert values into '{name}'. Could not serialize {part}: {error}"
                ))
            })
        };
        Ok(InsertedRecord {
            topic: format.topic.clone(),
            key: write("key", &format.key, format.is_key_unwrapped, &key_columns, &key)?,
            value: write(
                "value",
                &format.value,
                format.is_value_unwrapped,
                &value_columns,
                &value,
            )?,
            timestamp,
        })
    }
}

/// Returns the first source qualifier in an expression. Inserted values cannot refer to a source.
fn first_qualifier(value: &Expr) -> Option<String> {
    let mut found = None;
    value.visit(&mut |part| {
        if let Expr::Column(Some(source), ..) = part {
            found = found.take().or(Some(source.clone()));
        }
    });
    found
}
