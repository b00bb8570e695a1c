//! Supplies the fields that a writer's message lacks.
//!
//! The reader's versions of the schema are chosen when the query is planned. As in Protobuf, a field is
//! identified by its number, so it can be renamed, and a missing field is read as unset.

use std::collections::{HashMap, HashSet};

use protox::prost_reflect::{FieldDescriptor, Kind, MessageDescriptor};

use crate::formats::reader_schema::members;
use crate::types::SqlType;

/// The fields of the reader's messages that have the name of a column or of a struct's field.
#[derive(Default)]
pub(super) struct ReaderFields {
    /// By the full name of their message. Each is from the most recent version that has its name.
    messages: HashMap<String, Vec<FieldDescriptor>>,
}

/// A reader's field whose name the writer's message lacks.
pub(super) struct MissingField<'a> {
    pub field: &'a FieldDescriptor,
    /// The same field under the writer's name.
    pub renamed: Option<FieldDescriptor>,
}

impl ReaderFields {
    /// `versions` has a message from each of the reader's versions, starting with the most recent.
    pub fn new(
        columns: &[(String, SqlType)],
        versions: impl Iterator<Item = MessageDescriptor>,
    ) -> Self {
        let mut names = HashSet::new();
        let mut pending: Vec<_> = columns.iter().collect();
        while let Some((name, column)) = pending.pop() {
            names.insert(name.to_uppercase());
            pending.extend(members(column));
        }
        let mut messages = HashMap::<_, Vec<FieldDescriptor>>::new();
        for version in versions {
            for message in version.parent_pool().all_messages() {
                let known = messages.entry(message.full_name().to_owned()).or_default();
                for field in message.fields() {
                    let is_known =
                        known.iter().any(|other| other.name().eq_ignore_ascii_case(field.name()));
                    if !is_known && names.contains(&field.name().to_uppercase()) {
                        known.push(field);
                    }
                }
            }
        }
        Self { messages }
    }

    pub fn missing_from(&self, written: &MessageDescriptor) -> Vec<MissingField<'_>> {
        let fields = self.messages.get(written.full_name()).into_iter().flatten();
        let is_missing = |field: &&FieldDescriptor| {
            field.parent_message() != written
                && written.get_field_by_name(field.name()).is_none()
                && !written.fields().any(|other| other.name().eq_ignore_ascii_case(field.name()))
        };
        let missing = fields.filter(is_missing).map(|field| {
            let reader = field.parent_message();
            // An incompatible version can reuse a number for another field.
            let is_same = |other: &FieldDescriptor| {
                reader.get_field_by_name(other.name()).is_none() && are_compatible(field, other)
            };
            MissingField { field, renamed: written.get_field(field.number()).filter(is_same) }
        });
        missing.collect()
    }
}

fn are_compatible(one: &FieldDescriptor, other: &FieldDescriptor) -> bool {
    let have_same_type = match (one.kind(), other.kind()) {
        (Kind::Message(_), Kind::Message(_))
        | (Kind::Enum(_), Kind::Enum(_))
        | (Kind::Int32 | Kind::Int64, Kind::Int32 | Kind::Int64) => true,
        (one, other) => one == other,
    };
    have_same_type && one.is_list() == other.is_list() && one.is_map() == other.is_map()
}
