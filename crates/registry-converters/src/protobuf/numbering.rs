//! Keeps field numbers stable across the versions of a subject.
//!
//! Numbering fields by position would give the number of a dropped column to the next column. The
//! registry rejects that if their types differ, and otherwise consumers confuse the two columns.

use std::sync::Arc;

use ottla_connect_api::data::{Field, Schema, SchemaType};
use prost_reflect::MessageDescriptor;

use super::from_connect::tag;
use super::{RESERVED, TAG};

/// Gives each field of a struct the number that it has in `latest`, or else an unused number.
pub fn numbered(schema: &Schema, latest: &MessageDescriptor) -> Schema {
    let mut schema = schema.clone();
    if schema.kind == SchemaType::Array {
        schema.element = schema.element.map(|element| Arc::new(numbered(&element, latest)));
        return schema;
    }
    let has_number = |field: &Field| tag(&field.schema).is_some();
    // A struct that was read from Protobuf has its own numbers, possibly inside a `oneof`.
    let has_numbers =
        |field: &Field| has_number(field) || field.schema.fields.iter().any(has_number);
    if schema.fields.is_empty() || schema.fields.iter().any(has_numbers) {
        return schema;
    }
    let reserved = latest.reserved_ranges().map(|range| range.end - 1);
    let mut highest =
        latest.fields().map(|field| field.number()).chain(reserved).max().unwrap_or(0);
    let mut highest_in_use = 0;
    for field in &mut schema.fields {
        let known = latest.get_field_by_name(&field.name);
        let number = known.as_ref().map_or(highest + 1, |known| known.number());
        highest = highest.max(number);
        highest_in_use = highest_in_use.max(number);
        let mut inner = match known.and_then(|known| known.kind().as_message().cloned()) {
            Some(message) => numbered(&field.schema, &message),
            None => Schema::clone(&field.schema),
        };
        inner.parameters.push((TAG.to_owned(), number.to_string()));
        field.schema = Arc::new(inner);
    }
    // The next version must know where the unused numbers begin.
    if highest > highest_in_use {
        schema.parameters.push((RESERVED.to_owned(), highest.to_string()));
    }
    schema
}
