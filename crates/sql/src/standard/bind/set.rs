//! Binds `UNION`, `INTERSECT` and `EXCEPT`.

use std::collections::BTreeMap;

use super::scope::Field;
use super::{Binder, Computed, Level, Selection};
use crate::datum::Datum;
use crate::error::Result;
use crate::functions::signature::common_type;
use crate::parser::syntax::{Expr, Location, Query, SetKind, SetOperator};
use crate::standard::error_at;
use crate::standard::graph::{ColumnId, JoinStep, RelationId, Role, Step};
use crate::standard::keys::without_duplicates;
use crate::standard::plan::JoinOutput;
use crate::types::SqlType;

/// Branches whose columns have the same types.
struct Aligned {
    inputs: Vec<RelationId>,
    /// The first branch's names, with a new column for each.
    fields: Vec<Field>,
    /// Maps each new column to a column of every input.
    columns: BTreeMap<ColumnId, Vec<ColumnId>>,
}

impl Binder<'_> {
    pub(super) fn set_operation(
        &mut self,
        operator: SetOperator,
        queries: &[Query],
        level: Level,
        location: Location,
    ) -> Result<Selection> {
        let Aligned { inputs, mut fields, columns } =
            self.align(operator, queries, level, location)?;
        let mut relation = if operator.kind == SetKind::Union {
            self.graph.add(Step::Union(columns), inputs, location)?
        } else {
            let pairs = fields
                .iter()
                .map(|field| [0, 1].map(|side| columns[&field.column][side]))
                .collect();
            for field in &mut fields {
                field.column = columns[&field.column][0];
            }
            self.compare_branches(operator, [inputs[0], inputs[1]], pairs, location)?
        };
        if !operator.is_all {
            let columns: Vec<_> = fields.iter().map(|field| field.column).collect();
            relation = self.distinct(relation, &columns, location)?;
        }
        Ok(Selection::new(relation, fields))
    }

    /// Keeps the left rows that the right side has, or lacks. With `ALL`, the nth copy of a row
    /// matches only the nth copy on the other side.
    fn compare_branches(
        &mut self,
        operator: SetOperator,
        mut inputs: [RelationId; 2],
        mut pairs: Vec<[ColumnId; 2]>,
        location: Location,
    ) -> Result<RelationId> {
        if operator.is_all {
            let mut numbers = [0; 2];
            for (side, input) in inputs.iter_mut().enumerate() {
                let partition = without_duplicates(pairs.iter().map(|pair| pair[side]).collect());
                (*input, numbers[side]) = self.rank(*input, partition, Vec::new(), location)?;
            }
            pairs.push(numbers);
        }
        let output = if operator.kind == SetKind::Intersect {
            JoinOutput::Matched
        } else {
            JoinOutput::Unmatched
        };
        self.add_join(JoinStep::test(output, Vec::new()).with_identical(pairs), inputs, location)
    }

    fn align(
        &mut self,
        operator: SetOperator,
        queries: &[Query],
        level: Level,
        location: Location,
    ) -> Result<Aligned> {
        let mut branches: Vec<_> =
            queries.iter().map(|query| self.query(query, level)).collect::<Result<_>>()?;
        let width = branches[0].visible().count();
        let is_time = |field: &Field| field.is_hidden && field.is_named("ROWTIME");
        let keeps_time = operator == SetOperator::UNION_ALL
            && branches.iter().all(|branch| branch.fields.iter().any(is_time));
        for (branch, query) in branches.iter_mut().zip(queries) {
            check_width(operator, width, branch, query.location)?;
            branch.fields.retain(|field| !field.is_hidden || keeps_time && is_time(field));
        }
        let mut fields = branches[0].fields.clone();
        let mut conversions = vec![Computed::new(); branches.len()];
        let mut outputs = BTreeMap::new();
        for (index, field) in fields.iter_mut().enumerate() {
            let mut columns: Vec<_> =
                branches.iter().map(|branch| branch.fields[index].column).collect();
            field.column = self.common_column(operator, &field.name, &columns, location)?;
            for (column, computed) in columns.iter_mut().zip(&mut conversions) {
                *column = self.converted_column(*column, field.column, computed)?;
            }
            outputs.insert(field.column, columns);
        }
        let inputs = branches
            .iter()
            .zip(conversions)
            .map(|(branch, computed)| self.compute(branch.relation, computed, location))
            .collect::<Result<_>>()?;
        Ok(Aligned { inputs, fields, columns: outputs })
    }

    /// Returns a branch's column with the type that the result has.
    pub(super) fn converted_column(
        &mut self,
        column: ColumnId,
        result: ColumnId,
        computed: &mut Computed,
    ) -> Result<ColumnId> {
        let value = match self.graph.columns[column].role {
            Role::UntypedNull => Expr::Literal(Datum::Null),
            _ => Expr::Resolved(column),
        };
        let value = self.convert(value, Some(&self.graph.columns[result].kind))?;
        self.column_for(self.with_details_of(result, value), computed)
    }

    /// Adds a column that can hold the values of a column of each branch.
    pub(super) fn common_column(
        &mut self,
        operator: SetOperator,
        name: &str,
        inputs: &[ColumnId],
        location: Location,
    ) -> Result<ColumnId> {
        let columns = || inputs.iter().map(|id| &self.graph.columns[*id]);
        let mut kinds =
            columns().filter(|column| column.role != Role::UntypedNull).map(|column| &column.kind);
        let mut common = kinds.next().cloned().unwrap_or(SqlType::String);
        for kind in kinds {
            let is_time = |kind: &SqlType| matches!(kind, SqlType::Date | SqlType::Timestamp);
            if *kind != common && is_time(kind) && is_time(&common) && self.graph.is_relational() {
                common = SqlType::Timestamp;
                continue;
            }
            let is_compatible =
                *kind == common || family(kind).is_some_and(|own| Some(own) == family(&common));
            let rules = self.graph.planner.rules;
            common = common_type(&common, kind, rules).filter(|_| is_compatible).ok_or_else(|| {
                let message = format!(
                    "{} cannot combine the types {common} and {kind} in column {name}. Add a CAST.",
                    operator.name()
                );
                error_at(location, message)
            })?;
        }
        let role = [Role::Time, Role::WindowBound, Role::UntypedNull]
            .into_iter()
            .find(|role| columns().all(|column| column.role == *role));
        let is_record_time = columns().all(|column| column.is_record_time);
        let first = inputs.iter().find(|id| self.graph.columns[**id].role != Role::UntypedNull);
        let column = self.graph.add_column(name, common, role.unwrap_or(Role::Plain));
        self.graph.columns[column].is_record_time = is_record_time;
        self.graph.inherit_details(column, &Expr::Resolved(*first.unwrap_or(&inputs[0])));
        Ok(column)
    }
}

/// Returns the same type for the types that a set operation can combine.
fn family(kind: &SqlType) -> Option<SqlType> {
    match kind {
        SqlType::Array(element) => family(element),
        SqlType::Date | SqlType::LocalTimestamp | SqlType::Timestamptz => {
            Some(SqlType::Timestamptz)
        }
        _ if kind.is_string() => Some(SqlType::String),
        _ => kind.is_numeric().then_some(SqlType::Numeric),
    }
}

/// Rejects a branch that does not have `width` columns.
pub(super) fn check_width(
    operator: SetOperator,
    width: usize,
    branch: &Selection,
    location: Location,
) -> Result<()> {
    let found = branch.visible().count();
    if found == width {
        return Ok(());
    }
    let message = format!(
        "Each branch of {} must have the same number of columns. The first has {width}, but this \
         one has {found}.",
        operator.name()
    );
    Err(error_at(location, message))
}
