//! The model of a JSON Schema.
//!
//! Several subschemas can describe the same value: the target of a `$ref`, the parts of an `allOf`, or two declarations of one
//! member. A type is therefore identified by a [`Key`], the list of its subschemas. Each key is resolved once, so recursive
//! schemas become cycles in the graph.
//!
//! - An object that has `properties` is one record, with the members of all subschemas that can apply to it, including the
//!   branches of `oneOf` and `anyOf`, conditions and dependencies.
//! - Otherwise `oneOf`, `anyOf` and a list of types become a union.
//! - A member that several branches declare differently is a union of those declarations.
//!
//! Constraints such as `minimum` are not part of the model.

mod parts;

use std::collections::{HashMap, HashSet};

use indexmap::IndexMap;
use ottla_java::json::Json;

use self::parts::{Part, describes_type};
use super::{Annotations, Field, Kind, LogicalType, Model, Presence, Record, Type, TypeId};
use crate::schema::json_schema::JsonSchema;
use crate::schema::{InvalidSchema, SchemaType};

/// Maximum number of subschema and member visits. Branch combinations can grow exponentially.
const STEPS_MAX: usize = 1_000_000;

/// Maximum depth of directly nested unions. Deeper unions and recursive unions allow any value.
const UNION_DEPTH_MAX: usize = 32;

type Result<T> = std::result::Result<T, InvalidSchema>;

impl Model {
    pub(crate) fn from_json_schema(schema: &JsonSchema) -> Result<Self> {
        let linked = schema.linked()?;
        let linked: Vec<Json> = linked
            .iter()
            .map(|schema| Json::parse(schema.to_string().as_bytes()))
            .collect::<std::result::Result<_, _>>()
            .map_err(InvalidSchema)?;
        let mut resolver = Resolver {
            linked: &linked,
            types: Vec::new(),
            ids: HashMap::new(),
            pending: Vec::new(),
            merged: Vec::new(),
            steps: 0,
        };
        let root = resolver.declared(&[&linked[0]], &[])?;
        while let Some((id, key)) = resolver.pending.pop() {
            resolver.types[id.index()] = resolver.resolve(&key)?;
        }
        let Resolver { mut types, merged, .. } = resolver;
        cut_union_cycles(&mut types);
        let mut model = Self { format: SchemaType::Json, types, root };
        for id in merged {
            model.simplify(id);
        }
        Ok(model)
    }

    /// Removes duplicates from the union of a member's declarations.
    fn simplify(&mut self, id: TypeId) {
        let mut is_nullable = self.unwrap_nullable(id).1;
        let mut distinct: Vec<TypeId> = Vec::new();
        for branch in self.branches(id) {
            let (branch, allows_null) = self.unwrap_nullable(branch);
            is_nullable |= allows_null;
            let is_same = |known: &TypeId| {
                *known == branch || is_same_scalar(self.get(*known), self.get(branch))
            };
            if !distinct.iter().any(is_same) {
                distinct.push(branch);
            }
        }
        if distinct.is_empty() {
            return;
        }
        // The declarations can list different symbols.
        for branch in &mut distinct {
            if matches!(self.kind(*branch), Kind::Enum(_)) && is_string(self.kind(*branch)) {
                *branch = self.add(Kind::String);
            }
        }
        if is_nullable {
            distinct.push(self.add(Kind::Null));
        }
        self.types[id.index()].kind = Kind::union(distinct);
    }

    fn add(&mut self, kind: Kind) -> TypeId {
        self.types.push(Type::new(kind));
        TypeId::new(self.types.len() - 1)
    }
}

/// The subschemas that describe one value.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct Key<'a> {
    /// Subschemas that always apply, with their references and `allOf` expanded.
    certain: Vec<Part<'a>>,
    /// Declarations that apply only to some values. These are not expanded.
    conditional: Vec<Part<'a>>,
    /// True if no subschema applies unconditionally, and all conditional declarations are objects.
    is_merged_object: bool,
}

impl<'a> Key<'a> {
    fn first(&self, keyword: &str) -> Option<&'a Json> {
        self.certain.iter().find_map(|part| part.get(keyword))
    }

    fn has_properties(&self) -> bool {
        self.certain.iter().any(|part| !part.members("properties").is_empty())
    }

    fn has_null_branch(&self) -> bool {
        let choices = self.certain.iter().flat_map(|part| part.open_choices());
        let mut branches = choices.flat_map(|(branches, _)| branches);
        branches.any(|branch| Part::new(branch).type_names() == ["null"])
    }

    /// Returns the names in `type`, preferring a subschema that allows only one type besides null.
    fn type_names(&self) -> Vec<&'a str> {
        let lists = || self.certain.iter().map(|part| part.type_names());
        let narrow = lists().find(|names| only_type(names).is_some());
        narrow.or_else(|| lists().find(|names| !names.is_empty())).unwrap_or_default()
    }
}

/// An object member's declarations.
#[derive(Default)]
struct Member<'a> {
    certain: Vec<&'a Json>,
    conditional: Vec<&'a Json>,
}

struct Resolver<'a> {
    /// The schema, followed by the targets of its references.
    linked: &'a [Json],
    types: Vec<Type>,
    ids: HashMap<Key<'a>, TypeId>,
    /// Types that have an ID but are not resolved yet.
    pending: Vec<(TypeId, Key<'a>)>,
    /// Unions built from a member's declarations across several branches.
    merged: Vec<TypeId>,
    steps: usize,
}

impl<'a> Resolver<'a> {
    fn count(&mut self, steps: usize) -> Result<()> {
        self.steps += steps;
        if self.steps > STEPS_MAX {
            return Err(InvalidSchema::new("the schema combines too many subschemas"));
        }
        Ok(())
    }

    fn add(&mut self, resolved: Type) -> TypeId {
        self.types.push(resolved);
        TypeId::new(self.types.len() - 1)
    }

    /// Appends `schemas` to `parts`, each followed by the targets of its `$ref` and the parts of its `allOf`.
    fn expand(&mut self, schemas: &[&'a Json], parts: &mut Vec<Part<'a>>) -> Result<()> {
        self.count(parts.len())?;
        let mut seen: HashSet<*const Json> =
            parts.iter().map(|part| std::ptr::from_ref(part.json)).collect();
        let mut stack: Vec<&Json> = schemas.iter().rev().copied().collect();
        while let Some(json) = stack.pop() {
            self.count(1)?;
            if !seen.insert(std::ptr::from_ref(json)) {
                continue;
            }
            parts.push(Part::new(json));
            stack.extend(json.get("allOf").map(Json::elements).unwrap_or_default().iter().rev());
            let target = json.get("$ref").and_then(Json::as_i64);
            stack.extend(target.and_then(|target| self.linked.get(usize::try_from(target).ok()?)));
        }
        Ok(())
    }

    fn key(&mut self, schemas: &[&'a Json]) -> Result<Key<'a>> {
        let mut key = Key::default();
        self.expand(schemas, &mut key.certain)?;
        Ok(key)
    }

    /// Returns the type ID for a key. The type is resolved later.
    fn intern(&mut self, mut key: Key<'a>) -> TypeId {
        key.certain.retain(|part| part.has_structure() || part.has_annotations());
        if let Some(id) = self.ids.get(&key) {
            return *id;
        }
        let id = self.add(Type::new(Kind::Any));
        self.ids.insert(key.clone(), id);
        self.pending.push((id, key));
        id
    }

    /// Returns the type of a value with these declarations.
    fn declared(&mut self, certain: &[&'a Json], conditional: &[&'a Json]) -> Result<TypeId> {
        if certain.is_empty() {
            return self.either(conditional);
        }
        let mut key = self.key(certain)?;
        // Conditional declarations can add members to a value, but cannot change its type.
        if key.certain.iter().any(|part| part.has_structure()) {
            key.conditional = conditional.iter().copied().map(Part::new).collect();
        }
        Ok(self.intern(key))
    }

    /// Returns the type of a value to which at least one of the declarations applies.
    fn either(&mut self, declarations: &[&'a Json]) -> Result<TypeId> {
        let mut keys = Vec::with_capacity(declarations.len());
        for declaration in declarations {
            keys.push(self.key(&[declaration])?);
        }
        let is_object = |key: &Key<'_>| {
            key.has_properties() && key.type_names().iter().all(|name| *name == "object")
        };
        let are_objects = keys.iter().all(is_object);
        let mut ids: Vec<TypeId> = keys.into_iter().map(|key| self.intern(key)).collect();
        ids.dedup();
        match ids[..] {
            [] => Ok(self.intern(Key::default())),
            [only] if !matches!(declarations, [single] if single.get("const").is_some()) => {
                Ok(only)
            }
            _ if are_objects => {
                let conditional = declarations.iter().copied().map(Part::new).collect();
                Ok(self.intern(Key { certain: Vec::new(), conditional, is_merged_object: true }))
            }
            _ => {
                let id = self.add(Type::new(Kind::union(ids)));
                self.merged.push(id);
                Ok(id)
            }
        }
    }

    fn resolve(&mut self, key: &Key<'a>) -> Result<Type> {
        if key.is_merged_object {
            return self.object(key);
        }
        if let Some(union) = self.choice(key)? {
            return Ok(union);
        }
        let names = key.type_names();
        let has_null = names.contains(&"null");
        let others: Vec<&str> = names.iter().copied().filter(|name| *name != "null").collect();
        if others.len() > 1 {
            if let Some(symbols) = key.first("enum") {
                return Ok(self.annotated(key, enumeration(symbols.elements())));
            }
            let mut branches = Vec::with_capacity(names.len());
            for name in names {
                let branch = self.typed(key, name)?;
                branches.push(self.add(branch));
            }
            return Ok(Type::new(Kind::union(branches)));
        }
        let resolved = match others.first() {
            Some(name) => self.typed(key, name)?,
            None if has_null => return Ok(Type::new(Kind::Null)),
            None => self.untyped(key)?,
        };
        let resolved = self.annotated(key, resolved);
        if has_null || matches!(resolved.kind, Kind::Record(_)) && key.has_null_branch() {
            let branches = vec![self.add(resolved), self.add(Type::new(Kind::Null))];
            return Ok(Type::new(Kind::union(branches)));
        }
        Ok(resolved)
    }

    /// Returns the union for the first `oneOf` or `anyOf`, unless its branches only add members to
    /// a single object.
    fn choice(&mut self, key: &Key<'a>) -> Result<Option<Type>> {
        let mut choices = key.certain.iter().enumerate().flat_map(|(index, part)| {
            part.open_choices().map(move |(branches, after)| (index, branches, after))
        });
        let found = choices.find(|(_, branches, _)| branches.iter().any(describes_type));
        let Some((index, branches, after)) = found else { return Ok(None) };
        let names = key.type_names();
        let declared = only_type(&names);
        if key.has_properties()
            && (declared == Some("object") || names.is_empty() && self.are_objects(branches)?)
        {
            return Ok(None);
        }
        let mut rest = key.clone();
        rest.certain[index] = after;
        let mut ids = Vec::with_capacity(branches.len());
        for branch in branches {
            let own = self.key(&[branch])?;
            if own.type_names() == ["null"] {
                ids.push(self.add(Type::new(Kind::Null)));
                continue;
            }
            let mut chosen = rest.clone();
            self.expand(&[branch], &mut chosen.certain)?;
            ids.push(self.intern(chosen));
        }
        let common = match declared {
            Some(name) if name != "object" => {
                let common = self.typed(key, name)?;
                let common = self.annotated(key, common);
                Some(self.add(common))
            }
            _ => None,
        };
        Ok(Some(Type::new(Kind::Union { branches: ids, common })))
    }

    /// Returns true if no branch names a type other than object and null.
    fn are_objects(&mut self, branches: &'a [Json]) -> Result<bool> {
        for branch in branches {
            let names = self.key(&[branch])?.type_names();
            if names.iter().any(|name| !matches!(*name, "object" | "null")) {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Resolves a schema without `type`.
    fn untyped(&mut self, key: &Key<'a>) -> Result<Type> {
        if key.first("properties").is_some() {
            return self.object(key);
        }
        if let Some(symbols) = key.first("enum") {
            return Ok(enumeration(symbols.elements()));
        }
        let implied = key.certain.iter().find_map(|part| part.implied_type());
        let resolved = match (implied, key.first("const")) {
            (None | Some("string"), Some(symbol @ Json::String(_))) => {
                Type::new(Kind::Enum(vec![symbol.clone()]))
            }
            (implied, _) => self.typed(key, implied.unwrap_or_default())?,
        };
        Ok(Type { is_loose: true, ..resolved })
    }

    /// Resolves the schema for values of the named type.
    fn typed(&mut self, key: &Key<'a>, name: &str) -> Result<Type> {
        let connect_type = key.first("connect.type").and_then(Json::as_str).unwrap_or_default();
        let kind = match (name, connect_type) {
            ("null", _) => Kind::Null,
            ("boolean", _) => Kind::Boolean,
            ("integer" | "", "int8") => Kind::Int8,
            ("integer" | "", "int16") => Kind::Int16,
            ("integer" | "", "int32") => Kind::Int32,
            ("integer", _) | ("", "int64") => Kind::Int64,
            ("number" | "", "float32") => Kind::Float32,
            ("number", "bytes") => Kind::ExactNumber,
            ("number", _) | ("", "float64") => Kind::Float64,
            ("string" | "", "bytes") => Kind::Bytes,
            ("string", _) => match key.first("enum") {
                Some(symbols) => Kind::Enum(symbols.elements().to_vec()),
                None => Kind::String,
            },
            ("array", _) => self.array(key, connect_type == "map")?,
            ("object", _) => return self.object(key),
            _ => Kind::Any,
        };
        Ok(Type::new(kind))
    }

    fn annotated(&mut self, key: &Key<'a>, mut resolved: Type) -> Type {
        let parts = || key.certain.iter().filter(|part| part.has_annotations());
        let first = |keyword: &str| parts().find_map(|part| part.get(keyword));
        let text = |keyword: &str| first(keyword).and_then(Json::as_str).map(str::to_owned);
        let parameters = first("connect.parameters");
        let parameter = |name: &str| parameters?.get(name)?.as_str();
        let pairs = parameters
            .map(Json::members)
            .unwrap_or_default()
            .iter()
            .filter_map(|(name, value)| Some((name.clone(), value.as_str()?.into())));
        let version = first("connect.version").and_then(Json::as_i64);

        resolved.name = text("title");
        resolved.logical =
            resolved.name.as_deref().and_then(|name| LogicalType::from_connect(name, parameter));
        resolved.annotations = Annotations {
            description: text("description"),
            default: first("default").filter(|default| !default.is_null()).cloned(),
            version: version.and_then(|version| version.try_into().ok()),
            parameters: pairs.collect(),
        };
        let certain = key.certain.iter().copied().filter(|part| part.has_structure());
        let bare = Key { certain: certain.collect(), ..Key::default() };
        resolved.origin = Some(self.intern(bare));
        resolved
    }

    /// Returns the expanded subschemas that apply to only some of the key's values.
    fn conditional_parts(&mut self, key: &Key<'a>) -> Result<Vec<Part<'a>>> {
        let mut parts = key.certain.clone();
        let mut schemas: Vec<&Json> = key.conditional.iter().map(|part| part.json).collect();
        let mut visited = 0;
        loop {
            let nested = parts[visited..].iter().flat_map(|part| part.conditional_subschemas());
            schemas.extend(nested);
            if schemas.is_empty() {
                return Ok(parts.split_off(key.certain.len()));
            }
            visited = parts.len();
            self.expand(&std::mem::take(&mut schemas), &mut parts)?;
        }
    }

    fn array(&mut self, key: &Key<'a>, is_map: bool) -> Result<Kind> {
        let items = |parts: &[Part<'a>]| -> Vec<&'a Json> {
            let items = parts.iter().filter_map(|part| part.get("items"));
            items.filter(|items| matches!(items, Json::Object(_))).collect()
        };
        let certain = items(&key.certain);
        if certain.is_empty() || key.first("prefixItems").is_some() {
            return Ok(Kind::Any);
        }
        let conditional = items(&self.conditional_parts(key)?);
        let item = self.declared(&certain, &conditional)?;
        let properties = certain[0].get("properties");
        let has = |name| properties.is_some_and(|properties| properties.get(name).is_some());
        let is_entry = is_map && has("key") && has("value");
        Ok(if is_entry { Kind::Entries(item) } else { Kind::Array(item) })
    }

    fn object(&mut self, key: &Key<'a>) -> Result<Type> {
        let conditional = self.conditional_parts(key)?;
        let mut members: IndexMap<&str, Member<'a>> = IndexMap::new();
        for (name, json) in key.certain.iter().flat_map(|part| part.members("properties")) {
            self.count(1)?;
            members.entry(name).or_default().certain.push(json);
        }
        for (name, json) in conditional.iter().flat_map(|part| part.members("properties")) {
            self.count(1)?;
            members.entry(name).or_default().conditional.push(json);
        }
        let unnamed: Vec<&Json> = key
            .certain
            .iter()
            .chain(&conditional)
            .flat_map(|part| unnamed_members(*part))
            .collect();
        if members.is_empty() && unnamed.iter().any(|json| matches!(json, Json::Object(_))) {
            return self.map(key, &unnamed);
        }
        let is_closed = key.first("additionalProperties") == Some(&Json::Boolean(false));
        let is_declared = key.is_merged_object
            || key.has_properties()
            || members.is_empty() && (is_closed || key.first("properties").is_some());
        let fields = self.fields(key, members)?;
        let record = Record { fields, has_additional_members: !unnamed.is_empty() };
        Ok(Type { is_loose: !is_declared, ..Type::new(Kind::Record(record)) })
    }

    fn map(&mut self, key: &Key<'a>, values: &[&'a Json]) -> Result<Type> {
        let kind =
            Kind::Map { key: self.add(Type::new(Kind::String)), value: self.either(values)? };
        let covers_all = matches!(key.first("additionalProperties"), Some(Json::Object(_)));
        Ok(Type { is_loose: !covers_all, ..Type::new(kind) })
    }

    /// Returns the fields in `connect.index` order, falling back to declaration order.
    fn fields(&mut self, key: &Key<'a>, members: IndexMap<&str, Member<'a>>) -> Result<Vec<Field>> {
        let required: HashSet<&str> = key
            .certain
            .iter()
            .filter_map(|part| part.get("required"))
            .flat_map(Json::elements)
            .filter_map(Json::as_str)
            .collect();
        let mut fields = Vec::with_capacity(members.len());
        for (position, (name, member)) in (0..).zip(members) {
            let presence = if required.contains(name) {
                Presence::Required
            } else if member.certain.is_empty() {
                Presence::Conditional
            } else {
                Presence::Optional
            };
            let id = self.declared(&member.certain, &member.conditional)?;
            let mut field = Field::new(name, id, presence);
            field.has_conditional_type = member.certain.is_empty();
            if member.certain.len() > 1 {
                field.first_declared = self.declared(&member.certain[..1], &[])?;
            }
            let index = member.certain.iter().find_map(|json| json.get("connect.index")?.as_i64());
            fields.push((index.unwrap_or(position), field));
        }
        fields.sort_by_key(|(index, _)| *index);
        Ok(fields.into_iter().map(|(_, field)| field).collect())
    }
}

/// Returns the only name other than null.
fn only_type<'a>(names: &[&'a str]) -> Option<&'a str> {
    let mut others = names.iter().copied().filter(|name| *name != "null");
    others.next().filter(|_| others.next().is_none())
}

fn enumeration(symbols: &[Json]) -> Type {
    Type::new(Kind::Enum(symbols.to_vec()))
}

/// Returns the schemas for members that a part explicitly allows without naming them.
fn unnamed_members(part: Part<'_>) -> impl Iterator<Item = &Json> {
    let keywords = ["additionalProperties", "unevaluatedProperties"];
    let others = keywords.into_iter().filter_map(move |keyword| part.get(keyword));
    let patterns = part.members("patternProperties").iter().map(|(_, json)| json);
    others.chain(patterns).filter(|json| **json != Json::Boolean(false))
}

fn is_string(kind: &Kind) -> bool {
    match kind {
        Kind::Enum(symbols) => symbols.iter().all(|json| json.as_str().is_some() || json.is_null()),
        other => matches!(other, Kind::String),
    }
}

fn is_same_scalar(left: &Type, right: &Type) -> bool {
    let is_same_kind = match (&left.kind, &right.kind) {
        (Kind::Enum(_), _) | (_, Kind::Enum(_)) => is_string(&left.kind) && is_string(&right.kind),
        (Kind::Array(_) | Kind::Entries(_) | Kind::Map { .. }, _) => false,
        (Kind::Record(_) | Kind::Union { .. }, _) => false,
        (left, right) => std::mem::discriminant(left) == std::mem::discriminant(right),
    };
    is_same_kind && left.logical == right.logical
}

/// Replaces recursive and too deeply nested unions with `Kind::Any`. This guarantees termination
/// for code that descends into union branches without descending into the value.
fn cut_union_cycles(types: &mut [Type]) {
    let is_union = |resolved: &Type| matches!(resolved.kind, Kind::Union { .. });
    let mut is_finite: Vec<bool> = types.iter().map(|resolved| !is_union(resolved)).collect();
    for _ in 0..UNION_DEPTH_MAX {
        let next: Vec<bool> = types
            .iter()
            .map(|resolved| match &resolved.kind {
                Kind::Union { branches, .. } => branches.iter().all(|id| is_finite[id.index()]),
                _ => true,
            })
            .collect();
        if next == is_finite {
            break;
        }
        is_finite = next;
    }
    for (resolved, is_finite) in types.iter_mut().zip(is_finite) {
        if !is_finite {
            *resolved = Type::new(Kind::Any);
        }
    }
}
