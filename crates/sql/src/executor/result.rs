//! Writes a persistent query's result to its topic and, for a table, to a store for pull queries.
//!
//! The store's values are [`stored`](crate::stored) rows of the sink's value columns. Its keys are
//! normalized by [`KeySerde`], so that a lookup finds any equal key.
//! The store has no cache, because the changes of each key have already been combined.

use std::sync::Arc;

use bytes::{BufMut, Bytes, BytesMut};
use ottla_streams_core::serde::{Serde, SerdeRef};
use ottla_streams_core::store::StoreBuilder;
use ottla_streams_core::task::InputRecord;
use ottla_streams_core::task::batch::{BatchContext, OutputRecord};
use ottla_streams_core::value::Value;
use ottla_streams_core::windows::Window;
use ottla_streams_core::{Error, ErrorKind, Result, Stores};

use super::failure::Failure;
use super::failure_log::FailureLog;
use super::result_key::KeySerde;
use super::sink::SinkEncoder;
use super::{ResultSink, ResultWriter};
use crate::batch::Batch;
use crate::catalog::{Source, WINDOW_COLUMNS};
use crate::environment::QueryEnvironment;
use crate::parser::syntax::{SourceKind, WindowClause, WindowKind};
use crate::standard::Plan;
use crate::stored::RowSerde;

/// Name of the store that pull queries read.
pub(crate) const RESULT_STORE: &str = "Result";

/// The minimum time for which a window can be read if the query has no `RETENTION` clause.
const DEFAULT_RETENTION_MS: i64 = 86_400_000;

/// Returns the output of a plan whose result has the columns of `sink`.
pub(crate) fn result_sink(
    plan: &Plan,
    sink: &Source,
    environment: &QueryEnvironment,
) -> Result<ResultSink> {
    let result = plan.result();
    let full_key = result.key.clone().unwrap_or_default();
    let (key, bounds) = full_key.split_at(sink.key().count());
    let is_view = sink.view.is_some();
    let values: Vec<_> =
        (0..plan.selected).filter(|index| is_view || !key.contains(index)).collect();
    let mut encoder =
        SinkEncoder::new(sink, full_key.clone(), values.clone(), environment)?.with_read_back(sink);
    if plan.fails_rows {
        encoder = encoder.with_canonical_key(sink);
    }
    let topic = sink.format.topic.clone();
    if sink.kind == SourceKind::Stream {
        let routing = if sink.has_key() { Routing::Producer } else { Routing::Undecided };
        return Ok(StreamWriter { encoder, routing, is_view }.into_sink(sink));
    }
    let keys = Arc::new(KeySerde::new(plan, sink));
    let store = Some(store_builder(plan.window, keys.clone())?);
    let window = plan.window.map(|window| {
        (window.kind, bounds.try_into().expect("a windowed key ends with both bounds"))
    });
    let result_store = ResultStore { keys, values, window };
    let writer = TableWriter { encoder, store: result_store, is_view };
    Ok(ResultSink { topic, store, writer: Arc::new(move || Box::new(writer.clone())) })
}

/// Returns the output that writes a ksqlDB query's rows to a stream.
pub(super) fn stream_sink(sink: &Source, encoder: SinkEncoder) -> ResultSink {
    StreamWriter { encoder, routing: Routing::Producer, is_view: false }.into_sink(sink)
}

fn store_builder(window: Option<WindowClause>, keys: SerdeRef) -> Result<StoreBuilder> {
    let supplier = match window {
        None => Stores::persistent_timestamped_key_value_store(RESULT_STORE),
        Some(window) => match window.kind {
            WindowKind::Session(gap) => {
                Stores::persistent_session_store(RESULT_STORE, retention_ms(window, gap)?)?
            }
            WindowKind::Tumbling(size) | WindowKind::Hopping(size, _) => {
                Stores::persistent_timestamped_window_store(
                    RESULT_STORE,
                    retention_ms(window, size)?,
                    size,
                    false,
                )?
            }
        },
    };
    let values: SerdeRef = Arc::new(EncodedRowSerde);
    Ok(Stores::timestamped_store_builder(supplier, Some(keys), Some(values))
        .with_caching_disabled())
}

fn retention_ms(window: WindowClause, size_ms: i64) -> Result<i64> {
    let open_ms = size_ms.saturating_add(window.grace.unwrap_or(0));
    match window.retention {
        None => Ok(open_ms.max(DEFAULT_RETENTION_MS)),
        Some(retention_ms) if retention_ms >= open_ms => Ok(retention_ms),
        Some(retention_ms) => Err(Error::new(
            ErrorKind::Topology,
            format!(
                "RETENTION is {retention_ms} ms, but must be at least the window's size plus its grace period, {open_ms} ms."
            ),
        )),
    }
}

#[derive(Clone)]
struct StreamWriter {
    encoder: SinkEncoder,
    routing: Routing,
    /// A view's records have the time of writing.
    is_view: bool,
}

/// Decides the partitions of a stream's records.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Routing {
    Producer,
    /// Each task has its own partition. Tasks can be at different event times, so sharing partitions
    /// would make their rows late for the stream's readers.
    Task,
    /// The rows have no key, and the partition counts have not been compared yet.
    Undecided,
}

impl StreamWriter {
    fn into_sink(self, sink: &Source) -> ResultSink {
        let topic = sink.format.topic.clone();
        ResultSink { topic, store: None, writer: Arc::new(move || Box::new(self.clone())) }
    }
}

impl ResultWriter for StreamWriter {
    fn write(
        &mut self,
        batch: &Batch,
        records: &[InputRecord],
        output: usize,
        failures: Option<&mut FailureLog>,
        context: &mut BatchContext<'_>,
    ) -> Result<()> {
        if self.routing == Routing::Undecided {
            let tasks = context.partition_count(0)?;
            // The producer creates or reports a missing topic.
            let is_equal = context.output_partition_count(output).is_ok_and(|count| count == tasks);
            // Cached metadata may not have the partition of a new task yet.
            let is_equal = is_equal && context.partition() < tasks;
            self.routing = if is_equal { Routing::Task } else { Routing::Producer };
        }
        let partition = (self.routing == Routing::Task).then(|| context.partition());
        let now = context.now();
        let source = |row| batch.origin(row).and_then(|origin| records.get(origin as usize));
        let mut send = |row, mut record: OutputRecord| {
            record.partition = partition;
            if self.is_view {
                record.timestamp = now;
            }
            context.send(output, record, source(row)).map(drop)
        };
        let Some(failures) = failures else {
            return self.encoder.encode(batch, records, &mut send);
        };
        for (row, &weight) in batch.weights.iter().enumerate() {
            match self.encoder.encode_checked(batch, row, source(row), now)? {
                Ok(record) => {
                    let copies = usize::try_from(weight).expect("a stream's rows are only added");
                    std::iter::repeat_n(record, copies).try_for_each(|copy| send(row, copy))?;
                }
                Err(cause) => {
                    let origin = batch.origin(row);
                    failures.add(Failure { weight, origin, ..Failure::lasting(&cause) }, records);
                }
            }
        }
        Ok(())
    }
}

#[derive(Clone)]
struct TableWriter {
    encoder: SinkEncoder,
    store: ResultStore,
    /// A view's records have the time of writing.
    is_view: bool,
}

impl ResultWriter for TableWriter {
    fn write(
        &mut self,
        batch: &Batch,
        records: &[InputRecord],
        output: usize,
        failures: Option<&mut FailureLog>,
        context: &mut BatchContext<'_>,
    ) -> Result<()> {
        if let Some(failures) = failures {
            return self.write_checked(batch, output, failures, context);
        }
        let Self { encoder, store, is_view } = self;
        let values = batch.select(&store.values);
        let mut key_buffer = RowBuffer::new();
        let mut value_buffer = RowBuffer::new();
        encoder.encode(batch, records, &mut |row, mut record| {
            if *is_view {
                record.timestamp = context.now();
            }
            let key = key_buffer.replace(|out| store.keys.write(batch, row, out));
            let value = record
                .value
                .is_some()
                .then(|| value_buffer.fill(store.values.len(), |out| values.write_row(row, out)));
            // The topic and the changelog can each reject a row, which must reach both or neither.
            if context.accepts(output, &record)
                && store.put(context, batch, row, key, value, record.timestamp)?
            {
                context.send_with_state(output, record)?;
            }
            Ok(())
        })
    }
}

impl TableWriter {
    /// Writes a view's changes. A key whose row cannot be written has a failure, and no row.
    fn write_checked(
        &mut self,
        batch: &Batch,
        output: usize,
        failures: &mut FailureLog,
        context: &mut BatchContext<'_>,
    ) -> Result<()> {
        let Self { encoder, store, .. } = self;
        let now = context.now();
        let values = batch.select(&store.values);
        let mut key_buffer = RowBuffer::new();
        let mut value_buffer = RowBuffer::new();
        for row in 0..batch.len() {
            let key = key_buffer.replace(|out| store.keys.write(batch, row, out));
            let key_bytes = key.cast::<Vec<u8>>()?;
            let was_rejected = failures.retract_rejection(key_bytes, context)?;
            let is_deletion = batch.weights[row] < 0;
            if was_rejected && is_deletion {
                continue;
            }
            let cause = match encoder.encode_checked(batch, row, None, now)? {
                Ok(record) => {
                    let value = (!is_deletion).then(|| {
                        value_buffer.fill(store.values.len(), |out| values.write_row(row, out))
                    });
                    if store.put(context, batch, row, key, value, now)? {
                        context.send_with_state(output, record)?;
                        continue;
                    }
                    encoder.rejection("it is too large for the changelog of the view's store")
                }
                Err(cause) => cause,
            };
            failures.reject(key_bytes, &cause);
            let deletion = Batch { weights: vec![-1], ..batch.take(&[row]) };
            if !was_rejected
                && let Ok(record) = encoder.encode_checked(&deletion, 0, None, now)?
                && store.put(context, batch, row, key, None, now)?
            {
                context.send_with_state(output, record)?;
            }
        }
        Ok(())
    }
}

/// The result columns that make up the store's entries.
#[derive(Clone)]
struct ResultStore {
    keys: Arc<KeySerde>,
    values: Vec<usize>,
    /// The window type and the columns of the bounds.
    window: Option<(WindowKind, [usize; WINDOW_COLUMNS.len()])>,
}

impl ResultStore {
    /// Writes the entry for a row. Returns false if the changelog's gate rejected and reported it.
    fn put(
        &self,
        context: &mut BatchContext<'_>,
        batch: &Batch,
        row: usize,
        key: &Value,
        value: Option<&Value>,
        timestamp: i64,
    ) -> Result<bool> {
        let bound = |column: usize| {
            batch.columns[column].integers().expect("a window bound is a BIGINT")[row]
        };
        let mut stores = context.stores();
        let written = match self.window {
            None => stores.key_value_store(RESULT_STORE)?.put(key, value, timestamp),
            Some((WindowKind::Session(_), [start, end])) => {
                let window = Window { start: bound(start), end: bound(end) };
                stores.session_store(RESULT_STORE)?.put(key, window, value)
            }
            Some((_, [start, _])) => {
                stores.window_store(RESULT_STORE)?.put(key, value, timestamp, bound(start))
            }
        };
        match written {
            Err(error) if error.kind() == ErrorKind::InvalidRecord => Ok(false),
            written => written.map(|()| true),
        }
    }
}

/// A reusable [`Value`] that holds an encoded row as a `Vec<u8>`.
struct RowBuffer(Value);

impl RowBuffer {
    fn new() -> Self {
        Self(Value::new(Vec::<u8>::new()))
    }

    /// Replaces the row. `write` appends the encodings of its `count` values.
    fn fill(&mut self, count: usize, write: impl FnOnce(&mut Vec<u8>)) -> &Value {
        self.replace(|bytes| {
            bytes.put_u32(u32::try_from(count).expect("a statement's size limits its columns"));
            write(bytes);
        })
    }

    /// Replaces the content by what `write` appends.
    fn replace(&mut self, write: impl FnOnce(&mut Vec<u8>)) -> &Value {
        let bytes = self.0.get_mut::<Vec<u8>>().expect("a store without a cache keeps only bytes");
        bytes.clear();
        write(bytes);
        &self.0
    }
}

/// Writes the content of a [`RowBuffer`], and reads it as a [`RowValue`](crate::row::RowValue).
pub(super) struct EncodedRowSerde;

impl Serde for EncodedRowSerde {
    fn serialize(&self, _topic: &str, value: &Value) -> Result<Bytes> {
        Ok(Bytes::copy_from_slice(value.cast::<Vec<u8>>()?))
    }

    fn serialize_into(&self, _topic: &str, value: &Value, out: &mut BytesMut) -> Result<bool> {
        Ok(value.get::<Vec<u8>>().inspect(|bytes| out.put_slice(bytes)).is_some())
    }

    fn deserialize(&self, topic: &str, bytes: &Bytes) -> Result<Value> {
        RowSerde.deserialize(topic, bytes)
    }
}
