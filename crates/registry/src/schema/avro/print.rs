//! Prints Avro schemas as Apache Avro's Java library does.

use std::collections::HashSet;

use super::{AvroSchema, AvroType, Field, Kind, Name, Named, TypeId};
use crate::json::{Json, Members};

/// Maximum nesting depth of printed types. The JSON parser rejects anything deeper.
const DEPTH_MAX: usize = 127;

/// Returns true if the printed schema can be parsed again. A type is defined at its first use,
/// which may be deeply nested.
pub(super) fn is_readable(schema: &AvroSchema) -> bool {
    let mut printer = Printer::new(schema, false);
    let json = printer.schema(schema.root, None);
    !printer.too_deep && Json::parse(&json.to_string()).is_ok()
}

pub(super) fn text(schema: &AvroSchema, normalized: bool) -> String {
    let mut printer = Printer::new(schema, normalized);
    printer.schema(schema.root, None).to_string()
}

struct Printer<'a> {
    schema: &'a AvroSchema,
    normalized: bool,
    /// Types that are already defined. Later uses print only the name.
    known: HashSet<TypeId>,
    depth: usize,
    too_deep: bool,
}

impl<'a> Printer<'a> {
    fn new(schema: &'a AvroSchema, normalized: bool) -> Self {
        let known = (0..schema.referenced).map(TypeId).collect();
        Self { schema, normalized, known, depth: 0, too_deep: false }
    }

    fn schema(&mut self, id: TypeId, namespace: Option<&str>) -> Json {
        if self.depth == DEPTH_MAX {
            self.too_deep = true;
            return Json::Null;
        }
        self.depth += 1;
        let json = self.type_of(id, namespace);
        self.depth -= 1;
        json
    }

    fn type_of(&mut self, id: TypeId, namespace: Option<&str>) -> Json {
        let AvroType { kind, attributes } = &self.schema.types[id.0];
        let mut members = Members::new();
        match kind {
            Kind::Primitive(primitive) if attributes.is_empty() => {
                return Json::from(primitive.name());
            }
            Kind::Union(branches) => {
                return Json::Array(
                    branches.iter().map(|branch| self.schema(*branch, namespace)).collect(),
                );
            }
            Kind::Primitive(primitive) => put(&mut members, "type", primitive.name()),
            Kind::Array(items) => {
                put(&mut members, "type", "array");
                members.insert("items".to_owned(), self.schema(*items, namespace));
            }
            Kind::Map(values) => {
                put(&mut members, "type", "map");
                members.insert("values".to_owned(), self.schema(*values, namespace));
            }
            Kind::Fixed(named, _) | Kind::Enum(named, _) | Kind::Record(named, _) => {
                if !self.known.insert(id) {
                    return Json::Text(named.name.within(namespace));
                }
                self.named(kind, named, namespace, &mut members);
            }
        }
        self.attributes(attributes, &mut members);
        if let Some(named) = kind.named() {
            let within = |alias: &Name| alias.within(named.name.namespace.as_deref());
            self.aliases(named.aliases.iter().map(within).collect(), &mut members);
        }
        Json::Object(members)
    }

    fn named(
        &mut self,
        kind: &Kind,
        named: &Named,
        namespace: Option<&str>,
        members: &mut Members,
    ) {
        let is_error = matches!(kind, Kind::Record(_, record) if record.is_error);
        put(members, "type", if is_error { "error" } else { kind.word() });
        put(members, "name", &named.name.simple);
        let own = named.name.namespace.as_deref();
        if own != namespace {
            put(members, "namespace", own.unwrap_or_default());
        }
        // Normalization drops an empty `doc`.
        if let Some(text) =
            named.documentation.as_deref().filter(|text| !(self.normalized && text.is_empty()))
        {
            put(members, "doc", text);
        }
        match kind {
            Kind::Fixed(_, size) => {
                members.insert("size".to_owned(), Json::Number((*size).into()));
            }
            Kind::Enum(_, symbols) => {
                let list =
                    symbols.symbols.iter().map(|symbol| Json::from(symbol.as_str())).collect();
                members.insert("symbols".to_owned(), Json::Array(list));
                if let Some(default) = &symbols.default {
                    put(members, "default", default);
                }
            }
            Kind::Record(_, record) => {
                let fields = record.fields.iter().map(|field| self.field(field, own)).collect();
                members.insert("fields".to_owned(), Json::Array(fields));
            }
            _ => {}
        }
    }

    fn field(&mut self, field: &Field, namespace: Option<&str>) -> Json {
        let mut members = Members::new();
        put(&mut members, "name", &field.name);
        members.insert("type".to_owned(), self.schema(field.schema, namespace));
        if let Some(text) = &field.documentation {
            put(&mut members, "doc", text);
        }
        if let Some(default) = &field.default {
            members.insert("default".to_owned(), self.ordered(default));
        }
        if let Some(order) = field.order {
            put(&mut members, "order", order);
        }
        self.aliases(field.aliases.clone(), &mut members);
        self.attributes(&field.attributes, &mut members);
        Json::Object(members)
    }

    fn aliases(&self, mut aliases: Vec<String>, members: &mut Members) {
        if self.normalized {
            aliases.sort();
        }
        if !aliases.is_empty() {
            members.insert(
                "aliases".to_owned(),
                Json::Array(aliases.into_iter().map(Json::Text).collect()),
            );
        }
    }

    fn attributes(&self, attributes: &Members, members: &mut Members) {
        if let Json::Object(attributes) = self.ordered(&Json::Object(attributes.clone())) {
            members.extend(attributes);
        }
    }

    fn ordered(&self, value: &Json) -> Json {
        if self.normalized { value.clone().sorted() } else { value.clone() }
    }
}

fn put(members: &mut Members, name: &str, text: &str) {
    members.insert(name.to_owned(), Json::from(text));
}
