//! Finds the nested fields of an undeclared topic that a view reads.
//!
//! A later schema may lose any other field without affecting the view. The search goes by names and
//! ignores scopes, so it can find too many fields, but never too few.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::catalog::Source;
use crate::formats::{INFERRED_SCHEMA_ID, USED_FIELDS};
use crate::json::{self, Json};
use crate::parser::syntax::{
    Expr, FromBody, FromSource, JoinClause, JoinForm, Query, SelectItem, SourceKind, SubqueryKind,
};
use crate::types::Column;

/// Returns an inferred source whose formats name what `query` reads. Its views must be expanded.
pub(crate) fn with_used_fields(source: &Source, query: &Query) -> Arc<Source> {
    let mut usage = Usage::default();
    usage.query(query, true);
    let mut narrowed = source.clone();
    let has_whole_row = usage.aliases.iter().any(|alias| {
        usage.paths.contains(std::slice::from_ref(alias))
            && !source.columns.iter().any(|column| column.name.to_uppercase() == *alias)
    });
    if has_whole_row || usage.whole_sources.contains(&source.name.to_uppercase()) {
        return Arc::new(narrowed);
    }
    let format = &mut narrowed.format;
    // A stream's key is read for every record, even if nothing depends on it.
    if source.kind == SourceKind::Stream && source.key().all(|key| usage.paths_of(key).is_empty()) {
        format.key.properties.remove(INFERRED_SCHEMA_ID);
    }
    let nested = source.value().filter(|column| column.kind.is_nested());
    let paths: Vec<_> = nested.flat_map(|column| usage.paths_of(column)).collect();
    if !paths.is_empty() && format.value.property(INFERRED_SCHEMA_ID).is_some() {
        format.value.properties.insert(USED_FIELDS.to_owned(), Json::Array(paths).to_string());
    }
    Arc::new(narrowed)
}

/// The columns and fields that a query reads, with all names in uppercase.
#[derive(Default)]
struct Usage {
    /// Each column's name, followed by the fields that an expression selects from it.
    paths: BTreeSet<Vec<String>>,
    /// The sources and `WITH` queries whose columns are used without being named.
    whole_sources: BTreeSet<String>,
    aliases: BTreeSet<String>,
}

impl Usage {
    fn paths_of(&self, column: &Column) -> Vec<Json> {
        let name = column.name.to_uppercase();
        let own = self.paths.iter().filter(|path| path[0] == name);
        let names = |path: &Vec<String>| {
            Json::Array([&column.name].into_iter().chain(&path[1..]).map(json::text).collect())
        };
        own.map(names).collect()
    }

    /// `is_whole` is true if all of the query's columns are used. Otherwise, `*` only passes on names.
    fn query(&mut self, query: &Query, is_whole: bool) {
        let has_star = query.items.iter().any(|item| matches!(item, SelectItem::Star(..)));
        let has_positions =
            query.distinct || query.group_by.is_some() || !query.order_by.is_empty();
        self.joined(&query.from, &query.joins, has_star && (is_whole || has_positions));
        self.expressions(query.expressions());
        // Only the body and the later queries can read a `WITH` query.
        for named in query.with.iter().rev() {
            let is_whole = query.is_recursive
                || !named.columns.is_empty()
                || self.whole_sources.contains(&named.name.to_uppercase());
            self.query(&named.query, is_whole);
        }
    }

    fn joined(&mut self, first: &FromSource, joins: &[JoinClause], is_whole: bool) {
        let is_whole = is_whole || joins.iter().any(|join| join.form == JoinForm::Natural);
        self.source(first, is_whole);
        for join in joins {
            self.source(&join.source, is_whole);
            self.expressions([&join.on]);
            if let JoinForm::Using(names) = &join.form {
                self.paths.extend(names.iter().map(|name| vec![name.to_uppercase()]));
            }
        }
    }

    fn source(&mut self, source: &FromSource, is_whole: bool) {
        let is_whole = is_whole || !source.columns.is_empty();
        self.expressions(&source.as_of);
        if matches!(source.body, FromBody::Named | FromBody::Subquery(_)) {
            self.aliases.insert(source.alias.to_uppercase());
        }
        match &source.body {
            FromBody::Absent => {}
            FromBody::Named => {
                self.whole_sources.extend(is_whole.then(|| source.name.to_uppercase()))
            }
            FromBody::Subquery(query) => self.query(query, is_whole),
            FromBody::Set(_, branches) => branches.iter().for_each(|query| self.query(query, true)),
            FromBody::Values(rows) => self.expressions(rows.iter().flatten()),
            FromBody::Unnest { arrays, .. } => self.expressions(arrays),
            FromBody::Joined(first, joins) => self.joined(first, joins, is_whole),
            FromBody::Windows(function) => {
                self.source(&function.input, is_whole);
                self.expressions(function.partition_by.iter().chain([&function.time]));
            }
        }
    }

    fn expressions<'e>(&mut self, expressions: impl IntoIterator<Item = &'e Expr>) {
        for expression in expressions {
            // An operand is visited right after its operator, so these fields belong to the next part.
            let mut fields = Vec::new();
            expression.visit(&mut |part| match part {
                Expr::Field(_, name) => fields.push(name.to_uppercase()),
                Expr::Subscript(..) => {}
                Expr::Column(_, name, _) => {
                    fields.push(name.to_uppercase());
                    self.paths.insert(fields.drain(..).rev().collect());
                }
                Expr::Subquery(subquery) => {
                    fields.clear();
                    self.query(&subquery.query, subquery.kind != SubqueryKind::Exists);
                }
                _ => fields.clear(),
            });
        }
    }
}
