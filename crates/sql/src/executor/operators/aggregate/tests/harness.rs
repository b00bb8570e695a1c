//! Runs an aggregation and maintains the table or stream that its output describes.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use ottla_sim_support::SimRng;

use crate::batch::{Batch, BatchBuilder, ROWS_MAX};
use crate::datum::{Datum, Row};
use crate::executor::operator::{Operator, OperatorFactory};
use crate::executor::operators::aggregate::{TwoPhase, single, two_phase};
use crate::executor::progress::Progress;
use crate::executor::testing::TestContext;
use crate::functions::{FunctionContext, FunctionRegistry};
use crate::parser::syntax::SourceKind;
use crate::rules::Rules;
use crate::standard::plan::{Aggregate, AggregateCall, Node, Operation, QueryMode, Windowing};
use crate::types::Columns;
use crate::types::SqlType;

pub const KEY: usize = 0;
pub const NUMBER: usize = 1;
pub const DOUBLE: usize = 2;
pub const DECIMAL: usize = 3;
pub const TEXT: usize = 4;
pub const FLAG: usize = 5;
pub const TIME: usize = 6;

static FUNCTIONS: LazyLock<FunctionRegistry> =
    LazyLock::new(|| FunctionRegistry::new(&FunctionContext::default()));

fn input_columns() -> Columns {
    use SqlType::{Bigint, Boolean, Decimal, Double, Integer, String, Timestamp};
    [Bigint, Integer, Double, Decimal(4, 2), String, Boolean, Timestamp]
        .map(|kind| ("C".into(), kind))
        .into()
}

/// Builds a batch from rows with their weights and times. Missing columns are NULL.
pub fn batch(rows: impl IntoIterator<Item = (Row, i64, i64)>) -> Batch {
    let columns = input_columns();
    let mut builder = BatchBuilder::new(&columns);
    for (mut row, weight, time) in rows {
        row.resize(columns.len(), Datum::Null);
        row.into_iter().for_each(|value| builder.push(value));
        builder.end_row(weight, time);
    }
    builder.finish()
}

pub struct Query {
    pub aggregate: Aggregate,
    pub input: Node,
    results: Columns,
}

impl Query {
    pub fn new(kind: SourceKind, groups: &[usize]) -> Self {
        let columns = input_columns();
        Self {
            aggregate: Aggregate {
                groups: groups.to_vec(),
                calls: Vec::new(),
                window: None,
                keeps_spellings: true,
            },
            results: Columns::new(),
            input: Node {
                operation: Operation::SingleRow,
                inputs: Vec::new(),
                columns,
                kind,
                key: None,
            },
        }
    }

    pub fn call(&mut self, name: &str, arguments: &[usize]) -> &mut AggregateCall {
        let types: Vec<_> =
            arguments.iter().map(|column| Some(self.input.columns[*column].1.clone())).collect();
        let resolved =
            FUNCTIONS.resolve_aggregate(name, &types, &[], &[], &BTreeMap::new(), Rules::Ksqldb);
        let instance = resolved.expect("a function").instance;
        self.results.push((name.to_owned(), instance.result));
        self.aggregate.calls.push(AggregateCall {
            order: Vec::new(),
            rules: Rules::Ksqldb,
            name: name.to_owned(),
            fold: instance.fold,
            arguments: arguments.to_vec(),
            can_retract: true,
            is_distinct: false,
            filter: None,
            text: String::new(),
        });
        self.aggregate.calls.last_mut().expect("a call")
    }

    pub fn output(&self) -> Node {
        let groups = self.aggregate.groups.iter().map(|column| &self.input.columns[*column]);
        let mut columns: Columns = groups.chain(&self.results).cloned().collect();
        let mut key: Vec<_> = (0..self.aggregate.groups.len()).collect();
        let (kind, bound_type) = match self.aggregate.window {
            None => (SourceKind::Table, None),
            Some(Windowing::Clause { .. }) => (SourceKind::Table, Some(SqlType::Bigint)),
            Some(Windowing::Function(_)) => (SourceKind::Stream, Some(SqlType::Timestamp)),
            Some(Windowing::Bounds(_)) => (SourceKind::Stream, None),
        };
        if let Some(bound_type) = bound_type {
            key.extend([columns.len(), columns.len() + 1]);
            columns.extend(["START", "END"].map(|name| (name.to_owned(), bound_type.clone())));
        }
        let key = (kind == SourceKind::Table).then_some(key);
        Node { columns, kind, key, ..self.input.clone() }
    }

    /// Splits the aggregation, which cannot keep the sign of a distinct zero then.
    pub fn phases(&self) -> TwoPhase {
        let aggregate = Aggregate { keeps_spellings: false, ..self.aggregate.clone() };
        two_phase(&aggregate, &self.input, &self.output()).expect("phases")
    }

    /// Starts the operators before and after the shuffle.
    pub fn start_phases(&self) -> (Harness, Harness) {
        let phases = self.phases();
        (Harness::new(self, phases.partial), Harness::new(self, phases.merge))
    }

    pub fn start(&self, mode: QueryMode) -> Harness {
        Harness::new(self, single(&self.aggregate, &self.input, &self.output(), mode))
    }
}

pub struct Harness {
    factory: OperatorFactory,
    pub operator: Box<dyn Operator>,
    pub context: TestContext,
    /// `None` for a stream.
    key: Option<Vec<usize>>,
    stream: Vec<Row>,
    table: BTreeMap<Row, Row>,
}

impl Harness {
    pub fn new(query: &Query, factory: OperatorFactory) -> Self {
        Self {
            operator: factory(),
            factory,
            context: TestContext::default(),
            key: query.output().key,
            stream: Vec::new(),
            table: BTreeMap::new(),
        }
    }

    pub fn process(&mut self, batch: Batch) {
        self.operator.process(0, batch, &mut self.context).expect("process");
    }

    /// Runs one step, and returns true if another is needed.
    pub fn advance(&mut self, watermark: i64) -> bool {
        let progress = Progress { watermark, ..Progress::START };
        self.operator.advance(&[progress], &mut self.context).expect("advance")
    }

    /// Returns the output since the last call.
    pub fn flush(&mut self) -> Vec<Batch> {
        if self.operator.has_deferred() {
            self.operator.flush(&mut self.context).expect("flush");
        }
        std::mem::take(&mut self.context.emitted)
    }

    /// Flushes, and returns the sorted rows. The rows of a stream end with their timestamps.
    pub fn rows(&mut self) -> Vec<Row> {
        self.apply_output();
        let mut rows: Vec<_> = self.table.values().chain(&self.stream).cloned().collect();
        rows.sort();
        rows
    }

    /// Returns the number of late rows in the processing log.
    pub fn late_rows(&self) -> i64 {
        let counts = self.context.reports.iter().filter_map(|report| {
            let (count, _) = report.strip_prefix("Skipping ")?.split_once(" late row")?;
            Some(if count == "a" { 1 } else { count.parse::<i64>().expect("a number") })
        });
        counts.sum()
    }

    /// Flushes, and checks each change against the table or stream.
    fn apply_output(&mut self) {
        for batch in self.flush() {
            assert!((1..=ROWS_MAX).contains(&batch.len()));
            let Some(key) = &self.key else {
                for (index, weight) in batch.weights.iter().enumerate() {
                    let mut row = batch.row(index);
                    row.push(Datum::Bigint(batch.times[index]));
                    let copies = usize::try_from(*weight).expect("a stream has no retractions");
                    self.stream.extend(std::iter::repeat_n(row, copies));
                }
                continue;
            };
            let keys = batch.select(key);
            for (index, weight) in batch.weights.iter().enumerate() {
                match weight {
                    1 => assert_eq!(self.table.insert(keys.row(index), batch.row(index)), None),
                    -1 => assert_eq!(self.table.remove(&keys.row(index)), Some(batch.row(index))),
                    _ => panic!("unexpected weight {weight}"),
                }
            }
        }
    }

    pub fn save(&mut self) {
        self.apply_output();
        self.operator.save(&mut self.context).expect("save");
    }

    pub fn restart(&mut self) {
        self.save();
        self.operator = (self.factory)();
    }

    /// Sometimes saves, evicts or restarts.
    pub fn interrupt(&mut self, rng: &SimRng) {
        match rng.below(12) {
            0 => self.save(),
            1 => {
                self.save();
                self.operator.evict();
            }
            2 => self.restart(),
            _ => {}
        }
    }
}
