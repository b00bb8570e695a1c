//! Structs that hold themselves, as the nodes of a tree do.
//!
//! No schema is endless: within such a struct, another schema stands for it. Both have the parameter [`STRUCT_ID`] with the
//! same text, and the one that stands for the other has no fields. A value there is a struct with the other's schema.

use std::sync::Arc;

use super::schema::{Field, Schema, SchemaType};

/// Parameter of a struct that holds itself, and of the schemas within it that stand for it.
pub const STRUCT_ID: &str = "ottla.connect.struct.id";

impl Schema {
    /// Schema that stands for the struct around it whose [`STRUCT_ID`] is `id`.
    pub fn repeated(id: impl Into<String>) -> Schema {
        let parameters = vec![(STRUCT_ID.to_owned(), id.into())];
        Schema { parameters, ..Schema::new(SchemaType::Struct) }
    }

    /// The text by which schemas within a struct stand for it.
    pub fn struct_id(&self) -> Option<&str> {
        let found = self.parameters.iter().find(|(name, _)| name == STRUCT_ID);
        found.map(|(_, id)| id.as_str())
    }

    /// Id of the struct that this schema stands for.
    pub fn repeats(&self) -> Option<&str> {
        let stands = self.kind == SchemaType::Struct && self.fields.is_empty();
        self.struct_id().filter(|_| stands)
    }

    /// True if values here can be structs with this schema: an equal one, or one that is stood for.
    pub fn takes(&self, of_value: &Schema) -> bool {
        let is_same = |id| of_value.struct_id() == Some(id);
        std::ptr::eq(self, of_value) || self == of_value || self.struct_id().is_some_and(is_same)
    }
}

/// Structs around a place in a schema, the innermost first.
#[derive(Clone, Copy, Debug)]
pub struct Around<'a> {
    schema: &'a Arc<Schema>,
    outer: Option<&'a Around<'a>>,
}

impl<'a> Around<'a> {
    /// The fields of `schema`, which is within `outer`.
    pub fn fields_of(schema: &'a Arc<Schema>, outer: Option<&'a Around<'a>>) -> Around<'a> {
        Around { schema, outer }
    }

    /// The struct that a schema stands for, and what is around that; any other schema as it is. `None` if the struct is not
    /// there.
    pub fn resolve(
        schema: &'a Arc<Schema>,
        around: Option<&'a Around<'a>>,
    ) -> Option<(&'a Arc<Schema>, Option<&'a Around<'a>>)> {
        let Some(id) = schema.repeats() else { return Some((schema, around)) };
        let mut next = around;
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

/// A schema for use outside of the structs around it: with those that it stands for, or that others within it do.
pub fn alone(schema: &Arc<Schema>, around: Option<&Around<'_>>) -> Arc<Schema> {
    match around {
        Some(around) if around.has_ids() => filled(schema, around, &mut Vec::new()),
        _ => Arc::clone(schema),
    }
}

/// The same schema if nothing in it stands for a struct in `around`. `within` has the ids of structs that go along.
fn filled(schema: &Arc<Schema>, around: &Around<'_>, within: &mut Vec<String>) -> Arc<Schema> {
    if let Some(id) = schema.repeats() {
        if within.iter().any(|known| known == id) {
            return Arc::clone(schema);
        }
        let Some((found, outer)) = Around::resolve(schema, Some(around)) else {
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
    let mut inner = |part: &Arc<Schema>| filled(part, around, within);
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
    let fields = schema.fields.iter().zip(fields);
    let fields = fields.map(|(field, schema)| Field { name: field.name.clone(), schema }).collect();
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
    fn schemas_stand_for_the_nearest_struct_of_their_id() {
        let node = Arc::new(node());
        let outermost = Arc::new(Schema::structure(vec![Field::new("node", Arc::clone(&node))]));
        let outer = Around::fields_of(&outermost, None);
        let around = Around::fields_of(&node, Some(&outer));
        let next = &node.fields[1].schema;
        let (found, above) = Around::resolve(next, Some(&around)).expect("there");
        assert!(Arc::ptr_eq(found, &node) && above.is_some_and(|above| above.outer.is_none()));
        assert!(next.takes(&node) && !node.fields[0].schema.takes(&node));
        assert!(Around::resolve(next, Some(&outer)).is_none());
        assert!(Around::resolve(&outermost, None).is_some());
    }

    #[test]
    fn schemas_take_the_structs_along_that_they_need() {
        let node = Arc::new(node());
        let around = Around::fields_of(&node, None);
        let next = alone(&node.fields[1].schema, Some(&around));
        assert!(next.optional);
        assert_eq!(next.fields, node.fields);
        // A list within the struct has its elements outside of it, too.
        let list = Arc::new(Schema::array(Arc::clone(&node.fields[1].schema)));
        let element = alone(&list, Some(&around)).element.clone().expect("an array's");
        assert_eq!(element.fields, node.fields);
        let id = &node.fields[0].schema;
        assert!(Arc::ptr_eq(&alone(id, Some(&around)), id));
        assert!(Arc::ptr_eq(&alone(&node, None), &node));
    }
}
