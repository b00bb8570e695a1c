//! PostgreSQL's `CREATE TABLE`, and the records of such a table's rows.
//!
//! The value of a record is a JSON object with all columns. The key is one with the primary key, in
//! the form that all equal values share, or else with a random UUID.

use super::Engine;
use super::create::DEFAULT_SIZE;
use super::properties::WithClause;
use crate::batch::canonical;
use crate::catalog::{Source, TopicFormat};
use crate::datum::{Datum, Row};
use crate::error::{Result, refuse};
use crate::expression::Compiler;
use crate::formats::{FormatKind, support};
use crate::names::shown;
use crate::parser::syntax::{ColumnRule, Constraint, CreateSource, DEFAULT, Expr, SourceKind};
use crate::parser::{Relations as _, parse_expression};
use crate::rules::Rules;
use crate::text_form;
use crate::types::{Column, SqlType};

/// The key column of a table without a primary key. No column can have this name without quotes.
const HIDDEN_KEY: &str = "ROWKEY";

impl Engine {
    /// Rejects a new name that PostgreSQL's language could not tell from an existing one.
    pub(super) fn check_shown_name(&self, name: &str) -> Result<()> {
        let is_same = |other: &String| other != name && shown(other) == shown(name);
        match self.catalog.similar(name).into_iter().find(is_same) {
            Some(other) if !self.is_replay() => refuse!(DuplicateTable, "{other} already exists."),
            _ => Ok(()),
        }
    }

    /// Returns the table that a statement without `WITH` creates.
    pub(super) fn plain_table(
        &self,
        create: &CreateSource,
        rules: &[ColumnRule],
    ) -> Result<Source> {
        let topic = WithClause::new(&create.properties, true)?.string("KAFKA_TOPIC");
        let topic = topic.expect("the parser names the topic");
        let mut keys = Vec::new();
        let mut values: Vec<Column> = Vec::new();
        let mut rules = rules.to_vec();
        for (column, rule) in create.elements.iter().zip(&mut rules) {
            if column.name == HIDDEN_KEY || values.iter().any(|other| other.name == column.name) {
                refuse!(DuplicateColumn, "The table already has a column {}.", column.name);
            }
            if column.constraint == Constraint::PrimaryKey {
                if column.kind.any(&|kind| matches!(kind, SqlType::Json | SqlType::Map(..))) {
                    refuse!(UndefinedObject, "A primary key cannot have the type {}.", column.kind);
                }
                keys.push(Column::key(&column.name, column.kind.clone()));
            }
            let column = Column::value(&column.name, column.kind.clone());
            let mut compiler = Compiler::new(&[], &self.functions, &self.settings);
            compiler.rules = Rules::Postgresql;
            let default = assigned(&mut compiler, &column, rule, None)?;
            // A literal has the time zone of this statement.
            if let Some(text) =
                rule.default.as_mut().filter(|_| column.kind.has_zone() && !default.is_null())
                && !parse_expression(text)?.any(&|part| matches!(part, Expr::Call(..)))
            {
                *text = Expr::Literal(Datum::string(text_form::text(&default))).to_string();
            }
            values.push(column);
        }
        if keys.is_empty() {
            keys.push(Column::key(HIDDEN_KEY, SqlType::Uuid));
        }
        let format = TopicFormat {
            topic,
            key: FormatKind::Json.into(),
            value: FormatKind::Json.into(),
            is_key_unwrapped: false,
            is_value_unwrapped: false,
            window: None,
        };
        support::check(&format.value, &Vec::from_iter(&values), false)?;
        let mut sources = self.catalog.sources.values();
        if let Some(other) = sources.find(|other| other.format.topic == format.topic) {
            let topic = &format.topic;
            let name = &other.name;
            refuse!(
                DuplicateTable,
                "The topic {topic} already holds the {} {name}.",
                other.type_name()
            );
        }
        let size = self.topic_size(&format.topic).unwrap_or(DEFAULT_SIZE);
        Ok(Source {
            name: create.name.clone(),
            kind: SourceKind::Table,
            columns: [keys, values].concat(),
            format,
            timestamp: None,
            watermark_delay_ms: None,
            view: None,
            rules: Some(rules),
            has_exact_names: true,
            is_read_only: false,
            query: None,
            partitions: size.partitions,
            replicas: size.replicas,
        })
    }
}

/// Returns the key and the value of a row. `given` has an entry for each value column.
pub(super) fn table_row(
    compiler: &mut Compiler<'_>,
    table: &Source,
    rules: &[ColumnRule],
    given: &[Option<&Expr>],
) -> Result<(Row, Row)> {
    let mut row = Row::new();
    for ((column, rule), value) in table.value().zip(rules).zip(given) {
        let value = assigned(compiler, column, rule, *value)?;
        if rule.is_required && value.is_null() {
            refuse!(NotNullViolation, "The column {} cannot be NULL.", column.name);
        }
        row.push(value);
    }
    let key = |key: &Column| match table.value().position(|column| column.name == key.name) {
        Some(index) => Ok(canonical(&row[index], &key.kind)),
        None => compiler.evaluate_for_assignment(
            &Expr::call("GEN_RANDOM_UUID", []),
            &key.name,
            &key.kind,
            None,
        ),
    };
    Ok((table.key().map(key).collect::<Result<_>>()?, row))
}

/// Returns true for the word `DEFAULT` in `VALUES`.
pub(super) fn is_default(value: &Expr) -> bool {
    matches!(value, Expr::Call(name, _) if name == DEFAULT)
}

/// Evaluates a column's value, or else its default.
fn assigned(
    compiler: &mut Compiler<'_>,
    column: &Column,
    rule: &ColumnRule,
    value: Option<&Expr>,
) -> Result<Datum> {
    let mut evaluate =
        |value| compiler.evaluate_for_assignment(value, &column.name, &column.kind, rule.limit);
    match (value.filter(|value| !is_default(value)), &rule.default) {
        (Some(value), _) => evaluate(value),
        (None, Some(default)) => evaluate(&parse_expression(default)?),
        (None, None) => Ok(Datum::Null),
    }
}
