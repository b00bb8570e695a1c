//! JSON Schema, drafts 4 to 2020-12. The default is draft 7.
//!
//! The schema text is preserved except for whitespace. For compatibility checks, it is loaded into
//! [`Node`]s, which have all references resolved and the same form for every draft.

mod documents;
mod linked;
mod load;
mod node;
mod pattern;
mod tags;

pub use node::{
    ArrayRules, Conditional, Criterion, Dependencies, Kind, Node, NodeId, NumberRules, ObjectRules,
    Rest, TextRules,
};
pub(crate) use pattern::Patterns;

use std::sync::{Arc, OnceLock};

use super::{Dependency, InvalidSchema};
use crate::json::Json;
use crate::model::Model;
use crate::validation::Steps;

/// A parsed JSON Schema.
#[derive(Clone, Debug)]
pub struct JsonSchema {
    text: Json,
    dependencies: Vec<Dependency>,
    nodes: Vec<Node>,
    root: NodeId,
    model: Arc<OnceLock<Result<Model, InvalidSchema>>>,
    /// The keys of `patternProperties`, compiled when a name is first matched against one.
    name_patterns: Arc<OnceLock<Patterns>>,
}

impl JsonSchema {
    /// Parses `text`. References are resolved by URI against the schema itself and `dependencies`,
    /// and are never fetched over the network.
    ///
    /// # Errors
    /// Fails if the text is not JSON, a keyword has an invalid value, or a reference cannot be
    /// resolved.
    pub fn parse(text: &str, dependencies: &[Dependency]) -> Result<Self, InvalidSchema> {
        let json = Json::parse(text)
            .map_err(|error| InvalidSchema::new(format!("Invalid JSON: {error}")))?;
        let (nodes, root) = load::load(text, dependencies)?;
        let dependencies = dependencies.to_vec();
        Ok(Self {
            text: json,
            dependencies,
            nodes,
            root,
            model: Arc::default(),
            name_patterns: Arc::default(),
        })
    }

    /// Rejects patterns that are malformed in every dialect, without compiling them.
    pub(super) fn check_patterns(&self) -> Result<(), InvalidSchema> {
        let values = self.nodes.iter().filter_map(|node| match &node.kind {
            Kind::Text(rules) => rules.pattern.as_deref(),
            _ => None,
        });
        for text in values.chain(self.name_pattern_texts()) {
            if let Some(defect) = pattern::find_defect(text) {
                let reason = format!("{text} is not a valid regular expression: {defect}");
                return Err(InvalidSchema::new(reason));
            }
        }
        Ok(())
    }

    /// Returns true if a property name is known to match a key of `patternProperties`.
    pub(crate) fn matches_name(&self, pattern: &str, name: &str) -> bool {
        let patterns = self.name_patterns.get_or_init(|| Patterns::new(self.name_pattern_texts()));
        patterns.index_of(pattern).is_some_and(|index| {
            patterns.is_match(index, name, &mut Steps::for_input(name.len())).unwrap_or(false)
        })
    }

    fn name_pattern_texts(&self) -> impl Iterator<Item = &str> {
        let objects = self.nodes.iter().filter_map(|node| match &node.kind {
            Kind::Object(rules) => Some(&rules.pattern_properties),
            _ => None,
        });
        objects.flatten().map(|(pattern, _)| pattern.as_str())
    }

    #[must_use]
    pub fn root(&self) -> NodeId {
        self.root
    }

    /// Follows references from `id`, and returns the target node and its ID.
    #[must_use]
    pub fn node(&self, id: NodeId) -> (NodeId, &Node) {
        let mut id = id;
        // The bound stops reference cycles. Like an empty schema, a cycle allows any value.
        for _ in 0..self.nodes.len() {
            match self.nodes[id.0].kind {
                Kind::Reference(target) => id = target,
                _ => break,
            }
        }
        (id, &self.nodes[id.0])
    }

    /// Returns the schema, followed by each distinct reference target. Every `$ref` is replaced by
    /// the index of its target in this list.
    ///
    /// # Errors
    /// Fails if a document is not valid JSON.
    pub fn linked(&self) -> Result<Vec<Json>, InvalidSchema> {
        linked::link(&self.text, &self.dependencies)
    }

    /// Returns the schema's model, which is built on the first call.
    ///
    /// # Errors
    /// The schema combines too many subschemas.
    pub fn model(&self) -> Result<&Model, InvalidSchema> {
        self.model.get_or_init(|| Model::from_json_schema(self)).as_ref().map_err(Clone::clone)
    }

    #[must_use]
    pub fn canonical_text(&self) -> String {
        self.text.to_string()
    }

    /// Returns the text with the members of every object sorted by name.
    #[must_use]
    pub fn normalized_text(&self) -> String {
        self.text.clone().sorted().to_string()
    }

    #[must_use]
    pub fn has_top_level_field(&self, name: &str) -> bool {
        match &self.node(self.root).1.kind {
            Kind::Object(rules) => rules.properties.contains_key(name),
            _ => false,
        }
    }
}
