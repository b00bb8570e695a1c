//! Encodes generated types and values as Protobuf. A union becomes a `oneof`, and the first message
//! is the root type.

use super::{SCALE, Type, Value, write_varint};

const HEADER: &str = r#"syntax = "proto3";
import "confluent/meta.proto";
import "confluent/type/decimal.proto";
import "google/protobuf/timestamp.proto";
"#;

pub fn encode(root: &Type, value: &Value) -> (String, Vec<u8>) {
    let mut definitions = Vec::new();
    type_name(root, &mut definitions);
    (format!("{HEADER}{}", definitions.join("\n")), message(root, value))
}

/// Returns the number of a field, or of a branch of its `oneof`.
fn field_number(field: usize, branch: usize) -> u64 {
    (field * 10 + branch + 1) as u64
}

fn type_name(kind: &Type, definitions: &mut Vec<String>) -> String {
    let index = definitions.len();
    let name = format!("T{index}");
    definitions.push(String::new());
    definitions[index] = match kind {
        Type::Long => return "int64".to_owned(),
        Type::Double => return "double".to_owned(),
        Type::String => return "string".to_owned(),
        Type::Bytes => return "bytes".to_owned(),
        Type::Decimal => return "confluent.type.Decimal".to_owned(),
        Type::Timestamp => return "google.protobuf.Timestamp".to_owned(),
        Type::Nullable(inner) => return format!("optional {}", type_name(inner, definitions)),
        Type::Array(item) => return format!("repeated {}", type_name(item, definitions)),
        Type::Map(item) => return format!("map<string, {}>", type_name(item, definitions)),
        Type::Enum(symbol) => format!("enum {name} {{ NONE_{index} = 0; {symbol} = 1; }}"),
        Type::Chain => format!("message {name} {{ string text = 1; {name} next = 2; }}"),
        Type::Record(fields) => {
            let fields = fields
                .iter()
                .enumerate()
                .map(|(index, (name, kind))| field(index, name, kind, definitions));
            format!("message {name} {{ {} }}", fields.collect::<String>())
        }
        Type::Union(_) => panic!("a union can only appear as a field"),
    };
    name
}

fn field(index: usize, name: &str, kind: &Type, definitions: &mut Vec<String>) -> String {
    let mut declare = |name: &str, branch: usize, kind: &Type| {
        let is_decimal = match kind {
            Type::Nullable(inner) | Type::Array(inner) => matches!(**inner, Type::Decimal),
            other => matches!(other, Type::Decimal),
        };
        let scale = format!(
            r#"[(confluent.field_meta) = {{params: [{{key: "scale", value: "{SCALE}"}}]}}]"#
        );
        let options = if is_decimal { scale.as_str() } else { "" };
        format!(
            "{} {name} = {} {options};",
            type_name(kind, definitions),
            field_number(index, branch)
        )
    };
    let Type::Union(branches) = kind else { return declare(name, 0, kind) };
    let branches = branches
        .iter()
        .enumerate()
        .map(|(branch, kind)| declare(&format!("{name}_b{branch}"), branch, kind));
    format!("oneof {name} {{ {} }}", branches.collect::<String>())
}

fn message(kind: &Type, value: &Value) -> Vec<u8> {
    let mut out = Vec::new();
    match (kind, value) {
        (Type::Record(fields), Value::Record(values)) => {
            for (index, ((_, kind), value)) in fields.iter().zip(values).enumerate() {
                write(field_number(index, 0), kind, value, &mut out);
            }
        }
        (Type::Decimal, Value::Bytes(unscaled)) => {
            write_bytes(1, unscaled, &mut out);
            write_integer(3, SCALE.into(), &mut out);
        }
        (Type::Timestamp, Value::Long(ms)) => {
            write_integer(1, ms / 1000, &mut out);
            write_integer(2, ms % 1000 * 1_000_000, &mut out);
        }
        (_, Value::Chain(texts)) => {
            write_bytes(1, texts[0].as_bytes(), &mut out);
            if texts.len() > 1 {
                write(2, kind, &Value::Chain(texts[1..].to_vec()), &mut out);
            }
        }
        _ => panic!("the value is not a message"),
    }
    out
}

fn write(number: u64, kind: &Type, value: &Value, out: &mut Vec<u8>) {
    match (kind, value) {
        (_, Value::Null) => {}
        (Type::Nullable(inner), value) => write(number, inner, value, out),
        (Type::Long, Value::Long(integer)) => write_integer(number, *integer, out),
        (_, Value::Symbol) => write_integer(number, 1, out),
        (_, Value::Double(double)) => {
            write_varint(number << 3 | 1, out);
            out.extend(double.to_le_bytes());
        }
        (_, Value::String(text)) => write_bytes(number, text.as_bytes(), out),
        (Type::Bytes, Value::Bytes(bytes)) => write_bytes(number, bytes, out),
        (Type::Array(item), Value::Array(items)) => {
            items.iter().for_each(|value| write(number, item, value, out));
        }
        (Type::Map(item), Value::Map(entries)) => {
            for (key, value) in entries {
                let mut entry = Vec::new();
                write_bytes(1, key.as_bytes(), &mut entry);
                write(2, item, value, &mut entry);
                write_bytes(number, &entry, out);
            }
        }
        (Type::Union(branches), Value::Branch(index, value)) => {
            write(number + *index as u64, &branches[*index], value, out);
        }
        _ => write_bytes(number, &message(kind, value), out),
    }
}

fn write_integer(number: u64, integer: i64, out: &mut Vec<u8>) {
    write_varint(number << 3, out);
    write_varint(integer as u64, out);
}

fn write_bytes(number: u64, bytes: &[u8], out: &mut Vec<u8>) {
    write_varint(number << 3 | 2, out);
    write_varint(bytes.len() as u64, out);
    out.extend(bytes);
}
