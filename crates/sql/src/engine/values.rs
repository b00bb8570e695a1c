//! `INSERT INTO … VALUES`.

use super::table::{is_default, table_row};
use super::{Engine, InsertedRecord, TopicFilter, requested_language};
use crate::catalog::{Source, is_reserved};
use crate::datum::{Datum, Row};
use crate::error::{Error, Result, refuse};
use crate::expression::{Compiler, Settings};
use crate::formats::codec::{Layout, codec};
use crate::formats::registered;
use crate::names;
use crate::parser::syntax::{Expr, SourceKind};
use crate::rules::{Language, Rules};
use crate::types::{Column, ColumnRole, SqlType};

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
    /// `now_ms` is the value of `NOW()`, which all rows of a statement share.
    ///
    /// # Errors
    /// Fails if the values cannot be inserted into the source.
    pub fn build_insert_record(
        &self,
        name: &str,
        columns: &[String],
        values: &[Expr],
        settings: &Settings,
        now_ms: i64,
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
        let language = if source.rules.is_some() {
            Language::Postgresql
        } else {
            requested_language(settings)
        };
        let is_writable =
            |column: &&Column| matches!(column.role, ColumnRole::Key | ColumnRole::Value);
        let writable: Vec<_> = source.visible_columns().filter(is_writable).collect();
        let (given, time) = given_values(&writable, columns, values, language)?;
        let mut compiler = Compiler::new(&[], &self.functions, settings);
        compiler.rules = language.rules();
        let mut timestamp = (self.function_context.now)();
        compiler.statement_time = Some(now_ms);
        let failed =
            |error: Error| error.context(&format!("Failed to insert values into '{name}'. "));
        if let Some(time) = time {
            let time =
                compiler.evaluate_for_insert(time, "ROWTIME", &SqlType::Bigint).map_err(failed)?;
            timestamp = time.as_i64().unwrap_or(timestamp);
        }
        let (key, value) = match &source.rules {
            Some(rules) => table_row(&mut compiler, source, rules, &given),
            None => declared_row(&mut compiler, source.kind, &writable, &given),
        }
        .map_err(failed)?;
        let pair = |column: &Column| (column.name.clone(), column.kind.clone());
        let key_columns: Vec<_> = source.key().map(pair).collect();
        let value_columns: Vec<_> = source.value().map(pair).collect();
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

/// Returns the value that a row of `VALUES` has for each column, and the one for `ROWTIME`.
fn given_values<'v>(
    writable: &[&Column],
    names: &[String],
    values: &'v [Expr],
    language: Language,
) -> Result<(Vec<Option<&'v Expr>>, Option<&'v Expr>)> {
    if let Some(source) = values.iter().find_map(first_qualifier) {
        refuse!(
            "Failed to prepare statement: '{source}' is not a valid stream/table name or alias."
        );
    }
    let known = writable.iter().map(|column| &column.name[..]);
    let mut given = vec![None; writable.len()];
    if names.is_empty() {
        let is_short = values.len() < given.len() && language == Language::Ksqldb;
        if is_short || values.len() > given.len() {
            let names = Vec::from_iter(known);
            refuse!(
                "Expected a value for each column. Expected Columns: {names:?}. Got {} values",
                values.len()
            );
        }
        given.splice(..values.len(), values.iter().map(Some));
        return Ok((given, None));
    }
    if names.len() != values.len() {
        refuse!(
            "Failed to prepare statement: Expected number columns and values to match: {}, {}",
            names.len(),
            values.len()
        );
    }
    let mut time = None;
    for (name, value) in names.iter().zip(values) {
        let is_pseudocolumn = |pseudocolumn: &str| name.eq_ignore_ascii_case(pseudocolumn);
        match names::find(name, known.clone()).filter(|_| !is_reserved(name)) {
            Some(index) if given[index].is_none() => given[index] = Some(value),
            Some(_) if language == Language::Ksqldb => {}
            Some(_) => refuse!(DuplicateColumn, "The column {name} is listed twice."),
            None if is_pseudocolumn("ROWTIME") => time = Some(value),
            None if is_pseudocolumn("ROWPARTITION") || is_pseudocolumn("ROWOFFSET") => {
                refuse!("Inserting into column `{name}` is not allowed.")
            }
            None => refuse!(UndefinedColumn, "Column name {name} does not exist."),
        }
    }
    Ok((given, time))
}

/// Returns the key and the value of a row of a stream or table that ksqlDB's language has declared.
fn declared_row(
    compiler: &mut Compiler<'_>,
    kind: SourceKind,
    writable: &[&Column],
    given: &[Option<&Expr>],
) -> Result<(Row, Row)> {
    let (mut key, mut row) = (Row::new(), Row::new());
    for (column, given) in writable.iter().zip(given) {
        let given = given.filter(|value| !is_default(value));
        let value =
            given.map(|value| compiler.evaluate_for_insert(value, &column.name, &column.kind));
        let value = value.transpose()?.unwrap_or_default();
        if column.role != ColumnRole::Key {
            row.push(value);
            continue;
        }
        if kind == SourceKind::Table && value.is_null() {
            refuse!(NotNullViolation, "Value for primary key column(s) is required for tables");
        }
        let is_rounded = matches!(column.kind, SqlType::Time | SqlType::Timestamp)
            && compiler.rules == Rules::Postgresql;
        if let Some(given) = given.filter(|_| is_rounded && kind == SourceKind::Table)
            && compiler
                .evaluate_time(given, &column.kind)?
                .as_i64()
                .is_some_and(|time_us| time_us % 1000 != 0)
        {
            refuse!(
                DatetimeFieldOverflow,
                "The primary key {} holds milliseconds, but the value has more digits. Round it.",
                column.name
            );
        }
        key.push(value);
    }
    Ok((key, row))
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
