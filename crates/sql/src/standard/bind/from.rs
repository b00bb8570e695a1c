//! Binds the sources of a query: streams, tables, `WITH` names, subqueries and `UNION ALL`.

use std::collections::BTreeMap;

use super::scope::Field;
use super::{Binder, Computed, Level, Selection};
use crate::catalog::{ROW_COLUMNS, WINDOW_COLUMNS};
use crate::datum::Datum;
use crate::error::Result;
use crate::functions::signature::wider;
use crate::parser::syntax::{Expr, FromBody, FromSource, Location, Query, SourceKind};
use crate::standard::graph::{ColumnId, Role, Step};
use crate::standard::{error_at, unsupported};
use crate::types::SqlType;

impl Binder<'_> {
    /// Binds a source of a query at `level`.
    pub(super) fn source(&mut self, from: &FromSource, level: Level) -> Result<Selection> {
        let Selection { relation, mut fields, order, .. } = match &from.body {
            FromBody::Absent if self.graph.is_continuous() => {
                let hint = "Read a stream or table, or run the SELECT on its own without EMIT.";
                return unsupported(
                    from.location,
                    "SELECT without FROM in a continuous query",
                    hint,
                );
            }
            FromBody::Absent => Selection::new(
                self.graph.add(Step::SingleRow, Vec::new(), from.location)?,
                Vec::new(),
            ),
            FromBody::Named => match self.named.iter().rfind(|(name, _)| *name == from.name) {
                Some((_, named)) => self.reference(named.clone(), from.location)?,
                None => self.scan(from)?,
            },
            FromBody::Subquery(query) => self.query(query, Level::Subquery)?,
            FromBody::Windows(function) => self.window_function(function, from.location)?,
            FromBody::Union(branches) => {
                let level = if level == Level::Subquery { level } else { Level::Branch };
                self.union(branches, level, from.location)?
            }
        };
        for field in &mut fields {
            field.source.clone_from(&from.alias);
        }
        Ok(Selection { order, ..Selection::new(relation, fields) })
    }

    fn scan(&mut self, from: &FromSource) -> Result<Selection> {
        let source = self
            .graph
            .planner
            .find_source(&from.name)
            .map_err(|error| error_at(from.location, error))?;
        let mut fields = Vec::new();
        for (name, kind) in source.row_columns() {
            let is_declared_time = source.timestamp.as_ref().is_some_and(|time| time.name == name)
                && kind != SqlType::String;
            let is_time =
                source.kind == SourceKind::Stream && (name == "ROWTIME" || is_declared_time);
            let role = if is_time { Role::Time } else { Role::Plain };
            let is_hidden = ROW_COLUMNS.iter().any(|(hidden, _)| *hidden == name);
            let column = self.graph.add_column(&name, kind, role);
            fields.push(Field { name, column, is_hidden, ..Field::default() });
        }
        let step = Step::Scan(source.clone(), fields.iter().map(|field| field.column).collect());
        // A row ends with the key columns and the window bounds, but `*` starts with them.
        fields.rotate_right(
            source.key().count() + source.format.window.map_or(0, |_| WINDOW_COLUMNS.len()),
        );
        Ok(Selection::new(self.graph.add(step, Vec::new(), from.location)?, fields))
    }

    fn reference(&mut self, named: Selection, location: Location) -> Result<Selection> {
        let Selection { relation, mut fields, mut order, .. } = named;
        let mut renamed = BTreeMap::new();
        for &column in &self.graph.relations[relation].columns {
            renamed.insert(column, self.graph.columns.len());
            self.graph.columns.push(self.graph.columns[column].clone());
        }
        for field in &mut fields {
            field.column = renamed[&field.column];
        }
        for key in &mut order {
            key.column = renamed[&key.column];
        }
        let relation = self.graph.add(Step::Reference(renamed), vec![relation], location)?;
        Ok(Selection { order, ..Selection::new(relation, fields) })
    }

    fn union(&mut self, queries: &[Query], level: Level, location: Location) -> Result<Selection> {
        let mut branches: Vec<_> =
            queries.iter().map(|query| self.query(query, level)).collect::<Result<_>>()?;
        let width = branches[0].visible().count();
        let is_time = |field: &Field| field.is_hidden && field.name == "ROWTIME";
        let keeps_time = branches.iter().all(|branch| branch.fields.iter().any(is_time));
        for (branch, query) in branches.iter_mut().zip(queries) {
            let found = branch.visible().count();
            if found != width {
                let message = format!(
                    "Each branch of UNION ALL must have the same number of columns. The first has \
                     {width}, but this one has {found}."
                );
                return Err(error_at(query.location, message));
            }
            branch.fields.retain(|field| !field.is_hidden || keeps_time && is_time(field));
        }
        let mut fields = branches[0].fields.clone();
        let mut conversions = vec![Computed::new(); branches.len()];
        let mut outputs = BTreeMap::new();
        for (index, field) in fields.iter_mut().enumerate() {
            let mut columns: Vec<_> =
                branches.iter().map(|branch| branch.fields[index].column).collect();
            field.column = self.union_column(&field.name, &columns, location)?;
            let kind = self.graph.columns[field.column].kind.clone();
            for (column, computed) in columns.iter_mut().zip(&mut conversions) {
                let value = match self.graph.columns[*column].role {
                    Role::UntypedNull => Expr::Literal(Datum::Null),
                    _ => Expr::Resolved(*column),
                };
                *column = self.column_for(self.convert(value, Some(&kind))?, computed)?;
            }
            outputs.insert(field.column, columns);
        }
        let inputs = branches
            .iter()
            .zip(conversions)
            .map(|(branch, computed)| self.compute(branch.relation, computed, location))
            .collect::<Result<_>>()?;
        Ok(Selection::new(self.graph.add(Step::Union(outputs), inputs, location)?, fields))
    }

    /// Adds a column that can hold the values of a column of each branch.
    fn union_column(
        &mut self,
        name: &str,
        inputs: &[ColumnId],
        location: Location,
    ) -> Result<ColumnId> {
        let columns = || inputs.iter().map(|id| &self.graph.columns[*id]);
        let mut kinds =
            columns().filter(|column| column.role != Role::UntypedNull).map(|column| &column.kind);
        let mut common = kinds.next().cloned().unwrap_or(SqlType::String);
        for kind in kinds {
            let is_compatible = *kind == common || kind.is_numeric() && common.is_numeric();
            common = wider(&common, kind).filter(|_| is_compatible).ok_or_else(|| {
                let message = format!("UNION ALL cannot combine the types {common} and {kind} in column {name}. Add a CAST.");
                error_at(location, message)
            })?;
        }
        let role = [Role::Time, Role::WindowBound, Role::UntypedNull]
            .into_iter()
            .find(|role| columns().all(|column| column.role == *role));
        Ok(self.graph.add_column(name, common, role.unwrap_or(Role::Plain)))
    }
}
