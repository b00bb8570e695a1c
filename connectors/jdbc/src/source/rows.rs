//! Builds a table's query and converts its rows to records. Performs no I/O.

use std::sync::Arc;

use ottla_connect_api::ConnectError;
use ottla_connect_api::data::{Field, Schema, SchemaAndValue, Struct, Value, logical};
use ottla_connect_api::json::Json;
use ottla_connect_api::record::ConnectRecord;
use ottla_connectors_cdc::naming::topic_name;
use ottla_connectors_common::tolerance::Tolerance;

use super::config::SourceConfig;
use super::dialect::{Origin, Row, SourceColumn, SourceDialect};
use super::granularity::{GRANULARITY, TimeFormat, has_milliseconds, is_finer_than_milliseconds};
use super::mode::{Mode, ModeColumns};
use super::position::{Position, Span};
use super::tables::TableType;
use super::window::{RowId, hash};
use crate::{DatabaseError, Quotes};

/// The name that identifies the connector's query in offsets.
pub const QUERY: &str = "query";

/// The rows of a table, or of the connector's query.
pub struct Rows<Form> {
    pub origin: Origin,
    pub mode: ModeColumns,
    pub partition: Json,
    /// The name used in messages and offsets.
    pub name: String,
    columns: Vec<SourceColumn<Form>>,
    /// The format of each column's times.
    formats: Vec<TimeFormat>,
    schema: Arc<Schema>,
    topic: String,
    tolerance: Tolerance,
    /// Whether rows with the same position are told apart by their values.
    pub compares_values: bool,
    /// Whether the rows may come from a query or view, which can compute other values each time.
    pub is_computed: bool,
}

impl<Form> Rows<Form> {
    /// Describes rows with these columns.
    ///
    /// # Errors
    /// Two columns have the same name, or the columns do not fit the mode.
    pub fn new<D: SourceDialect<Form = Form>>(
        config: &SourceConfig,
        mode: &Mode,
        origin: Origin,
        columns: Vec<SourceColumn<Form>>,
    ) -> Result<Rows<Form>, ConnectError> {
        let name = name_of(&origin);
        let (title, partition) = match &origin {
            Origin::Query(_) => (None, Json::object([(QUERY, QUERY.into())])),
            Origin::Table(table) => {
                let members = [("protocol", "1".into()), ("table", Json::from(name.as_str()))];
                (Some(table.name.clone()), Json::object(members))
            }
        };
        for (index, column) in columns.iter().enumerate() {
            if columns[..index].iter().any(|other| other.name == column.name) {
                return Err(ConnectError::connect(format!(
                    "{name} has two columns named {}: give one another name with AS",
                    column.name
                )));
            }
        }
        let mode = ModeColumns::new::<D>(mode, &name, &columns)?;
        let topic = topic_of(config, &origin);
        let formats: Vec<TimeFormat> =
            columns.iter().map(|column| config.time_format(column.role)).collect();
        let fields = columns
            .iter()
            .zip(&formats)
            .map(|(column, format)| Field::new(&*column.name, format.schema(&column.schema)));
        let schema = Arc::new(Schema { name: title, ..Schema::structure(fields.collect()) });
        Ok(Rows {
            compares_values: mode.shares_positions(),
            is_computed: config.query.is_some() || config.tables.types.contains(&TableType::View),
            origin,
            mode,
            partition,
            name,
            columns,
            formats,
            schema,
            topic,
            tolerance: config.tolerance,
        })
    }

    /// Builds the query for the rows after `position` and before `limit_us`.
    pub fn select<D: SourceDialect>(
        &self,
        position: Position,
        limit_us: i64,
        suffix: &str,
    ) -> String {
        self.query::<D>(true, &self.mode.condition::<D>(position, limit_us), suffix)
    }

    /// Builds the same query as [`select`](Self::select), but selects only the row positions.
    pub fn select_positions<D: SourceDialect>(
        &self,
        position: Position,
        limit_us: i64,
        suffix: &str,
    ) -> String {
        self.query::<D>(false, &self.mode.condition::<D>(position, limit_us), suffix)
    }

    /// Builds the query for the rows of a span. Unless `is_whole`, it selects only their positions.
    pub fn select_span<D: SourceDialect>(&self, span: Span, is_whole: bool) -> String {
        self.query::<D>(is_whole, &self.mode.span_condition::<D>(span), "")
    }

    fn query<D: SourceDialect>(&self, is_whole: bool, condition: &str, suffix: &str) -> String {
        let columns = self.columns.iter().filter(|_| is_whole).map(|column| &*column.selected);
        let selected: Vec<&str> = columns.chain(self.mode.selected()).collect();
        let origin = self.origin.sql(Quotes(Some(D::QUOTE)));
        format!("SELECT {} FROM {origin}{condition} {suffix}", selected.join(", "))
    }

    /// Converts the error of a query for these rows.
    pub fn read_error(&self, error: impl DatabaseError) -> ConnectError {
        error.into_task_error(&format!("cannot read {}", self.name))
    }

    /// Identifies a row.
    ///
    /// # Errors
    /// The row has no valid position.
    pub fn id<D: SourceDialect>(&self, row: &Row) -> Result<RowId, ConnectError> {
        let content = self.compares_values.then(|| hash(row));
        Ok(RowId { position: self.position::<D>(row)?, content })
    }

    /// Reads a row's position.
    ///
    /// # Errors
    /// A timestamp or incrementing column has a value that cannot be used as an offset.
    pub fn position<D: SourceDialect>(&self, row: &Row) -> Result<Position, ConnectError> {
        self.mode.position::<D>(row).map_err(|reason| {
            ConnectError::data(format!("a row of {} has no offset: {reason}", self.name))
        })
    }

    /// Converts a row to a record, or to `None` if a required value had to be skipped.
    ///
    /// # Errors
    /// A value does not match its column's schema, and errors are not tolerated.
    pub fn record<D: SourceDialect<Form = Form>>(
        &self,
        row: &Row,
    ) -> Result<Option<ConnectRecord>, ConnectError> {
        let mut values = Vec::with_capacity(self.columns.len());
        for ((column, format), raw) in self.columns.iter().zip(&self.formats).zip(row) {
            let value = match raw
                .as_ref()
                .map_or(Ok(Value::Null), |raw| self.value::<D>(column, format, raw))
            {
                Ok(value) => value,
                Err(reason) if column.schema.optional => {
                    let what = format!("a value of {}.{}", self.name, column.name);
                    self.tolerance.skip(&what, ConnectError::data(reason))?;
                    Value::Null
                }
                Err(reason) => {
                    let error = ConnectError::data(format!("column {}: {reason}", column.name));
                    self.tolerance.skip(&format!("a row of {}", self.name), error)?;
                    return Ok(None);
                }
            };
            values.push(value);
        }
        let value = Value::Struct(Struct { schema: Arc::clone(&self.schema), values });
        let value = SchemaAndValue::new(Arc::clone(&self.schema), value);
        Ok(Some(ConnectRecord::new(&self.topic, value)))
    }

    /// Reports the columns in which these rows have more precise times than their records.
    pub fn report_dropped_microseconds(&self, rows: &[Row]) {
        for (index, field) in self.schema.fields.iter().enumerate() {
            let mut values = rows.iter().filter_map(|row| row.get(index)?.as_deref());
            if has_milliseconds(&field.schema) && values.any(is_finer_than_milliseconds) {
                let remedy = if field.schema.is(logical::TIMESTAMP) {
                    "set timestamp.granularity=micros_long"
                } else {
                    "cast the column to text in `query`"
                };
                let message = format!(
                    "truncated times in {}.{} to milliseconds; hint: {remedy}, or set \
                     {GRANULARITY}=connect_logical if this is intended",
                    self.name, field.name
                );
                ottla_connect_warnings::skipped(&message, &message);
            }
        }
    }

    fn value<D: SourceDialect<Form = Form>>(
        &self,
        column: &SourceColumn<Form>,
        format: &TimeFormat,
        raw: &[u8],
    ) -> Result<Value, String> {
        let value = D::value(column, raw, |conversion| {
            let message = format!("column {}.{} has {conversion}", self.name, column.name);
            ottla_connect_warnings::warn(&message, &message);
        })?;
        format.value(&column.schema, value)
    }
}

/// Returns the name of a table or query, as used in messages and offsets.
pub fn name_of(origin: &Origin) -> String {
    match origin {
        Origin::Query(_) => QUERY.to_owned(),
        Origin::Table(table) => table.full_name(),
    }
}

/// Returns the topic of a table or query.
pub fn topic_of(config: &SourceConfig, origin: &Origin) -> String {
    let table = match origin {
        Origin::Query(_) => "",
        Origin::Table(table) => &table.name,
    };
    topic_name(&[&format!("{}{table}", config.prefix)], "")
}
