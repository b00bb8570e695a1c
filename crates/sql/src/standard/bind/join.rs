//! Binds joins: splits `ON` into equalities and conditions.

use super::scope::Scope;
use super::{Binder, Computed, Level, Selection, one_time_only};
use crate::error::{Error, Result};
use crate::functions::signature::wider;
use crate::parser::syntax::{Comparison, Expr, JoinClause, Location, Query};
use crate::standard::expressions::{columns_of, conjuncts, has_subquery, volatile_function};
use crate::standard::graph::{Equality, JoinStep, Operand, RelationId, Role, Step};
use crate::standard::plan::JoinOutput;
use crate::standard::{error_at, unsupported};
use crate::types::SqlType;

impl Binder<'_> {
    /// Binds the `FROM` clause, and joins its sources in the order of the text.
    pub(super) fn joins_in_order(&mut self, query: &Query, level: Level) -> Result<Selection> {
        let first = self.source(&query.from, level)?;
        query.joins.iter().try_fold(first, |left, join| self.join(left, join))
    }

    fn join(&mut self, mut left: Selection, join: &JoinClause) -> Result<Selection> {
        let location = join.source.location;
        if let Some(construct) = join.form.name() {
            let hint = "Write JOIN ... ON with at least one equality";
            if !self.graph.is_relational() {
                return one_time_only(location, construct, hint);
            }
            let construct = format!("{construct} together with WITHIN or FOR SYSTEM_TIME");
            return unsupported(location, &construct, &format!("{hint}."));
        }
        let alias = &join.source.alias;
        if !alias.is_empty() && left.fields.iter().any(|field| field.source == *alias) {
            return Err(duplicate_alias(alias, location));
        }
        if let Some(time) = &join.source.as_of {
            self.check_system_time(time, &left, location)?;
        }
        let mut right = self.untimed_source(&join.source, Level::Subquery)?;
        let time_bound = join
            .within
            .map(|within| self.within(within, &mut left, &mut right, location))
            .transpose()?;
        let fields = [left.fields, right.fields].concat();
        self.qualify(&fields);
        let on = self.resolve_scalar(
            &join.on,
            Scope { clause: "JOIN ON", fields: &fields, items: &[], location },
        )?;
        let on = self.align_times(&on)?;
        self.check_condition(&on, "JOIN ON", location)?;
        if has_subquery(&on) {
            let construct = "A subquery in a join with WITHIN or FOR SYSTEM_TIME";
            return unsupported(location, construct, "Move it to WHERE.");
        }
        let conditions = conjuncts(on).into_iter().chain(time_bound).collect();
        let step = JoinStep {
            within: join.within,
            is_temporal: join.source.as_of.is_some(),
            selected: fields.iter().map(|field| field.column).collect(),
            ..JoinStep::new(join.kind, JoinOutput::Pairs, conditions)
        };
        let relation = self.add_join(step, [left.relation, right.relation], location)?;
        Ok(Selection::new(relation, fields))
    }

    /// Checks that `FOR SYSTEM_TIME AS OF` names the time column of the stream before it.
    fn check_system_time(
        &mut self,
        time: &Expr,
        stream: &Selection,
        location: Location,
    ) -> Result<()> {
        if !self.graph.is_continuous() {
            let hint = "Its result depends on the order of arrival. Use a plain JOIN, or create a \
                        materialized view.";
            return unsupported(location, "FOR SYSTEM_TIME in a one-time query", hint);
        }
        let scope = Scope { clause: "AS OF", fields: &stream.fields, items: &[], location };
        match self.resolve_scalar(time, scope)? {
            Expr::Resolved(column) if self.graph.columns[column].role == Role::Time => Ok(()),
            _ => unsupported(
                location,
                &format!("AS OF {time}, which is not the time column of a stream,"),
                "Use ROWTIME, or the column in the stream's WATERMARK clause.",
            ),
        }
    }

    /// Separates a join's equalities from its other conditions, and adds the join.
    pub(super) fn add_join(
        &mut self,
        mut step: JoinStep,
        inputs: [RelationId; 2],
        location: Location,
    ) -> Result<RelationId> {
        let mut computed = [Computed::new(), Computed::new()];
        let may_look_up = step.is_temporal || !self.graph.is_relational();
        for term in std::mem::take(&mut step.conditions) {
            let equality = self.equality(&term, inputs, may_look_up, &mut computed)?;
            if equality.is_none_or(|equality| equality.is_constant()) {
                step.conditions.push(term);
            } else {
                step.equality_terms.push(term);
            }
            step.equalities.extend(equality);
        }
        if step.equality_terms.is_empty() && may_look_up {
            let (name, clause) = match step.output {
                JoinOutput::Pairs => ("A JOIN", "ON"),
                _ => (step.name, "The correlated subquery's WHERE"),
            };
            let construct = format!("{name} without an equality between its sides");
            let hint = format!(
                "{clause} needs a term such as a.x = b.x, joined to any other terms with AND."
            );
            return unsupported(location, &construct, &hint);
        }
        let inputs = inputs
            .into_iter()
            .zip(computed)
            .map(|(input, computed)| self.compute(input, computed, location))
            .collect::<Result<_>>()?;
        self.graph.add(Step::Join(step), inputs, location)
    }

    /// Returns the term as an equality if it equates a value of each input.
    fn equality(
        &mut self,
        term: &Expr,
        inputs: [RelationId; 2],
        may_look_up: bool,
        computed: &mut [Computed; 2],
    ) -> Result<Option<Equality>> {
        let Expr::Compare(Comparison::Equal, first, second) = term else { return Ok(None) };
        let reads_only = |value: &Expr, side: usize| {
            columns_of([value]).is_subset(&self.graph.relations[inputs[side]].columns)
        };
        let sides = [(first, second), (second, first)].into_iter().find(|(left, right)| {
            reads_only(left, 0)
                && reads_only(right, 1)
                && !(is_constant(left) && is_constant(right))
                // A constant matters only for the key of a lookup.
                && (may_look_up || !is_constant(left) && !is_constant(right))
        });
        let Some((left, right)) = sides.filter(|_| volatile_function(term).is_none()) else {
            return Ok(None);
        };
        let kinds = self.graph.type_of(left)?.zip(self.graph.type_of(right)?);
        let Some(kind) = kinds.and_then(|(left, right)| comparison_type(&left, &right)) else {
            return Ok(None);
        };
        let kind = if self.compares_padded(left, right) { SqlType::Char(0) } else { kind };
        Ok(Some(Equality {
            left: self.operand(left, &kind, &mut computed[0])?,
            right: self.operand(right, &kind, &mut computed[1])?,
            matches_null: false,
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
        Ok(Operand { column, converted, is_constant: is_constant(value) })
    }
}

pub(super) fn duplicate_alias(alias: &str, location: Location) -> Error {
    error_at(location, format!("The join has two sources named {alias}. Give each its own alias."))
}

fn is_constant(value: &Expr) -> bool {
    columns_of([value]).is_empty()
}

/// Returns the type in which `=` compares values of two comparable types.
pub(super) fn comparison_type(left: &SqlType, right: &SqlType) -> Option<SqlType> {
    let has_microseconds = left.has_microseconds() || right.has_microseconds();
    if left != right && [left, right].contains(&&SqlType::Date) && !has_microseconds {
        return Some(SqlType::Timestamp);
    }
    if left != right && [left, right].contains(&&SqlType::Real) {
        return wider(left, right).map(|_| SqlType::Double);
    }
    wider(left, right)
}
