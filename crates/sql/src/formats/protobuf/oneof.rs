//! Maps a `oneof` to columns.
//!
//! ksqlDB represents it as a single struct, named after the `oneof` and its index, such as
//! `kind_0`. A source may also have a column for each member. The codec reads and writes both
//! forms.

use std::collections::{BTreeSet, HashMap};

use protox::prost_reflect::{FieldDescriptor, MessageDescriptor, OneofDescriptor};

use crate::types::SqlType;

/// Returns a message's `oneof`s and their struct names, excluding the synthetic ones for `optional`
/// fields.
pub(super) fn oneofs(
    message: &MessageDescriptor,
) -> impl Iterator<Item = (String, OneofDescriptor)> {
    let declared = message.oneofs().enumerate().filter(|(_, oneof)| !oneof.is_synthetic());
    declared.map(|(index, oneof)| (format!("{}_{index}", oneof.name()), oneof))
}

/// A source's struct columns and struct fields that may represent a `oneof`. A `oneof` is decoded
/// as a struct only if its name is among them.
#[derive(Default)]
pub(super) struct StructNames {
    /// The names that end with an index, in uppercase.
    names: BTreeSet<String>,
    /// The `oneof`s in the subject's current schema that have a struct, keyed by full message name.
    current: HashMap<String, Vec<(String, OneofDescriptor)>>,
}

impl StructNames {
    /// Collects the structs in the columns. `current` is a message from the subject's current
    /// schema.
    pub fn new(columns: &[(String, SqlType)], current: Option<&MessageDescriptor>) -> Self {
        let mut structs = Self::default();
        for (name, kind) in columns {
            structs.add(name, kind);
        }
        let Some(current) = current else { return structs };
        for message in current.parent_pool().all_messages() {
            let matching: Vec<_> =
                oneofs(&message).filter(|(name, _)| structs.contains(name)).collect();
            if !matching.is_empty() {
                structs.current.insert(message.full_name().to_owned(), matching);
            }
        }
        structs
    }

    /// Returns the names of the structs that a writer's message fills, each with the fields that it holds.
    pub fn members(&self, message: &MessageDescriptor) -> Vec<(String, Vec<FieldDescriptor>)> {
        let mut found: Vec<(String, Vec<FieldDescriptor>)> = Vec::new();
        if self.names.is_empty() {
            return found;
        }
        for (name, oneof) in oneofs(message) {
            if self.contains(&name) {
                found.push((name, oneof.fields().collect()));
                continue;
            }
            // The index changes when another `oneof` is added before this one.
            for name in &self.names {
                if without_index(name).is_some_and(|base| base.eq_ignore_ascii_case(oneof.name())) {
                    found.push((name.clone(), oneof.fields().collect()));
                }
            }
        }
        // The writer schema may have had a member outside the `oneof`, or a different name for the
        // `oneof`.
        for (name, oneof) in self.current.get(message.full_name()).into_iter().flatten() {
            if !found.iter().any(|(other, _)| other.eq_ignore_ascii_case(name)) {
                let fields = oneof.fields().filter_map(|field| message.get_field(field.number()));
                found.push((name.clone(), fields.collect()));
            }
        }
        found.retain(|(name, _)| {
            !message.fields().any(|field| field.name().eq_ignore_ascii_case(name))
        });
        found
    }

    fn contains(&self, name: &str) -> bool {
        self.names.contains(&name.to_uppercase())
    }

    fn add(&mut self, name: &str, kind: &SqlType) {
        match kind {
            SqlType::Struct(fields) => {
                if without_index(name).is_some() {
                    self.names.insert(name.to_uppercase());
                }
                for (name, kind) in fields {
                    self.add(name, kind);
                }
            }
            SqlType::Array(element) | SqlType::Map(_, element) => self.add(name, element),
            _ => {}
        }
    }
}

/// Returns `kind` for `kind_0`, and `None` for a name that does not end with an index.
fn without_index(name: &str) -> Option<&str> {
    let (base, index) = name.rsplit_once('_')?;
    index.parse::<usize>().is_ok().then_some(base)
}
