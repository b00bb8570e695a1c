//! Recursive structs, such as the nodes of a tree.
//!
//! A schema must be finite, so a recursive struct refers to itself through a placeholder: a struct
//! schema with no fields and the same [`STRUCT_ID`] parameter. A value in the placeholder's
//! position carries the full schema.

use std::sync::Arc;

use super::schema::{Field, Schema, SchemaType};

/// The schema parameter that links a recursive struct to its placeholders.
pub const STRUCT_ID: &str = "ottla.connect.struct.id";

impl Schema {
    /// Creates a placeholder for the enclosing struct whose [`STRUCT_ID`] is `id`.
    pub fn repeated(id: impl Into<String>) -> Schema {
        let parameters = vec![(STRUCT_ID.to_owned(), id.into())];
        Schema { parameters, ..Schema::new(SchemaType::Struct) }
    }

    /// Returns the ID of a recursive struct or placeholder, or `None` for any other schema.
    pub fn struct_id(&self) -> Option<&str> {
        let found = self.parameters.iter().find(|(name, _)| name == STRUCT_ID);
        found.map(|(_, id)| id.as_str())
    }

    /// Returns the ID of the referenced struct, or `None` if this schema is not a placeholder.
    pub fn repeats(&self) -> Option<&str> {
        let is_placeholder = self.kind == SchemaType::Struct && self.fields.is_empty();
        self.struct_id().filter(|_| is_placeholder)
    }

    /// Returns whether this schema accepts a struct with the schema `value_schema`. The two schemas
    /// must be equal or have the same struct ID.
    pub fn takes(&self, value_schema: &Schema) -> bool {
        let is_same = |id| value_schema.struct_id() == Some(id);
        std::ptr::eq(self, value_schema)
            || self == value_schema
            || self.struct_id().is_some_and(is_same)
    }
}

/// The structs that enclose a position in a schema, innermost first.
#[derive(Clone, Copy, Debug)]
pub struct Around<'a> {
    schema: &'a Arc<Schema>,
    outer: Option<&'a Around<'a>>,
}

impl<'a> Around<'a> {
    /// Returns the scope for the fields of `schema`, which is nested in `outer`.
    pub fn fields_of(schema: &'a Arc<Schema>, outer: Option<&'a Around<'a>>) -> Around<'a> {
        Around { schema, outer }
    }

    /// Resolves a placeholder to the referenced struct and that struct's scope. Any other schema is
    /// returned unchanged. Returns `None` if the referenced struct is not in scope.
    pub fn resolve(
        schema: &'a Arc<Schema>,
        scope: Option<&'a Around<'a>>,
    ) -> Option<(&'a Arc<Schema>, Option<&'a Around<'a>>)> {
        let Some(id) = schema.repeats() else { return Some((schema, scope)) };
        let mut next = scope;
        while let Some(found) = next {
            if found.schema.struct_id() == Some(id) {
                return Some((found.schema, found.outer));
            }
            next = found.outer;
        }
        None
    }

    fn has_ids(&self) -> bool {
        self.schema.struct_id().is_some() || self.outer.is_some_and(Around::has_ids)
    }
}

/// Makes a nested schema self-contained by inlining the enclosing structs that it refers to.
pub fn alone(schema: &Arc<Schema>, scope: Option<&Around<'_>>) -> Arc<Schema> {
    match scope {
        Some(scope) if scope.has_ids() => inline_placeholders(schema, scope, &mut Vec::new()),
        _ => Arc::clone(schema),
    }
}

/// Replaces placeholders for structs in `scope`, and returns the same `Arc` if there are none.
/// `within` holds the IDs of structs that the extracted schema already contains.
fn inline_placeholders(
    schema: &Arc<Schema>,
    scope: &Around<'_>,
    within: &mut Vec<String>,
) -> Arc<Schema> {
    if let Some(id) = schema.repeats() {
        if within.iter().any(|known| known == id) {
            return Arc::clone(schema);
        }
        let Some((found, outer)) = Around::resolve(schema, Some(scope)) else {
            return Arc::clone(schema);
        };
        let found = alone(found, outer);
        let is_equal = found.optional == schema.optional;
        return if is_equal {
            found
        } else {
            Schema { optional: schema.optional, ..(*found).clone() }.into()
        };
    }
    let depth = within.len();
    within.extend(schema.struct_id().map(str::to_owned));
    let mut inner = |part: &Arc<Schema>| inline_placeholders(part, scope, within);
    let fields: Vec<_> = schema.fields.iter().map(|field| inner(&field.schema)).collect();
    let key = schema.key.as_ref().map(&mut inner);
    let element = schema.element.as_ref().map(&mut inner);
    within.truncate(depth);
    let is_same = |one: &Option<Arc<Schema>>, other: &Option<Arc<Schema>>| match (one, other) {
        (Some(one), Some(other)) => Arc::ptr_eq(one, other),
        _ => true,
    };
    let same_fields =
        fields.iter().zip(&schema.fields).all(|(new, old)| Arc::ptr_eq(new, &old.schema));
    if same_fields && is_same(&key, &schema.key) && is_same(&element, &schema.element) {
        return Arc::clone(schema);
    }
    let fields = schema
        .fields
        .iter()
        .zip(fields)
        .map(|(field, schema)| Field { name: field.name.clone(), schema })
        .collect();
    Schema { fields, key, element, ..(**schema).clone() }.into()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node() -> Schema {
        let next = Schema { optional: true, ..Schema::repeated("Node") };
        let fields =
            vec![Field::new("id", Schema::new(SchemaType::Int32)), Field::new("next", next)];
        let parameters = vec![(STRUCT_ID.to_owned(), "Node".to_owned())];
        Schema { parameters, ..Schema::structure(fields).named("Node") }
    }

    #[test]
    fn placeholders_resolve_to_the_nearest_struct_with_their_id() {
        let node = Arc::new(node());
        let outermost = Arc::new(Schema::structure(vec![Field::new("node", Arc::clone(&node))]));
        let outer = Around::fields_of(&outermost, None);
        let scope = Around::fields_of(&node, Some(&outer));
        let next = &node.fields[1].schema;
        let (found, above) = Around::resolve(next, Some(&scope)).expect("the value is present");
        assert!(Arc::ptr_eq(found, &node) && above.is_some_and(|above| above.outer.is_none()));
        assert!(next.takes(&node) && !node.fields[0].schema.takes(&node));
        assert!(Around::resolve(next, Some(&outer)).is_none());
        assert!(Around::resolve(&outermost, None).is_some());
    }

    #[test]
    fn extracted_schemas_inline_referenced_structs() {
        let node = Arc::new(node());
        let scope = Around::fields_of(&node, None);
        let next = alone(&node.fields[1].schema, Some(&scope));
        assert!(next.optional);
        assert_eq!(next.fields, node.fields);
        // A list extracted from the struct keeps its full element schema too.
        let list = Arc::new(Schema::array(Arc::clone(&node.fields[1].schema)));
        let element =
            alone(&list, Some(&scope)).element.clone().expect("an array has an element schema");
        assert_eq!(element.fields, node.fields);
        let id = &node.fields[0].schema;
        assert!(Arc::ptr_eq(&alone(id, Some(&scope)), id));
        assert!(Arc::ptr_eq(&alone(&node, None), &node));
    }
}
