//! Binds joins: checks the kinds of their inputs, and splits `ON` into equalities and conditions.

use super::scope::Scope;
use super::{Binder, Computed, Level, Selection};
use crate::datum::Datum;
use crate::error::Result;
use crate::functions::signature::wider;
use crate::parser::syntax::{
    Arithmetic, Comparison, Expr, JoinClause, JoinType, Location, SourceKind, Within,
};
use crate::standard::expressions::{columns_of, conjuncts, volatile_function};
use crate::standard::graph::{Equality, JoinStep, Operand, RelationId, Role, Step};
use crate::standard::{error_at, unsupported};
use crate::types::SqlType;

impl Binder<'_> {
    pub(super) fn join(&mut self, left: Selection, join: &JoinClause) -> Result<Selection> {
        let location = join.source.location;
        let alias = &join.source.alias;
        if !alias.is_empty() && left.fields.iter().any(|field| field.source == *alias) {
            return Err(error_at(
                location,
                format!("The join has two sources named {alias}. Give each its own alias."),
            ));
        }
        let right = self.source(&join.source, Level::Subquery)?;
        let mut inputs = [left.relation, right.relation];
        let kinds = inputs.map(|input| self.graph.relations[input].kind);
        let is_lookup = self.graph.is_continuous() && is_lookup(kinds, join)?;
        if join.kind == JoinType::Inner && kinds == [SourceKind::Table, SourceKind::Stream] {
            inputs.reverse();
        }
        let is_stream_table = matches!(join.kind, JoinType::Inner | JoinType::Left)
            && inputs.map(|input| self.graph.relations[input].kind)
                == [SourceKind::Stream, SourceKind::Table];
        let time_bound = join
            .within
            .map(|within| self.time_bound(within, &left, &right, location))
            .transpose()?;
        let fields = [left.fields, right.fields].concat();
        for field in fields.iter().filter(|field| !field.source.is_empty()) {
            self.graph.columns[field.column].qualifier = Some(field.source.clone());
        }
        let on = self.resolve_scalar(
            &join.on,
            Scope { clause: "JOIN ON", fields: &fields, items: &[], location },
        )?;
        self.check_condition(&on, "JOIN ON", location)?;

        let mut step = JoinStep {
            kind: join.kind,
            is_lookup,
            is_stream_table,
            equalities: Vec::new(),
            conditions: Vec::new(),
            selected: fields.iter().map(|field| field.column).collect(),
        };
        let mut computed = [Computed::new(), Computed::new()];
        for term in conjuncts(on).into_iter().chain(time_bound) {
            let equality = self.equality(&term, inputs, is_lookup, &mut computed)?;
            if equality.is_none_or(|equality| equality.is_constant) {
                step.conditions.push(term);
            }
            step.equalities.extend(equality);
        }
        if step.equalities.iter().all(|equality| equality.is_constant) {
            let hint = "ON needs a term such as a.x = b.x, joined to any other terms with AND.";
            return unsupported(location, "A JOIN without an equality between its sides", hint);
        }
        let inputs = inputs
            .into_iter()
            .zip(computed)
            .map(|(input, computed)| self.compute(input, computed, location))
            .collect::<Result<_>>()?;
        Ok(Selection::new(self.graph.add(Step::Join(step), inputs, location)?, fields))
    }

    /// Returns the term as an equality if it equates a value of each input.
    fn equality(
        &mut self,
        term: &Expr,
        inputs: [RelationId; 2],
        allows_constant: bool,
        computed: &mut [Computed; 2],
    ) -> Result<Option<Equality>> {
        let Expr::Compare(Comparison::Equal, first, second) = term else { return Ok(None) };
        let is_constant = |value: &Expr| columns_of([value]).is_empty();
        let reads_only = |value: &Expr, side: usize| {
            columns_of([value]).is_subset(&self.graph.relations[inputs[side]].columns)
        };
        let sides = [(first, second), (second, first)].into_iter().find(|(left, right)| {
            reads_only(left, 0)
                && reads_only(right, 1)
                && !is_constant(right)
                && (allows_constant || !is_constant(left))
        });
        let Some((left, right)) = sides.filter(|_| volatile_function(term).is_none()) else {
            return Ok(None);
        };
        let kinds = self.graph.type_of(left)?.zip(self.graph.type_of(right)?);
        let Some(kind) = kinds.and_then(|(left, right)| comparison_type(&left, &right)) else {
            return Ok(None);
        };
        Ok(Some(Equality {
            left: self.operand(left, &kind, &mut computed[0])?,
            right: self.operand(right, &kind, &mut computed[1])?,
            is_constant: is_constant(left),
        }))
    }

    fn operand(
        &mut self,
        value: &Expr,
        kind: &SqlType,
        computed: &mut Computed,
    ) -> Result<Operand> {
        let column = self.column_for(value.clone(), computed)?;
        let converted = self.column_for(self.convert(value.clone(), Some(kind))?, computed)?;
        Ok(Operand { column, converted })
    }

    /// Returns `WITHIN` as a condition on the times of both sides.
    fn time_bound(
        &self,
        within: Within,
        left: &Selection,
        right: &Selection,
        location: Location,
    ) -> Result<Expr> {
        let time = |side: &Selection| {
            let fields = side
                .fields
                .iter()
                .filter(|field| self.graph.columns[field.column].role == Role::Time);
            let mut fields: Vec<_> = fields.collect();
            fields.dedup_by_key(|field| &field.source);
            let times = fields.iter().map(|field| match self.graph.columns[field.column].kind {
                SqlType::Timestamp => {
                    Expr::Call("UNIX_TIMESTAMP".to_owned(), vec![Expr::Resolved(field.column)])
                }
                _ => Expr::Resolved(field.column),
            });
            // As in ksqlDB, a row that joins several streams has the time of the latest.
            match times.reduce(|left, right| Expr::Call("GREATEST".to_owned(), vec![left, right])) {
                Some(time) => Ok(Box::new(time)),
                None => unsupported(
                    location,
                    "WITHIN without a stream's time column on each side",
                    "Compare the times in ON.",
                ),
            }
        };
        let difference = Expr::Arithmetic(Arithmetic::Subtract, time(right)?, time(left)?);
        let [low, high] = [-within.before, within.after]
            .map(|bound| Box::new(Expr::Literal(Datum::Bigint(bound))));
        Ok(Expr::Between(Box::new(difference), low, high))
    }
}

/// Checks the kinds of a continuous join's inputs. Returns true for a stream and a table.
fn is_lookup(kinds: [SourceKind; 2], join: &JoinClause) -> Result<bool> {
    use SourceKind::{Stream, Table};
    let location = join.source.location;
    match (kinds, join.kind) {
        ([Stream, Stream], _) => {
            let hint =
                "Join the two streams in a statement of their own, with WITHIN and one equality.";
            unsupported(location, "A stream-stream JOIN in a continuous standard query", hint)
        }
        _ if join.within.is_some() => {
            unsupported(location, "WITHIN in a join with a table", "Remove the WITHIN clause.")
        }
        ([Table, Table], _) => Ok(false),
        (_, JoinType::Inner) | ([Stream, Table], JoinType::Left) => Ok(true),
        ([left, right], kind) => {
            let construct =
                format!("A {} of a {} with a {}", kind.keywords(), left.name(), right.name());
            unsupported(location, &construct, "Put the stream first, and use JOIN or LEFT JOIN.")
        }
    }
}

/// Returns the type in which `=` compares values of two comparable types.
fn comparison_type(left: &SqlType, right: &SqlType) -> Option<SqlType> {
    if left != right && [left, right].contains(&&SqlType::Date) {
        return Some(SqlType::Timestamp);
    }
    wider(left, right)
}
