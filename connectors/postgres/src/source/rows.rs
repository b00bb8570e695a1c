//! Converts a table's rows to the values of its events. Performs no I/O.
//!
//! A row has one cell for each column of the table's definition. A key is only ever built from
//! values that the server has sent.

use std::sync::Arc;

use ottla_connect_api::ConnectError;
use ottla_connect_api::data::{Schema, SchemaType, Value};
use ottla_connect_api::record::ConnectRecord;
use ottla_connectors_cdc::envelope::Operation;
use ottla_connectors_cdc::events::{EventColumn, TableEvents};
use ottla_connectors_common::tolerance::Tolerance;

use super::config::SourceConfig;
use super::events::{Source, TableDefinition, source_schema};
use super::facts::TableFacts;
use super::pgoutput::Cell;
use super::types::{ColumnConverter, PgTypes};

/// A table's event builder and column converters.
pub struct Table {
    pub events: TableEvents,
    /// Whether deletes lack a key column, but would not reach a topic anyway.
    pub ignores_deletes: bool,
    columns: Vec<ReadColumn>,
    placeholder: String,
    tolerance: Tolerance,
    non_finite_tolerance: Tolerance,
}

/// A column that appears in events.
struct ReadColumn {
    name: String,
    /// Index of the column's cell in a row.
    cell: usize,
    kind: ColumnConverter,
    is_required: bool,
    is_key: bool,
    /// Whether old rows contain the column. Otherwise, their cell is null.
    is_in_identity: bool,
}

impl Table {
    /// Creates the event builder for a table, omitting excluded columns and columns of unsupported
    /// types. An excluded key column still appears in record keys, as in Debezium.
    ///
    /// # Errors
    /// Fails if a mask cannot be applied to its column, or if two columns get the same field name.
    pub fn new(
        facts: &TableFacts,
        key: &[String],
        types: &PgTypes,
        config: &SourceConfig,
    ) -> Result<Table, ConnectError> {
        let TableDefinition { schema, name, columns, .. } = &facts.definition;
        let aliases = &facts.aliases;
        let (included, excluded): (Vec<_>, Vec<_>) =
            columns.iter().enumerate().partition(|(_, column)| {
                config.cdc.filter.has_column(schema, name, &column.name, aliases)
            });
        let key_only = excluded.into_iter().filter(|(_, column)| key.contains(&column.name));
        let mut columns = Vec::new();
        let mut described = Vec::new();
        for (cell, column) in included.into_iter().chain(key_only) {
            let kind = ColumnConverter::new(types, column.type_id, column.modifier, config.modes);
            let Some(kind) = kind else { continue };
            let declared = types.get(&column.type_id).map_or("", |found| found.name.as_str());
            let default = column.default.as_deref();
            let is_text = kind.schema.kind == SchemaType::String;
            let schema = Arc::new(Schema {
                optional: !column.is_required,
                default: default.and_then(|expression| kind.default(expression, declared)),
                ..(*kind.schema).clone()
            });
            described.push(EventColumn {
                name: column.name.clone(),
                schema: Arc::clone(&schema),
                length: kind.length(column.modifier),
                placeholder: is_text.then(|| kind.unavailable(&config.placeholder)),
            });
            columns.push(ReadColumn {
                name: column.name.clone(),
                cell,
                kind: kind.with_schema(schema),
                is_required: column.is_required,
                is_key: key.contains(&column.name),
                is_in_identity: !facts.leaves.iter().any(|leaf| leaf.identity.omits(&column.name)),
            });
        }
        let source = Arc::new(source_schema());
        let events = TableEvents::new(&config.cdc, schema, name, aliases, described, key, source)?
            .with_skipped_events(&config.cdc);
        let lacks_key = columns.iter().any(|column| column.is_key && !column.is_in_identity);
        Ok(Table {
            ignores_deletes: lacks_key && drops_deletes(&events, &columns, config),
            events,
            columns,
            placeholder: config.placeholder.clone(),
            tolerance: config.cdc.tolerance,
            non_finite_tolerance: config.non_finite_tolerance,
        })
    }

    /// Returns true if events need the column's values.
    pub fn has_column(&self, name: &str) -> bool {
        self.columns.iter().any(|column| column.name == name)
    }

    /// Returns the old row of a delete for which the server has sent no values.
    pub fn deleted_row(&self) -> Vec<Value> {
        let value = |column: &ReadColumn| {
            if column.is_required { column.kind.filler() } else { Value::Null }
        };
        self.columns.iter().map(value).collect()
    }

    /// Returns true if the server has sent an old and a new key that differ.
    pub fn changes_key(&self, old: Option<&[Cell]>, new: Option<&[Cell]>) -> bool {
        let (Some(old), Some(new)) = (old, new) else { return false };
        let mut key = self.columns.iter().filter(|column| column.is_key);
        self.unknown_key_column(old).is_none()
            && key.any(|column| match new.get(column.cell) {
                Some(Cell::Unchanged) => false,
                cell => cell != old.get(column.cell),
            })
    }

    /// Returns the records for a change or for a snapshot's row, or no records if it is skipped.
    ///
    /// # Errors
    /// Fails if a value or the key cannot be represented, and such errors are not tolerated.
    pub fn records(
        &self,
        operation: Operation,
        old: Option<&[Cell]>,
        new: Option<&[Cell]>,
        source: &Source,
        now_ns: i64,
    ) -> Result<Vec<ConnectRecord>, ConnectError> {
        let before = match old.map(|old| (old, self.unknown_key_column(old))) {
            Some((old, None)) => self.old_row(old)?,
            Some((_, Some(column))) if new.is_none() && !self.ignores_deletes => {
                self.skip_delete(column)?;
                None
            }
            // Without its old key, an update is reported as if no old row had been sent.
            _ => None,
        };
        let after = new.map(|new| self.new_row(new, old)).transpose()?.flatten();
        let is_skipped = match operation {
            Operation::Truncate => false,
            Operation::Delete => before.is_none(),
            _ => after.is_none(),
        };
        if is_skipped {
            return Ok(Vec::new());
        }
        let events = &self.events;
        let source = source.value(events.source_schema(), &events.schema, &events.name);
        Ok(events.records(operation, before, after, source, now_ns))
    }

    /// Returns a key column whose value an old row lacks.
    fn unknown_key_column(&self, old: &[Cell]) -> Option<&ReadColumn> {
        let mut key = self.columns.iter().filter(|column| column.is_key);
        key.find(|column| match old.get(column.cell) {
            Some(Cell::Text(_)) => false,
            Some(Cell::Null) => column.is_required || !column.is_in_identity,
            _ => true,
        })
    }

    fn skip_delete(&self, column: &ReadColumn) -> Result<(), ConnectError> {
        let what = format!("a delete from {}.{}", self.events.schema, self.events.name);
        let message = format!(
            "the replica identity lacks the key column {}. List the identity's columns in \
             message.key.columns, set REPLICA IDENTITY FULL for later deletes, or add d to \
             skipped.operations if no deletes are needed",
            column.name
        );
        self.tolerance.skip(&what, ConnectError::data(message))
    }

    /// Converts the row before a change. Returns `None` if its key cannot be converted.
    ///
    /// Old rows usually lack their other columns, so a filler stands for a missing required value.
    fn old_row(&self, cells: &[Cell]) -> Result<Option<Vec<Value>>, ConnectError> {
        let mut values = Vec::with_capacity(self.columns.len());
        for (index, column) in self.columns.iter().enumerate() {
            values.push(match self.value(index, cells.get(column.cell))? {
                Some(value) => value,
                None if column.is_key => return Ok(None),
                None => column.kind.filler(),
            });
        }
        Ok(Some(values))
    }

    /// Converts the row after a change, or returns `None` if it is skipped. `old` supplies the
    /// values that an update left unchanged.
    fn new_row(
        &self,
        cells: &[Cell],
        old: Option<&[Cell]>,
    ) -> Result<Option<Vec<Value>>, ConnectError> {
        let mut values = Vec::with_capacity(self.columns.len());
        for (index, column) in self.columns.iter().enumerate() {
            let cell = match (cells.get(column.cell), old.and_then(|old| old.get(column.cell))) {
                (Some(Cell::Unchanged), known @ Some(Cell::Text(_))) => known,
                (cell, _) => cell,
            };
            let Some(value) = self.value(index, cell)? else { return Ok(None) };
            values.push(value);
        }
        Ok(Some(values))
    }

    /// Converts a cell of the column at `index`. Returns `None` if the value is skipped and null
    /// cannot replace it.
    fn value(&self, index: usize, cell: Option<&Cell>) -> Result<Option<Value>, ConnectError> {
        let column = &self.columns[index];
        let value = match cell {
            Some(Cell::Text(text)) if column.kind.is_non_finite(text) => {
                return self.non_finite_value(index, text);
            }
            Some(Cell::Text(text)) => column.kind.read(text),
            Some(Cell::Unchanged) if !column.is_key => {
                Ok(column.kind.unavailable(&self.placeholder))
            }
            Some(Cell::Null) | None if !column.is_required => Ok(Value::Null),
            _ if column.is_key => {
                Err("the server did not send this key column; it needs REPLICA IDENTITY FULL"
                    .into())
            }
            _ => Ok(column.kind.filler()),
        };
        value.map(Some).or_else(|reason| self.events.skip_value(index, ConnectError::data(reason)))
    }

    /// Replaces a decimal NaN or infinity with null where the schema allows it, as Debezium does.
    fn non_finite_value(&self, index: usize, text: &str) -> Result<Option<Value>, ConnectError> {
        let column = &self.columns[index];
        let error = ConnectError::data(
            "NaN or infinity has no decimal form; hint: set decimal.handling.mode=string",
        );
        let is_allowed = |value: &Value| !(column.is_required && *value == Value::Null);
        match column.kind.read(text) {
            Ok(value) if !column.is_key && is_allowed(&value) => {
                let TableEvents { schema, name, .. } = &self.events;
                let what = format!("a value of column {schema}.{name}.{}", column.name);
                self.non_finite_tolerance.skip(&what, error)?;
                Ok(Some(value))
            }
            _ => self.events.skip_value(index, error),
        }
    }
}

/// Returns true if deletes are skipped, or if a transform such as the outbox router drops them.
fn drops_deletes(events: &TableEvents, columns: &[ReadColumn], config: &SourceConfig) -> bool {
    let row = columns.iter().map(|column| column.kind.filler()).collect();
    let source = Source::default().value(events.source_schema(), &events.schema, &events.name);
    let samples = events.records(Operation::Delete, Some(row), None, source, 0);
    config.cdc.skips(Operation::Delete)
        || samples.into_iter().all(|record| config.transforms.drops(record))
}

#[cfg(test)]
mod tests {
    use ottla_connect_api::data::Struct;

    use super::*;
    use crate::source::facts::ReplicaIdentity;
    use crate::source::fixtures::{config, facts, names, types};

    const TOLERANT: (&str, &str) = ("errors.tolerance", "all");

    fn table(facts: &TableFacts, settings: &[(&str, &str)]) -> Table {
        Table::new(facts, &facts.definition.key, &types(), &config(settings).unwrap()).unwrap()
    }

    /// Parses cells, where `-` is null and `?` is an unchanged value.
    fn cells(row: &str) -> Vec<Cell> {
        let cell = |text: &str| match text {
            "-" => Cell::Null,
            "?" => Cell::Unchanged,
            _ => Cell::Text(text.to_owned()),
        };
        row.split(' ').map(cell).collect()
    }

    fn texts(row: Struct) -> Vec<String> {
        row.values.iter().map(Value::to_string).collect()
    }

    /// Returns the number of records for an update or a delete, or `None` if the task fails.
    fn count(table: &Table, old: &str, new: Option<&str>) -> Option<usize> {
        let operation = if new.is_some() { Operation::Update } else { Operation::Delete };
        let new = new.map(cells);
        let source = Source::default();
        let records = table.records(operation, Some(&cells(old)), new.as_deref(), &source, 0);
        records.ok().map(|records| records.len())
    }

    #[test]
    fn key_values_are_never_invented() {
        for columns in ["id:text code:text", "id:text? code:text"] {
            let mut facts = facts(columns, "id");
            facts.leaves[0].identity = ReplicaIdentity::Columns(names("code"));
            assert_eq!(count(&table(&facts, &[TOLERANT]), "- a", None), Some(0));
            let table = table(&facts, &[]);
            assert_eq!(count(&table, "- a", None), None);
            assert_eq!(count(&table, "- a", Some("5 b")), Some(1));
            assert_eq!(count(&table, "- a", Some("? b")), None);
        }
        assert_eq!(count(&table(&facts("id:text?", "id"), &[]), "-", None), Some(2));
    }

    #[test]
    fn a_delete_that_the_transforms_drop_needs_no_key() {
        let mut facts = facts("id:text aggregate:text", "aggregate");
        facts.leaves[0].identity = ReplicaIdentity::Columns(names("id"));
        let router = "io.debezium.transforms.outbox.EventRouter";
        for (class, topic, expected) in [
            (router, "p.public.t", Some(0)),
            (router, "p.public.other", None),
            ("io.debezium.transforms.ExtractNewRecordState", "p.public.t", None),
        ] {
            let settings = [
                ("transforms", "t"),
                ("transforms.t.type", class),
                ("transforms.t.predicate", "p"),
                ("predicates.p.type", "TopicNameMatches"),
                ("predicates.p.pattern", topic),
            ];
            assert_eq!(count(&table(&facts, &settings), "1 -", None), expected, "{class} {topic}");
        }
    }

    #[test]
    fn unconvertible_values_follow_the_tolerance() {
        for (kind, text) in [
            ("_int4", "{{1,2},{3,4}}"),
            ("_bool", "{{t},{t}}"),
            ("_mood", "{calm,NULL}"),
            ("interval", "178000000 years"),
        ] {
            let convert = |suffix: &str, settings: &[(&str, &str)]| {
                let table = table(&facts(&format!("a:{kind}{suffix}"), ""), settings);
                table.new_row(&[Cell::Text(text.to_owned())], None)
            };
            assert!(!convert("?", &[]).unwrap_err().message.contains(text));
            assert_eq!(convert("?", &[TOLERANT]).unwrap(), Some(vec![Value::Null]));
            assert_eq!(convert("", &[TOLERANT]).unwrap(), None);
        }
    }

    #[test]
    fn an_update_that_repairs_a_value_is_delivered() {
        let table = table(&facts("id:int4 a:_int4", "id"), &[TOLERANT]);
        assert_eq!(count(&table, "1 {{1}}", Some("1 {1}")), Some(1));
    }

    #[test]
    fn non_finite_decimals_become_null_unless_configured_otherwise() {
        let facts = facts("id:numeric? a:numeric? b:_numeric", "id");
        let strict = table(&facts, &[("event.converting.failure.handling.mode", "fail")]);
        let table = table(&facts, &[]);
        for row in ["1 NaN {1}", "1 1 {1,NaN}"].map(cells) {
            assert!(table.new_row(&row, None).is_ok() && strict.new_row(&row, None).is_err());
        }
        assert!(table.new_row(&cells("NaN 1 {1}"), None).is_err());
    }

    #[test]
    fn unavailable_value_placeholders_are_not_masked() {
        let settings = [
            ("unavailable.value.placeholder", "mark"),
            ("column.truncate.to.2.chars", "public.t.cut"),
            ("column.mask.hash.v2.MD5.with.salt.s", "public.t.hashed"),
            ("column.mask.with.3.chars", "public.t.starred"),
        ];
        let table = table(&facts("cut:text? hashed:text? starred:text?", ""), &settings);
        let masked =
            |row| texts(table.events.masked(table.new_row(&cells(row), None).unwrap().unwrap()));
        assert_eq!(masked("? ? ?"), ["mark", "mark", "***"]);
        let sent = masked("secret secret secret");
        assert!(sent[0] == "se" && sent[1].len() == 32 && sent[2] == "***", "{sent:?}");
    }

    #[test]
    fn excluded_key_column_appears_only_in_the_record_key() {
        let facts = facts("tenant:text id:text secret:text note:text", "tenant id");
        let table = table(&facts, &[("column.exclude.list", "public.t.tenant,public.t.secret")]);
        let row = table.new_row(&cells("tenant id secret note"), None).unwrap().unwrap();
        let Value::Struct(key) = table.events.key(&row).value else { panic!("expected a key") };
        assert_eq!(texts(key), ["tenant", "id"]);
        assert_eq!(texts(table.events.masked(row)), ["id", "note"]);
    }
}
