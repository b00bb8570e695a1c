//! Translates the graph to the nodes of a plan, and compiles its expressions.
//!
//! A computed column stays pending until a reader needs it, so that adjacent projections become
//! one node. One expression is never substituted into another: under earlier rules, an expression
//! that fails gives a NULL column, but a subexpression that fails would make the whole expression
//! fail. If it makes its row fail, a column is not computed before a filter that does not read it.

use std::collections::{BTreeMap, BTreeSet};

use super::expressions::{columns_of, conjunction, replace_columns, volatile_function};
use super::graph::{
    ColumnId, Graph, JoinMethod, JoinStep, RelationId, Step, TableFunction, index_of,
};
use super::keys::Keys;
use super::plan::{
    Aggregate, Join, JoinOutput, Node, NodeId, Operation, Over, OverCall, QueryMode, Rank,
    Recursion, Scalar, Scan, TimeColumn, Windowing, Windows,
};
use super::result::ResultLayout;
use super::{band, clock};
use crate::datum::Datum;
use crate::error::Result;
use crate::parser::syntax::{Expr, SourceKind};
use crate::planner::TableFunctionCall;
use crate::types::SqlType;

pub(super) fn lower(
    graph: &Graph<'_>,
    relations: &[RelationId],
    keys: &[Keys],
    needed: &[BTreeSet<ColumnId>],
    result: &ResultLayout,
) -> Result<Vec<Node>> {
    let mut builder = PlanBuilder { graph, relations, keys, needed, nodes: Vec::new() };
    let iterated: BTreeSet<_> = relations.iter().flat_map(|id| graph.iterated(*id)).collect();
    let mut lowered = Lowered::new();
    for &id in relations.iter().filter(|id| !iterated.contains(id)) {
        lowered.insert(id, builder.relation(id, &lowered)?);
    }
    let mut rows = lowered[&result.relation].clone();
    rows.pending.extend(result.constant_key.map(|id| (id, Expr::Literal(Datum::Integer(0)))));
    let last = builder.project(&rows, result.columns.clone())?.node;
    let node = &mut builder.nodes[last];
    node.kind = result.kind;
    node.key.clone_from(&result.key);
    for ((label, _), name) in node.columns.iter_mut().zip(&result.names) {
        label.clone_from(name);
    }
    if graph.is_view() {
        builder.add_copies(last, result);
    }
    Ok(builder.finish())
}

/// The relations that have nodes.
type Lowered = BTreeMap<RelationId, Rows>;

/// A relation in terms of a node.
#[derive(Clone)]
struct Rows {
    relation: RelationId,
    node: NodeId,
    /// The columns of the node.
    layout: Vec<ColumnId>,
    /// Further columns, as expressions over the node's columns.
    pending: BTreeMap<ColumnId, Expr>,
}

struct PlanBuilder<'b> {
    graph: &'b Graph<'b>,
    relations: &'b [RelationId],
    keys: &'b [Keys],
    needed: &'b [BTreeSet<ColumnId>],
    nodes: Vec<Node>,
}

impl PlanBuilder<'_> {
    fn relation(&mut self, id: RelationId, lowered: &Lowered) -> Result<Rows> {
        let relation = &self.graph.relations[id];
        let rows = match &relation.step {
            Step::Recursion { outputs, is_all } => self.recursion(id, outputs, *is_all, lowered)?,
            _ => {
                self.step(id, relation.inputs.iter().map(|input| lowered[input].clone()).collect())?
            }
        };
        let rows = self.filter(rows)?;
        if !rows.pending.is_empty() && self.graph.readers(self.relations, id).len() > 1 {
            return self.narrow(&rows);
        }
        Ok(rows)
    }

    fn finish(mut self) -> Vec<Node> {
        if !self.graph.is_continuous() {
            // Each operator of a one-time query emits only final rows.
            self.nodes.iter_mut().for_each(|node| node.kind = SourceKind::Stream);
        }
        self.nodes
    }

    fn step(&mut self, id: RelationId, mut inputs: Vec<Rows>) -> Result<Rows> {
        Ok(match &self.graph.relations[id].step {
            Step::Recursion { .. } => unreachable!("a recursion lowers its own inputs"),
            Step::WorkingTable(columns) => {
                self.add(id, Operation::TermInput(0), Vec::new(), columns.clone())
            }
            Step::Scan(source, all) => {
                let mut read = self.needed_before_filter(id);
                if source.kind == SourceKind::Table {
                    read.extend(self.keys[id].alternatives.iter().flatten());
                }
                let columns = read.iter().map(|column| index_of(all, *column)).collect();
                let scan = Scan { source: source.clone(), columns };
                self.add(id, Operation::Scan(scan), Vec::new(), read.into_iter().collect())
            }
            Step::SingleRow => self.add(id, Operation::SingleRow, Vec::new(), Vec::new()),
            Step::Reference(renamed) => {
                let Rows { node, layout, pending, .. } = &inputs[0];
                let rename = |value| replace_columns(value, |old| Expr::Resolved(renamed[&old]));
                let pending =
                    pending.iter().map(|(old, value)| (renamed[old], rename(value))).collect();
                let layout = layout.iter().map(|old| renamed[old]).collect();
                Rows { relation: id, node: *node, layout, pending }
            }
            Step::Compute(values) => {
                let mut rows = inputs.remove(0);
                let read = columns_of(values.values());
                if self.graph.fails_rows() {
                    rows = self.compute(rows, &read)?;
                } else if read.iter().any(|id| rows.pending.contains_key(id)) {
                    rows = self.narrow(&rows)?;
                }
                rows.pending.extend(values.clone());
                Rows { relation: id, ..rows }
            }
            Step::TableFunctions(calls) => self.table_functions(id, calls, &inputs[0])?,
            Step::ClockFilter(filter) => {
                let Rows { node, layout, .. } = self.narrow(&inputs[0])?;
                let location = self.graph.relations[id].location;
                let compile =
                    |term| clock::compile(self.graph, term, filter.clock, &layout, location);
                let conditions = filter.terms.iter().map(compile).collect::<Result<_>>()?;
                self.add(id, Operation::ClockFilter(conditions), vec![node], layout)
            }
            Step::Union(outputs) => {
                let mut nodes = Vec::new();
                for (index, input) in inputs.iter().enumerate() {
                    let layout: Vec<_> = outputs.values().map(|columns| columns[index]).collect();
                    nodes.push(if layout == input.layout {
                        input.node
                    } else {
                        self.project(input, layout)?.node
                    });
                }
                self.add(id, Operation::Union, nodes, outputs.keys().copied().collect())
            }
            Step::Aggregate { aggregate, results, bounds, .. } => {
                let layout = [&aggregate.groups[..], results, bounds].concat();
                self.aggregate(id, aggregate.clone(), layout, &inputs[0])?
            }
            Step::Join(join) => self.join(id, join, &inputs[0], &inputs[1])?,
            Step::Rank { rank, number, time } => {
                self.rank(id, rank.clone(), *number, *time, &inputs[0])?
            }
            Step::Windows { windows, partition, bounds } => {
                let Rows { node, mut layout, .. } = self.narrow(&inputs[0])?;
                let mut windows = *windows;
                let mut partition = partition.clone();
                to_indexes(partition.iter_mut().chain([&mut windows.time.column]), &layout);
                layout.extend(bounds);
                self.add(id, Operation::AssignWindows { windows, partition }, vec![node], layout)
            }
            Step::Over { over, results } => self.over(id, over.clone(), results, &inputs[0])?,
            Step::Analytic { analytic, results } => {
                let Rows { node, mut layout, .. } = self.narrow(&inputs[0])?;
                let mut analytic = analytic.clone();
                to_indexes(analytic.columns_mut(), &layout);
                layout.extend(results);
                self.add(id, Operation::Analytic(analytic), vec![node], layout)
            }
        })
    }

    /// Adds a recursion. The relations that it iterates become a separate plan, and all others that
    /// they read become its inputs.
    fn recursion(
        &mut self,
        id: RelationId,
        outputs: &BTreeMap<ColumnId, Vec<ColumnId>>,
        is_all: bool,
        lowered: &Lowered,
    ) -> Result<Rows> {
        let relations = &self.graph.relations;
        let [initial, _, recursive] = relations[id].inputs[..] else {
            unreachable!("a recursion has three inputs")
        };
        let layout = |input: usize| outputs.values().map(|columns| columns[input]).collect();
        let mut inputs = vec![self.project(&lowered[&initial], layout(0))?.node];
        let iterated = self.graph.iterated(id);
        let read = iterated.iter().flat_map(|id| &relations[*id].inputs).chain([&recursive]);
        let mut term = Self { nodes: Vec::new(), ..*self };
        let mut in_term = Lowered::new();
        for &input in read.copied().collect::<BTreeSet<_>>().difference(&iterated) {
            let rows = self.narrow(&lowered[&input])?;
            let operation = Operation::TermInput(inputs.len());
            in_term.insert(input, term.add(input, operation, Vec::new(), rows.layout));
            inputs.push(rows.node);
        }
        for id in iterated {
            in_term.insert(id, term.relation(id, &in_term)?);
        }
        term.project(&in_term[&recursive], layout(2))?;
        let operation = Operation::Recursion(Recursion { term: term.finish(), is_all });
        Ok(self.add(id, operation, inputs, outputs.keys().copied().collect()))
    }

    /// Adds the last node of a view whose result can have any number of copies of a row.
    fn add_copies(&mut self, input: NodeId, result: &ResultLayout) {
        let mut node = Node { inputs: vec![input], ..self.nodes[input].clone() };
        let has_join = self.nodes.iter().any(|node| matches!(node.operation, Operation::Join(_)));
        let is_appended =
            result.kind == SourceKind::Stream && self.graph.mode == QueryMode::Persistent;
        if let Some(name) = &result.opaque_key {
            node.operation = Operation::NumberCopies;
            node.key = Some(vec![node.columns.len()]);
            node.columns.push((name.clone(), SqlType::String));
        } else if has_join && is_appended {
            node.operation = Operation::SpreadCopies;
        } else {
            return;
        }
        self.nodes.push(node);
    }

    fn aggregate(
        &mut self,
        id: RelationId,
        mut aggregate: Aggregate,
        layout: Vec<ColumnId>,
        input: &Rows,
    ) -> Result<Rows> {
        let input = self.narrow(input)?;
        to_indexes(&mut aggregate.groups, &input.layout);
        for call in &mut aggregate.calls {
            to_indexes(call.arguments.iter_mut().chain(&mut call.filter), &input.layout);
        }
        if let Some(Windowing::Function(Windows { time, .. }) | Windowing::Bounds(time)) =
            &mut aggregate.window
        {
            to_indexes([&mut time.column], &input.layout);
        }
        Ok(self.add(id, Operation::Aggregate(aggregate), vec![input.node], layout))
    }

    fn rank(
        &mut self,
        id: RelationId,
        mut rank: Rank,
        number: ColumnId,
        mut time: Option<TimeColumn>,
        input: &Rows,
    ) -> Result<Rows> {
        let Rows { node, mut layout, .. } = self.narrow(input)?;
        to_indexes(rank.partition.iter_mut().chain(&mut rank.ties), &layout);
        to_indexes(rank.order.iter_mut().map(|key| &mut key.column), &layout);
        to_indexes(time.as_mut().map(|time| &mut time.column), &layout);
        layout.extend(rank.has_number.then_some(number));
        let operation = match (time, self.graph.relations[id].window) {
            (None, _) => Operation::Rank(rank),
            (Some(time), Some(_)) => Operation::WindowRank(rank, time),
            (Some(time), None) => Operation::FirstRow(rank, time),
        };
        Ok(self.add(id, operation, vec![node], layout))
    }

    fn over(
        &mut self,
        id: RelationId,
        mut over: Over,
        results: &[ColumnId],
        input: &Rows,
    ) -> Result<Rows> {
        let Rows { node, mut layout, .. } = self.narrow(input)?;
        to_indexes(over.partition.iter_mut().chain([&mut over.time.column]), &layout);
        for call in &mut over.calls {
            match call {
                OverCall::Aggregate(call, _) => {
                    to_indexes(call.arguments.iter_mut().chain(&mut call.filter), &layout);
                }
                OverCall::Lag { value, default, .. } => {
                    to_indexes(default.iter_mut().chain([value]), &layout);
                }
            }
        }
        layout.extend(results);
        Ok(self.add(id, Operation::Over(over), vec![node], layout))
    }

    fn table_functions(
        &mut self,
        id: RelationId,
        calls: &[TableFunction],
        input: &Rows,
    ) -> Result<Rows> {
        let Rows { node, mut layout, .. } = self.narrow(input)?;
        let mut compiled = Vec::new();
        for call in calls {
            let arguments = self.compile(&call.arguments, &layout)?;
            let arguments = arguments.into_iter().map(|argument| argument.typed).collect();
            compiled.push(TableFunctionCall { arguments, body: call.body.clone() });
        }
        layout.extend(calls.iter().map(|call| call.result));
        Ok(self.add(id, Operation::TableFunctions(compiled), vec![node], layout))
    }

    fn join(&mut self, id: RelationId, step: &JoinStep, left: &Rows, right: &Rows) -> Result<Rows> {
        let left = self.narrow(left)?;
        let mut right = self.narrow(right)?;
        let (left_keys, right_keys): (Vec<_>, Vec<_>) = step
            .equalities
            .iter()
            .map(|equality| {
                (
                    index_of(&left.layout, equality.left.converted),
                    index_of(&right.layout, equality.right.converted),
                )
            })
            .unzip();
        let has_pairs = step.output == JoinOutput::Pairs;
        // The lookup may use a converted key column, or one that an earlier join has equated.
        if has_pairs
            && matches!(step.method, JoinMethod::Lookup(_))
            && self.nodes[right.node].key.as_ref() != Some(&right_keys)
        {
            right = self.project(&right, right.layout.clone())?;
            self.nodes[right.node].key = Some(right_keys.clone());
        }
        // With a condition, the distinct rows are rarely fewer than all rows.
        let needs_distinct = self.graph.is_continuous() || step.conditions.is_empty();
        if !has_pairs && needs_distinct && !matches!(step.method, JoinMethod::Interval(_)) {
            right.node = self.distinct_if_stream(right.node);
        }
        let both = [&left.layout[..], &right.layout].concat();
        let join = Join {
            kind: step.kind,
            output: step.output,
            left_keys,
            right_keys,
            matches_null: step.equalities.iter().map(|equality| equality.matches_null).collect(),
            condition: self.condition(&step.conditions, &both)?,
            is_stream_table: matches!(step.method, JoinMethod::Lookup(_) | JoinMethod::FinalTable),
            band: band::find(
                self.graph,
                &self.graph.relations[id],
                step,
                [&left.layout, &right.layout],
            ),
        };
        let operation = match step.method {
            JoinMethod::Changes | JoinMethod::FinalTable => Operation::Join(join),
            JoinMethod::Lookup(lag_ms) => Operation::Lookup(join, lag_ms),
            JoinMethod::Interval(mut bounds) => {
                to_indexes([&mut bounds.left.column], &left.layout);
                to_indexes([&mut bounds.right.column], &right.layout);
                Operation::IntervalJoin(join, bounds)
            }
        };
        let layout = if has_pairs { both } else { left.layout };
        Ok(self.add(id, operation, vec![left.node, right.node], layout))
    }

    /// Turns a stream into the table of its distinct rows. Rows without columns stay as they are,
    /// because an aggregate without groups has a row even if its input has none.
    fn distinct_if_stream(&mut self, input: NodeId) -> NodeId {
        if self.nodes[input].kind == SourceKind::Table || self.nodes[input].columns.is_empty() {
            return input;
        }
        let columns = self.nodes[input].columns.clone();
        let groups: Vec<_> = (0..columns.len()).collect();
        self.nodes.push(Node {
            key: Some(groups.clone()),
            operation: Operation::Aggregate(Aggregate {
                groups,
                calls: Vec::new(),
                window: None,
                keeps_spellings: false,
            }),
            inputs: vec![input],
            columns,
            kind: SourceKind::Table,
        });
        self.nodes.len() - 1
    }

    /// Applies the relation's conditions.
    fn filter(&mut self, mut rows: Rows) -> Result<Rows> {
        let id = rows.relation;
        let filters = &self.graph.relations[id].filters;
        if !self.graph.fails_rows() {
            if columns_of(filters).iter().any(|column| rows.pending.contains_key(column)) {
                rows = self.project(&rows, self.needed_before_filter(id).into_iter().collect())?;
            }
            return self.filter_by(rows, filters);
        }
        let mut terms = filters.clone();
        while let Some(first) = terms.first() {
            let is_ready = |term: &Expr, rows: &Rows| {
                columns_of([term]).iter().all(|column| !rows.pending.contains_key(column))
            };
            if !terms.iter().any(|term| is_ready(term, &rows)) {
                rows = self.compute(rows, &columns_of([first]))?;
            }
            let ready: Vec<_> = terms.extract_if(.., |term| is_ready(term, &rows)).collect();
            rows = self.filter_by(rows, &ready)?;
        }
        Ok(rows)
    }

    fn filter_by(&mut self, rows: Rows, terms: &[Expr]) -> Result<Rows> {
        let Some(condition) = self.condition(terms, &rows.layout)? else { return Ok(rows) };
        let operation = Operation::Filter(condition);
        let filtered = self.add(rows.relation, operation, vec![rows.node], rows.layout);
        Ok(Rows { pending: rows.pending, ..filtered })
    }

    /// Computes those of `columns` that are pending. The other pending columns stay so.
    fn compute(&mut self, rows: Rows, columns: &BTreeSet<ColumnId>) -> Result<Rows> {
        if !columns.iter().any(|id| rows.pending.contains_key(id)) {
            return Ok(rows);
        }
        let mut layout = self.needed_before_filter(rows.relation);
        layout.retain(|id| rows.layout.contains(id) || rows.pending.contains_key(id));
        let mut pending = rows.pending.clone();
        pending.retain(|id, _| !columns.contains(id) && layout.remove(id));
        layout.extend(columns_of(pending.values()));
        Ok(Rows { pending, ..self.project(&rows, layout.into_iter().collect())? })
    }

    /// Returns a node with exactly the columns that the relation's readers need, in any order.
    fn narrow(&mut self, rows: &Rows) -> Result<Rows> {
        let needed = &self.needed[rows.relation];
        if rows.layout.len() == needed.len() && rows.layout.iter().all(|id| needed.contains(id)) {
            return Ok(rows.clone());
        }
        self.project(rows, needed.iter().copied().collect())
    }

    fn project(&mut self, rows: &Rows, layout: Vec<ColumnId>) -> Result<Rows> {
        // A volatile column that is selected twice has one value. Over a table, however, it must
        // stay in the last node.
        let repeats_volatile = rows.pending.iter().any(|(id, value)| {
            volatile_function(value).is_some()
                && layout.iter().filter(|other| *other == id).count() > 1
        });
        if repeats_volatile && !self.graph.relations[rows.relation].retracts {
            let computed = self.narrow(rows)?;
            return self.project(&computed, layout);
        }
        let value = |id: &ColumnId| rows.pending.get(id).cloned().unwrap_or(Expr::Resolved(*id));
        let values: Vec<_> = layout.iter().map(value).collect();
        let operation = Operation::Project(self.compile(&values, &rows.layout)?);
        Ok(self.add(rows.relation, operation, vec![rows.node], layout))
    }

    fn needed_before_filter(&self, id: RelationId) -> BTreeSet<ColumnId> {
        &self.needed[id] | &columns_of(&self.graph.relations[id].filters)
    }

    fn condition(&self, terms: &[Expr], layout: &[ColumnId]) -> Result<Option<Scalar>> {
        let condition = self.compile(conjunction(terms).as_slice(), layout)?.pop();
        if !self.graph.fails_rows() {
            return Ok(condition);
        }
        Ok(condition.map(|scalar| Scalar { typed: scalar.typed.into_filter(), ..scalar }))
    }

    fn compile(&self, expressions: &[Expr], layout: &[ColumnId]) -> Result<Vec<Scalar>> {
        let columns = self.graph.describe(layout);
        expressions.iter().map(|value| self.graph.compile(value, layout, &columns)).collect()
    }

    fn add(
        &mut self,
        relation: RelationId,
        operation: Operation,
        inputs: Vec<NodeId>,
        layout: Vec<ColumnId>,
    ) -> Rows {
        self.nodes.push(Node {
            operation,
            inputs,
            columns: self.graph.describe(&layout),
            kind: self.graph.relations[relation].kind,
            key: self.keys[relation].positions(&layout),
        });
        Rows { relation, node: self.nodes.len() - 1, layout, pending: BTreeMap::new() }
    }
}

/// Replaces column IDs with their positions in a row.
fn to_indexes<'c>(columns: impl IntoIterator<Item = &'c mut usize>, layout: &[ColumnId]) {
    for column in columns {
        *column = index_of(layout, *column);
    }
}
