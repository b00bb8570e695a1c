//! Generates the code that converts a struct to a tree of names and values.

use super::structs::{FieldType, StructField, Structure};
use super::versions::Condition;
use anyhow::Result;
use std::fmt::Write;

/// Returns the body of `tree(&self, version)`.
pub fn body(structure: &Structure) -> Result<String> {
    let always = |field: &&StructField| {
        field.tag.is_none() && field.versions.condition(structure.versions) == Condition::Always
    };
    // Leading fields that are always present form one literal. The remaining fields are pushed.
    let leading = structure.fields.iter().take_while(always);
    let count = leading.clone().count();
    let mut literal = String::from("vec![");
    for field in leading {
        write!(literal, "({:?}, {}),", field.kafka_name, value(field))?;
    }
    literal += "]";
    if count == structure.fields.len() {
        return Ok(format!("Tree::Struct({literal})"));
    }
    let first = if count == 0 { "Vec::new()" } else { &literal };
    let mut body = format!("let mut fields = {first};\n");
    for field in &structure.fields[count..] {
        let push = format!("fields.push(({:?}, {}));", field.kafka_name, value(field));
        let mut conditions = Vec::new();
        match field.versions.condition(structure.versions) {
            Condition::Never => continue,
            Condition::When(test) => conditions.push(test),
            Condition::Always => {}
        }
        if field.tag.is_some() {
            conditions.push(field.differs_from_default()?);
        }
        if conditions.is_empty() {
            writeln!(body, "{push}")?
        } else {
            writeln!(body, "if {} {{ {push} }}", conditions.join(" && "))?
        }
    }
    Ok(body + "Tree::Struct(fields)")
}

fn value(field: &StructField) -> String {
    let field_access = format!("self.{}", field.rust_name);
    if field.optional {
        return format!(
            "Tree::nullable({field_access}.as_ref(), |value| {})",
            borrowed(&field.field_type, "value")
        );
    }
    match &field.field_type {
        plain if plain.is_plain() => format!("Tree::from({field_access})"),
        FieldType::Struct(_) => format!("{field_access}.tree(version)"),
        other => borrowed(other, &format!("&{field_access}")),
    }
}

fn borrowed(field_type: &FieldType, value: &str) -> String {
    match field_type {
        plain if plain.is_plain() => format!("Tree::from(*{value})"),
        FieldType::Struct(_) => format!("{value}.tree(version)"),
        FieldType::Array(element) => {
            format!("Tree::list({value}, |element| {})", borrowed(element, "element"))
        }
        _ => format!("Tree::from({value})"),
    }
}
