//! Keeps field numbers stable across the versions of a subject.
//!
//! Numbering fields by position would give the number of a dropped column to the next column. The
//! registry rejects that if their types differ, and otherwise consumers confuse the two columns.
//!
//! The registry also rejects the removal of a nested message, so a message that no field uses any
//! longer stays, without its fields.

use std::sync::Arc;

use ottla_connect_api::data::{Field, Schema, SchemaType};
use prost_reflect::MessageDescriptor;

use super::from_connect::{message_name, tag};
use super::{FORMER, RESERVED, TAG};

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
    if schema.kind != SchemaType::Struct || schema.fields.iter().any(has_numbers) {
        return schema;
    }
    for message in nested(latest) {
        // A field and a message cannot have the same name.
        if schema.field(message.name()).is_none() {
            schema.parameters.push((format!("{FORMER}{}", message.name()), emptied(&message)));
        }
    }
    if schema.fields.is_empty() {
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
        let message = match known {
            Some(known) => known.kind().as_message().cloned(),
            None => nested(latest).find(|message| is_type_of(message, field)),
        };
        let mut inner = match message {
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

/// Returns the messages that are declared within a message.
fn nested(message: &MessageDescriptor) -> impl Iterator<Item = MessageDescriptor> {
    message.child_messages().filter(|child| !child.is_map_entry())
}

/// Declares a message and its nested messages without fields.
fn emptied(message: &MessageDescriptor) -> String {
    let inner: String = nested(message).map(|child| emptied(&child)).collect();
    format!("message {} {{\n{inner}}}\n", message.name())
}

/// Returns true if a new field's struct gets the name of `message`.
fn is_type_of(message: &MessageDescriptor, field: &Field) -> bool {
    let schema = field.schema.element.as_ref().unwrap_or(&field.schema);
    let name = schema.name.as_deref().and_then(|name| name.rsplit('.').next());
    name.is_some_and(|name| message.name() == message_name(name, &field.name))
}

#[cfg(test)]
mod tests {
    use ottla_connect_api::config::Properties;
    use ottla_registry::compatibility::{self, Level, Policy};
    use ottla_registry::schema::ParsedSchema;

    use super::*;
    use crate::converter::Format;
    use crate::protobuf::Protobuf;

    #[test]
    fn nested_structs_can_be_dropped_and_added_again() {
        let format = Protobuf::new(&Properties::new());
        let parse = |text: &str| ParsedSchema::parse(Protobuf::TYPE, text, &[], true).expect(text);
        let id = || Field::new("id", Schema::optional(SchemaType::Int32));
        let structure = |name: &str, fields| Schema::structure(fields).named(name);
        let with_part = |fields| vec![id(), Field::new("part", structure("part", fields))];
        let deep = || vec![Field::new("inner", structure("Inner", vec![id()]))];
        let rows = [with_part(deep()), vec![id()], with_part(vec![id()]), with_part(deep())];
        let rows = rows.map(|fields| Arc::new(structure("Row", fields)));
        let mut text = format.to_schema_text(Some(&rows[0])).unwrap();
        for row in &rows {
            let evolve = |latest: &str| {
                let evolved = Arc::new(format.evolved(row, &parse(latest)).unwrap());
                format.to_schema_text(Some(&evolved)).unwrap()
            };
            let next = evolve(&text);
            assert_eq!(evolve(&next), next, "a restart must find the same version");
            let found =
                compatibility::check(Level::Backward, Policy::Strict, &parse(&next), &parse(&text));
            assert!(found.is_empty(), "{next}: {found:?}");
            text = next;
        }
    }
}
