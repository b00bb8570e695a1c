//! Executes a case's statements, serializes its input, and reads its view's topic.
//!
//! The system tests also include this file.

use std::collections::BTreeMap;
use std::sync::{Arc, mpsc};

use bytes::Bytes;
use ottla_client::wire::murmur2::partition_for_key;
use ottla_sim_support::SimRng;
use ottla_sql::catalog::{Source, ViewKey};
use ottla_sql::cuts::Cuts;
use ottla_sql::datum::Datum;
use ottla_sql::engine::PersistentQuery;
use ottla_sql::formats::codec::{CodecRef, Layout, codec};
use ottla_sql::functions::FunctionContext;
use ottla_sql::parser::syntax::SourceKind;
use ottla_sql::schemas::MemorySchemas;
use ottla_sql::types::{ColumnRole, SqlType};
use ottla_sql::{Engine, StatementOutcome};
use ottla_sql_generator::{self as generator, Case, Pipeline, Record, Row, Value, Window};

pub type Outcome<T> = Result<T, Box<dyn std::error::Error>>;

/// A serialized record.
#[derive(Clone)]
pub struct Message {
    pub topic: Arc<str>,
    pub partition: i32,
    pub timestamp: i64,
    pub key: Option<Bytes>,
    pub value: Option<Bytes>,
}

/// An engine that has a case's sources and its materialized view.
pub struct Deployment<'c> {
    pub case: &'c Case,
    pub engine: Engine,
    pub query: PersistentQuery,
    pub input: Vec<Message>,
    /// The processing log of all queries that the engine runs.
    log: mpsc::Receiver<String>,
}

impl<'c> Deployment<'c> {
    /// Fails if the view is refused, or does not have the query's columns.
    pub fn new(case: &'c Case) -> Outcome<Self> {
        let mut engine = new_engine(&case.query.sources)?;
        for (name, value) in &case.settings {
            engine.settings.insert((*name).to_owned(), value.clone());
        }
        let (sender, log) = mpsc::channel();
        engine.reporter = Some(Arc::new(move |error| drop(sender.send(error.message))));
        engine.cuts = Some(Cuts::new(|| {}));
        let is_stored = case.seed.is_multiple_of(2);
        let query = create_view(&mut engine, &case.view_statement(), is_stored)?
            .ok_or("no query started")?;
        engine.check_partitions(&query)?;
        let input = serialize(&engine, &case.query.sources, &case.records, Schema::Declared)?;
        let deployment = Self { case, engine, query, input, log };
        deployment.check_columns()?;
        Ok(deployment)
    }

    pub fn explanation(&self) -> &str {
        &self.engine.running[&self.query.id].explanation
    }

    pub fn view(&self) -> &Source {
        &self.engine.catalog.sources[&self.case.view]
    }

    /// Returns the indexes of the key columns, if the view's rows can change and it selects its key.
    /// The key of a single row has no columns.
    pub fn visible_key(&self) -> Option<Vec<usize>> {
        let view = self.view();
        if view.kind == SourceKind::Stream || self.has_opaque_key() {
            return None;
        }
        view.key().filter(|key| key.name != "rowkey").map(|key| self.position(&key.name)).collect()
    }

    pub fn has_opaque_key(&self) -> bool {
        self.view().view.as_ref().is_some_and(|view| view.key == ViewKey::Opaque)
    }

    /// Returns the index of a selected column.
    fn position(&self, name: &str) -> Option<usize> {
        self.view().value().position(|column| column.name == name)
    }

    /// Empties the processing log, and returns its last message about late rows.
    pub fn take_late_message(&self) -> Option<String> {
        self.log.try_iter().filter(|message| message.contains(" late row")).last()
    }

    pub fn check_nothing_was_late(&self) -> Outcome<()> {
        self.take_late_message().map_or(Ok(()), |message| {
            Err(format!("no row is late, but the log has: {message}").into())
        })
    }

    pub fn check_late_records_were_logged(&self) -> Outcome<()> {
        if self.take_late_message().is_none() && self.case.must_log_late_records() {
            return Err("the late rows were not logged".into());
        }
        Ok(())
    }

    /// Returns records that must not change the result once the query has settled after its input.
    pub fn late_input(&self) -> Vec<Message> {
        self.case.late_records().map(|index| self.input[index].clone()).collect()
    }

    /// Returns records for the sessions that the first `count` records close.
    pub fn late_session_input(&self, count: usize) -> Outcome<Vec<Message>> {
        let records = self.case.late_session_records(&SimRng::new(self.case.seed), count);
        serialize(&self.engine, &self.case.query.sources, &records, Schema::Declared)
    }

    fn check_columns(&self) -> Outcome<()> {
        let names: Vec<_> = self.view().value().map(|column| &column.name).collect();
        let expected = self.case.query.columns.iter().map(|(name, _)| name.to_lowercase());
        if !expected.eq(names.iter().map(|name| name.as_str())) {
            return Err(format!("the columns are {names:?}").into());
        }
        Ok(())
    }

    /// Checks the records of the view's topic, and returns the rows that they amount to.
    pub fn read_result(&self, messages: impl IntoIterator<Item = Message>) -> Outcome<Vec<Row>> {
        let messages = Vec::from_iter(messages);
        if self.case.query.is_final() && messages.iter().any(|message| message.value.is_none()) {
            return Err("a final result has a tombstone".into());
        }
        read_view(&self.engine, self.view(), messages)
    }
}

/// Checks the records of a view's topic, and returns the rows that they amount to.
pub fn read_view(
    engine: &Engine,
    view: &Source,
    messages: impl IntoIterator<Item = Message>,
) -> Outcome<Vec<Row>> {
    let key_part = Part::new(engine, view, &ColumnRole::Key)?;
    let value_part = Part::new(engine, view, &ColumnRole::Value)?;
    let mut stream = Vec::new();
    let mut table = BTreeMap::new();
    for Message { partition, key, value, .. } in messages {
        if key.as_ref().is_some_and(|key| partition_for_key(key, view.partitions) != partition) {
            return Err(format!("key {key:?} is in partition {partition}").into());
        }
        let Some(value) = value else {
            if view.kind == SourceKind::Stream {
                return Err("a result that only grows has a tombstone".into());
            }
            table.remove(&key);
            continue;
        };
        let row = value_part.read(Some(&value))?;
        for (column, value) in view.key().zip(key_part.read(key.as_ref())?) {
            let position = view.value().position(|other| other.name == column.name);
            if position.is_some_and(|index| row[index] != value) {
                return Err(format!("the row {row:?} has the key {key:?}").into());
            }
        }
        match view.kind {
            SourceKind::Stream => stream.push(row),
            SourceKind::Table => drop(table.insert(key, row)),
        }
    }
    Ok(stream.into_iter().chain(table.into_values()).collect())
}

/// Returns an engine that has the sources.
pub fn new_engine(sources: &[generator::Source]) -> Outcome<Engine> {
    let mut engine = Engine::new(Arc::new(MemorySchemas::default()), FunctionContext::default());
    for source in sources {
        engine.execute(&engine.parse(&source.create_statement())?[0])?;
    }
    Ok(engine)
}

/// Executes `CREATE VIEW`, and returns the query of a materialized view. A view that `is_stored` was
/// planned without cuts, and so has a stateful task for each source partition.
pub fn create_view(
    engine: &mut Engine,
    text: &str,
    is_stored: bool,
) -> Outcome<Option<PersistentQuery>> {
    let parsed = engine.parse(text)?.remove(0);
    let outcome = if is_stored {
        let mut planner = engine.clone();
        planner.cuts = None;
        let plan = planner.plan(&parsed).map_err(|failure| failure.error)?;
        let executed = engine.execute_plan(&parsed, &plan)?;
        executed.error.map_or(Ok(executed.outcome), Err)?
    } else {
        engine.execute(&parsed)?
    };
    Ok(if let StatementOutcome::Query(query) = outcome { Some(*query) } else { None })
}

/// The schema with which a producer writes values.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Schema {
    Declared,
    Evolved,
}

/// Serializes a pipeline's input. Its producers change their schemas halfway.
pub fn serialize_evolving(engine: &Engine, pipeline: &Pipeline) -> Outcome<Vec<Message>> {
    let (early, late) = pipeline.records.split_at(pipeline.records.len() / 2);
    let mut messages = serialize(engine, &pipeline.sources, early, Schema::Declared)?;
    messages.extend(serialize(engine, &pipeline.sources, late, Schema::Evolved)?);
    Ok(messages)
}

fn serialize(
    engine: &Engine,
    sources: &[generator::Source],
    records: &[Record],
    schema: Schema,
) -> Outcome<Vec<Message>> {
    let mut parts = Vec::new();
    for source in sources {
        let key_part = Part::new(engine, &engine.catalog.sources[&source.name], &ColumnRole::Key)?;
        // The copy shares the registry, in which the statement registers the new schema.
        let mut engine = engine.clone();
        let mut writer = source.name.clone();
        let mut added = Row::new();
        if let Some(evolved) = source.evolved().filter(|_| schema == Schema::Evolved) {
            engine.execute(&engine.parse(&evolved.create_statement())?[0])?;
            writer = evolved.name;
            added.push(7.into());
        }
        let value_part = Part::new(&engine, &engine.catalog.sources[&writer], &ColumnRole::Value)?;
        parts.push((source, key_part, value_part, added));
    }
    let mut messages = Vec::new();
    for record in records {
        let (source, key_part, value_part, added) = &parts[record.source];
        let mut key = None;
        if record.key.iter().any(|value| *value != Value::Null) {
            let mut bytes = key_part.write(&record.key)?.to_vec();
            if let Some((start, end)) = record.window {
                if source.window == Some(Window::Session) {
                    bytes.extend(end.to_be_bytes());
                }
                bytes.extend(start.to_be_bytes());
            }
            key = Some(Bytes::from(bytes));
        }
        let by_key = || key.as_ref().map(|key| partition_for_key(key, source.partitions));
        let value = record.value.as_ref().map(|row| value_part.write(&[&added[..], row].concat()));
        messages.push(Message {
            topic: source.name.as_str().into(),
            partition: record.partition.or_else(by_key).expect("a record has a key or a partition"),
            // A time column must override the record's timestamp.
            timestamp: record.timestamp * if source.has_time_column { 3 } else { 1 },
            key,
            value: value.transpose()?,
        });
    }
    Ok(messages)
}

/// The key or the value of a source's records.
struct Part {
    columns: Vec<(String, SqlType)>,
    /// `None` if there are no columns.
    codec: Option<CodecRef>,
}

impl Part {
    fn new(engine: &Engine, source: &Source, role: &ColumnRole) -> Outcome<Self> {
        let topic = &source.format;
        let (format, is_unwrapped, suffix) = match role {
            ColumnRole::Key => (&topic.key, topic.is_key_unwrapped, "key"),
            _ => (&topic.value, topic.is_value_unwrapped, "value"),
        };
        let columns = source.columns.iter().filter(|column| column.role == *role);
        let columns: Vec<_> =
            columns.map(|column| (column.name.clone(), column.kind.clone())).collect();
        let subject = format!("{}-{suffix}", topic.topic);
        let layout = Layout { columns: &columns, is_unwrapped, subject: &subject };
        let codec = (!columns.is_empty()).then(|| codec(format, &layout, &engine.schemas));
        Ok(Self { codec: codec.transpose()?, columns })
    }

    fn write(&self, row: &Row) -> Outcome<Bytes> {
        let data = row.iter().zip(&self.columns).map(|(value, (_, kind))| to_datum(value, kind));
        let codec = self.codec.as_ref().ok_or("there are no columns to write")?;
        Ok(codec.write(&data.collect::<Outcome<Vec<_>>>()?)?)
    }

    fn read(&self, bytes: Option<&Bytes>) -> Outcome<Row> {
        match (&self.codec, bytes) {
            (Some(codec), Some(bytes)) => Ok(to_row(&codec.read(bytes)?)),
            _ => Ok(vec![Value::Null; self.columns.len()]),
        }
    }
}

fn to_datum(value: &Value, kind: &SqlType) -> Outcome<Datum> {
    let literal = value.to_string();
    Ok(match (value, kind) {
        (Value::Null, _) => Datum::Null,
        (Value::Text(text), _) => Datum::string(text),
        (_, SqlType::Boolean) => Datum::Boolean(literal == "1"),
        (_, SqlType::Integer) => Datum::Integer(literal.parse()?),
        (_, SqlType::Bigint) => Datum::Bigint(literal.parse()?),
        (_, SqlType::Timestamp) => Datum::Timestamp(literal.parse()?),
        (_, SqlType::Double) => Datum::Double(literal.parse()?),
        _ => Datum::Decimal(Datum::Double(literal.parse()?).as_decimal().ok_or(literal)?),
    })
}

pub fn to_row(data: &[Datum]) -> Row {
    let value = |datum: &Datum| match datum {
        Datum::Null => Value::Null,
        Datum::String(text) => Value::Text(text.to_string()),
        Datum::Boolean(value) => i64::from(*value).into(),
        Datum::Timestamp(time) => (*time).into(),
        Datum::LocalTimestamp(time_us) | Datum::Timestamptz(time_us) => {
            Value::Number(i128::from(*time_us) * 1000)
        }
        number => number.as_f64().expect("all other generated types are numeric").into(),
    };
    data.iter().map(value).collect()
}

/// Returns true if a view of a generated pipeline is rejected for the documented limit of a query's size.
pub fn is_too_large(pipeline: &Pipeline) -> bool {
    let mut engine = new_engine(&pipeline.sources).expect("the sources are valid");
    let mut statements = pipeline.views.iter().map(|view| view.create_statement());
    let error = statements.find_map(|text| create_view(&mut engine, &text, false).err());
    error.is_some_and(|error| error.to_string().contains("The query is too large"))
}
