//! Prints options in the 0.1.0 format, either as written or from a resolved file.

use std::fmt::Write as _;

use protox::prost_reflect::prost_types::UninterpretedOption;
use protox::prost_reflect::{DynamicMessage, Kind, Value};

use super::indented;

/// An option's name and value, as they appear in a file.
pub(super) type NamedOption = (String, String);

pub(super) fn written_option(option: &UninterpretedOption) -> NamedOption {
    let parts = option.name.iter().map(|part| {
        if part.is_extension { format!("({})", part.name_part) } else { part.name_part.clone() }
    });
    let value = if let Some(text) = &option.string_value {
        quoted(text)
    } else if let Some(text) = &option.identifier_value {
        text.clone()
    } else if let Some(text) = &option.aggregate_value {
        format!("{{ {text} }}")
    } else if let Some(number) = option.positive_int_value {
        number.to_string()
    } else if let Some(number) = option.negative_int_value {
        number.to_string()
    } else {
        option.double_value.unwrap_or_default().to_string()
    };
    (parts.collect::<Vec<_>>().join("."), value)
}

pub(super) fn resolved_options(options: &DynamicMessage) -> Vec<NamedOption> {
    let mut found = Vec::new();
    for (field, value) in options.fields() {
        // A map entry is expressed by the field's `map` type, not by an option.
        if field.name() != "map_entry" {
            values(field.name(), &field.kind(), value, &mut found);
        }
    }
    for (extension, value) in options.extensions() {
        values(&format!("({})", extension.full_name()), &extension.kind(), value, &mut found);
    }
    found
}

fn values(name: &str, kind: &Kind, value: &Value, found: &mut Vec<NamedOption>) {
    match value {
        Value::List(items) => items.iter().for_each(|item| values(name, kind, item, found)),
        Value::EnumNumber(number) => {
            let named =
                kind.as_enum().and_then(|kind| Some(kind.get_value(*number)?.name().to_owned()));
            found.push((name.to_owned(), named.unwrap_or_else(|| number.to_string())));
        }
        Value::String(text) => found.push((name.to_owned(), quoted(text.as_bytes()))),
        Value::Message(message) => found.push((name.to_owned(), format!("{{ {message} }}"))),
        other => found.push((name.to_owned(), other.to_string())),
    }
}

pub(super) fn quoted(text: &[u8]) -> String {
    let mut out = String::from("\"");
    for chunk in text.utf8_chunks() {
        for character in chunk.valid().chars() {
            match character {
                '"' | '\\' => out.extend(['\\', character]),
                '\n' => out.push_str("\\n"),
                '\r' => out.push_str("\\r"),
                '\t' => out.push_str("\\t"),
                other => out.push(other),
            }
        }
        for byte in chunk.invalid() {
            let _ = write!(out, "\\x{byte:02x}");
        }
    }
    out + "\""
}

pub(super) fn declarations(options: &[NamedOption]) -> String {
    options.iter().map(|(name, value)| format!("option {name} = {value};\n")).collect()
}

/// Prints the options after a field or enum value. A single option stays inline, and several
/// options get one line each.
pub(super) fn in_brackets(options: &[NamedOption]) -> String {
    let lines: Vec<String> =
        options.iter().map(|(name, value)| format!("{name} = {value}")).collect();
    match &*lines {
        [] => String::new(),
        [one] => format!(" [{one}]"),
        _ => format!(" [\n{}]", indented(&format!("{}\n", lines.join(",\n")))),
    }
}
