//! Top-N queries with `ROW_NUMBER`.

use super::select::into_query;
use super::{Generator, Relation, Shape};
use crate::construct::Construct;
use crate::dialect::{clause, either, sort_order};
use crate::expression::{Column, Expressions};
use crate::random::Choices;
use crate::source::Kind;
use crate::value::Type;

impl Generator<'_> {
    pub(super) fn rank(&mut self, depth: u32, shape: Shape) -> Option<Relation> {
        // Only the rows of a source have an order that can decide ties.
        let input = if self.allows_streams && self.rng.one_in(3) {
            self.single_input(0, Shape::Stream)?
        } else {
            self.joined_inputs(depth, self.any_shape())?
        };
        let input = self.filter_or_test(depth, input)?;
        let input = self.choose_columns(input, Shape::KeyedTable);
        let table_key = input.key.clone().filter(|_| input.kind == Kind::Table);
        let width = input.columns.len();
        let partition = self.rng.sample(0..width, self.rng.pick(&[0, 1, 1, 1, 2]));
        let order = self.rank_order(&input, table_key.clone());
        let ranked = self.numbered(Relation { kind: Kind::Table, ..input }, &partition, &order);
        let limit = self.rng.pick(&[1, 1, 1, 2, 2, 3, 5, 40]);
        let mut ranked = self.keep_first(ranked, limit);
        ranked.key = if limit == 1 {
            self.uses(Construct::TopOne);
            Some(partition)
        } else if table_key.is_some() && self.sometimes_uses(2, Construct::TopWithoutNumber) {
            ranked.columns.pop();
            table_key
        } else {
            self.uses(Construct::TopWithNumber);
            Some([partition, vec![width]].concat())
        };
        Some(into_query("SELECT", self.choose_columns(ranked, shape)))
    }

    /// Returns a subquery with the row number as a further column.
    pub(super) fn numbered(
        &mut self,
        mut input: Relation,
        partition: &[usize],
        order: &str,
    ) -> Relation {
        let partition = partition.iter().map(|index| input.columns[*index].text.clone());
        let over = clause("PARTITION BY", partition) + order;
        let number = format!("ROW_NUMBER() OVER ({})", over.trim_start());
        input.columns.push(Column::new(number, Type::Bigint));
        self.parenthesized(into_query("SELECT", input))
    }

    /// Appends a `WHERE` clause that limits the row number.
    pub(super) fn keep_first(&self, mut ranked: Relation, limit: usize) -> Relation {
        let width = ranked.columns.len() - 1;
        let number = &ranked.columns[width].text;
        let mut terms = vec![match self.rng.below(4) {
            0 | 1 if limit == 1 => format!("{number} = 1"),
            2 => format!("{number} < {}", limit + 1),
            _ => format!("{number} <= {limit}"),
        }];
        if self.rng.one_in(4) {
            terms.push(Expressions::new(self.rng, &ranked.columns[..width]).condition());
        }
        ranked.text += &format!(" WHERE {}", self.rng.sample(terms, 2).join(" AND "));
        ranked
    }

    /// Returns an `ORDER BY` clause for which the first rows are well defined.
    pub(super) fn rank_order(&mut self, input: &Relation, table_key: Option<Vec<usize>>) -> String {
        let width = input.columns.len();
        let mut order = self.rng.sample(0..width, 1 + self.rng.index(2));
        let mut tie_breaker = String::new();
        // Ties go to the earlier row, which is only defined within one partition.
        let is_sequence = input.kind == Kind::Stream
            && input.source.is_some_and(|index| self.sources[index].partitions == 1);
        if is_sequence {
            self.uses(Construct::RankWithTies);
            tie_breaker = either("", &format!(", {}.ROWTIME", input.alias));
        } else {
            let mut identity = table_key.unwrap_or_else(|| (0..width).collect());
            identity.retain(|index| !order.contains(index));
            order.extend(identity);
        }
        let items =
            order.iter().map(|index| input.columns[*index].text.clone() + &sort_order(self.rng));
        clause("ORDER BY", items) + &tie_breaker
    }
}
