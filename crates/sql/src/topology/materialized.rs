//! Exposes the state stores of running queries as tables for pull queries.

use std::fmt;
use std::sync::Arc;

use ottla_streams_core::error::Result;
use ottla_streams_core::windows::Window;

use super::aggregate::Aggregation;
use super::source::store_name;
use super::used_columns::UsedColumns;
use super::{TableUse, TopologyBuilder};
use crate::catalog::{KeyWindow, Source};
use crate::datum::{Datum, Row};
use crate::executor::{ResultPartitioner, result};
use crate::expression::TypedExpr;
use crate::formats::FormatKind;
use crate::formats::codec::{CodecRef, Layout, codec};
use crate::plan::{PlannedQuery, Relation, Step, evaluate_or_null};
use crate::schemas::Schemas;
use crate::types::SqlType;

/// Name of the store for a result that is not an aggregation.
pub(super) const RESULT_STORE: &str = "Project-Materialize";

/// Computes a table's value columns from the key, window and stored row. Returns `None` if the row
/// is not part of the table.
type ToValues = Arc<dyn Fn(&Row, Option<Window>, &Row) -> Option<Row> + Send + Sync>;

/// A running query's state store that holds a table.
#[derive(Clone)]
pub struct Materialization {
    /// Name of the store.
    pub store: String,
    /// Window type, if the keys are windowed.
    pub window: Option<KeyWindow>,
    values: ToValues,
    /// Whether the stored rows already have all the columns that queries expect.
    has_all_columns: bool,
    /// Assigns the rows of a standard query to its tasks.
    partitioner: Option<ResultPartitioner>,
}

impl fmt::Debug for Materialization {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Materialization").field("store", &self.store).finish_non_exhaustive()
    }
}

impl Materialization {
    /// Converts a stored row to a table row with the columns of [`Source::row_columns`].
    pub fn row(&self, key: &Row, window: Option<Window>, stored: &Row, time: i64) -> Option<Row> {
        if self.has_all_columns {
            return Some(stored.clone());
        }
        let mut row = (self.values)(key, window, stored)?;
        row.extend([Datum::Bigint(time), Datum::Null, Datum::Null]);
        row.extend(key.iter().cloned());
        row.extend(window.into_iter().flat_map(|ends| [ends.start, ends.end].map(Datum::Bigint)));
        Some(row)
    }

    /// Returns the store partition that holds a key, or `None` if the partitioning of the query's
    /// input topic determines it.
    pub fn partition(&self, key: &[Datum]) -> Option<i32> {
        self.partitioner.as_ref().map(|partitioner| partitioner.partition(key))
    }

    /// Returns the materialization of a source table.
    pub(crate) fn for_source(source: &Source) -> Self {
        Self {
            store: store_name(source),
            window: source.format.window,
            values: Arc::new(|_, _, row| Some(row.clone())),
            has_all_columns: true,
            partitioner: None,
        }
    }

    /// Returns the materialization of a standard query's result.
    pub(crate) fn for_standard(
        sink: &Source,
        partitioner: ResultPartitioner,
        schemas: &Arc<dyn Schemas>,
    ) -> crate::error::Result<Self> {
        let round_trip = round_trip_converter(sink, schemas)?;
        Ok(Self {
            store: result::RESULT_STORE.to_owned(),
            window: sink.format.window,
            values: Arc::new(move |_, _, row| Some(round_trip(row.clone()))),
            has_all_columns: false,
            partitioner: Some(partitioner),
        })
    }

    /// Returns the materialization of a ksqlDB query's result.
    pub(crate) fn for_result(
        planned: &PlannedQuery,
        sink: &Source,
        schemas: &Arc<dyn Schemas>,
    ) -> crate::error::Result<Self> {
        let round_trip = round_trip_converter(sink, schemas)?;
        let Some((conditions, step)) = aggregate_below(&planned.rows) else {
            let kinds: Vec<_> = sink.value().map(|column| column.kind.clone()).collect();
            // A predecessor may have stored the row before a column was widened.
            let widen = |(value, kind): (&Datum, &SqlType)| match (value, kind) {
                (Datum::Integer(number), SqlType::Bigint) => Datum::Bigint(i64::from(*number)),
                _ => value.clone(),
            };
            return Ok(Self {
                store: RESULT_STORE.to_owned(),
                window: None,
                values: Arc::new(move |_, _, row| {
                    Some(round_trip(row.iter().zip(&kinds).map(widen).collect()))
                }),
                has_all_columns: false,
                partitioner: None,
            });
        };
        let groups = Aggregation::new(step);
        let projection = planned.values.clone();
        let values = move |group: &Row, window: Option<Window>, states: &Row| {
            let row = groups.output_row(group, window, states);
            let passes =
                |condition: &TypedExpr| evaluate_or_null(condition, &row) == Datum::Boolean(true);
            let is_match = conditions.iter().all(passes);
            is_match.then(|| {
                round_trip(projection.iter().map(|value| evaluate_or_null(value, &row)).collect())
            })
        };
        Ok(Self {
            store: super::aggregate::STORE.to_owned(),
            window: planned.rows.window,
            values: Arc::new(values),
            has_all_columns: false,
            partitioner: None,
        })
    }
}

/// Returns the aggregation that produces a relation's rows, and the filters applied to its output.
pub(crate) fn aggregate_below(
    relation: &Relation,
) -> Option<(Vec<TypedExpr>, &crate::plan::AggregateStep)> {
    match &*relation.step {
        Step::Aggregate(step) => Some((Vec::new(), step)),
        Step::Filter(input, condition) => {
            let (mut conditions, step) = aggregate_below(input)?;
            conditions.push(condition.clone());
            Some((conditions, step))
        }
        _ => None,
    }
}

/// Returns a function that converts values to what a consumer of the topic would read. Protobuf has
/// no nulls by default.
fn round_trip_converter(
    sink: &Source,
    schemas: &Arc<dyn Schemas>,
) -> crate::error::Result<impl Fn(Row) -> Row + Send + Sync + 'static> {
    let format = &sink.format.value;
    let mut sink_codec: Option<CodecRef> = None;
    if matches!(format.kind, FormatKind::Protobuf | FormatKind::ProtobufNosr) {
        let columns: Vec<(String, SqlType)> =
            sink.value().map(|column| (column.name.clone(), column.kind.clone())).collect();
        let subject = format!("{}-value", sink.format.topic);
        let layout = Layout {
            columns: &columns,
            is_unwrapped: sink.format.is_value_unwrapped,
            subject: &subject,
        };
        sink_codec = Some(codec(format, &layout, schemas)?);
    }
    Ok(move |row: Row| match &sink_codec {
        Some(codec) => codec.write(&row).and_then(|bytes| codec.read(&bytes)).unwrap_or(row),
        None => row,
    })
}

impl TopologyBuilder<'_> {
    /// Builds the nodes that materialize a source table for pull queries.
    pub fn materialize(&self, source: &Arc<Source>) -> Result<()> {
        self.source(source, &UsedColumns::all(source.row_columns().len()), TableUse::Rows).map(drop)
    }
}
