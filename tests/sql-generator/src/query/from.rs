//! The `FROM` clause: sources, subqueries, `WITH` names and joins.

use std::mem;

use super::{Generator, Relation, Shape, column_name, with_clause};
use crate::construct::Construct;
use crate::dialect::{either, only_in_view};
use crate::expression::{Column, Expressions, Time};
use crate::oracle::FOREVER;
use crate::random::Choices;
use crate::source::{Kind, Source, TIME_COLUMN};
use crate::value::Type;

/// Limits the cost of a query.
pub(super) const JOINED_ROWS_MAX: usize = 1500;

/// The columns that a join equates, pair by pair.
#[derive(Default)]
pub(super) struct Equalities {
    pub left: Vec<usize>,
    pub right: Vec<usize>,
}

impl Generator<'_> {
    /// Generates one input, or a join of several.
    pub(super) fn joined_inputs(&mut self, depth: u32, shape: Shape) -> Option<Relation> {
        if shape == Shape::Stream && self.is_timed_one_in(12) {
            return self.window_join(depth);
        }
        let joins = self.rng.pick(&[0, 0, 0, 0, 0, 1, 1, 1, 2]);
        let joins = if shape == Shape::Stream && self.is_timed_one_in(5) { 1 } else { joins };
        if joins == 0 {
            return self.single_input(depth, shape);
        }
        let shape = if shape == Shape::Table { Shape::KeyedTable } else { shape };
        let mut left = self.input(depth, shape)?;
        for _ in 0..joins {
            left = match left.kind {
                Kind::Stream if self.timing.is_some() && !self.rng.one_in(3) => {
                    self.interval_join(depth, left)?
                }
                Kind::Stream => self.lookup(depth, left)?,
                Kind::Table => self.table_join(depth, left)?,
            };
        }
        Some(left)
    }

    /// Generates an input that is not joined, so its columns need no qualifier.
    pub(super) fn single_input(&mut self, depth: u32, shape: Shape) -> Option<Relation> {
        let mut input = self.input(depth, shape)?;
        if self.rng.one_in(2) {
            input.omit_qualifiers();
        }
        Some(input)
    }

    pub(super) fn input(&mut self, depth: u32, shape: Shape) -> Option<Relation> {
        let usable = self.named.iter().filter(|(_, query)| {
            query.has_shape(shape) && (self.allows_streams || !query.reads_streams)
        });
        if let Some((name, query)) = self.rng.choose(usable).cloned()
            && self.sometimes_uses(2, Construct::ReusedName)
        {
            return Some(self.with_alias(&name, query));
        }
        if depth > 0 && !self.rng.one_in(3) {
            return self.subquery(depth - 1, shape);
        }
        let source = self.source(if shape == Shape::Stream { Kind::Stream } else { Kind::Table });
        if shape == Shape::Stream && self.constructs.contains(&Construct::FilteredClosingRecords) {
            return Some(self.without_closing_records(source));
        }
        Some(source)
    }

    pub(super) fn subquery(&mut self, depth: u32, shape: Shape) -> Option<Relation> {
        let outer_names = self.named.len();
        let mut query = self.select(depth, shape)?;
        if self.rng.one_in(3) {
            query.text.insert_str(0, &with_clause(&self.named.split_off(outer_names)));
        }
        Some(self.subquery_or_name(query))
    }

    pub(super) fn subquery_or_name(&mut self, query: Relation) -> Relation {
        if self.sometimes_uses(3, Construct::With) {
            let name = self.new_name("W");
            self.named.push((name.clone(), query.clone()));
            return self.with_alias(&name, query);
        }
        self.parenthesized(query)
    }

    pub(super) fn parenthesized(&mut self, query: Relation) -> Relation {
        self.uses(Construct::Subquery);
        self.with_alias(&format!("({})", query.text), query)
    }

    fn with_alias(&mut self, text: &str, mut query: Relation) -> Relation {
        let alias = self.new_name("R");
        for (index, column) in query.columns.iter_mut().enumerate() {
            column.text = format!("{alias}.{}", column_name(index));
        }
        let text = format!("{text}{}{alias}", self.rng.pick(&[" ", " AS "]));
        Relation { text, alias, ..query }
    }

    fn source(&mut self, kind: Kind) -> Relation {
        let is_stream = kind == Kind::Stream;
        let existing = (0..self.sources.len()).filter(|index| self.sources[*index].kind == kind);
        let odds = if self.sources.len() < 3 { 3 } else { 1 };
        let index = match self.rng.choose(existing) {
            Some(index) if self.sometimes_uses(odds, Construct::RepeatedSource) => index,
            _ => {
                let name = format!("{}_{}{}", self.prefix, kind.name(), self.sources.len());
                let mut source = Source::new(self.rng, name, kind, self.registry);
                if let Some(timing) = self.timing.filter(|_| is_stream) {
                    source.add_event_time(self.rng, timing.delay_ms);
                }
                self.sources.push(source);
                self.sources.len() - 1
            }
        };
        if self.sources[index].window.is_some() {
            self.uses(Construct::WindowedSource);
        }
        let alias = self.new_name("R");
        let source = &self.sources[index];
        let mut columns = source.columns();
        if is_stream && (!source.has_time_column || self.rng.one_in(3)) {
            columns.push(("ROWTIME", Type::Bigint));
        }
        let key_width = source.key_width();
        let columns = columns.into_iter().map(|(name, column_type)| {
            let is_time = is_stream && ["ROWTIME", TIME_COLUMN].contains(&name);
            Column {
                text: format!("{alias}.{name}"),
                kind: column_type,
                is_padded: false,
                is_widened: false,
                time: is_time.then_some(Time::Source),
            }
        });
        Relation {
            text: format!("{} {alias}", source.name),
            kind,
            columns: columns.collect(),
            key: (key_width > 0).then(|| (0..key_width).collect()),
            alias,
            source: Some(index),
            estimated_rows: source.record_count,
            reads_streams: is_stream,
            passes_late_rows: is_stream,
        }
    }

    /// Joins a stream with a table.
    pub(super) fn lookup(&mut self, depth: u32, left: Relation) -> Option<Relation> {
        let mut right = self.table_without_streams(depth)?;
        let right_key = right.key.clone().filter(|key| !key.is_empty())?;
        let left_key = self.counterparts(&right, &right_key, &left)?;
        let equalities = Equalities { left: left_key, right: right_key };
        let kind = self.rng.pick(&[Construct::InnerJoin, Construct::LeftJoin]);
        if !self.streams_only_grow() {
            self.uses(Construct::StreamJoinsTable);
            return Some(self.join(kind, left, right, &equalities));
        }
        let as_of = self.add_system_time(&left, &mut right)?;
        let mut joined = self.join(kind, left, right, &equalities);
        joined.text += &as_of;
        Some(joined)
    }

    pub(super) fn table_without_streams(&mut self, depth: u32) -> Option<Relation> {
        let allowed_streams = mem::replace(&mut self.allows_streams, false);
        let table = self.input(self.rng.pick(&[0, depth]), Shape::KeyedTable);
        self.allows_streams = allowed_streams;
        table
    }

    /// Adds `FOR SYSTEM_TIME` to a table. Returns the term with which SQLite reads the table's
    /// version at a stream row's time.
    fn add_system_time(&mut self, stream: &Relation, right: &mut Relation) -> Option<String> {
        let clause = only_in_view(&format!(" FOR SYSTEM_TIME AS OF {}", self.joined_time(stream)?));
        if !self.keeps_timestamps() {
            self.uses(Construct::UntimedLookup);
        }
        let name = if let Some(index) = right.source {
            self.uses(Construct::SourceLookup);
            self.sources[index].name.clone()
        } else {
            self.uses(Construct::SubqueryLookup);
            let query = format!("{}SELECT * FROM {}", with_clause(&self.named), right.text);
            self.looked_up.push((right.alias.clone(), query));
            right.alias.clone()
        };
        let alias = &right.alias;
        right.text = either(&(right.text.clone() + &clause), &format!("{name}_VERSIONS {alias}"));
        // An outer join of streams can pad the time. The table then has only one version.
        let time = format!("IFNULL({}.ROWTIME, {FOREVER})", stream.alias);
        Some(either("", &format!(" AND {time} BETWEEN {alias}.SINCE AND {alias}.UNTIL")))
    }

    fn table_join(&mut self, depth: u32, left: Relation) -> Option<Relation> {
        use Construct::{FullJoin, InnerJoin, LeftJoin, RightJoin};

        let right = self.input(depth, Shape::KeyedTable)?;
        let equalities = (0..5).find_map(|_| self.equalities(&left, &right))?;
        let left_key = left.key.clone()?;
        let right_key = right.key.clone()?;
        let equates_left_key = left_key.iter().all(|index| equalities.left.contains(index));
        let equates_right_key = right_key.iter().all(|index| equalities.right.contains(index));
        let kind = self.rng.pick(&[InnerJoin, LeftJoin, RightJoin, FullJoin]);
        let right_key = right_key.iter().map(|index| left.columns.len() + index).collect();
        let key = match kind {
            InnerJoin | LeftJoin if equates_right_key => Some(left_key),
            InnerJoin | RightJoin if equates_left_key => Some(right_key),
            // An unmatched row of each side can have a key that is all NULL.
            FullJoin => None,
            _ => Some([left_key, right_key].concat()),
        };
        let mut estimated_rows = left.estimated_rows + right.estimated_rows;
        if !equates_left_key && !equates_right_key {
            self.uses(Construct::ManyToManyJoin);
            estimated_rows += left.estimated_rows * right.estimated_rows / 8;
        }
        let joined = self.join(kind, left, right, &equalities);
        let joined = Relation { key, estimated_rows, ..joined };
        (estimated_rows <= JOINED_ROWS_MAX).then_some(joined)
    }

    /// Equates the left key, the right key, or any columns.
    fn equalities(&self, left: &Relation, right: &Relation) -> Option<Equalities> {
        let mut equalities = Equalities::default();
        if self.rng.one_in(4) {
            equalities.left = left.key.clone()?;
            equalities.right = self.counterparts(left, &equalities.left, right)?;
        } else {
            equalities.right = if self.rng.one_in(3) {
                right.key.clone()?
            } else {
                self.rng.sample(0..right.columns.len(), self.rng.pick(&[1, 1, 1, 2]))
            };
            equalities.left = self.counterparts(right, &equalities.right, left)?;
        }
        (!equalities.left.is_empty()).then_some(equalities)
    }

    /// Chooses a different column of `other` for each of the `columns` of `side`.
    pub(super) fn counterparts(
        &self,
        side: &Relation,
        columns: &[usize],
        other: &Relation,
    ) -> Option<Vec<usize>> {
        let mut chosen = Vec::new();
        for column in columns {
            let kind = side.columns[*column].kind;
            let candidates = (0..other.columns.len()).filter(|index| {
                other.columns[*index].kind.is_comparable_to(kind) && !chosen.contains(index)
            });
            chosen.push(self.rng.choose(candidates)?);
        }
        Some(chosen)
    }

    /// Writes a join. The caller sets the key of a table.
    pub(super) fn join(
        &mut self,
        kind: Construct,
        left: Relation,
        right: Relation,
        equalities: &Equalities,
    ) -> Relation {
        self.uses(kind);
        let condition = self.join_condition(&left, &right, equalities);
        let left_width = left.columns.len();
        let mut columns = [left.columns, right.columns].concat();
        let (keywords, padded) = match kind {
            Construct::LeftJoin => (["LEFT JOIN", "LEFT OUTER JOIN"], left_width..columns.len()),
            Construct::RightJoin => (["RIGHT JOIN", "RIGHT OUTER JOIN"], 0..left_width),
            Construct::FullJoin => (["FULL JOIN", "FULL OUTER JOIN"], 0..columns.len()),
            _ => (["JOIN", "INNER JOIN"], 0..0),
        };
        for column in &mut columns[padded] {
            column.is_padded = true;
        }
        let keyword = self.rng.pick(&keywords);
        Relation {
            text: format!("{} {keyword} {} ON {condition}", left.text, right.text),
            columns,
            source: None,
            reads_streams: left.reads_streams || right.reads_streams,
            passes_late_rows: left.passes_late_rows || right.passes_late_rows,
            ..left
        }
    }

    pub(super) fn join_condition(
        &mut self,
        left: &Relation,
        right: &Relation,
        equalities: &Equalities,
    ) -> String {
        let mut terms = Vec::new();
        for (left_index, right_index) in equalities.left.iter().zip(&equalities.right) {
            let sides = [&*left.columns[*left_index].text, &*right.columns[*right_index].text];
            terms.push(self.rng.sample(sides, 2).join(" = "));
        }
        if terms.len() > 1 {
            self.uses(Construct::SeveralEqualities);
        }
        let mut columns = [&left.columns[..], &right.columns].concat();
        // A comparison of two streams' times would be a further time bound.
        columns.retain(|column| right.kind == Kind::Table || column.is_plain());
        if !columns.is_empty() && self.sometimes_uses(3, Construct::ResidualCondition) {
            terms.push(Expressions::new(self.rng, &columns).without_equality().condition());
        }
        terms.join(" AND ")
    }
}
