//! The queries of a pipeline's views. They need no keys, and treat streams and tables alike.

use ottla_sim_support::SimRng;

use super::from::{Equalities, JOINED_ROWS_MAX};
use super::select::into_query;
use super::{Generator, Relation, Shape, column_name};
use crate::case::Registry;
use crate::construct::Construct;
use crate::dialect::{clause, either, list, sort_order};
use crate::expression::{Column, Expressions};
use crate::random::Choices;
use crate::source::Kind;
use crate::value::Type;

/// A source or an earlier view.
#[derive(Clone)]
pub struct Input {
    pub name: String,
    /// Each column's text is its name.
    pub columns: Vec<Column>,
    pub rows: usize,
}

/// Returns the template and the columns of a query that reads the last of `inputs`, and perhaps others.
pub fn view_query(rng: &SimRng, inputs: &[Input]) -> Option<(String, Vec<Column>)> {
    let generator = Generator::new(rng, "", Registry::Absent);
    let mut generator = Relational { generator, rng, inputs, required: inputs.last() };
    let mut query = generator.query(rng.pick(&[0, 0, 1, 1, 2]))?;
    for (index, column) in query.columns.iter_mut().enumerate() {
        column.text = column_name(index);
    }
    Some((query.text, query.columns))
}

struct Relational<'a> {
    generator: Generator<'a>,
    rng: &'a SimRng,
    inputs: &'a [Input],
    /// The input that the query must still read.
    required: Option<&'a Input>,
}

impl Relational<'_> {
    fn query(&mut self, depth: u32) -> Option<Relation> {
        let input = self.filtered_inputs(depth)?;
        let mut query = match self.rng.below(12) {
            0..4 => {
                let count = self.rng.pick(&[0, 1, 1, 1, 2, 2]);
                let groups = self.generator.different_expressions(&input.columns, count);
                into_query("SELECT", self.generator.group(input, &groups, Shape::Table))
            }
            4 => into_query("SELECT DISTINCT", self.generator.choose_columns(input, Shape::Table)),
            5 | 6 => self.top_rows(input),
            7 => return self.set_operation(depth, input),
            _ => into_query("SELECT", self.generator.choose_columns(input, Shape::Table)),
        };
        // The engines can round a mean differently.
        if query.columns.iter().all(|column| column.kind != Type::Mean) {
            match self.rng.below(8) {
                0 => self.distinct_on(&mut query),
                1 | 2 => self.grouping_sets(&mut query),
                3 | 4 => self.window_functions(&mut query),
                _ => {}
            }
        }
        if self.rng.one_in(8) {
            query.text += &self.limit(query.columns.len());
        }
        Some(query)
    }

    /// Keeps the first row for each value of a query's first column.
    fn distinct_on(&self, query: &mut Relation) {
        let names = || (0..query.columns.len()).map(column_name);
        let columns = list(names());
        let order = list(names().map(|name| name + &sort_order(self.rng)));
        let rows = format!("FROM ({}) D", query.text);
        let first = either(
            &format!("(SELECT DISTINCT ON (C0) {columns} {rows} ORDER BY {order}) D"),
            &format!(
                "(SELECT *, ROW_NUMBER() OVER (PARTITION BY C0 ORDER BY {order}) AS N {rows}) WHERE N = 1"
            ),
        );
        query.text = format!("SELECT {columns}{} FROM {first}", either("", ", 0 AS ROWTIME"));
    }

    /// Appends the results of calls with `OVER` to a query's columns.
    fn window_functions(&self, query: &mut Relation) {
        let width = query.columns.len();
        let mut items: Vec<_> = (0..width).map(column_name).collect();
        // Two calls could number equal rows in different orders.
        let positional = self.rng.index(2);
        for index in 0..=self.rng.index(2) {
            let (call, column) = self.window_call(&query.columns[..width], index == positional);
            items.push(format!("{call} AS {}", column_name(items.len())));
            query.columns.push(column);
        }
        let time = either("", ", 0 AS ROWTIME");
        query.text = format!("SELECT {}{time} FROM ({}) D", list(items), query.text);
    }

    /// Returns a call and its column. If the call depends on the positions of rows, it orders by all
    /// columns, so that only equal rows tie.
    fn window_call(&self, columns: &[Column], is_positional: bool) -> (String, Column) {
        let width = columns.len();
        let partition = self.rng.sample(0..width, self.rng.pick(&[0, 1, 1, 2]));
        let order = self.rng.sample(0..width, if is_positional { width } else { 1 });
        let order = order.into_iter().map(|index| column_name(index) + &sort_order(self.rng));
        let window = clause("PARTITION BY", partition.into_iter().map(column_name))
            + &clause("ORDER BY", order);
        let argument = self.rng.index(width);
        let name = column_name(argument);
        let value = columns[argument].clone();
        let number = Column::new("", Type::Bigint);
        let (unit, choice) = if is_positional {
            ("ROWS", self.rng.below(8))
        } else {
            ("GROUPS", 4 + self.rng.below(4))
        };
        let frame = match self.rng.below(5) {
            0 => String::new(),
            1 => format!(" {unit} 2 PRECEDING"),
            2 => format!(" {unit} BETWEEN 1 PRECEDING AND 1 FOLLOWING"),
            3 => format!(" {unit} BETWEEN 1 FOLLOWING AND UNBOUNDED FOLLOWING"),
            _ => format!(" {unit} BETWEEN UNBOUNDED PRECEDING AND 1 FOLLOWING EXCLUDE GROUP"),
        };
        let (function, frame, column) = match choice {
            0 => ("ROW_NUMBER()".to_owned(), "", number),
            1 => (format!("LAG({name})"), "", value),
            2 => (format!("LEAD({name}, 2)"), "", value),
            3 => (format!("LAST_VALUE({name})"), &frame[..], value),
            4 => (self.rng.pick(&["RANK()", "DENSE_RANK()"]).to_owned(), "", number),
            5 if value.kind != Type::Boolean => (format!("MAX({name})"), &frame[..], value),
            6 => (format!("SUM(CASE WHEN {name} IS NULL THEN 1 ELSE 3 END)"), &frame[..], number),
            _ => (format!("COUNT({name})"), &frame[..], number),
        };
        (format!("{function} OVER ({}{frame})", window.trim_start()), column)
    }

    /// Counts a query's rows for several sets of its first two columns.
    fn grouping_sets(&self, query: &mut Relation) {
        query.columns.truncate(1 + self.rng.index(2));
        let width = query.columns.len();
        let columns = list((0..width).map(column_name));
        // A set is its value of `GROUPING`, which has a bit for each column that the set lacks.
        let has = |set: usize, index: usize| set & (1 << (width - 1 - index)) == 0;
        let members = |set| (0..width).filter(move |index| has(set, *index)).map(column_name);
        let (sets, grouping): (Vec<usize>, _) = match self.rng.below(3) {
            0 => {
                ((0..=width).map(|count| (1 << count) - 1).collect(), format!("ROLLUP ({columns})"))
            }
            1 => ((0..1 << width).collect(), format!("CUBE ({columns})")),
            _ => {
                // Each column needs a set of its own or with the other, and a set can be repeated.
                let mut sets = if width == 2 && self.rng.one_in(2) { vec![1, 2] } else { vec![0] };
                sets.push(self.rng.index(1 << width));
                let lists = list(sets.iter().map(|set| format!("({})", list(members(*set)))));
                (sets, format!("GROUPING SETS ({lists})"))
            }
        };
        let rows = format!("FROM ({}) D", query.text);
        let branches = sets.iter().map(|&set| {
            let values = list((0..width).map(|index| {
                let name = column_name(index);
                if has(set, index) { name } else { format!("NULL AS {name}") }
            }));
            let groups = clause("GROUP BY", members(set));
            format!("SELECT {values}, COUNT(*) * 4 + {set} AS C{width} {rows}{groups}")
        });
        let union = branches.collect::<Vec<_>>().join(" UNION ALL ");
        let count = format!("COUNT(*) * 4 + GROUPING({columns}) AS C{width}");
        query.text = either(
            &format!("SELECT {columns}, {count} {rows} GROUP BY {grouping}"),
            &format!("SELECT *, 0 AS ROWTIME FROM ({union})"),
        );
        query.columns.push(Column::new(column_name(width), Type::Bigint));
        query.estimated_rows = (query.estimated_rows + 1) * sets.len();
    }

    /// Orders by all columns, so that only equal rows tie.
    fn limit(&self, width: usize) -> String {
        let positions = self.rng.sample(1..=width, width).into_iter();
        let items = positions.map(|position| format!("{position}{}", sort_order(self.rng)));
        let offset = self.rng.pick(&["", "", " OFFSET 2"]);
        format!("{} LIMIT {}{offset}", clause("ORDER BY", items), self.rng.below(12))
    }

    fn top_rows(&mut self, input: Relation) -> Relation {
        let input = self.generator.choose_columns(input, Shape::Table);
        let partition = self.rng.sample(0..input.columns.len(), self.rng.pick(&[0, 1, 1, 1, 2]));
        let order = self.generator.rank_order(&input, None);
        let ranked = self.generator.numbered(input, &partition, &order);
        let ranked = self.generator.keep_first(ranked, self.rng.pick(&[1, 1, 1, 2, 3, 40]));
        into_query("SELECT", self.generator.choose_columns(ranked, Shape::Table))
    }

    fn set_operation(&mut self, depth: u32, input: Relation) -> Option<Relation> {
        let mut first = into_query("SELECT", self.generator.choose_columns(input, Shape::Table));
        let other = self.filtered_inputs(depth.saturating_sub(1))?;
        let expressions = Expressions::new(self.rng, &other.columns);
        let mut columns = Vec::new();
        for column in &mut first.columns {
            let counterpart = expressions.with_type(column.kind);
            column.is_widened |= counterpart.is_widened;
            columns.push(counterpart);
        }
        let second = into_query("SELECT", Relation { columns, ..other });
        let operator = self.rng.pick(&["UNION ALL", "UNION ALL", "UNION", "INTERSECT", "EXCEPT"]);
        Some(Relation {
            text: format!("{} {operator} {}", first.text, second.text),
            estimated_rows: first.estimated_rows + second.estimated_rows,
            ..first
        })
    }

    fn filtered_inputs(&mut self, depth: u32) -> Option<Relation> {
        let mut input = self.input(depth)?;
        for _ in 0..self.rng.pick(&[0, 0, 0, 0, 1, 1, 1, 2]) {
            input = self.join(depth, input)?;
        }
        let mut test = match self.rng.below(6) {
            0 => self.subquery_test(depth, &input)?,
            1 => Expressions::new(self.rng, &input.columns).row_comparison(),
            _ => return Some(self.generator.filter(input)),
        };
        if self.rng.one_in(3) {
            test += self.rng.pick(&[" AND ", " OR "]);
            test += &Expressions::new(self.rng, &input.columns).condition();
        }
        input.text += &format!(" WHERE {test}");
        Some(input)
    }

    fn join(&mut self, depth: u32, left: Relation) -> Option<Relation> {
        use Construct::{FullJoin, InnerJoin, LeftJoin, RightJoin};

        let right = self.input(depth)?;
        let estimated_rows = (left.estimated_rows + 2) * (right.estimated_rows + 2) / 4;
        let equalities = self.equalities(&left, &right)?;
        let kind = self.rng.pick(&[InnerJoin, InnerJoin, LeftJoin, LeftJoin, RightJoin, FullJoin]);
        let mut joined = self.generator.join(kind, left, right, &equalities);
        if kind != FullJoin
            && self.rng.one_in(10)
            && let Some((before, after)) = joined.text.rsplit_once(" = ")
        {
            joined.text = format!("{before} < {after}");
        }
        (estimated_rows <= JOINED_ROWS_MAX).then_some(Relation { estimated_rows, ..joined })
    }

    fn equalities(&self, left: &Relation, right: &Relation) -> Option<Equalities> {
        let columns = self.rng.sample(0..right.columns.len(), self.rng.pick(&[1, 1, 1, 2]));
        let counterparts = self.generator.counterparts(right, &columns, left)?;
        Some(Equalities { left: counterparts, right: columns })
    }

    /// Returns a condition with `EXISTS`, `IN` or a scalar subquery.
    fn subquery_test(&mut self, depth: u32, outer: &Relation) -> Option<String> {
        let inner = self.input(depth)?;
        let equalities = self.equalities(outer, &inner)?;
        let value = &outer.columns[equalities.left[0]].text;
        let column = &inner.columns[equalities.right[0]];
        let from = &inner.text;
        let negation = self.rng.pick(&["", "NOT "]);
        let correlation = self.generator.join_condition(outer, &inner, &equalities);
        Some(match self.rng.below(5) {
            0 | 1 => format!("{negation}EXISTS (SELECT 1 FROM {from} WHERE {correlation})"),
            2 => format!("(SELECT COUNT(*) FROM {from} WHERE {correlation}) <> 1"),
            3 if column.kind != Type::Boolean => {
                format!("{value} < (SELECT MAX({}) FROM {from})", column.text)
            }
            _ => format!("{value} {negation}IN (SELECT {} FROM {from})", column.text),
        })
    }

    fn input(&mut self, depth: u32) -> Option<Relation> {
        if depth > 0 && self.rng.one_in(2) {
            let query = self.query(depth - 1)?;
            return Some(self.generator.parenthesized(Relation { key: None, ..query }));
        }
        let input = self.required.take().or_else(|| self.rng.choose(self.inputs))?;
        let mut text = input.name.clone();
        let mut columns = input.columns.clone();
        let mut estimated_rows = input.rows;
        let times = columns.iter().filter(|column| column.kind == Type::Timestamp);
        if let Some(time) = self.rng.choose(times).filter(|_| self.rng.one_in(3)) {
            text = self.windows(&input.name, &time.text);
            let bounds = ["window_start", "window_end"];
            columns.extend(bounds.map(|name| Column::new(name, Type::Timestamp)));
            estimated_rows *= 2;
        }
        let alias = self.generator.new_name("R");
        for column in &mut columns {
            column.text = format!("{alias}.{}", column.text);
        }
        Some(Relation {
            text: format!("{text} {alias}"),
            kind: Kind::Table,
            columns,
            key: None,
            alias,
            source: None,
            estimated_rows,
            reads_streams: false,
            passes_late_rows: true,
        })
    }

    /// A row without a time is in one window, whose bounds are NULL.
    fn windows(&self, name: &str, time: &str) -> String {
        let slide = self.rng.pick(&[1, 2, 60]);
        let size = slide * self.rng.pick(&[1, 1, 2, 3]);
        let arguments = format!("TABLE {name}, DESCRIPTOR({time}), INTERVAL '{slide}' SECOND");
        let call = if size == slide {
            format!("TUMBLE({arguments})")
        } else {
            format!("HOP({arguments}, INTERVAL '{size}' SECOND)")
        };
        let start = format!("({time} / {slide}000 - column1) * {slide}000");
        let rows = format!(
            "(SELECT *, {start} AS window_start, {start} + {size}000 AS window_end \
             FROM {name}, (VALUES (0), (1), (2)) WHERE IFNULL({time} < window_end, column1 = 0))"
        );
        either(&format!("TABLE({call})"), &rows)
    }
}
