//! Generates the code that encodes a struct.

use super::decode::flexible_argument;
use super::structs::{FieldType, StructField, Structure};
use super::versions::Condition;
use anyhow::Result;
use std::fmt::Write;

/// Returns the body of `encode(&self, writer, version)`.
pub fn body(structure: &Structure) -> Result<String> {
    let mut statements = String::new();
    for field in &structure.fields {
        let present = field.versions.condition(structure.versions);
        let write = match field.tag {
            Some(_) => String::new(),
            None => present_field(structure, field)?,
        };
        let reject = if field.ignorable {
            String::new()
        } else {
            format!(
                "if {} {{ return Err(EncodeError::UnsupportedField {{ field: {:?}, version }}); }}",
                field.differs_from_default()?,
                field.kafka_name
            )
        };
        let statement = match (&present, write.is_empty(), reject.is_empty()) {
            (Condition::When(test), true, false) => {
                let condition = field.differs_from_default()?;
                format!(
                    "if {} && {condition} {{ return Err(EncodeError::UnsupportedField {{ field: {:?}, version }}); }}",
                    Condition::negated(test),
                    field.kafka_name
                )
            }
            (Condition::When(_), true, true) => String::new(),
            (Condition::When(test), false, true) => format!("if {test} {{ {write} }}"),
            (Condition::When(test), false, false) => {
                format!("if {test} {{ {write} }} else {reject}")
            }
            _ => present.choose(&write, &reject),
        };
        writeln!(statements, "{statement}")?;
    }
    if structure.has_tagged_section() {
        statements += &structure.flexible_condition().choose(
            &tagged_section(structure)?,
            "writer.no_tagged_fields(&self.unknown_tagged_fields, version)?;",
        );
    }
    let mut body = String::new();
    if let Condition::When(test) = structure.flexible_condition()
        && statements.contains("flexible,")
    {
        writeln!(body, "let flexible = {test};")?;
    }
    Ok(body + &statements + "Ok(())")
}

fn tagged_section(structure: &Structure) -> Result<String> {
    let within = structure.versions.intersect(structure.flexible);
    let mut known = String::new();
    for field in structure.tagged() {
        let mut present = field.differs_from_default()?;
        if let Condition::When(test) = field.versions.condition(within) {
            present = format!("{test} && {present}");
        }
        let write = with_flexible(structure, field, "true")?;
        writeln!(
            known,
            "KnownTaggedField {{ tag: {}, present: {present}, encode: &|writer| {{ {write} Ok(()) }} }},",
            field.tag.unwrap_or_default()
        )?;
    }
    Ok(format!("writer.tagged_fields(&self.unknown_tagged_fields, &[{known}])?;"))
}

fn present_field(structure: &Structure, field: &StructField) -> Result<String> {
    with_flexible(structure, field, &flexible_argument(structure, field))
}

fn with_flexible(structure: &Structure, field: &StructField, flexible: &str) -> Result<String> {
    let value = format!("self.{}", field.rust_name);
    if !field.optional {
        return Ok(write(&field.field_type, flexible, &value, false));
    }
    let versions = structure.versions.intersect(field.versions);
    let borrowed = match field.field_type {
        FieldType::String | FieldType::Array(_) => format!("{value}.as_deref()"),
        _ => format!("{value}.as_ref()"),
    };
    let mut nullable = write(&field.field_type, flexible, &borrowed, true);
    if field.tag.is_some() {
        nullable = nullable.replace("nullable_struct", "nullable_tagged_struct");
    }
    let required = format!("Writer::required({borrowed}, {:?}, version)?", field.kafka_name);
    let plain = write_borrowed(&field.field_type, flexible, &required);
    Ok(field.nullable.condition(versions).choose(&nullable, &plain))
}

/// Returns the code that encodes an owned value or, if `nullable`, an `Option` of a reference.
fn write(field_type: &FieldType, flexible: &str, value: &str, nullable: bool) -> String {
    match field_type {
        FieldType::Bool | FieldType::Number(_) | FieldType::Uuid => {
            format!("writer.{}({value});", field_type.method())
        }
        _ if nullable => match field_type {
            FieldType::Struct(_) => format!(
                "writer.nullable_struct({value}, |writer, value| value.encode(writer, version))?;"
            ),
            FieldType::Array(element) => format!(
                "writer.nullable_array({flexible}, {value}, {})?;",
                element_writer(element, flexible)
            ),
            _ => format!("writer.nullable_{}({flexible}, {value})?;", field_type.method()),
        },
        FieldType::Struct(_) => format!("{value}.encode(writer, version)?;"),
        _ => write_borrowed(field_type, flexible, &format!("&{value}")),
    }
}

/// Returns the code that encodes a borrowed value.
fn write_borrowed(field_type: &FieldType, flexible: &str, value: &str) -> String {
    match field_type {
        FieldType::Struct(_) => format!("{value}.encode(writer, version)?;"),
        FieldType::Array(element) => {
            format!("writer.array({flexible}, {value}, {})?;", element_writer(element, flexible))
        }
        _ => format!("writer.{}({flexible}, {value})?;", field_type.method()),
    }
}

fn element_writer(element: &FieldType, flexible: &str) -> String {
    match element {
        plain if plain.is_plain() => {
            format!("|writer, element| {{ writer.{}(*element); Ok(()) }}", plain.method())
        }
        FieldType::Struct(_) => "|writer, element| element.encode(writer, version)".to_owned(),
        other => {
            let write = write_borrowed(other, flexible, "element");
            format!("|writer, element| {}", write.trim_end_matches("?;"))
        }
    }
}
