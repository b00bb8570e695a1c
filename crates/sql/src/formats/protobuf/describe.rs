//! Generates Protobuf schemas from columns, as Kafka Connect does.

use std::fmt::Write as _;

use super::COLLECTION;
use crate::formats::codec::Layout;
use crate::formats::registered::VARIABLE_DECIMAL;
use crate::formats::{FULL_SCHEMA_NAME, Format, NULLABLE};
use crate::types::SqlType;

/// Default name of the message for a row.
const MESSAGE: &str = "ConnectDefault1";

/// Generates the Protobuf schema for the columns.
pub fn generate_schema(layout: &Layout<'_>, format: &Format) -> String {
    let mut writer =
        MessageWriter { nullable: format.property(NULLABLE), next: 2, imports: Vec::new() };
    let name = format.property(FULL_SCHEMA_NAME).unwrap_or(MESSAGE);
    let (package, name) = name.rsplit_once('.').unwrap_or(("", name));
    let message = writer.message(name, layout.columns, "");
    let mut text = "syntax = \"proto3\";\n".to_owned();
    if !package.is_empty() {
        text += &format!("package {package};\n");
    }
    writer.imports.sort_unstable();
    writer.imports.dedup();
    for import in &writer.imports {
        text += &format!("import \"{import}\";\n");
    }
    text + &message
}

struct MessageWriter<'w> {
    nullable: Option<&'w str>,
    /// Number of the next nested message.
    next: usize,
    imports: Vec<&'static str>,
}

impl MessageWriter<'_> {
    fn message(&mut self, name: &str, columns: &[(String, SqlType)], indent: &str) -> String {
        let mut fields = String::new();
        let mut nested = String::new();
        for (number, (column, kind)) in columns.iter().enumerate() {
            let kind = self.field(kind, &mut nested, indent);
            let _ = writeln!(fields, "{indent}  {kind} {column} = {};", number + 1);
        }
        format!("{indent}message {name} {{\n{fields}{nested}{indent}}}\n")
    }

    fn field(&mut self, kind: &SqlType, nested: &mut String, indent: &str) -> String {
        match kind {
            SqlType::Array(element) => format!("repeated {}", self.name(element, nested, indent)),
            SqlType::Map(_, value) => format!("map<string, {}>", self.name(value, nested, indent)),
            _ => {
                let name = self.name(kind, nested, indent);
                let wrapper = match kind {
                    SqlType::Boolean => "BoolValue",
                    SqlType::Smallint | SqlType::Integer => "Int32Value",
                    SqlType::Real => "FloatValue",
                    SqlType::Bigint => "Int64Value",
                    SqlType::Double => "DoubleValue",
                    SqlType::String | SqlType::Char(_) => "StringValue",
                    _ if kind.is_text_in_ksqldb() => "StringValue",
                    SqlType::Bytes => "BytesValue",
                    _ => return name,
                };
                match self.nullable.map(str::to_uppercase).as_deref() {
                    Some("OPTIONAL") => format!("optional {name}"),
                    Some("WRAPPER") => {
                        self.imports.push("google/protobuf/wrappers.proto");
                        format!("google.protobuf.{wrapper}")
                    }
                    _ => name,
                }
            }
        }
    }

    fn name(&mut self, kind: &SqlType, nested: &mut String, indent: &str) -> String {
        let mut imported = |file: &'static str, name: &str| {
            self.imports.push(file);
            name.to_owned()
        };
        match kind {
            SqlType::Boolean => "bool".to_owned(),
            SqlType::Smallint | SqlType::Integer => "int32".to_owned(),
            SqlType::Real => "float".to_owned(),
            SqlType::Bigint => "int64".to_owned(),
            SqlType::Double => "double".to_owned(),
            SqlType::String
            | SqlType::Char(_)
            | SqlType::Interval
            | SqlType::Uuid
            | SqlType::Json
            | SqlType::Jsonb => "string".to_owned(),
            SqlType::Numeric => {
                let definition = format!(
                    "{indent}  message {VARIABLE_DECIMAL} {{\n{indent}    int32 scale = 1;\n\
                     {indent}    bytes value = 2;\n{indent}  }}\n"
                );
                if !nested.starts_with(&definition) {
                    nested.insert_str(0, &definition);
                }
                VARIABLE_DECIMAL.to_owned()
            }
            SqlType::Bytes => "bytes".to_owned(),
            SqlType::Decimal(..) => {
                imported("confluent/type/decimal.proto", "confluent.type.Decimal")
            }
            SqlType::Date => imported("google/type/date.proto", "google.type.Date"),
            SqlType::Time | SqlType::LocalTime => {
                imported("google/type/timeofday.proto", "google.type.TimeOfDay")
            }
            SqlType::Timestamp | SqlType::LocalTimestamp | SqlType::Timestamptz => {
                imported("google/protobuf/timestamp.proto", "google.protobuf.Timestamp")
            }
            SqlType::Struct(fields) => {
                let name = format!("ConnectDefault{}", self.next);
                self.next += 1;
                *nested += &self.message(&name, fields, &format!("{indent}  "));
                name
            }
            SqlType::Array(_) | SqlType::Map(..) => {
                // A nested list or map must be wrapped in a message.
                let name = format!("{COLLECTION}{}", self.next);
                self.next += 1;
                *nested += &self.message(
                    &name,
                    &[("value".to_owned(), kind.clone())],
                    &format!("{indent}  "),
                );
                name
            }
        }
    }
}
