//! Assembles rows from leaf columns.

use super::column::{Batch, Levels};
use super::schema::{Field, Type};
use super::value::Value;

/// Assembles the next row. Returns `None` if the leaf columns are inconsistent.
pub(super) fn assemble(fields: &[Field], leaves: &mut [Batch]) -> Option<Vec<Value>> {
    Assembler { leaves, next_leaf: 0 }.fields(fields, Levels::default())
}

struct Assembler<'a> {
    leaves: &'a mut [Batch],
    next_leaf: usize,
}

impl Assembler<'_> {
    /// Assembles the fields of a group. `parent_levels` holds the group's maximum levels.
    fn fields(&mut self, fields: &[Field], parent_levels: Levels) -> Option<Vec<Value>> {
        fields.iter().map(|field| self.field(field, parent_levels)).collect()
    }

    fn field(&mut self, field: &Field, mut parent_levels: Levels) -> Option<Value> {
        parent_levels.definition += i16::from(field.is_optional);
        if self.definition()? < parent_levels.definition {
            self.skip(field);
            return Some(Value::Null);
        }
        match &field.kind {
            Type::Primitive(_) => {
                self.skip(field);
                self.leaves[self.next_leaf - 1].values.pop_front()
            }
            Type::Struct(fields) => self.fields(fields, parent_levels).map(Value::Struct),
            Type::List(element) => self
                .repeated(field, parent_levels, |this, parent_levels| {
                    this.field(element, parent_levels)
                })
                .map(Value::List),
            Type::Map(key, value) => {
                let entry = |this: &mut Self, parent_levels| {
                    Some((this.field(key, parent_levels)?, this.field(value, parent_levels)?))
                };
                self.repeated(field, parent_levels, entry).map(Value::Map)
            }
        }
    }

    fn repeated<T>(
        &mut self,
        field: &Field,
        parent_levels: Levels,
        item: impl Fn(&mut Self, Levels) -> Option<T>,
    ) -> Option<Vec<T>> {
        let inner = Levels {
            repetition: parent_levels.repetition + 1,
            definition: parent_levels.definition + 1,
        };
        let mut items = Vec::new();
        if self.definition()? < inner.definition {
            self.skip(field);
            return Some(items);
        }
        let first_leaf = self.next_leaf;
        loop {
            items.push(item(self, inner)?);
            let next = self.leaves[first_leaf].levels.front();
            if next.is_none_or(|next| next.repetition != inner.repetition) {
                return Some(items);
            }
            self.next_leaf = first_leaf;
        }
    }

    fn definition(&self) -> Option<i16> {
        self.leaves[self.next_leaf].levels.front().map(|levels| levels.definition)
    }

    /// Consumes one pair of levels from each leaf of the field.
    fn skip(&mut self, field: &Field) {
        field.for_each_leaf(&mut |_, _| {
            self.leaves[self.next_leaf].levels.pop_front();
            self.next_leaf += 1;
        });
    }
}
