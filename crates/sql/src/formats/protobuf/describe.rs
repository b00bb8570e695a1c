//! Generates Protobuf schemas from columns, as Kafka Connect does.
//!
//! Such a schema has no NULL for an array, a map or their elements, and Connect's converter reads its
//! times in milliseconds. With exact nulls, which new views have, each array, map and element is
//! therefore a separate message, and field options name the types that Protobuf cannot tell apart.

use std::fmt::Write as _;

use ottla_registry::model::{ARRAY_WRAPPER, ELEMENT_WRAPPER, MAP_WRAPPER};

use super::COLLECTION;
use crate::formats::codec::Layout;
use crate::formats::registered::VARIABLE_DECIMAL;
use crate::formats::{EXACT_NULLS, FULL_SCHEMA_NAME, Format, NULLABLE};
use crate::types::SqlType;

/// Default name of the message for a row.
const MESSAGE: &str = "ConnectDefault1";

/// Generates the Protobuf schema for the columns.
pub fn generate_schema(layout: &Layout<'_>, format: &Format) -> String {
    let mut writer = MessageWriter {
        nullable: format.property(NULLABLE),
        is_exact: format.has_exact_nulls(),
        next: 2,
        imports: Vec::new(),
    };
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
    is_exact: bool,
    /// Number of the next nested message.
    next: usize,
    imports: Vec<&'static str>,
}

impl MessageWriter<'_> {
    fn message(&mut self, name: &str, columns: &[(String, SqlType)], indent: &str) -> String {
        let mut fields = String::new();
        let mut nested = String::new();
        for (number, (column, kind)) in columns.iter().enumerate() {
            let options = self.options(kind);
            let kind = self.field(kind, &mut nested, indent);
            let _ = writeln!(fields, "{indent}  {kind} {column} = {}{options};", number + 1);
        }
        format!("{indent}message {name} {{\n{fields}{nested}{indent}}}\n")
    }

    /// Returns the field options from which Connect's converter and Iceberg tables learn a type.
    fn options(&mut self, kind: &SqlType) -> String {
        let parameter =
            |key: &str, value: &str| format!("{{ key: \"{key}\", value: \"{value}\" }}");
        let debezium = |name: &str| parameter("connect.name", &format!("io.debezium.{name}"));
        let parameters = match kind {
            _ if !self.is_exact => return String::new(),
            SqlType::Smallint => parameter("connect.type", "int16"),
            SqlType::Decimal(precision, scale) => {
                let precision = parameter("precision", &precision.to_string());
                format!("{precision}, {}", parameter("scale", &scale.to_string()))
            }
            SqlType::LocalTime => debezium("time.MicroTime"),
            SqlType::LocalTimestamp => debezium("time.MicroTimestamp"),
            SqlType::Timestamptz => debezium("time.ZonedTimestamp"),
            SqlType::Uuid => debezium("data.Uuid"),
            SqlType::Json | SqlType::Jsonb => debezium("data.Json"),
            _ => return String::new(),
        };
        self.imports.push("confluent/meta.proto");
        format!(" [(confluent.field_meta) = {{ params: [{parameters}] }}]")
    }

    /// Defines the message for an array or a map that keeps every NULL, and returns its name.
    fn wrapper(
        &mut self,
        prefix: &str,
        element: &SqlType,
        nested: &mut String,
        indent: &str,
    ) -> String {
        let name = format!("{prefix}{}", self.next);
        let element_name = format!("{ELEMENT_WRAPPER}{}", self.next);
        self.next += 1;
        let content = [("value".to_owned(), element.clone())];
        let definition = self.message(&element_name, &content, &format!("{indent}    "));
        let field = if prefix == MAP_WRAPPER {
            format!("map<string, {element_name}>")
        } else {
            format!("repeated {element_name}")
        };
        let _ = writeln!(
            nested,
            "{indent}  message {name} {{\n{indent}    {field} value = 1;\n{definition}{indent}  }}"
        );
        name
    }

    fn field(&mut self, kind: &SqlType, nested: &mut String, indent: &str) -> String {
        match kind {
            SqlType::Array(element) if self.is_exact => {
                self.wrapper(ARRAY_WRAPPER, element, nested, indent)
            }
            SqlType::Map(_, value) if self.is_exact => {
                self.wrapper(MAP_WRAPPER, value, nested, indent)
            }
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
                    Some("OPTIONAL" | EXACT_NULLS) => format!("optional {name}"),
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
