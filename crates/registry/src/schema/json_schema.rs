//! JSON Schema, drafts 4 to 2020-12. A schema that names no draft has draft 7.
//!
//! The text stays as it was written but for its spaces. For comparisons it is loaded into [`Node`]s, in which
//! every reference is resolved and all drafts look the same.

mod documents;
mod linked;
mod load;
mod node;
mod tags;

pub use node::{
    ArrayRules, Conditional, Criterion, Dependencies, Kind, Node, NodeId, NumberRules, ObjectRules,
    Rest, TextRules,
};

use std::sync::{Arc, OnceLock};

use super::{Dependency, InvalidSchema};
use crate::json::Json;
use crate::model::Model;

/// A JSON Schema that was understood.
#[derive(Clone, Debug)]
pub struct JsonSchema {
    text: Json,
    dependencies: Vec<Dependency>,
    nodes: Vec<Node>,
    root: NodeId,
    model: Arc<OnceLock<Result<Model, InvalidSchema>>>,
}

impl JsonSchema {
    /// Parses `text`. References are looked up by URI in the schema itself and in `dependencies`; nothing is
    /// fetched.
    ///
    /// # Errors
    /// When it is not JSON, a keyword has a value that it cannot have, or a reference leads nowhere.
    pub fn parse(text: &str, dependencies: &[Dependency]) -> Result<Self, InvalidSchema> {
        let json = Json::parse(text)
            .map_err(|error| InvalidSchema::new(format!("Invalid JSON: {error}")))?;
        let (nodes, root) = load::load(text, dependencies)?;
        let dependencies = dependencies.to_vec();
        Ok(Self { text: json, dependencies, nodes, root, model: Arc::default() })
    }

    #[must_use]
    pub fn root(&self) -> NodeId {
        self.root
    }

    /// The node of that id, behind all references.
    #[must_use]
    pub fn node(&self, id: NodeId) -> (NodeId, &Node) {
        let mut id = id;
        // A reference to itself has no end; it allows everything, as a schema without rules does.
        for _ in 0..self.nodes.len() {
            match self.nodes[id.0].kind {
                Kind::Reference(target) => id = target,
                _ => break,
            }
        }
        (id, &self.nodes[id.0])
    }

    /// The schema and, behind it, those that references lead to, each once. In place of a reference, `$ref` is the number of
    /// its target in this list.
    ///
    /// # Errors
    /// When one of them is not JSON.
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

    /// The text with the members of every object in the order of their names.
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
