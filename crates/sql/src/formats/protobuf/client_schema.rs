//! The Protobuf schema of a query result, as sent to clients.

use std::fmt::Write;

use crate::types::SqlType;

/// Generates the schema for rows with the given columns. Maps are represented as lists of entries.
pub fn client_schema(columns: &[(String, SqlType)]) -> String {
    let mut next = 2;
    format!("syntax = \"proto3\";\n\n{}", message("ConnectDefault1", columns, "", &mut next))
}

fn message(name: &str, fields: &[(String, SqlType)], indent: &str, next: &mut usize) -> String {
    let mut text = format!("{indent}message {name} {{\n");
    let mut nested = Vec::new();
    for (number, (field, kind)) in fields.iter().enumerate() {
        let (label, element) = match kind {
            SqlType::Array(element) => ("repeated ", &**element),
            SqlType::Map(..) => ("repeated ", kind),
            _ => ("", kind),
        };
        let kind = type_name(element, indent, next, &mut nested);
        let _ = writeln!(text, "{indent}  {label}{kind} {field} = {};", number + 1);
    }
    for inner in nested {
        text += "\n";
        text += &inner;
    }
    text + indent + "}\n"
}

fn type_name(kind: &SqlType, indent: &str, next: &mut usize, nested: &mut Vec<String>) -> String {
    let simple = match kind {
        SqlType::Boolean => "bool",
        SqlType::Smallint | SqlType::Integer => "int32",
        SqlType::Bigint => "int64",
        SqlType::Real | SqlType::Double => "double",
        SqlType::String
        | SqlType::Char(_)
        | SqlType::Interval
        | SqlType::Uuid
        | SqlType::Json
        | SqlType::Jsonb => "string",
        SqlType::Bytes => "bytes",
        SqlType::Decimal(..) | SqlType::Numeric => "confluent.type.Decimal",
        SqlType::Date => "google.type.Date",
        SqlType::Time | SqlType::LocalTime => "google.type.TimeOfDay",
        SqlType::Timestamp | SqlType::LocalTimestamp | SqlType::Timestamptz => {
            "google.protobuf.Timestamp"
        }
        SqlType::Array(_) | SqlType::Map(..) | SqlType::Struct(_) => {
            let entry;
            let (suffix, fields) = match kind {
                SqlType::Struct(fields) => ("", fields),
                SqlType::Map(key, value) => {
                    entry = vec![
                        ("key".to_owned(), (**key).clone()),
                        ("value".to_owned(), (**value).clone()),
                    ];
                    ("Entry", &entry)
                }
                other => {
                    entry = vec![("value".to_owned(), other.clone())];
                    ("", &entry)
                }
            };
            let name = format!("ConnectDefault{next}{suffix}");
            *next += 1;
            nested.push(message(&name, fields, &format!("{indent}  "), next));
            return name;
        }
    };
    simple.to_owned()
}

#[cfg(test)]
mod tests {
    use super::client_schema;
    use crate::types::SqlType;

    #[test]
    fn nested_messages_follow_the_fields() {
        let columns = [
            ("ID".to_owned(), SqlType::Bigint),
            ("M".to_owned(), SqlType::map(SqlType::String, SqlType::Integer)),
        ];
        let expected = "syntax = \"proto3\";\n\nmessage ConnectDefault1 {\n  int64 ID = 1;\n  repeated ConnectDefault2Entry M \
                      = 2;\n\n  message ConnectDefault2Entry {\n    string key = 1;\n    int32 value = 2;\n  }\n}\n";
        assert_eq!(client_schema(&columns), expected);
    }
}
