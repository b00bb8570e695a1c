//! Loads a JSON Schema into nodes.
//!
//! A schema's keywords are grouped into parts by the kind of value that they constrain. A single
//! part becomes the kind of the node, and several parts are combined. For example,
//! `{"type": "string", "enum": ["a"]}` is both a string and an enum.

mod rules;

use std::collections::HashMap;

use serde_json::{Map, Value};

use self::Draft::{Draft4, Draft6, Draft7, Latest};
use super::documents::Documents;
use super::node::{Conditional, Criterion, Kind, Node, NodeId};
use crate::schema::{Dependency, InvalidSchema};

/// Keywords, each with the first and last draft that defines it. Other drafts ignore the keyword.
type Keywords = [(&'static str, Draft, Draft)];

/// Keywords that constrain strings. Even `format` by itself implies a string.
const TEXT: &Keywords = &[
    ("minLength", Draft4, Latest),
    ("maxLength", Draft4, Latest),
    ("pattern", Draft4, Latest),
    ("format", Draft4, Draft7),
];
const NUMBER: &Keywords = &[
    ("minimum", Draft4, Latest),
    ("maximum", Draft4, Latest),
    ("exclusiveMinimum", Draft4, Latest),
    ("exclusiveMaximum", Draft4, Latest),
    ("multipleOf", Draft4, Latest),
];
const ARRAY: &Keywords = &[
    ("items", Draft4, Latest),
    ("additionalItems", Draft4, Draft7),
    ("prefixItems", Latest, Latest),
    ("unevaluatedItems", Latest, Latest),
    ("minItems", Draft4, Latest),
    ("maxItems", Draft4, Latest),
    ("uniqueItems", Draft4, Latest),
    ("contains", Draft6, Latest),
];
const OBJECT: &Keywords = &[
    ("properties", Draft4, Latest),
    ("patternProperties", Draft4, Latest),
    ("additionalProperties", Draft4, Latest),
    ("unevaluatedProperties", Latest, Latest),
    ("required", Draft4, Latest),
    ("minProperties", Draft4, Latest),
    ("maxProperties", Draft4, Latest),
    ("propertyNames", Draft6, Latest),
    ("dependencies", Draft4, Draft7),
    ("dependentRequired", Latest, Latest),
    ("dependentSchemas", Latest, Latest),
];

pub(super) fn load(
    text: &str,
    dependencies: &[Dependency],
) -> Result<(Vec<Node>, NodeId), InvalidSchema> {
    let root = parse(text)?;
    let draft = Draft::detect(&root);
    let others: Vec<Value> =
        dependencies.iter().map(|other| parse(&other.schema)).collect::<Result<_, _>>()?;
    let mut documents = Documents::new(draft.id_keyword(), &root);
    for (dependency, document) in dependencies.iter().zip(&others) {
        documents.add(&dependency.name, &root, document);
    }
    let path = vec!["#".to_owned()];
    let mut loader = Loader {
        draft,
        documents,
        nodes: Vec::new(),
        loaded: HashMap::new(),
        path,
        referenced: Vec::new(),
    };
    let id = loader.schema(&root)?;
    while let Some((target, id)) = loader.referenced.pop() {
        loader.fill(id, target)?;
    }
    Ok((loader.nodes, id))
}

/// Returns the keyword that declares a schema's URI in the draft of `root`.
pub(super) fn id_keyword(root: &Value) -> &'static str {
    Draft::detect(root).id_keyword()
}

pub(super) fn parse(text: &str) -> Result<Value, InvalidSchema> {
    serde_json::from_str(text).map_err(|error| InvalidSchema::new(format!("Invalid JSON: {error}")))
}

/// The JSON Schema drafts that the loader needs to distinguish.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Draft {
    Draft4,
    Draft6,
    Draft7,
    /// 2019-09 and 2020-12.
    Latest,
}

impl Draft {
    /// Returns the draft declared in `$schema`. An unknown draft is treated as draft 7.
    fn detect(schema: &Value) -> Self {
        let name = schema.get("$schema").and_then(Value::as_str).unwrap_or_default();
        match name.split_once("json-schema.org/").map(|(_, draft)| draft.trim_end_matches('#')) {
            Some("draft-04/schema") => Self::Draft4,
            Some("draft-06/schema") => Self::Draft6,
            Some("draft/2019-09/schema" | "draft/2020-12/schema") => Self::Latest,
            _ => Self::Draft7,
        }
    }

    fn id_keyword(self) -> &'static str {
        if self == Self::Draft4 { "id" } else { "$id" }
    }
}

struct Loader<'r> {
    draft: Draft,
    documents: Documents<'r>,
    nodes: Vec<Node>,
    /// Nodes by the address of their value, so that each value is loaded once and recursion
    /// terminates.
    loaded: HashMap<usize, NodeId>,
    path: Vec<String>,
    /// Reference targets that remain to be loaded. They are loaded iteratively, because a chain of
    /// references can be arbitrarily long.
    referenced: Vec<(&'r Value, NodeId)>,
}

impl<'r> Loader<'r> {
    fn schema(&mut self, value: &'r Value) -> Result<NodeId, InvalidSchema> {
        let (id, is_new) = self.node_for(value);
        if is_new {
            self.fill(id, value)?;
        }
        Ok(id)
    }

    /// Returns the node for `value`, and whether the node was just created.
    fn node_for(&mut self, value: &Value) -> (NodeId, bool) {
        let address = std::ptr::from_ref(value) as usize;
        if let Some(id) = self.loaded.get(&address) {
            return (*id, false);
        }
        let id = self.add(Kind::Empty);
        self.loaded.insert(address, id);
        (id, true)
    }

    fn fill(&mut self, id: NodeId, value: &'r Value) -> Result<(), InvalidSchema> {
        let members = match value {
            Value::Bool(true) => return Ok(()),
            Value::Bool(false) => {
                self.nodes[id.0].kind = Kind::False;
                return Ok(());
            }
            Value::Object(members) => members,
            other => return Err(self.type_error("JsonObject or Boolean", other)),
        };
        let (mut parts, constant) = self.parts(value, members)?;
        let is_constant = parts.len() == 1 && constant == Some(0);
        let is_mixed = parts.len() > 1;
        if is_mixed && !self.latest() {
            // Draft 7 does not define these keywords. They are honored only in a pure array schema.
            for part in &mut parts {
                if let Kind::Array(rules) = part {
                    rules.min_contains = None;
                    rules.max_contains = None;
                }
            }
        }
        let kind = match parts.len() {
            0 => Kind::Empty,
            1 => parts.remove(0),
            _ => {
                let parts: Vec<NodeId> = parts.into_iter().map(|part| self.add(part)).collect();
                if let Some(constant) = constant {
                    self.nodes[parts[constant].0].is_constant = true;
                }
                Kind::Combined(Criterion::All, parts)
            }
        };
        let text = |name: &str| members.get(name).and_then(Value::as_str).map(str::to_owned);
        self.nodes[id.0] = Node {
            id: if self.latest() { None } else { text(self.draft.id_keyword()) },
            title: text("title"),
            description: text("description"),
            has_default: members.contains_key("default"),
            default: members.get("default").cloned(),
            is_constant,
            is_mixed,
            is_connect_bytes: text("connect.type").as_deref() == Some("bytes"),
            kind,
        };
        Ok(())
    }

    fn add(&mut self, kind: Kind) -> NodeId {
        self.nodes.push(Node { kind, ..Node::default() });
        NodeId(self.nodes.len() - 1)
    }

    /// Returns true for drafts 2019-09 and later, in which keywords next to a `$ref` also apply.
    fn latest(&self) -> bool {
        self.draft == Draft::Latest
    }

    /// Returns the parts of a schema, and the index of the `const` part, if any.
    fn parts(
        &mut self,
        value: &Value,
        schema: &'r Map<String, Value>,
    ) -> Result<(Vec<Kind>, Option<usize>), InvalidSchema> {
        let mut parts = Vec::new();
        let mut constant = None;
        if let Some(target) = self.reference(value)? {
            parts.push(Kind::Reference(target));
            if !self.latest() {
                return Ok((parts, None));
            }
        }
        if let Some(values) = schema.get("enum") {
            let values =
                values.as_array().ok_or_else(|| self.type_error_at("enum", "JsonArray", values))?;
            parts.push(Kind::Enum(values.clone()));
        }
        if let Some(value) = schema.get("const").filter(|_| self.draft != Draft::Draft4) {
            constant = Some(parts.len());
            parts.push(Kind::Enum(vec![value.clone()]));
        }
        for criterion in [Criterion::All, Criterion::Any, Criterion::One] {
            if let Some(list) = schema.get(criterion.keyword()) {
                parts.push(Kind::Combined(criterion, self.distinct(criterion.keyword(), list)?));
            }
        }
        if let Some(not) = self.optional(schema, "not")? {
            parts.push(Kind::Not(not));
        }
        let typed = self.types(schema, &mut parts)?;
        self.untyped(schema, &typed, &mut parts)?;
        if let Some(condition) = schema.get("if").filter(|_| self.draft >= Draft::Draft7) {
            let then = self.optional(schema, "then")?;
            let otherwise = self.optional(schema, "else")?;
            if then.is_some() || otherwise.is_some() {
                let condition = condition.clone();
                parts.push(Kind::Conditional(Box::new(Conditional { condition, then, otherwise })));
            }
        }
        Ok((parts, constant))
    }

    fn reference(&mut self, value: &Value) -> Result<Option<NodeId>, InvalidSchema> {
        let keywords = ["$ref", "$dynamicRef", "$recursiveRef"].into_iter();
        let Some(reference) = keywords.filter_map(|keyword| value.get(keyword)?.as_str()).next()
        else {
            return Ok(None);
        };
        let target = self.documents.lookup(value, reference).ok_or_else(|| {
            InvalidSchema::new(format!(
                "{}: the reference '{reference}' cannot be resolved",
                self.path.join("/")
            ))
        })?;
        let (id, is_new) = self.node_for(target);
        if is_new {
            self.referenced.push((target, id));
        }
        Ok(Some(id))
    }

    /// Adds the part for `type`. Returns the names of the types whose keywords it has handled.
    fn types(
        &mut self,
        schema: &'r Map<String, Value>,
        parts: &mut Vec<Kind>,
    ) -> Result<Vec<&'r str>, InvalidSchema> {
        let mut names = Vec::new();
        match schema.get("type") {
            None => {}
            Some(Value::String(name)) => {
                parts.push(self.typed(name, schema)?);
                names.push(name.as_str());
            }
            Some(Value::Array(list)) => {
                let mut kinds = Vec::new();
                for name in list {
                    let name =
                        name.as_str().ok_or_else(|| self.type_error_at("type", "String", name))?;
                    let kind = self.typed(name, schema)?;
                    kinds.push(self.add(kind));
                    names.push(name);
                }
                parts.push(Kind::Combined(Criterion::Any, kinds));
            }
            Some(other) => return Err(self.type_error_at("type", "String or JsonArray", other)),
        }
        Ok(names)
    }

    fn typed(&mut self, name: &str, schema: &'r Map<String, Value>) -> Result<Kind, InvalidSchema> {
        Ok(match name {
            "string" => Kind::Text(self.text(schema)?),
            "integer" | "number" => Kind::Number(self.number(schema, name == "integer")?),
            "object" => Kind::Object(Box::new(self.object(schema)?)),
            "array" => Kind::Array(Box::new(self.array(schema)?)),
            "boolean" => Kind::Boolean,
            "null" => Kind::Null,
            _ => {
                return Err(InvalidSchema::new(format!(
                    "{}: unknown type: [{name}]",
                    self.path.join("/")
                )));
            }
        })
    }

    /// Adds parts for types that are only implied by their keywords.
    fn untyped(
        &mut self,
        schema: &'r Map<String, Value>,
        typed: &[&str],
        parts: &mut Vec<Kind>,
    ) -> Result<(), InvalidSchema> {
        let draft = self.draft;
        let has = |keywords: &Keywords| {
            let mut loaded =
                keywords.iter().filter(|(_, first, last)| (first..=last).contains(&&draft));
            loaded.any(|(keyword, _, _)| schema.contains_key(*keyword))
        };
        if has(ARRAY) && !typed.contains(&"array") {
            parts.push(Kind::Array(Box::new(self.array(schema)?)));
        }
        if has(OBJECT) && !typed.contains(&"object") {
            let rules = self.object(schema)?;
            if !(self.latest() && has_no_constraints(schema)) {
                parts.push(Kind::Object(Box::new(rules)));
            }
        }
        if has(NUMBER) && !typed.contains(&"number") && !typed.contains(&"integer") {
            parts.push(Kind::Number(self.number(schema, false)?));
        }
        if has(TEXT) && !typed.contains(&"string") {
            parts.push(Kind::Text(self.text(schema)?));
        }
        Ok(())
    }

    fn optional(
        &mut self,
        schema: &'r Map<String, Value>,
        keyword: &str,
    ) -> Result<Option<NodeId>, InvalidSchema> {
        schema.get(keyword).map(|value| self.within(&[keyword], value)).transpose()
    }

    fn list(&mut self, keyword: &str, list: &'r Value) -> Result<Vec<NodeId>, InvalidSchema> {
        let list = list.as_array().ok_or_else(|| self.type_error_at(keyword, "JsonArray", list))?;
        list.iter()
            .enumerate()
            .map(|(index, value)| self.within(&[keyword, &index.to_string()], value))
            .collect()
    }

    /// Loads the subschemas of a combination, without duplicates.
    fn distinct(&mut self, keyword: &str, list: &'r Value) -> Result<Vec<NodeId>, InvalidSchema> {
        let ids = self.list(keyword, list)?;
        let values = list.as_array().map(Vec::as_slice).unwrap_or_default();
        let ids = ids.into_iter().enumerate();
        let distinct = ids.filter(|(index, _)| !values[..*index].contains(&values[*index]));
        // In the latest drafts, the parts of a mixed subschema are flattened into the enclosing
        // list.
        let flattened = distinct.flat_map(|(_, id)| match &self.nodes[id.0] {
            Node { is_mixed: true, kind: Kind::Combined(_, parts), .. } if self.latest() => {
                parts.clone()
            }
            _ => vec![id],
        });
        Ok(flattened.collect())
    }

    fn within(&mut self, path: &[&str], value: &'r Value) -> Result<NodeId, InvalidSchema> {
        self.path.extend(path.iter().map(|step| (*step).to_owned()));
        let id = self.schema(value)?;
        self.path.truncate(self.path.len() - path.len());
        Ok(id)
    }
}

/// Returns true if the object keywords impose no constraints. Newer drafts treat such a schema as
/// empty.
fn has_no_constraints(schema: &Map<String, Value>) -> bool {
    let empty = |value: &Value| value.as_object().is_some_and(Map::is_empty);
    OBJECT.iter().all(|(keyword, _, _)| match (*keyword, schema.get(*keyword)) {
        (_, None) => true,
        ("properties" | "patternProperties", Some(value)) => empty(value),
        _ => false,
    })
}
