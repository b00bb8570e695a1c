//! Encodes generated types and values as Avro.

use super::{SCALE, Type, Value, write_varint};

pub fn encode(root: &Type, value: &Value) -> (String, Vec<u8>) {
    let mut data = Vec::new();
    write(root, value, &mut data);
    (schema(root, &mut 0), data)
}

fn schema(kind: &Type, names: &mut usize) -> String {
    *names += 1;
    let name = format!("T{names}");
    let record =
        |fields: String| format!(r#"{{"type":"record","name":"{name}","fields":[{fields}]}}"#);
    match kind {
        Type::Long => r#""long""#.to_owned(),
        Type::Double => r#""double""#.to_owned(),
        Type::String => r#""string""#.to_owned(),
        Type::Bytes => r#""bytes""#.to_owned(),
        Type::Enum(symbol) => {
            format!(r#"{{"type":"enum","name":"{name}","symbols":["NONE","{symbol}"]}}"#)
        }
        Type::Decimal => {
            format!(r#"{{"type":"bytes","logicalType":"decimal","precision":9,"scale":{SCALE}}}"#)
        }
        Type::Timestamp => r#"{"type":"long","logicalType":"timestamp-millis"}"#.to_owned(),
        Type::Nullable(inner) => format!(r#"["null",{}]"#, schema(inner, names)),
        Type::Array(item) => format!(r#"{{"type":"array","items":{}}}"#, schema(item, names)),
        Type::Map(item) => format!(r#"{{"type":"map","values":{}}}"#, schema(item, names)),
        Type::Record(fields) => {
            let fields = fields.iter().map(|(name, kind)| {
                format!(r#"{{"name":"{name}","type":{}}}"#, schema(kind, names))
            });
            record(fields.collect::<Vec<_>>().join(","))
        }
        Type::Union(branches) => {
            let branches: Vec<_> = branches.iter().map(|branch| schema(branch, names)).collect();
            format!("[{}]", branches.join(","))
        }
        Type::Chain => record(format!(
            r#"{{"name":"text","type":"string"}},{{"name":"next","type":["null","{name}"]}}"#
        )),
    }
}

fn write(kind: &Type, value: &Value, out: &mut Vec<u8>) {
    match (kind, value) {
        (Type::Nullable(_), Value::Null) => out.push(0),
        (Type::Nullable(inner), value) => {
            write_count(1, out);
            write(inner, value, out);
        }
        (_, Value::Long(number)) => write_count(*number as usize, out),
        (_, Value::Double(number)) => out.extend(number.to_le_bytes()),
        (_, Value::String(text)) => write_bytes(text.as_bytes(), out),
        (_, Value::Bytes(bytes)) => write_bytes(bytes, out),
        (_, Value::Symbol) => write_count(1, out),
        (Type::Array(item), Value::Array(items)) => {
            write_count(items.len(), out);
            items.iter().for_each(|value| write(item, value, out));
            out.push(0);
        }
        (Type::Map(item), Value::Map(entries)) => {
            write_count(entries.len(), out);
            for (key, value) in entries {
                write_bytes(key.as_bytes(), out);
                write(item, value, out);
            }
            out.push(0);
        }
        (Type::Record(fields), Value::Record(values)) => {
            fields.iter().zip(values).for_each(|((_, kind), value)| write(kind, value, out));
        }
        (Type::Union(branches), Value::Branch(index, value)) => {
            write_count(*index, out);
            write(&branches[*index], value, out);
        }
        (_, Value::Chain(texts)) => {
            for (index, text) in texts.iter().enumerate() {
                write_bytes(text.as_bytes(), out);
                write_count(usize::from(index + 1 < texts.len()), out);
            }
        }
        _ => panic!("the value does not match its type"),
    }
}

fn write_count(count: usize, out: &mut Vec<u8>) {
    write_varint(2 * count as u64, out);
}

fn write_bytes(bytes: &[u8], out: &mut Vec<u8>) {
    write_count(bytes.len(), out);
    out.extend(bytes);
}
