//! `WHERE` clauses that test a subquery with `IN` or `EXISTS`.

use super::timed::WATERMARK;
use super::{Generator, Relation, Shape};
use crate::construct::Construct;
use crate::dialect::either;
use crate::expression::Expressions;
use crate::random::Choices;
use crate::source::Kind;

impl Generator<'_> {
    /// Sometimes appends a `WHERE` clause, which can test subqueries in a query with event time.
    pub(super) fn filter_or_test(&mut self, depth: u32, mut input: Relation) -> Option<Relation> {
        if !self.is_timed_one_in(7) {
            return Some(self.filter(input));
        }
        let mut terms = Vec::new();
        for _ in 0..self.rng.pick(&[1, 1, 1, 2]) {
            terms.push(self.test(depth, &mut input)?);
        }
        if self.rng.one_in(3) {
            terms.push(Expressions::new(self.rng, &input.columns).condition());
        }
        input.text += &format!(" WHERE {}", self.rng.sample(terms, usize::MAX).join(" AND "));
        Some(Relation { source: None, ..input })
    }

    fn test(&mut self, depth: u32, input: &mut Relation) -> Option<String> {
        // Without a qualifier, a name would refer to the subquery's column.
        let mut outer = input.clone();
        let qualifier = format!("{}.", outer.alias);
        for column in &mut outer.columns {
            column.text = column.text.replace(&either("", &qualifier), &qualifier);
        }
        let is_negated = self.rng.one_in(2);
        let inner = if outer.kind == Kind::Table {
            self.uses(Construct::TableTestsTable);
            let inner = self.single_input(depth, Shape::KeyedTable)?;
            input.reads_streams |= inner.reads_streams;
            input.passes_late_rows |= inner.passes_late_rows;
            inner
        } else if let Some(time) = self.time_column(&outer).filter(|_| !self.rng.one_in(3)) {
            let inner = self.single_input(depth, Shape::Stream)?;
            self.add_operator(Construct::StreamTestsStream, input);
            let bounds = self.time_bounds(&time.text, &self.joined_time(&inner)?);
            let mut term = self.exists(&outer, &inner, &bounds.text, is_negated)?;
            if is_negated {
                term +=
                    &either("", &format!(" AND {} + {} < {WATERMARK}", time.text, bounds.upper_ms));
            }
            return Some(term);
        } else {
            self.uses(Construct::StreamTestsTable);
            self.table_without_streams(depth)?
        };
        if self.rng.one_in(2) {
            self.exists(&outer, &inner, "", is_negated)
        } else {
            self.contains(input, &inner, is_negated)
        }
    }

    /// `suffix` has further terms for the subquery's `WHERE` clause.
    fn exists(
        &mut self,
        outer: &Relation,
        inner: &Relation,
        suffix: &str,
        is_negated: bool,
    ) -> Option<String> {
        self.uses(if is_negated { Construct::NotExists } else { Construct::Exists });
        let equalities = self.plain_equalities(outer, inner)?;
        Some(format!(
            "{}EXISTS (SELECT {} FROM {} WHERE {}{suffix})",
            if is_negated { "NOT " } else { "" },
            self.rng.pick(&["1", "*", &inner.columns[0].text]),
            inner.text,
            self.join_condition(outer, inner, &equalities),
        ))
    }

    fn contains(&mut self, outer: &Relation, inner: &Relation, is_negated: bool) -> Option<String> {
        self.uses(if is_negated { Construct::NotIn } else { Construct::In });
        let equalities = self.plain_equalities(outer, inner)?;
        let value = Expressions::new(self.rng, &outer.columns[equalities.left[0]..][..1]).any();
        let column = &inner.columns[equalities.right[0]];
        let is_source_key =
            inner.source.is_some() && inner.key.as_deref() == Some(&equalities.right[..1]);
        let mut terms = Vec::new();
        // With `EMIT FINAL`, `NOT IN` needs a column that cannot be NULL.
        if is_negated && !is_source_key && self.streams_only_grow() {
            terms.push(format!("{} IS NOT NULL", column.text));
        }
        if self.rng.one_in(3) {
            terms.push(Expressions::new(self.rng, &inner.columns).condition());
        }
        let filter = if terms.is_empty() {
            String::new()
        } else {
            format!(" WHERE {}", terms.join(" AND "))
        };
        let keyword = if is_negated { "NOT IN" } else { "IN" };
        value.kind.is_comparable_to(column.kind).then(|| {
            format!("{} {keyword} (SELECT {} FROM {}{filter})", value.text, column.text, inner.text)
        })
    }
}
