//! Flattens a JSON Schema into a list of schemas, in which references are indexes into the list.

use std::collections::HashMap;

use serde_json::Value;

use super::documents::{DATA, Documents, address};
use super::load;
use crate::json::Json;
use crate::schema::{Dependency, InvalidSchema};

/// Members that refer to another schema.
const REFERENCES: [&str; 3] = ["$ref", "$dynamicRef", "$recursiveRef"];

/// Returns the schema, followed by each distinct reference target.
pub(super) fn link(schema: &Json, dependencies: &[Dependency]) -> Result<Vec<Json>, InvalidSchema> {
    let root = load::parse(&schema.to_string())?;
    let others: Vec<Value> =
        dependencies.iter().map(|other| load::parse(&other.schema)).collect::<Result<_, _>>()?;
    let ordered = |other: &Dependency| {
        Json::parse(&other.schema).map_err(|error| InvalidSchema::new(error.to_string()))
    };
    let ordered: Vec<Json> = dependencies.iter().map(ordered).collect::<Result<_, _>>()?;

    let mut documents = Documents::new(load::id_keyword(&root), &root);
    let mut linker = Linker { ordered: HashMap::new(), targets: vec![&root] };
    linker.index(&root, schema);
    for ((dependency, document), ordered) in dependencies.iter().zip(&others).zip(&ordered) {
        documents.add(&dependency.name, &root, document);
        linker.index(document, ordered);
    }
    let mut linked = Vec::new();
    while let Some(target) = linker.targets.get(linked.len()).copied() {
        let schema = linker.linked(target, false, &documents);
        linked.push(schema);
    }
    Ok(linked)
}

struct Linker<'r> {
    /// The order-preserving copy of each value, keyed by the value's address.
    ordered: HashMap<usize, &'r Json>,
    targets: Vec<&'r Value>,
}

impl<'r> Linker<'r> {
    fn index(&mut self, value: &'r Value, ordered: &'r Json) {
        self.ordered.insert(address(value), ordered);
        match (value, ordered) {
            (Value::Array(values), Json::Array(items)) => {
                values.iter().zip(items).for_each(|(value, item)| self.index(value, item));
            }
            (Value::Object(values), Json::Object(members)) => {
                for (name, member) in members {
                    if let Some(value) = values.get(name) {
                        self.index(value, member);
                    }
                }
            }
            _ => {}
        }
    }

    /// Copies `value`, replacing references with indexes. `has_names` is true if the object's keys
    /// are property names rather than keywords.
    fn linked(&mut self, value: &'r Value, has_names: bool, documents: &Documents<'r>) -> Json {
        match (value, self.ordered.get(&address(value))) {
            (Value::Array(values), _) => Json::Array(
                values.iter().map(|value| self.linked(value, false, documents)).collect(),
            ),
            (Value::Object(values), Some(Json::Object(members))) => {
                let member = |(name, member): (&String, &Json)| {
                    let Some(inner) = values.get(name) else {
                        return (name.clone(), member.clone());
                    };
                    let reference = inner.as_str().filter(|_| REFERENCES.contains(&name.as_str()));
                    if let Some(reference) = reference
                        && let Some(target) = documents.lookup(value, reference)
                    {
                        let number = Json::Number(self.number(target).into());
                        return (REFERENCES[0].to_owned(), number);
                    }
                    if !has_names && DATA.contains(&name.as_str()) {
                        return (name.clone(), member.clone());
                    }
                    let has_names = !has_names && name == "properties";
                    (name.clone(), self.linked(inner, has_names, documents))
                };
                Json::Object(members.iter().map(member).collect())
            }
            (_, Some(ordered)) => (*ordered).clone(),
            // The JSON Schema meta-schemas are treated as allowing any value.
            (_, None) => Json::Bool(true),
        }
    }

    fn number(&mut self, target: &'r Value) -> usize {
        let is_target = |known: &&Value| std::ptr::eq(*known, target);
        self.targets.iter().position(is_target).unwrap_or_else(|| {
            self.targets.push(target);
            self.targets.len() - 1
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn references_become_numbers_of_their_targets() {
        let schema = r##"{"properties":{"z":{"$ref":"#/definitions/Z"},"a":{"$ref":"other.json#here"},
            "self":{"$ref":"#"},"again":{"$ref":"#/definitions/Z"}},
            "definitions":{"Z":{"type":"string","const":{"$ref":"#"}}}}"##;
        let other = r##"{"definitions":{"A":{"$id":"#here","items":{"$ref":"#/definitions/B"}},"B":{"type":"integer"}}}"##;
        let dependency = Dependency { name: "other.json".to_owned(), schema: other.to_owned() };
        let linked = link(&Json::parse(schema).expect("JSON"), &[dependency]).expect("valid");
        let texts: Vec<String> = linked.iter().map(ToString::to_string).collect();
        assert!(texts[0].starts_with(
            r#"{"properties":{"z":{"$ref":1},"a":{"$ref":2},"self":{"$ref":0},"again":{"$ref":1}}"#
        ));
        let expected = [
            r##"{"type":"string","const":{"$ref":"#"}}"##,
            r##"{"$id":"#here","items":{"$ref":3}}"##,
            r#"{"type":"integer"}"#,
        ];
        assert_eq!(texts[1..], expected);
    }
}
