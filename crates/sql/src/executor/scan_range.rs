//! Finds the part of a topic that a one-time query must read, from its conditions on `ROWPARTITION`,
//! `ROWOFFSET` and `ROWTIME`. The conditions are still applied to the records that are read.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use crate::datum::Datum;
use crate::expression::{Form, TypedExpr};
use crate::parser::syntax::{Comparison, SourceKind};
use crate::standard::plan::{Operation, Plan};

const EVERYTHING: RangeInclusive<i64> = i64::MIN..=i64::MAX;

/// The records of a topic that can contribute to a result.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ScanRange {
    partitions: RangeInclusive<i64>,
    /// Further restricts the partitions.
    listed_partitions: Option<BTreeSet<i64>>,
    pub offsets: RangeInclusive<i64>,
    /// The lowest record timestamp.
    pub timestamp_min: Option<i64>,
}

impl Default for ScanRange {
    fn default() -> Self {
        Self {
            partitions: EVERYTHING,
            listed_partitions: None,
            offsets: EVERYTHING,
            timestamp_min: None,
        }
    }
}

/// A column that describes a record.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Position {
    Partition,
    Offset,
    Timestamp,
}

impl ScanRange {
    /// Returns a topic's range. A table is always read whole, because a later record can replace a
    /// row, and so is a topic that the query reads twice.
    pub(crate) fn of_topic(plan: &Plan, topic: &str) -> Self {
        let mut range = Self::default();
        let mut scans =
            plan.nodes.iter().enumerate().filter_map(|(id, node)| match &node.operation {
                Operation::Scan(scan) if scan.source.format.topic == topic => Some((id, scan)),
                _ => None,
            });
        let (Some((mut id, scan)), None) = (scans.next(), scans.next()) else { return range };
        if scan.source.kind == SourceKind::Table {
            return range;
        }
        let columns = scan.source.row_columns();
        let position = |column: &usize| {
            let (name, _) = columns.get(*column)?;
            // An old stream can declare a column with the name of a pseudo column.
            if scan.source.columns.iter().any(|declared| declared.name == *name) {
                return None;
            }
            match &name[..] {
                "ROWPARTITION" => Some(Position::Partition),
                "ROWOFFSET" => Some(Position::Offset),
                "ROWTIME" if scan.source.timestamp.is_none() => Some(Position::Timestamp),
                _ => None,
            }
        };
        let mut positions: Vec<_> = scan.columns.iter().map(position).collect();
        loop {
            let Some(reader) = plan.only_reader(id) else { return range };
            match &plan.nodes[reader].operation {
                Operation::Filter(condition) => range.narrow(&condition.typed, &positions),
                Operation::Project(values) => {
                    positions =
                        values.iter().map(|value| positions[value.typed.as_column()?]).collect();
                }
                _ => return range,
            }
            id = reader;
        }
    }

    pub fn includes_partition(&self, partition: i32) -> bool {
        let partition = i64::from(partition);
        self.partitions.contains(&partition)
            && self.listed_partitions.as_ref().is_none_or(|listed| listed.contains(&partition))
    }

    fn narrow(&mut self, condition: &TypedExpr, positions: &[Option<Position>]) {
        let position = |value: &TypedExpr| positions[value.as_column()?];
        match &*condition.form {
            Form::IsTrue(inner) | Form::Required(inner, _) => self.narrow(inner, positions),
            Form::And(left, right) => {
                self.narrow(left, positions);
                self.narrow(right, positions);
            }
            Form::Compare(operator, left, right, _) => {
                if let Some((position, number)) = position(left).zip(constant(right)) {
                    self.restrict(position, satisfying(*operator, number, false));
                } else if let Some((number, position)) = constant(left).zip(position(right)) {
                    self.restrict(position, satisfying(*operator, number, true));
                }
            }
            Form::In(value, items, _) => {
                let numbers: Option<BTreeSet<_>> = items.iter().map(constant).collect();
                let Some((position, numbers)) = position(value).zip(numbers) else { return };
                if let Some((first, last)) = numbers.first().zip(numbers.last()) {
                    self.restrict(position, *first..=*last);
                }
                if position == Position::Partition {
                    self.listed_partitions = Some(numbers);
                }
            }
            _ => {}
        }
    }

    fn restrict(&mut self, position: Position, values: RangeInclusive<i64>) {
        let range = match position {
            Position::Partition => &mut self.partitions,
            Position::Offset => &mut self.offsets,
            Position::Timestamp => {
                self.timestamp_min =
                    self.timestamp_min.max(Some(*values.start()).filter(|start| *start > 0));
                return;
            }
        };
        *range = *range.start().max(values.start())..=*range.end().min(values.end());
    }
}

/// Returns the values of `x` that can satisfy `x operator number`, or `number operator x`.
fn satisfying(operator: Comparison, number: i64, is_number_first: bool) -> RangeInclusive<i64> {
    match (operator, is_number_first) {
        (Comparison::Equal, _) => number..=number,
        (Comparison::Less, false) | (Comparison::Greater, true) => {
            i64::MIN..=number.saturating_sub(1)
        }
        (Comparison::LessOrEqual, false) | (Comparison::GreaterOrEqual, true) => i64::MIN..=number,
        (Comparison::Greater, false) | (Comparison::Less, true) => {
            number.saturating_add(1)..=i64::MAX
        }
        (Comparison::GreaterOrEqual, false) | (Comparison::LessOrEqual, true) => number..=i64::MAX,
        _ => EVERYTHING,
    }
}

/// Returns the value of an integer that is the same for all rows.
fn constant(expression: &TypedExpr) -> Option<i64> {
    if !is_constant(expression) {
        return None;
    }
    match expression.evaluate(&[]).ok()? {
        Datum::Integer(number) => Some(number.into()),
        Datum::Bigint(number) => Some(number),
        _ => None,
    }
}

/// Returns true if an expression has the same value for all rows.
pub(super) fn is_constant(expression: &TypedExpr) -> bool {
    match &*expression.form {
        Form::Literal(_) => true,
        Form::Cast(inner, _) | Form::Required(inner, _) => is_constant(inner),
        Form::Arithmetic(_, left, right) => is_constant(left) && is_constant(right),
        // The functions that read the clock or a random number have no arguments.
        Form::Call(call) => !call.arguments.is_empty() && call.arguments.iter().all(is_constant),
        _ => false,
    }
}
