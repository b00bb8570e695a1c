//! Generates a query, and predicts the columns of its result.
//!
//! It also follows the keys of tables, because `FOR SYSTEM_TIME` must equate a whole key.
//!
//! A function returns `None` if its random choices do not lead to a valid query. The caller then
//! starts over with a new generator.
//!
//! The columns of every `SELECT` are named `C0`, `C1` and so on, so that names shadow each other.
//! For SQLite, each `SELECT` has the additional last column `ROWTIME`, which is 0 in a table.

mod aggregate;
mod from;
mod over;
mod rank;
mod relational;
mod select;
mod semi_join;
mod stream_join;
mod timed;
mod windows;

use std::collections::BTreeSet;

use ottla_sim_support::SimRng;

use crate::case::Registry;
use crate::construct::Construct;
use crate::dialect::{clause, either, list, sort_order};
use crate::expression::Column;
use crate::random::Choices;
use crate::source::{Kind, Source};
use crate::timeline::Timing;
use crate::value::Type;
pub(crate) use relational::{Input, view_query};

/// A query and the shape of its result.
#[derive(Clone)]
pub struct Query {
    pub sources: Vec<Source>,
    pub columns: Vec<(String, Type)>,
    pub(crate) template: String,
    /// The `PARTITION BY` clause of the materialized view.
    pub(crate) partition_by: String,
    /// The `ORDER BY`, `LIMIT` and `OFFSET` clauses of a one-time query.
    pub(crate) order_by: String,
    /// The alias and the text of each subquery that a stream is joined with.
    pub(crate) looked_up: Vec<(String, String)>,
    pub(crate) constructs: BTreeSet<Construct>,
    /// `None` unless this is a query with event time.
    pub(crate) timing: Option<Timing>,
}

impl Query {
    pub(crate) fn new(rng: &SimRng, prefix: &str, registry: Registry) -> Option<Self> {
        let mut generator = Generator::new(rng, prefix, registry);
        let depth = rng.pick(&[0, 1, 1, 2, 2, 3]);
        let has_stream = generator.allows_streams && rng.one_in(2);
        let shape = if has_stream { Shape::Stream } else { generator.any_table() };
        let select = generator.select(depth, shape)?;
        // Only a projection or a filter of a source has no construct.
        (!generator.constructs.is_empty()).then(|| generator.finish(&select))
    }

    /// Returns true if the query has any of these constructs.
    pub(crate) fn uses(&self, constructs: &[Construct]) -> bool {
        constructs.iter().any(|construct| self.constructs.contains(construct))
    }

    /// Returns the indexes of the sources that are streams.
    pub(crate) fn streams(&self) -> impl Iterator<Item = usize> {
        (0..self.sources.len()).filter(|index| self.sources[*index].kind == Kind::Stream)
    }

    pub(crate) fn reads_tables(&self) -> bool {
        self.sources.iter().any(|source| source.kind == Kind::Table)
    }
}

/// The required kind of a relation.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Shape {
    Stream,
    KeyedTable,
    /// A table that may lack a key, as the result or the input of an aggregate, `DISTINCT` or `ROW_NUMBER`.
    Table,
}

/// A query or the contents of a `FROM` clause.
#[derive(Clone)]
struct Relation {
    text: String,
    kind: Kind,
    /// A query's selected expressions, or references to the columns of a `FROM` clause.
    columns: Vec<Column>,
    /// The columns that identify the rows of a table.
    key: Option<Vec<usize>>,
    /// In a `FROM` clause, the alias of the first input.
    alias: String,
    /// The source's index, if the relation is just a source.
    source: Option<usize>,
    estimated_rows: usize,
    reads_streams: bool,
    /// Whether a stream's row can affect the relation however late it is.
    passes_late_rows: bool,
}

impl Relation {
    fn plain_columns(&self) -> Vec<usize> {
        (0..self.columns.len()).filter(|index| self.columns[*index].is_plain()).collect()
    }

    /// Refers to the columns of a single input by their names alone.
    fn omit_qualifiers(&mut self) {
        let qualifier = format!("{}.", self.alias);
        for column in &mut self.columns {
            column.text = column.text.replace(&qualifier, &either("", &qualifier));
        }
    }

    fn has_shape(&self, shape: Shape) -> bool {
        match shape {
            Shape::Stream => self.kind == Kind::Stream,
            Shape::KeyedTable => self.kind == Kind::Table && self.key.is_some(),
            Shape::Table => self.kind == Kind::Table,
        }
    }
}

struct Generator<'a> {
    rng: &'a SimRng,
    /// The start of every source's name.
    prefix: &'a str,
    registry: Registry,
    allows_streams: bool,
    sources: Vec<Source>,
    /// The `WITH` names that are in scope.
    named: Vec<(String, Relation)>,
    name_count: usize,
    looked_up: Vec<(String, String)>,
    constructs: BTreeSet<Construct>,
    timing: Option<Timing>,
    /// The windows of the last window function.
    windows: Option<windows::Windows>,
}

impl<'a> Generator<'a> {
    fn new(rng: &'a SimRng, prefix: &'a str, registry: Registry) -> Self {
        Self {
            rng,
            prefix,
            registry,
            allows_streams: !rng.one_in(4),
            sources: Vec::new(),
            named: Vec::new(),
            name_count: 0,
            looked_up: Vec::new(),
            constructs: BTreeSet::new(),
            timing: None,
            windows: None,
        }
    }

    /// Completes the outermost `SELECT`.
    fn finish(mut self, select: &Relation) -> Query {
        let partition_by = self.partition_by(select);
        let order_by = self.order_by(select.columns.len());
        let columns = select.columns.iter().enumerate();
        Query {
            columns: columns.map(|(index, column)| (column_name(index), column.kind)).collect(),
            template: with_clause(&self.named) + &select.text,
            partition_by,
            order_by,
            sources: self.sources,
            looked_up: self.looked_up,
            constructs: self.constructs,
            timing: self.timing,
        }
    }

    fn uses(&mut self, construct: Construct) {
        self.constructs.insert(construct);
    }

    /// Decides with probability `1 / count` to use a construct.
    fn sometimes_uses(&mut self, count: u64, construct: Construct) -> bool {
        let is_used = self.rng.one_in(count);
        if is_used {
            self.uses(construct);
        }
        is_used
    }

    fn new_name(&mut self, prefix: &str) -> String {
        self.name_count += 1;
        format!("{prefix}{}", self.name_count)
    }

    fn any_shape(&self) -> Shape {
        if self.allows_streams && self.rng.one_in(2) { Shape::Stream } else { Shape::Table }
    }

    fn any_table(&self) -> Shape {
        self.rng.pick(&[Shape::KeyedTable, Shape::Table])
    }

    /// Returns true if the rows of every stream are only added. Its joins with tables then have
    /// `FOR SYSTEM_TIME`. Otherwise, the view follows all changes, and so equals its `SELECT`.
    fn streams_only_grow(&self) -> bool {
        self.timing.is_none() || self.constructs.contains(&Construct::EmitFinal)
    }

    fn partition_by(&mut self, select: &Relation) -> String {
        if select.kind == Kind::Table
            || !self.streams_only_grow()
            || self.constructs.contains(&Construct::StreamUnion)
            || self.has_operators()
                && [" GROUP BY ", " OVER ("].iter().any(|text| select.text.contains(text))
            || !self.sometimes_uses(4, Construct::PartitionBy)
        {
            return String::new();
        }
        let key = self.rng.sample(0..select.columns.len(), 1 + self.rng.index(2));
        clause("PARTITION BY", key.iter().map(|index| select.columns[*index].text.clone()))
    }

    /// Orders by all columns, so that only equal rows tie.
    fn order_by(&mut self, width: usize) -> String {
        if !self.sometimes_uses(2, Construct::OrderBy) {
            return String::new();
        }
        let items = self.rng.sample(0..width, width).into_iter().map(|index| {
            let name =
                if self.rng.one_in(2) { column_name(index) } else { (index + 1).to_string() };
            name + &sort_order(self.rng)
        });
        let mut text = clause("ORDER BY", items);
        if self.sometimes_uses(2, Construct::Limit) {
            text += &format!(" LIMIT {}", self.rng.below(12));
            if self.sometimes_uses(2, Construct::Offset) {
                text += &format!(" OFFSET {}", self.rng.below(4));
            }
        }
        text
    }
}

fn column_name(index: usize) -> String {
    format!("C{index}")
}

fn with_clause(named: &[(String, Relation)]) -> String {
    if named.is_empty() {
        return String::new();
    }
    let definitions = named.iter().map(|(name, query)| format!("{name} AS ({})", query.text));
    format!("WITH {} ", list(definitions))
}
