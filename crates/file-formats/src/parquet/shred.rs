//! Shreds rows into leaf columns.

use super::column::{Column, Levels};
use super::schema::{Field, Primitive, Type};
use super::summary::LeafSummary;
use super::value::Value;

/// Appends a validated row to the columns and updates their statistics. Returns the number of bytes
/// added.
pub(super) fn shred(
    fields: &[Field],
    row: &[Value],
    columns: &mut [Column],
    leaves: &mut [LeafSummary],
) -> usize {
    let mut shredder = Shredder { columns, leaves, next_leaf: 0, bytes: 0 };
    shredder.fields(fields, row, Levels::default(), 0);
    shredder.bytes
}

struct Shredder<'a> {
    columns: &'a mut [Column],
    leaves: &'a mut [LeafSummary],
    next_leaf: usize,
    bytes: usize,
}

impl Shredder<'_> {
    /// Shreds a group's fields. `depth` is the number of enclosing lists and maps.
    fn fields(&mut self, fields: &[Field], values: &[Value], levels: Levels, depth: i16) {
        for (field, value) in fields.iter().zip(values) {
            self.field(field, value, levels, depth);
        }
    }

    fn field(&mut self, field: &Field, value: &Value, mut levels: Levels, depth: i16) {
        let is_null = matches!(value, Value::Null);
        levels.definition += i16::from(field.is_optional && !is_null);
        match (&field.kind, value) {
            (Type::Primitive(primitive), value) => self.leaf(*primitive, value, levels),
            (Type::Struct(fields), Value::Struct(values)) => {
                self.fields(fields, values, levels, depth)
            }
            (Type::List(element), Value::List(values)) if !values.is_empty() => {
                self.repeat(values, levels, depth, |this, value, levels| {
                    this.field(element, value, levels, depth + 1);
                });
            }
            (Type::Map(keys, values), Value::Map(entries)) if !entries.is_empty() => {
                self.repeat(entries, levels, depth, |this, (key, value), levels| {
                    this.field(keys, key, levels, depth + 1);
                    this.field(values, value, levels, depth + 1);
                });
            }
            // For a null or empty value, each leaf below records only how much of its path is
            // defined.
            _ => {
                field.for_each_leaf(&mut |_, primitive| self.leaf(primitive, &Value::Null, levels))
            }
        }
    }

    fn repeat<T>(
        &mut self,
        items: &[T],
        mut levels: Levels,
        depth: i16,
        add: impl Fn(&mut Self, &T, Levels),
    ) {
        let first_leaf = self.next_leaf;
        levels.definition += 1;
        for item in items {
            self.next_leaf = first_leaf;
            add(self, item, levels);
            levels.repetition = depth + 1;
        }
    }

    fn leaf(&mut self, primitive: Primitive, value: &Value, levels: Levels) {
        self.bytes += self.columns[self.next_leaf].push(primitive, value, levels);
        self.leaves[self.next_leaf].count(value);
        self.next_leaf += 1;
    }
}
