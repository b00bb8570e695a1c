//! Validates Avro binary data in one pass, without allocating.

#[cfg(test)]
mod tests;

use ottla_registry::schema::avro::AvroSchema;
use ottla_registry::schema::avro::binary::{Layout, Node, Reader, TopLevelBytes, Value};

use super::{Checked, Steps};

pub(crate) struct AvroValidator {
    layout: Layout,
}

impl AvroValidator {
    pub(crate) fn new(schema: &AvroSchema) -> Self {
        Self { layout: schema.layout().clone() }
    }

    /// Checks that `data` is exactly one value of the schema.
    pub(crate) fn validate(&self, data: &[u8], steps: &mut Steps) -> Checked {
        // A value with a length is also a valid raw value, so both encodings are accepted.
        let mut reader = Reader::new(&self.layout, data, TopLevelBytes::Raw);
        let checked = reader.read_all(check);
        steps.spend(reader.values())?;
        checked
    }
}

/// Checks a value. Only containers cost a function call.
#[inline(always)]
fn check(mut node: Node<'_, '_>) -> Checked {
    loop {
        return match node.read()? {
            Value::Union(branch) => {
                node = branch.node;
                continue;
            }
            Value::String(text) => text.check(),
            Value::Array(items) => items.collect(check).map(drop),
            Value::Map(entries) => {
                entries.collect(|key, node| key.check().and_then(|()| check(node))).map(drop)
            }
            Value::Record(fields) => fields.collect(|_, _, node| check(node)).map(drop),
            _ => Ok(()),
        };
    }
}
