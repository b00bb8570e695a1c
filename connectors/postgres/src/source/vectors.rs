//! Maps the pgvector extension's types to Debezium's arrays and structs. Performs no I/O.

use std::sync::Arc;

use ottla_connect_api::data::{Field, Schema, SchemaType, Struct, Value};

/// Returns the schema of a vector type.
pub fn schema(name: &str) -> Option<Schema> {
    let array = |kind| Schema::array(Arc::new(Schema::new(kind)));
    let (schema, name) = match name {
        "vector" => (array(SchemaType::Float64), "DoubleVector"),
        "halfvec" => (array(SchemaType::Float32), "FloatVector"),
        "sparsevec" => {
            let part = |kind| Arc::new(Schema::new(kind));
            let fields = vec![
                Field::new("dimensions", Schema::new(SchemaType::Int16)),
                Field::new(
                    "vector",
                    Schema::map(part(SchemaType::Int16), part(SchemaType::Float64)),
                ),
            ];
            let doc = Some("Sparse double vector".to_owned());
            (Schema { doc, ..Schema::structure(fields) }, "SparseDoubleVector")
        }
        _ => return None,
    };
    Some(Schema { version: Some(1), ..schema.named(&format!("io.debezium.data.{name}")) })
}

/// Parses a dense vector such as `[1,2.5]` or a sparse vector such as `{1:1,3:2.5}/5`, whose
/// indexes start at 1.
pub fn value(schema: &Arc<Schema>, text: &str) -> Option<Value> {
    let items = |text: &str| {
        let items = text.split(',').map(|item| item.trim().to_owned());
        items.filter(|item| !item.is_empty()).collect::<Vec<_>>()
    };
    if schema.kind == SchemaType::Array {
        let is_short = schema.element.as_ref()?.kind == SchemaType::Float32;
        let number = |item: String| {
            Some(if is_short {
                Value::Float32(item.parse().ok()?)
            } else {
                Value::Float64(item.parse().ok()?)
            })
        };
        let items = items(text.trim().strip_prefix('[')?.strip_suffix(']')?);
        return Some(Value::Array(items.into_iter().map(number).collect::<Option<_>>()?));
    }
    let (entries, dimensions) = text.trim().rsplit_once('/')?;
    let entry = |item: String| {
        let (index, number) = item.split_once(':')?;
        let index = Value::Int16(index.trim().parse().ok()?);
        Some((index, Value::Float64(number.trim().parse().ok()?)))
    };
    let entries = items(entries.trim().strip_prefix('{')?.strip_suffix('}')?)
        .into_iter()
        .map(entry)
        .collect::<Option<_>>()?;
    let values = vec![Value::Int16(dimensions.trim().parse().ok()?), Value::Map(entries)];
    Some(Value::Struct(Struct { schema: Arc::clone(schema), values }))
}

/// Formats a vector in pgvector's syntax.
pub fn text(value: &Value) -> Option<String> {
    let list = |items: Vec<String>| items.join(",");
    match value {
        Value::Array(items) => {
            Some(format!("[{}]", list(items.iter().map(Value::to_string).collect())))
        }
        Value::Struct(sparse) => {
            let (Some(Value::Int16(dimensions)), Some(Value::Map(entries))) =
                (sparse.get("dimensions"), sparse.get("vector"))
            else {
                return None;
            };
            let entry = |(index, number): &(Value, Value)| format!("{index}:{number}");
            Some(format!("{{{}}}/{dimensions}", list(entries.iter().map(entry).collect())))
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn vectors_are_read_and_written() {
        for (name, written, expected) in [
            ("vector", "[1,-2.5,3e-05]", "[1.0,-2.5,3.0E-5]"),
            ("halfvec", "[0.5,65504]", "[0.5,65504.0]"),
            ("sparsevec", "{1:10,111:0.5}/1000", "{1:10.0,111:0.5}/1000"),
            ("sparsevec", "{}/5", "{}/5"),
        ] {
            let schema = Arc::new(schema(name).expect("a known type"));
            let read = value(&schema, written).unwrap_or_else(|| panic!("{written}"));
            assert_eq!(text(&read).as_deref(), Some(expected), "{name}");
            assert_eq!(value(&schema, expected), Some(read), "{name}");
            for broken in ["", "[1,x]", "{1:2}", "{1}/5", "{1:2}/40000"] {
                assert_eq!(value(&schema, broken), None, "{name}: {broken}");
            }
        }
        assert!(schema("int4").is_none());
    }
}
