//! Runs an aggregation and maintains the table that its output describes.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use ottla_sim_support::SimRng;

use crate::batch::{Batch, BatchBuilder, ROWS_MAX};
use crate::datum::{Datum, Row};
use crate::executor::operator::{Operator, OperatorFactory};
use crate::executor::operators::aggregate::single;
use crate::executor::progress::Progress;
use crate::executor::testing::TestContext;
use crate::functions::{FunctionContext, FunctionRegistry};
use crate::parser::syntax::SourceKind;
use crate::plan::Columns;
use crate::standard::plan::{Aggregate, AggregateCall, Node, Operation, QueryMode};
use crate::types::SqlType;

pub const KEY: usize = 0;
pub const NUMBER: usize = 1;
pub const DOUBLE: usize = 2;
pub const DECIMAL: usize = 3;
pub const TEXT: usize = 4;
pub const FLAG: usize = 5;

static FUNCTIONS: LazyLock<FunctionRegistry> =
    LazyLock::new(|| FunctionRegistry::new(&FunctionContext::default()));

fn input_columns() -> Columns {
    use SqlType::{Bigint, Boolean, Decimal, Double, Integer, String};
    [Bigint, Integer, Double, Decimal(4, 2), String, Boolean].map(|kind| ("C".into(), kind)).into()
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
                is_final: false,
            },
            results: groups.iter().map(|column| columns[*column].clone()).collect(),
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
        let resolved = FUNCTIONS.resolve_aggregate(name, &types, &[], &[], &BTreeMap::new());
        let instance = resolved.expect("a function").instance;
        self.results.push((name.to_owned(), instance.result));
        self.aggregate.calls.push(AggregateCall {
            name: name.to_owned(),
            fold: instance.fold,
            arguments: arguments.to_vec(),
            is_distinct: false,
            filter: None,
            text: String::new(),
        });
        self.aggregate.calls.last_mut().expect("a call")
    }

    pub fn output(&self) -> Node {
        let mut columns = self.results.clone();
        let mut key: Vec<_> = (0..self.aggregate.groups.len()).collect();
        if self.aggregate.window.is_some() {
            key.extend([columns.len(), columns.len() + 1]);
            columns.extend(["START", "END"].map(|name| (name.to_owned(), SqlType::Bigint)));
        }
        Node { columns, kind: SourceKind::Table, key: Some(key), ..self.input.clone() }
    }

    pub fn start(&self, mode: QueryMode) -> Harness {
        Harness::new(self, single(&self.aggregate, &self.input, &self.output(), mode))
    }
}

pub struct Harness {
    factory: OperatorFactory,
    pub operator: Box<dyn Operator>,
    pub context: TestContext,
    key: Vec<usize>,
    table: BTreeMap<Row, Row>,
}

impl Harness {
    pub fn new(query: &Query, factory: OperatorFactory) -> Self {
        let key = query.output().key.expect("a key");
        Self {
            operator: factory(),
            factory,
            context: TestContext::default(),
            key,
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

    /// Flushes, checks each change against the table, and returns the table's sorted rows.
    pub fn rows(&mut self) -> Vec<Row> {
        for batch in self.flush() {
            assert!((1..=ROWS_MAX).contains(&batch.len()));
            let keys = batch.select(&self.key);
            for (index, weight) in batch.weights.iter().enumerate() {
                match weight {
                    1 => assert_eq!(self.table.insert(keys.row(index), batch.row(index)), None),
                    -1 => assert_eq!(self.table.remove(&keys.row(index)), Some(batch.row(index))),
                    _ => panic!("unexpected weight {weight}"),
                }
            }
        }
        let mut rows: Vec<_> = self.table.values().cloned().collect();
        rows.sort();
        rows
    }

    pub fn save(&mut self) {
        self.rows();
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
