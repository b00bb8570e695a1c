//! Binds `ORDER BY` and `DISTINCT ON`, and decides where NULL sorts.

use super::scope::Scope;
use super::{Binder, Computed};
use crate::error::Result;
use crate::parser::syntax::{Comparison, Expr, Location, OrderItem, Query};
use crate::rules::Rules;
use crate::standard::error_at;
use crate::standard::expressions::{compare_with, is_same};
use crate::standard::graph::{ColumnId, RelationId, Step};
use crate::standard::keys::without_duplicates;
use crate::standard::plan::SortKey;

/// Returns true if NULL is the highest value where a query does not say otherwise.
pub(super) fn has_highest_nulls(rules: Rules) -> bool {
    rules == Rules::Postgresql
}

/// Returns a call without the `NULLS` clauses that repeat the default, if it has any. Calls that
/// sort alike are then equal.
pub(super) fn without_default_nulls(call: &Expr, rules: Rules) -> Option<Expr> {
    let is_default = |item: &OrderItem| item.has_highest_nulls == Some(has_highest_nulls(rules));
    let clear = |items: &mut [OrderItem]| {
        for item in items.iter_mut().filter(|item| is_default(item)) {
            item.has_highest_nulls = None;
        }
    };
    match call {
        Expr::Aggregate(call) if call.order_by.iter().any(is_default) => {
            let mut call = call.clone();
            clear(&mut call.order_by);
            Some(Expr::Aggregate(call))
        }
        Expr::Over(over) if over.order_by.iter().chain(&over.call.order_by).any(is_default) => {
            let mut over = over.clone();
            clear(&mut over.order_by);
            clear(&mut over.call.order_by);
            Some(Expr::Over(over))
        }
        _ => None,
    }
}

impl Binder<'_> {
    /// Returns the sort keys as indexes into `outputs`, which gains the unselected expressions.
    pub(super) fn order_by(
        &mut self,
        query: &Query,
        scope: Scope<'_>,
        outputs: &mut Vec<Expr>,
    ) -> Result<Vec<SortKey>> {
        let mut keys = Vec::new();
        for item in &query.order_by {
            let scope = Scope { location: item.location, ..scope };
            let column = self.output(&item.expression, scope, outputs)?;
            if query.distinct && column >= scope.items.len() {
                let message = format!(
                    "With SELECT DISTINCT, ORDER BY can use only selected expressions. Select {}.",
                    item.expression
                );
                return Err(error_at(item.location, message));
            }
            if self.needs_null_column(item) {
                keys.push(self.sort_key(item, outputs.len()));
                let value = self.copy(&outputs[column])?;
                outputs.push(Expr::IsNull(Box::new(value)));
            }
            keys.push(self.sort_key(item, column));
        }
        Ok(keys)
    }

    /// Returns the columns by which a call sorts.
    pub(super) fn sort_keys(
        &mut self,
        items: &[OrderItem],
        computed: &mut Computed,
    ) -> Result<Vec<SortKey>> {
        let mut keys = Vec::new();
        for item in items {
            let is_null = self
                .needs_null_column(item)
                .then(|| Expr::IsNull(Box::new(item.expression.clone())));
            for value in is_null.into_iter().chain([item.expression.clone()]) {
                let column = self.column_for(value, computed)?;
                keys.push(self.sort_key(item, column));
            }
        }
        Ok(keys)
    }

    /// Returns the expressions of `DISTINCT ON` as indexes into `outputs`, as for `ORDER BY`.
    pub(super) fn distinct_on(
        &mut self,
        query: &Query,
        scope: Scope<'_>,
        order: &[SortKey],
        outputs: &mut Vec<Expr>,
    ) -> Result<Vec<usize>> {
        let keys: Vec<_> = query
            .distinct_on
            .iter()
            .map(|value| self.output(value, scope, outputs))
            .collect::<Result<_>>()?;
        let is_equal = |left: usize, right: usize| is_same(&outputs[left], &outputs[right]);
        let is_key = |sorted: &&SortKey| keys.iter().any(|key| is_equal(*key, sorted.column));
        let leading: Vec<_> = order.iter().take_while(is_key).collect();
        let leads = |key: &usize| leading.iter().any(|sorted| is_equal(*key, sorted.column));
        if leading.len() < order.len() && !keys.iter().all(leads) {
            let message = "ORDER BY must start with the expressions of DISTINCT ON.";
            return Err(error_at(query.location, message));
        }
        Ok(keys)
    }

    /// Keeps the first row of each partition. The `selected` values decide ties, so that a view and
    /// its query keep the same row.
    pub(super) fn first_rows(
        &mut self,
        input: RelationId,
        partition: Vec<ColumnId>,
        order: &[SortKey],
        selected: &[ColumnId],
        location: Location,
    ) -> Result<RelationId> {
        let order = order.iter().filter(|key| !partition.contains(&key.column)).copied().collect();
        let (ranked, number) = self.rank(input, without_duplicates(partition), order, location)?;
        let relation = &mut self.graph.relations[ranked];
        let Step::Rank { rank, .. } = &mut relation.step else {
            unreachable!("the relation is a rank")
        };
        rank.ties = selected.to_vec();
        relation.filters.push(compare_with(number, Comparison::LessOrEqual, 1));
        Ok(ranked)
    }

    /// Returns the index of a position, a name or an expression in `outputs`. Adds it if necessary.
    fn output(&mut self, value: &Expr, scope: Scope<'_>, outputs: &mut Vec<Expr>) -> Result<usize> {
        if let Some(index) = scope.item(value)? {
            return Ok(index);
        }
        let value = self.resolve(value, scope)?;
        Ok(outputs.iter().position(|output| is_same(output, &value)).unwrap_or_else(|| {
            outputs.push(value);
            outputs.len() - 1
        }))
    }

    fn sort_key(&self, item: &OrderItem, column: usize) -> SortKey {
        let rules = self.graph.planner.rules;
        SortKey {
            column,
            is_descending: item.is_descending,
            has_highest_nulls: has_highest_nulls(rules) && item.has_highest_nulls != Some(false),
            collation: rules.collation(),
        }
    }

    /// Returns true if `x IS NULL` must precede the key `x`. The state of a query with earlier
    /// rules has that column where NULL is the highest value.
    fn needs_null_column(&self, item: &OrderItem) -> bool {
        item.has_highest_nulls == Some(true) && !has_highest_nulls(self.graph.planner.rules)
    }
}
