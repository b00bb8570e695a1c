//! The subschemas of a JSON Schema that apply to one value.

use std::hash::{Hash, Hasher};

use ottla_java::json::Json;

/// Keywords that list alternatives.
const CHOICES: [&str; 2] = ["oneOf", "anyOf"];

/// Keywords whose subschema applies only to some values.
const CONDITIONS: [&str; 3] = ["then", "else", "if"];

/// Keywords with subschemas that apply if an object has a certain member.
const DEPENDENCIES: [&str; 2] = ["dependencies", "dependentSchemas"];

/// Keywords that imply a type when a schema declares none.
const IMPLIED_TYPES: [(&str, &[&str]); 4] = [
    ("object", &["properties", "additionalProperties", "required", "patternProperties"]),
    ("array", &["items", "minItems", "maxItems", "uniqueItems"]),
    ("string", &["minLength", "maxLength", "pattern", "format"]),
    ("number", &["minimum", "maximum", "multipleOf", "exclusiveMinimum", "exclusiveMaximum"]),
];

/// Keywords that describe the structure of a value, other than those above.
const STRUCTURE: [&str; 6] =
    ["type", "enum", "const", "connect.type", "prefixItems", "unevaluatedProperties"];

/// Keywords that the model keeps although they do not affect the structure.
const ANNOTATIONS: [&str; 5] =
    ["title", "description", "default", "connect.version", "connect.parameters"];

/// One subschema. Parts are compared by their position in the schema, not by their content.
#[derive(Clone, Copy, Debug)]
pub struct Part<'a> {
    pub json: &'a Json,
    /// For each keyword in `CHOICES`, whether one of its branches has been chosen.
    chosen: [bool; 2],
}

impl PartialEq for Part<'_> {
    fn eq(&self, other: &Self) -> bool {
        std::ptr::eq(self.json, other.json) && self.chosen == other.chosen
    }
}

impl Eq for Part<'_> {}

impl Hash for Part<'_> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        std::ptr::hash(self.json, state);
        self.chosen.hash(state);
    }
}

impl<'a> Part<'a> {
    pub fn new(json: &'a Json) -> Self {
        Self { json, chosen: [false; 2] }
    }

    pub fn get(self, keyword: &str) -> Option<&'a Json> {
        self.json.get(keyword)
    }

    /// Returns the members of a keyword whose value is an object.
    pub fn members(self, keyword: &str) -> &'a [(String, Json)] {
        self.get(keyword).map(Json::members).unwrap_or_default()
    }

    /// Returns the names in `type`.
    pub fn type_names(self) -> Vec<&'a str> {
        match self.get("type") {
            Some(Json::Array(names)) => names.iter().filter_map(Json::as_str).collect(),
            name => name.and_then(Json::as_str).into_iter().collect(),
        }
    }

    /// Returns the type implied by the keywords.
    pub fn implied_type(self) -> Option<&'static str> {
        let has_keyword = |keywords: &[&str]| keywords.iter().any(|word| self.get(word).is_some());
        let implied = IMPLIED_TYPES.iter().find(|(_, keywords)| has_keyword(keywords));
        implied.map(|(name, _)| *name).or_else(|| match self.get("const")? {
            Json::Boolean(_) => Some("boolean"),
            Json::Integer(_) => Some("integer"),
            Json::Double(_) | Json::Number(_) => Some("number"),
            _ => None,
        })
    }

    /// Returns each branch list that has no chosen branch yet, along with the part that results
    /// from making that choice.
    pub fn open_choices(self) -> impl Iterator<Item = (&'a [Json], Self)> {
        (0..CHOICES.len()).filter(move |index| !self.chosen[*index]).filter_map(move |index| {
            let branches = self.get(CHOICES[index])?.elements();
            let mut after = self;
            after.chosen[index] = true;
            Some((branches, after))
        })
    }

    /// Returns the subschemas that apply to some of the values that this part describes.
    pub fn conditional_subschemas(self) -> impl Iterator<Item = &'a Json> {
        let branches = self.open_choices().flat_map(|(branches, _)| branches);
        let conditions = CONDITIONS.iter().filter_map(move |keyword| self.get(keyword));
        let dependencies = DEPENDENCIES.iter().flat_map(move |keyword| self.members(keyword));
        let subschemas = branches.chain(conditions).chain(dependencies.map(|(_, json)| json));
        subschemas.filter(|json| matches!(json, Json::Object(_)))
    }

    /// Returns true if the part describes any structure beyond its `$ref` and `allOf`.
    pub fn has_structure(self) -> bool {
        STRUCTURE.iter().any(|keyword| self.get(keyword).is_some())
            || self.implied_type().is_some()
            || self.conditional_subschemas().next().is_some()
    }

    /// Returns true if the part's title, description and default apply. As in Confluent's converter, they do not apply
    /// next to a lone reference, or to the branches of a choice.
    pub fn has_annotations(self) -> bool {
        let is_lone_reference = self.get("$ref").is_some() && !self.has_structure();
        !is_lone_reference
            && self.chosen == [false; 2]
            && ANNOTATIONS.iter().any(|keyword| self.get(keyword).is_some())
    }
}

/// Returns true if a branch describes a type, rather than only listing required members.
pub fn describes_type(branch: &Json) -> bool {
    const KEYWORDS: [&str; 9] =
        ["type", "properties", "$ref", "oneOf", "anyOf", "allOf", "enum", "const", "items"];
    KEYWORDS.iter().any(|keyword| branch.get(keyword).is_some())
}
