//! Asks the database for new rows again and again, and turns them into records.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_connect_api::data::{Field, Schema, SchemaAndValue, Struct, Value};
use ottla_connect_api::json::Json;
use ottla_connect_api::record::ConnectRecord;
use ottla_connect_api::{ConnectError, SourceOffsets, SourceRecord};
use tokio::sync::mpsc;
use tokio::time::sleep;

use super::config::SourceConfig;
use super::dialect::{Origin, Row, SourceColumn, SourceDialect};
use super::place::{Mode, Place, condition};
use crate::cdc::naming::topic_name;
use crate::cdc::time;
use crate::jdbc::{DatabaseError as _, Quotes};

/// Name of the connector's query in offsets.
const QUERY: &str = "query";
/// Pause after the database could not be read.
const RETRY_PAUSE: Duration = Duration::from_secs(2);

/// Records, or the failure that ends the task.
pub type Batch = Result<Vec<SourceRecord>, ConnectError>;

/// Reader of all tables of a connector.
pub struct Reader {
    config: SourceConfig,
    /// Place of each table, by schema and name.
    places: BTreeMap<String, Place>,
    out: mpsc::Sender<Batch>,
}

impl Reader {
    /// A reader that begins behind the committed offsets.
    pub fn new(
        config: SourceConfig,
        offsets: &dyn SourceOffsets,
        out: mpsc::Sender<Batch>,
    ) -> Reader {
        let known = offsets.all().into_iter().filter_map(|(partition, offset)| {
            let name = partition.get("table").or_else(|| partition.get(QUERY))?;
            Some((name.as_str()?.to_owned(), Place::from_json(&offset)))
        });
        Reader { config, places: known.collect(), out }
    }

    /// Reads until a failure that does not pass.
    pub async fn run<D: SourceDialect>(mut self, server: D::Server) {
        loop {
            let pause = match self.read::<D>(&server).await {
                Ok(()) => self.config.interval,
                Err(error) if error.is_retriable() => {
                    tracing::warn!("{error}, will retry");
                    RETRY_PAUSE
                }
                Err(error) => {
                    // The task may have ended at the same time.
                    let _ = self.out.send(Err(error)).await;
                    return;
                }
            };
            sleep(pause).await;
        }
    }

    /// Reads new rows of all tables.
    async fn read<D: SourceDialect>(&mut self, server: &D::Server) -> Result<(), ConnectError> {
        let mut connection = D::open(server).await?;
        let origins: Vec<Origin> = match &self.config.query {
            Some(query) => vec![Origin::Query(query.clone())],
            None => {
                let all = connection.tables(&self.config.tables.types).await;
                let all = all.map_err(|error| error.of_task("cannot read the list of tables"))?;
                let wanted = all.into_iter().filter(|table| self.config.tables.has(table));
                wanted.map(Origin::Table).collect()
            }
        };
        for origin in origins {
            let columns = connection.columns(&origin, self.config.numbers).await;
            let columns = columns.map_err(|error| match &origin {
                Origin::Query(_) => error.of_task("cannot run the query"),
                Origin::Table(table) => {
                    error.of_task(&format!("cannot read table {}", table.full_name()))
                }
            })?;
            let rows = Rows::new(&self.config, origin, columns)?;
            self.read_rows(&mut connection, &rows).await?;
        }
        connection.close().await;
        Ok(())
    }

    async fn read_rows<D: SourceDialect>(
        &mut self,
        connection: &mut D,
        rows: &Rows<D::Form>,
    ) -> Result<(), ConnectError> {
        let unread = |error: D::Error| error.of_task(&format!("cannot read {}", rows.name));
        let source_record = |record, place: Place| SourceRecord {
            record,
            partition: rows.partition.clone(),
            offset: place.to_json(),
        };
        let mut complete = self.places.get(&rows.name).copied().unwrap_or(self.config.begin);
        let sql = rows.select::<D>(&self.config, complete);
        connection.select(&sql).await.map_err(unread)?;
        // A row's time is an offset only when no other row of that time follows: a record waits for the next one.
        let mut waiting: Option<(ConnectRecord, Place)> = None;
        loop {
            let fetched = connection.fetch(self.config.batch_rows).await.map_err(unread)?;
            let is_end = fetched.is_empty();
            let mut batch = Vec::with_capacity(fetched.len() + 1);
            for row in fetched {
                let next = rows.place(&row);
                if let Some((record, place)) = waiting.replace((rows.record::<D>(&row)?, next)) {
                    if rows.incrementing.is_some() || next.timestamp_us > place.timestamp_us {
                        complete = place;
                    }
                    batch.push(source_record(record, complete));
                }
            }
            if is_end && let Some((record, last)) = waiting.take() {
                complete = last;
                batch.push(source_record(record, last));
            }
            if !batch.is_empty() && self.out.send(Ok(batch)).await.is_err() {
                return std::future::pending().await;
            }
            // A connection that is lost from here on begins behind these rows.
            self.places.insert(rows.name.clone(), complete);
            if is_end {
                return connection.run("COMMIT").await.map_err(unread);
            }
        }
    }
}

/// Rows to read, of a table or of the connector's query.
struct Rows<Form> {
    origin: Origin,
    columns: Vec<SourceColumn<Form>>,
    /// Indexes of the mode's columns.
    timestamps: Vec<usize>,
    incrementing: Option<usize>,
    schema: Arc<Schema>,
    partition: Json,
    topic: String,
    /// Name in messages, and of the place.
    name: String,
}

impl<Form> Rows<Form> {
    fn new(
        config: &SourceConfig,
        origin: Origin,
        columns: Vec<SourceColumn<Form>>,
    ) -> Result<Rows<Form>, ConnectError> {
        let (name, title, partition) = match &origin {
            Origin::Query(_) => (QUERY.to_owned(), None, Json::object([(QUERY, QUERY.into())])),
            Origin::Table(table) => {
                let full = table.full_name();
                let members = [("protocol", "1".into()), ("table", Json::from(full.as_str()))];
                (full, Some(table.name.clone()), Json::object(members))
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
        let position = |wanted: &String| {
            let exact = columns.iter().position(|column| column.name == *wanted);
            let alike =
                || columns.iter().position(|column| column.name.eq_ignore_ascii_case(wanted));
            exact.or_else(alike).ok_or_else(|| {
                ConnectError::connect(format!("{name} has no column {wanted}, which mode needs"))
            })
        };
        let timestamps = config.mode.timestamps.iter().map(position).collect::<Result<_, _>>()?;
        let incrementing = config.mode.incrementing.as_ref().map(position).transpose()?;
        let topic = format!("{}{}", config.prefix, title.as_deref().unwrap_or_default());
        let fields =
            columns.iter().map(|column| Field::new(&*column.name, Arc::clone(&column.schema)));
        let schema = Arc::new(Schema { name: title, ..Schema::structure(fields.collect()) });
        let topic = topic_name(&[&topic], "");
        Ok(Rows { origin, columns, timestamps, incrementing, schema, partition, topic, name })
    }

    /// Query for the rows behind a place.
    fn select<D: SourceDialect>(&self, config: &SourceConfig, place: Place) -> String {
        let name = |index: &usize| self.columns[*index].name.clone();
        let mode = Mode {
            timestamps: self.timestamps.iter().map(name).collect(),
            incrementing: self.incrementing.as_ref().map(name),
        };
        let selected: Vec<&str> = self.columns.iter().map(|column| &*column.selected).collect();
        format!(
            "SELECT {} FROM {}{} {}",
            selected.join(", "),
            self.origin.sql(Quotes(Some(D::QUOTE))),
            condition::<D>(&mode, place, config.delay_ms),
            config.suffix
        )
    }

    fn place(&self, row: &Row) -> Place {
        let text = |index: &usize| std::str::from_utf8(row.get(*index)?.as_deref()?).ok();
        Place {
            timestamp_us: self.timestamps.iter().find_map(text).and_then(time::timestamp_us),
            incrementing: self
                .incrementing
                .as_ref()
                .and_then(text)
                .and_then(|text| text.parse().ok()),
        }
    }

    fn record<D: SourceDialect<Form = Form>>(
        &self,
        row: &Row,
    ) -> Result<ConnectRecord, ConnectError> {
        let mut values = Vec::with_capacity(row.len());
        for (column, sent) in self.columns.iter().zip(row) {
            let value = sent.as_ref().map_or(Ok(Value::Null), |sent| D::value(column, sent));
            values.push(value.map_err(|reason| {
                ConnectError::data(format!("column {}.{}: {reason}", self.name, column.name))
            })?);
        }
        let value = Value::Struct(Struct { schema: Arc::clone(&self.schema), values });
        Ok(ConnectRecord::new(&self.topic, SchemaAndValue::new(Arc::clone(&self.schema), value)))
    }
}
