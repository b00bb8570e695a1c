//! The columns of a `oneof`.
//!
//! ksqlDB has one struct for it, named after the `oneof` and its index, such as `kind_0`. A source may also have a column for
//! each member. The codec reads and writes both forms.

use std::collections::HashSet;

use protox::prost_reflect::{MessageDescriptor, OneofDescriptor};

use crate::types::SqlType;

/// Returns the `oneof`s of a message with the names of their structs, without those that stand for `optional` fields.
pub(super) fn oneofs(
    message: &MessageDescriptor,
) -> impl Iterator<Item = (String, OneofDescriptor)> {
    let declared = message.oneofs().enumerate().filter(|(_, oneof)| !oneof.is_synthetic());
    declared.map(|(index, oneof)| (format!("{}_{index}", oneof.name()), oneof))
}

/// The names of the struct columns and struct fields of a source, in upper case. A `oneof` is decoded as a struct only if its
/// name is among them.
#[derive(Default)]
pub(super) struct StructNames(HashSet<String>);

impl StructNames {
    pub fn new(columns: &[(String, SqlType)]) -> Self {
        let mut names = Self::default();
        for (name, kind) in columns {
            names.add(name, kind);
        }
        names
    }

    pub fn contains(&self, name: &str) -> bool {
        self.0.contains(&name.to_uppercase())
    }

    fn add(&mut self, name: &str, kind: &SqlType) {
        match kind {
            SqlType::Struct(fields) => {
                self.0.insert(name.to_uppercase());
                for (name, kind) in fields {
                    self.add(name, kind);
                }
            }
            SqlType::Array(element) | SqlType::Map(_, element) => self.add(name, element),
            _ => {}
        }
    }
}
