//! Adds fields for the properties of a record that its JSON Schema does not declare.
//!
//! Such a property can have any type, so it is read like one whose schema is `{}`: as JSON text.

use std::collections::HashMap;
use std::sync::Arc;

use indexmap::IndexSet;
use ottla_connect_api::ConnectError;
use ottla_connect_api::data::{Field, Schema, UNDECLARED};

use super::to_connect::json_text;

/// Maximum number of fields that one struct gains.
const FIELDS_MAX: usize = 1000;

/// The names of the undeclared properties, by the address of their struct's schema.
#[derive(Default)]
pub struct Undeclared(HashMap<*const Schema, IndexSet<String>>);

impl Undeclared {
    /// Records a property that `schema` lacks.
    pub fn add(&mut self, schema: &Arc<Schema>, name: &str) -> Result<(), ConnectError> {
        let names = self.0.entry(Arc::as_ptr(schema)).or_default();
        names.insert(name.to_owned());
        if names.len() > FIELDS_MAX {
            return Err(ConnectError::data(format!(
                "an object has more than {FIELDS_MAX} properties that its schema does not declare; \
                 hint: declare it as a map, or set preserve.additional.properties=false"
            )));
        }
        Ok(())
    }

    /// Returns `schema` with the recorded properties after the declared fields, or `None` if there
    /// are none.
    pub fn extend(&self, schema: &Arc<Schema>) -> Option<Arc<Schema>> {
        (!self.0.is_empty()).then(|| self.extended(schema, &mut HashMap::new()))
    }

    /// `done` holds the finished schemas, because a schema can be shared by very many fields.
    fn extended(
        &self,
        original: &Arc<Schema>,
        done: &mut HashMap<*const Schema, Arc<Schema>>,
    ) -> Arc<Schema> {
        let address = Arc::as_ptr(original);
        if let Some(known) = done.get(&address) {
            return Arc::clone(known);
        }
        let mut schema = Schema::clone(original);
        let fields = schema.fields.iter_mut().map(|field| &mut field.schema);
        for inner in fields.chain(&mut schema.key).chain(&mut schema.element) {
            *inner = self.extended(inner, done);
        }
        let names = self.0.get(&address).into_iter().flatten();
        schema.fields.extend(names.map(|name| Field::new(name, property())));
        let schema = if schema.fields.len() == original.fields.len() && is_shared(&schema, original)
        {
            Arc::clone(original)
        } else {
            // A default is a value of the original schema.
            Arc::new(Schema { default: None, ..schema })
        };
        done.insert(address, Arc::clone(&schema));
        schema
    }
}

/// Returns the schema of an undeclared property.
fn property() -> Schema {
    Schema { parameters: vec![(UNDECLARED.to_owned(), "true".to_owned())], ..json_text() }
}

/// Returns true if both schemas have the same nested schemas.
fn is_shared(one: &Schema, other: &Schema) -> bool {
    fn nested(schema: &Schema) -> impl Iterator<Item = *const Schema> {
        let fields = schema.fields.iter().map(|field| &field.schema);
        fields.chain(&schema.key).chain(&schema.element).map(Arc::as_ptr)
    }
    nested(one).eq(nested(other))
}
