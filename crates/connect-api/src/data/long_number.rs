//! Numbers in schemaless JSON that no other type can hold, such as a 256-bit integer or `1e-400`.
//! Such a number is a struct with its JSON text, and is formatted as that text.

use std::sync::{Arc, LazyLock};

use super::schema::{Field, Schema, SchemaType};
use super::value::{Struct, Value};

static SCHEMA: LazyLock<Arc<Schema>> = LazyLock::new(|| {
    let text = Field::new("text", Schema::new(SchemaType::String));
    Arc::new(Schema::structure(vec![text]).named("ottla.connect.LongNumber"))
});

/// Wraps the text of a valid JSON number.
pub(crate) fn value(text: &str) -> Value {
    let values = vec![Value::String(text.to_owned())];
    Value::Struct(Struct { schema: Arc::clone(&SCHEMA), values })
}

/// Returns the JSON text of a long number, or `None` for any other value.
pub fn text(value: &Value) -> Option<&str> {
    match value {
        // A record's own schema may have the same name, and any text.
        Value::Struct(number) if Arc::ptr_eq(&number.schema, &SCHEMA) => {
            number.values.first()?.as_str()
        }
        _ => None,
    }
}
