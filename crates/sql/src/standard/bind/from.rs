//! Binds the sources of a query: streams, tables, `WITH` names, subqueries and set operations.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::lists::rename;
use super::scope::Field;
use super::{Binder, Level, Selection, one_time_only};
use crate::catalog::{ROW_COLUMNS, WINDOW_COLUMNS};
use crate::error::Result;
use crate::expression::TypeDetails;
use crate::parser::syntax::{FromBody, FromSource, Location, SetOperator, SourceKind};
use crate::standard::graph::{ColumnId, RelationId, Role, Step};
use crate::standard::{unsupported, with_location};
use crate::types::SqlType;

impl Binder<'_> {
    /// Binds a source of a query at `level`.
    pub(super) fn source(&mut self, from: &FromSource, level: Level) -> Result<Selection> {
        if from.as_of.is_some() {
            let hint = "Write FROM s JOIN t FOR SYSTEM_TIME AS OF s.time ON ...";
            return unsupported(from.location, "FOR SYSTEM_TIME in this position", hint);
        }
        self.untimed_source(from, level)
    }

    /// Binds a source without its `FOR SYSTEM_TIME` clause.
    pub(super) fn untimed_source(&mut self, from: &FromSource, level: Level) -> Result<Selection> {
        let Selection { relation, mut fields, order, .. } = match &from.body {
            FromBody::Absent if !self.graph.is_relational() => {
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
            FromBody::Set(operator, _)
                if !self.graph.is_relational() && *operator != SetOperator::UNION_ALL =>
            {
                let hint = "Use UNION ALL, SELECT DISTINCT, IN or NOT EXISTS";
                return one_time_only(from.location, operator.name(), hint);
            }
            FromBody::Set(operator, branches) => {
                let level = if level == Level::Subquery { level } else { Level::Branch };
                self.set_operation(*operator, branches, level, from.location)?
            }
            FromBody::Values(_) if !self.graph.is_relational() => {
                return one_time_only(from.location, "VALUES", "Insert the rows into a table");
            }
            FromBody::Values(rows) => self.values(rows, from.location)?,
            FromBody::Unnest { .. } => {
                return one_time_only(from.location, "UNNEST", "Use EXPLODE in the SELECT list");
            }
            FromBody::Joined(..) => {
                return one_time_only(
                    from.location,
                    "A nested join",
                    "Write (SELECT ... FROM ...)",
                );
            }
        };
        rename(&mut fields, &from.columns, from.location)?;
        for field in &mut fields {
            field.source.clone_from(&from.alias);
            field.is_optional = false;
        }
        Ok(Selection { order, ..Selection::new(relation, fields) })
    }

    fn scan(&mut self, from: &FromSource) -> Result<Selection> {
        let source = self
            .graph
            .planner
            .find_source(&from.name)
            .map_err(|error| with_location(from.location, error))?;
        let is_postgresql = self.graph.is_postgresql();
        let source =
            if is_postgresql { Arc::new(source.with_microseconds()) } else { Arc::clone(source) };
        let mut fields = Vec::new();
        for (name, kind) in source.row_columns() {
            let is_declared_time = source.timestamp.as_ref().is_some_and(|time| time.name == name)
                && kind != SqlType::String;
            let is_view_column = source.has_whole_values() && fields.len() < source.value().count();
            let is_time = source.kind == SourceKind::Stream
                && (name == "ROWTIME" && !is_view_column || is_declared_time);
            let role = if is_time { Role::Time } else { Role::Plain };
            let is_hidden = !is_view_column && ROW_COLUMNS.iter().any(|(row, _)| *row == name);
            let is_record_time = kind == SqlType::Bigint
                && !is_view_column
                && (is_declared_time || name == "ROWTIME" || WINDOW_COLUMNS.contains(&&name[..]));
            let (shown, kind) = if is_postgresql {
                (source.shown_name(&name), source.shown_type(&kind))
            } else {
                (name.clone(), kind)
            };
            let column = self.graph.add_column(&shown, kind, role);
            self.graph.columns[column].is_record_time = is_record_time;
            if let Some(rule) = source.rules.as_ref().and_then(|rules| rules.get(fields.len())) {
                let column = &mut self.graph.columns[column];
                let details =
                    TypeDetails { is_varchar: rule.limit.is_some(), is_multidimensional: true };
                column.details = details.for_type(&column.kind);
            }
            let synonym = Some(name).filter(|name| *name != shown);
            fields.push(Field { name: shown, synonym, column, is_hidden, ..Field::default() });
        }
        let step = Step::Scan(source.clone(), fields.iter().map(|field| field.column).collect());
        if source.has_whole_values() {
            // A view's value has all its columns, which can have the names of pseudocolumns.
            fields.truncate(source.first_key_index());
            let mut names = BTreeSet::new();
            fields.retain(|field| names.insert(field.name.clone()));
        } else {
            // A row ends with the key columns and the window bounds, but `*` starts with them.
            fields.rotate_right(
                source.key().count() + source.format.window.map_or(0, |_| WINDOW_COLUMNS.len()),
            );
        }
        Ok(Selection::new(self.graph.add(step, Vec::new(), from.location)?, fields))
    }

    fn reference(&mut self, named: Selection, location: Location) -> Result<Selection> {
        let Selection { relation, mut fields, mut order, .. } = named;
        let (relation, renamed) = self.renamed_reference(relation, location)?;
        for field in &mut fields {
            field.column = renamed[&field.column];
        }
        for key in &mut order {
            key.column = renamed[&key.column];
        }
        Ok(Selection { order, ..Selection::new(relation, fields) })
    }

    /// Adds a reader of a shared relation, with a new ID for each column.
    pub(super) fn renamed_reference(
        &mut self,
        shared: RelationId,
        location: Location,
    ) -> Result<(RelationId, BTreeMap<ColumnId, ColumnId>)> {
        let mut renamed = BTreeMap::new();
        for &column in &self.graph.relations[shared].columns {
            renamed.insert(column, self.graph.columns.len());
            self.graph.columns.push(self.graph.columns[column].clone());
        }
        Ok((self.graph.add(Step::Reference(renamed.clone()), vec![shared], location)?, renamed))
    }

    /// Adds a reader of a shared relation, which keeps the IDs of its columns.
    pub(super) fn plain_reference(
        &mut self,
        shared: RelationId,
        location: Location,
    ) -> Result<RelationId> {
        let same =
            self.graph.relations[shared].columns.iter().map(|column| (*column, *column)).collect();
        self.graph.add(Step::Reference(same), vec![shared], location)
    }
}
