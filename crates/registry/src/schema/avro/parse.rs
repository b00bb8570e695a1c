//! Parses Avro schemas from JSON.

use std::collections::HashSet;

use super::{AvroType, Field, Kind, Name, Named, Names, Primitive, Record, Symbols, TypeId};
use crate::json::{Json, Members};
use crate::schema::InvalidSchema;

/// The reserved attributes of types and of fields. All other attributes are preserved unchanged.
const TYPE_ATTRIBUTES: [&str; 10] =
    ["doc", "fields", "items", "name", "namespace", "size", "symbols", "values", "type", "aliases"];
const FIELD_ATTRIBUTES: [&str; 6] = ["default", "doc", "name", "order", "type", "aliases"];

/// The types parsed so far. A forward reference reserves a slot, which the declaration fills later.
#[derive(Default)]
pub(super) struct Parser {
    types: Vec<Option<AvroType>>,
    names: Names,
    declared: HashSet<TypeId>,
    /// Whether to enforce Avro's naming rules. Existing schemas may violate them.
    checks_names: bool,
}

fn fail<T>(reason: impl Into<String>) -> Result<T, InvalidSchema> {
    Err(InvalidSchema::new(reason))
}

impl Parser {
    /// Parses a schema. Names are validated only if `new` is set.
    pub(super) fn document(&mut self, text: &str, new: bool) -> Result<TypeId, InvalidSchema> {
        self.checks_names = new;
        let json = Json::parse(text)
            .map_err(|error| InvalidSchema::new(format!("Invalid JSON: {error}")))?;
        self.schema(&json, None)
    }

    /// Returns the number of types parsed so far.
    pub(super) fn len(&self) -> usize {
        self.types.len()
    }

    /// Returns all types. Fails if a type was referenced but never declared.
    pub(super) fn finish(self) -> Result<Vec<AvroType>, InvalidSchema> {
        let Self { types, names, .. } = self;
        let missing =
            names.iter().filter(|(_, id)| types[id.0].is_none()).map(|(name, _)| name).min();
        if let Some(name) = missing {
            return fail(format!("Undefined name: \"{name}\""));
        }
        Ok(types.into_iter().flatten().collect())
    }

    fn schema(&mut self, json: &Json, namespace: Option<&str>) -> Result<TypeId, InvalidSchema> {
        match json {
            Json::Text(name) => Ok(self.reference(name, namespace)),
            Json::Array(types) => self.union(json, types, namespace),
            Json::Object(members) => self.object(json, members, namespace),
            _ => fail(format!("Schema not yet supported: {json}")),
        }
    }

    fn reference(&mut self, name: &str, namespace: Option<&str>) -> TypeId {
        if let Some(primitive) = Primitive::named(name) {
            return self.add(Kind::Primitive(primitive), Members::new());
        }
        let full = Name::new(name, namespace).full();
        // An unqualified name is looked up in the enclosing namespace, then in the null namespace.
        let known = self.names.get(&full).or_else(|| self.names.get(name)).copied();
        known.unwrap_or_else(|| self.reserve_slot(&full))
    }

    fn add(&mut self, kind: Kind, attributes: Members) -> TypeId {
        self.types.push(Some(AvroType { kind, attributes }));
        TypeId(self.types.len() - 1)
    }

    fn union(
        &mut self,
        json: &Json,
        types: &[Json],
        namespace: Option<&str>,
    ) -> Result<TypeId, InvalidSchema> {
        let mut branches = Vec::new();
        let mut words = Vec::new();
        for branch in types {
            if matches!(branch, Json::Array(_)) {
                return fail(format!("Nested union: {json}"));
            }
            let id = self.schema(branch, namespace)?;
            let word = self.word(id);
            if words.contains(&word) {
                return fail(format!("Duplicate in union:{word}"));
            }
            words.push(word);
            branches.push(id);
        }
        Ok(self.add(Kind::Union(branches), Members::new()))
    }

    /// Returns the string that must be unique within a union: the full name, or the type keyword of
    /// an unnamed type.
    fn word(&self, id: TypeId) -> String {
        match &self.types[id.0] {
            Some(known) => known.kind.full_name(),
            None => self
                .names
                .iter()
                .find(|(_, named)| **named == id)
                .map(|(name, _)| name.clone())
                .unwrap_or_default(),
        }
    }

    fn object(
        &mut self,
        json: &Json,
        members: &Members,
        namespace: Option<&str>,
    ) -> Result<TypeId, InvalidSchema> {
        let Some(word) = members.get("type").and_then(Json::as_text) else {
            return fail(format!("No type: {json}"));
        };
        let part = |name: &str, what: &str| {
            members.get(name).ok_or_else(|| InvalidSchema::new(format!("{what}: {json}")))
        };
        let kind = match word {
            "record" | "error" | "enum" | "fixed" => {
                return self.named(json, members, word, namespace);
            }
            "array" => {
                Kind::Array(self.schema(part("items", "Array has no items type")?, namespace)?)
            }
            "map" => Kind::Map(self.schema(part("values", "Map has no values type")?, namespace)?),
            _ => match Primitive::named(word) {
                Some(primitive) => Kind::Primitive(primitive),
                None => return Ok(self.reference(word, namespace)),
            },
        };
        Ok(self.add(kind, custom_attributes(members, &TYPE_ATTRIBUTES)))
    }

    fn named(
        &mut self,
        json: &Json,
        members: &Members,
        word: &str,
        namespace: Option<&str>,
    ) -> Result<TypeId, InvalidSchema> {
        let text = |name: &str| members.get(name).and_then(Json::as_text);
        let Some(name) = text("name") else { return fail(format!("No name in schema: {json}")) };
        let name = Name::new(name, text("namespace").or(namespace));
        self.check_name(&name.simple)?;
        if let Some(namespace) = name.namespace.as_ref().filter(|_| self.checks_names) {
            for part in namespace.split('.') {
                self.check_name(part).map_err(|error| {
                    InvalidSchema::new(format!("Namespace part \"{part}\" is invalid: {error}"))
                })?;
            }
        }
        if name.namespace.is_none() && Primitive::named(&name.simple).is_some() {
            return fail(format!("Schemas may not be named after primitives: {}", name.simple));
        }
        let namespace = name.namespace.clone();
        let aliases = aliases(json, members)?;
        let aliases: Vec<Name> =
            aliases.iter().map(|alias| Name::new(alias, namespace.as_deref())).collect();
        aliases.iter().try_for_each(|alias| self.check_name(&alias.simple))?;
        let id = self.declare(&name.full())?;
        let named = Named { name, documentation: text("doc").map(str::to_owned), aliases };
        let mut attributes = custom_attributes(members, &TYPE_ATTRIBUTES);
        let kind = match word {
            "enum" => {
                attributes.shift_remove("default");
                Kind::Enum(named, self.symbols(json, members)?)
            }
            "fixed" => match members.get("size") {
                Some(Json::Number(size)) if size.is_u64() => {
                    Kind::Fixed(named, size.as_u64().unwrap_or_default())
                }
                Some(Json::Number(size)) if size.is_i64() => {
                    return fail(format!("Malformed data. Length is negative: {size}"));
                }
                _ => return fail(format!("Invalid or no size: {json}")),
            },
            _ => {
                let fields = members.get("fields").and_then(Json::as_array);
                let Some(fields) = fields else {
                    return fail(format!("Record has no fields: {json}"));
                };
                let fields = self.fields(&named.name, fields, namespace.as_deref())?;
                Kind::Record(named, Record { is_error: word == "error", fields })
            }
        };
        self.types[id.0] = Some(AvroType { kind, attributes });
        Ok(id)
    }

    /// Returns the slot for a type declaration. The type may already have been referenced, but must
    /// not have been declared.
    fn declare(&mut self, full_name: &str) -> Result<TypeId, InvalidSchema> {
        let id = self.reserve_slot(full_name);
        if self.declared.insert(id) { Ok(id) } else { fail(format!("Can't redefine: {full_name}")) }
    }

    fn reserve_slot(&mut self, full_name: &str) -> TypeId {
        if let Some(id) = self.names.get(full_name) {
            return *id;
        }
        self.types.push(None);
        let id = TypeId(self.types.len() - 1);
        self.names.insert(full_name.to_owned(), id);
        id
    }

    fn fields(
        &mut self,
        record: &Name,
        fields: &[Json],
        namespace: Option<&str>,
    ) -> Result<Vec<Field>, InvalidSchema> {
        let mut found: Vec<Field> = Vec::new();
        for json in fields {
            let no_name = || InvalidSchema::new(format!("No field name: {json}"));
            let members = json.as_object().ok_or_else(no_name)?;
            let name = members.get("name").and_then(Json::as_text).ok_or_else(no_name)?;
            self.check_name(name)?;
            let Some(schema) = members.get("type") else {
                return fail(format!("No field type: {json}"));
            };
            if found.iter().any(|field| field.name == name) {
                return fail(format!("Duplicate field {name} in record {}", record.full()));
            }
            let order = match members
                .get("order")
                .and_then(Json::as_text)
                .map(str::to_ascii_lowercase)
                .as_deref()
            {
                None | Some("ascending") => None,
                Some("descending") => Some("descending"),
                Some("ignore") => Some("ignore"),
                Some(other) => {
                    return fail(format!("Field {name} has an unknown order: {other}"));
                }
            };
            found.push(Field {
                name: name.to_owned(),
                documentation: members.get("doc").and_then(Json::as_text).map(str::to_owned),
                schema: self.schema(schema, namespace)?,
                default: members.get("default").cloned(),
                order,
                aliases: aliases(json, members)?,
                attributes: custom_attributes(members, &FIELD_ATTRIBUTES),
            });
        }
        Ok(found)
    }

    fn symbols(&self, json: &Json, members: &Members) -> Result<Symbols, InvalidSchema> {
        let Some(list) = members.get("symbols").and_then(Json::as_array) else {
            return fail(format!("Enum has no symbols: {json}"));
        };
        let mut symbols: Vec<String> = Vec::new();
        for symbol in list {
            let symbol = symbol
                .as_text()
                .ok_or_else(|| InvalidSchema::new(format!("Enum has no symbols: {json}")))?;
            self.check_name(symbol)?;
            if symbols.iter().any(|known| known == symbol) {
                return fail(format!("Duplicate enum symbol: {symbol}"));
            }
            symbols.push(symbol.to_owned());
        }
        let default = members.get("default").and_then(Json::as_text).map(str::to_owned);
        if let Some(default) = default.as_ref().filter(|default| !symbols.contains(default)) {
            let symbols = symbols.join(", ");
            return fail(format!(
                "The Enum Default: {default} is not in the enum symbol set: [{symbols}]"
            ));
        }
        Ok(Symbols { symbols, default })
    }

    fn check_name(&self, name: &str) -> Result<(), InvalidSchema> {
        let is_letter = |character: char| character.is_alphabetic() || character == '_';
        match name.chars().next() {
            None => fail("Empty name"),
            _ if !self.checks_names => Ok(()),
            Some(first) if !is_letter(first) => fail(format!("Illegal initial character: {name}")),
            _ if !name.chars().all(|other| is_letter(other) || other.is_numeric()) => {
                fail(format!("Illegal character in: {name}"))
            }
            _ => Ok(()),
        }
    }
}

fn aliases(json: &Json, members: &Members) -> Result<Vec<String>, InvalidSchema> {
    let Some(aliases) = members.get("aliases") else { return Ok(Vec::new()) };
    let Some(list) = aliases.as_array() else {
        return fail(format!("aliases not an array: {json}"));
    };
    let text = |alias: &Json| alias.as_text().map(str::to_owned);
    list.iter()
        .map(|alias| {
            text(alias).ok_or_else(|| InvalidSchema::new(format!("alias not a string: {alias}")))
        })
        .collect()
}

fn custom_attributes(members: &Members, reserved: &[&str]) -> Members {
    let others = members.iter().filter(|(name, _)| !reserved.contains(&name.as_str()));
    others.map(|(name, value)| (name.clone(), value.clone())).collect()
}
