//! Translates a JSON Schema into lists of keywords that are the same for all drafts.
//!
//! The registry has already rejected keywords with invalid values, so a value of the wrong type is
//! ignored here like an unknown keyword.

use std::collections::HashMap;

use indexmap::IndexSet;

use super::document::{Number, Type, Value};
use super::{JsonValidator, Keyword, Properties, SchemaIndex, constants};
use crate::json::{Json, Members};
use crate::schema::json_schema::{JsonSchema, Patterns};

/// The error continues the phrase "the schema".
type Compiled<T> = Result<T, String>;

impl JsonValidator {
    /// Compiles a schema and its patterns.
    ///
    /// # Errors
    /// Fails if a reference cannot be resolved. The message continues the phrase "the schema".
    pub fn new(schema: &JsonSchema) -> Result<Self, String> {
        let targets = schema.linked().map_err(|error| format!("cannot be parsed: {error}"))?;
        let mut compiler = Compiler {
            targets: &targets,
            root_draft: Draft::declared(&targets[0]).unwrap_or(Draft::V7),
            queue: Vec::new(),
            target_indexes: HashMap::new(),
            patterns: IndexSet::new(),
        };
        compiler.target(0);
        let mut schemas = Vec::new();
        while let Some(&(schema, draft)) = compiler.queue.get(schemas.len()) {
            schemas.push(match schema {
                Json::Bool(false) => vec![Keyword::Never],
                Json::Object(members) => {
                    let compiler = &mut compiler;
                    Subschema { compiler, members, draft, keywords: Vec::new() }.compile()?
                }
                _ => Vec::new(),
            });
        }
        constants::merge_branches(&mut schemas);
        Ok(Self { schemas, patterns: Patterns::new(compiler.patterns) })
    }
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Draft {
    V4,
    V6,
    V7,
    V2019,
    V2020,
}

impl Draft {
    fn declared(schema: &Json) -> Option<Self> {
        let uri = schema.as_object()?.get("$schema")?.as_text()?;
        match uri.split_once("json-schema.org/")?.1.trim_end_matches('#') {
            "draft-04/schema" => Some(Self::V4),
            "draft-06/schema" => Some(Self::V6),
            "draft-07/schema" => Some(Self::V7),
            "draft/2019-09/schema" => Some(Self::V2019),
            "draft/2020-12/schema" => Some(Self::V2020),
            _ => None,
        }
    }
}

struct Compiler<'s> {
    /// The schema and the targets of its references, which refer to each other by position.
    targets: &'s [Json],
    root_draft: Draft,
    /// The subschemas that have been reached so far. The position is the [`SchemaIndex`].
    queue: Vec<(&'s Json, Draft)>,
    target_indexes: HashMap<usize, SchemaIndex>,
    patterns: IndexSet<&'s str>,
}

impl<'s> Compiler<'s> {
    fn add(&mut self, schema: &'s Json, enclosing: Draft) -> SchemaIndex {
        self.queue.push((schema, Draft::declared(schema).unwrap_or(enclosing)));
        self.queue.len() - 1
    }

    /// Returns the subschema for a reference target, if there is a target at this position.
    fn target(&mut self, position: usize) -> Option<SchemaIndex> {
        if let Some(index) = self.target_indexes.get(&position) {
            return Some(*index);
        }
        let index = self.add(self.targets.get(position)?, self.root_draft);
        self.target_indexes.insert(position, index);
        Some(index)
    }
}

/// The translation of one schema object.
struct Subschema<'c, 's> {
    compiler: &'c mut Compiler<'s>,
    members: &'s Members,
    draft: Draft,
    keywords: Vec<Keyword>,
}

impl<'s> Subschema<'_, 's> {
    fn compile(mut self) -> Compiled<Vec<Keyword>> {
        if let Some(reference) = self.members.get("$ref") {
            let target = size(reference).and_then(|position| self.compiler.target(position));
            let target =
                target.ok_or_else(|| format!("has an unresolved reference {reference}"))?;
            self.keywords.push(Keyword::Also(target));
            // Up to draft 7, a reference replaces the keywords next to it.
            if self.draft <= Draft::V7 {
                return Ok(self.keywords);
            }
        }
        self.general();
        self.numbers();
        self.size(Type::String, "minLength", "maxLength");
        if let Some(Json::Text(pattern)) = self.members.get("pattern") {
            self.keywords.push(Keyword::Pattern(self.compiler.patterns.insert_full(pattern).0));
        }
        self.arrays();
        self.objects();
        self.dependencies();
        self.combinations();
        for (kind, name) in
            [(Type::Array, "unevaluatedItems"), (Type::Object, "unevaluatedProperties")]
        {
            let schema = self.subschema(name, Draft::V2019);
            self.keywords.extend(schema.map(|schema| Keyword::Unevaluated(kind, schema)));
        }
        Ok(self.keywords)
    }

    fn general(&mut self) {
        if let Some(names) = self.members.get("type") {
            let names = names.as_array().unwrap_or(std::slice::from_ref(names));
            let types = names.iter().filter_map(|name| Type::from_name(name.as_text()?));
            self.keywords.push(Keyword::Type(types.collect()));
        }
        if let Some(Json::Array(values)) = self.members.get("enum") {
            let mut values: Vec<_> = values.iter().map(Value::from_json).collect();
            values.sort_unstable();
            self.keywords.push(Keyword::Enum(values));
        }
        if let Some(value) = self.get("const", Draft::V6) {
            self.keywords.push(Keyword::Enum(vec![Value::from_json(value)]));
        }
    }

    fn numbers(&mut self) {
        let members = self.members;
        let number = |name: &str| match members.get(name) {
            Some(Json::Number(number)) => Some(Number::from_json(number)),
            _ => None,
        };
        let bounds = |inclusive: &str, exclusive: &str| {
            // In draft 4, the exclusive keyword is a flag on the other keyword.
            let is_exclusive = members.get(exclusive) == Some(&Json::Bool(true));
            let first = number(inclusive).map(|limit| (limit, is_exclusive));
            first.into_iter().chain(number(exclusive).map(|limit| (limit, true)))
        };
        for (limit, is_exclusive) in bounds("minimum", "exclusiveMinimum") {
            self.keywords.push(Keyword::Minimum { limit, is_exclusive });
        }
        for (limit, is_exclusive) in bounds("maximum", "exclusiveMaximum") {
            self.keywords.push(Keyword::Maximum { limit, is_exclusive });
        }
        self.keywords.extend(number("multipleOf").map(Keyword::MultipleOf));
    }

    fn size(&mut self, kind: Type, minimum: &str, maximum: &str) {
        let minimum = self.members.get(minimum).and_then(size);
        let maximum = self.members.get(maximum).and_then(size);
        if minimum.is_some() || maximum.is_some() {
            let range = minimum.unwrap_or(0)..=maximum.unwrap_or(usize::MAX);
            self.keywords.push(Keyword::Size(kind, range));
        }
    }

    fn arrays(&mut self) {
        self.size(Type::Array, "minItems", "maxItems");
        let (prefix, rest) = match self.list("items", Draft::V4) {
            Some(prefix) => (prefix, self.subschema("additionalItems", Draft::V4)),
            None => {
                let prefix = self.list("prefixItems", Draft::V2020).unwrap_or_default();
                (prefix, self.subschema("items", Draft::V4))
            }
        };
        if !prefix.is_empty() || rest.is_some() {
            self.keywords.push(Keyword::Items { prefix, rest });
        }
        if let Some(schema) = self.subschema("contains", Draft::V6) {
            let bound = |name| self.get(name, Draft::V2019).and_then(size);
            let count =
                bound("minContains").unwrap_or(1)..=bound("maxContains").unwrap_or(usize::MAX);
            let evaluates_items = self.draft >= Draft::V2020;
            self.keywords.push(Keyword::Contains { schema, count, evaluates_items });
        }
        if self.members.get("uniqueItems") == Some(&Json::Bool(true)) {
            self.keywords.push(Keyword::UniqueItems);
        }
    }

    fn objects(&mut self) {
        self.size(Type::Object, "minProperties", "maxProperties");
        if let Some(Json::Array(required)) = self.members.get("required") {
            self.keywords.push(Keyword::Required { if_present: None, names: names(required) });
        }
        let mut properties = Properties {
            named: HashMap::default(),
            patterns: Vec::new(),
            additional: self.subschema("additionalProperties", Draft::V4),
        };
        for (name, schema) in self.entries("properties") {
            properties.named.insert(name.clone(), self.compiler.add(schema, self.draft));
        }
        for (pattern, schema) in self.entries("patternProperties") {
            let pattern = self.compiler.patterns.insert_full(pattern).0;
            properties.patterns.push((pattern, self.compiler.add(schema, self.draft)));
        }
        let Properties { named, patterns, additional } = &properties;
        if !named.is_empty() || !patterns.is_empty() || additional.is_some() {
            self.keywords.push(Keyword::Properties(Box::new(properties)));
        }
        let schema = self.subschema("propertyNames", Draft::V6);
        self.keywords.extend(schema.map(Keyword::PropertyNames));
    }

    fn dependencies(&mut self) {
        let keywords: &[&str] = if self.draft >= Draft::V2019 {
            &["dependentRequired", "dependentSchemas"]
        } else {
            &["dependencies"]
        };
        for keyword in keywords {
            for (name, dependency) in self.entries(keyword) {
                self.keywords.push(match dependency {
                    Json::Array(required) => {
                        Keyword::Required { if_present: Some(name.clone()), names: names(required) }
                    }
                    schema => Keyword::DependentSchema {
                        if_present: name.clone(),
                        schema: self.compiler.add(schema, self.draft),
                    },
                });
            }
        }
    }

    fn combinations(&mut self) {
        let all = self.list("allOf", Draft::V4).unwrap_or_default();
        self.keywords.extend(all.into_iter().map(Keyword::Also));
        let others = [
            self.list("anyOf", Draft::V4).map(Keyword::AnyOf),
            self.list("oneOf", Draft::V4).map(Keyword::OneOf),
            self.subschema("not", Draft::V4).map(Keyword::Not),
            self.subschema("if", Draft::V7).map(|condition| Keyword::If {
                condition,
                then: self.subschema("then", Draft::V7),
                otherwise: self.subschema("else", Draft::V7),
            }),
        ];
        self.keywords.extend(others.into_iter().flatten());
    }

    /// Returns the value of a keyword that was introduced in the draft `since`.
    fn get(&self, name: &str, since: Draft) -> Option<&'s Json> {
        self.members.get(name).filter(|_| self.draft >= since)
    }

    fn subschema(&mut self, name: &str, since: Draft) -> Option<SchemaIndex> {
        Some(self.compiler.add(self.get(name, since)?, self.draft))
    }

    fn list(&mut self, name: &str, since: Draft) -> Option<Vec<SchemaIndex>> {
        let schemas = self.get(name, since)?.as_array()?;
        Some(schemas.iter().map(|schema| self.compiler.add(schema, self.draft)).collect())
    }

    fn entries(&self, name: &str) -> impl Iterator<Item = (&'s String, &'s Json)> + use<'s> {
        self.members.get(name).and_then(Json::as_object).into_iter().flatten()
    }
}

/// Reads a non-negative integer, which may be written as `2.0`.
fn size(json: &Json) -> Option<usize> {
    let Json::Number(number) = json else { return None };
    number.as_f64().map(|size| size as usize)
}

fn names(list: &[Json]) -> Vec<String> {
    list.iter().filter_map(Json::as_text).map(str::to_owned).collect()
}
