//! Resolves JSON Schema references by URI, anchor or JSON Pointer.

use std::collections::HashMap;
use std::rc::Rc;

use iri_string::types::{IriAbsoluteStr, IriReferenceStr};
use percent_encoding::percent_decode_str;
use serde_json::{Map, Value};

/// The base URI of a schema that declares none.
const BASE: &str = "registry:///schema";

/// A substitute for the JSON Schema meta-schemas, which are not bundled. It accepts any value.
static ANYTHING: Value = Value::Bool(true);

/// Keywords whose values are plain data, so an `$id` inside them has no meaning.
pub(super) const DATA: [&str; 4] = ["enum", "const", "default", "examples"];

/// A schema and the documents that it can reference.
pub(super) struct Documents<'r> {
    id_keyword: &'static str,
    /// Schemas by absolute URI, with a `#` fragment for anchors.
    targets: HashMap<String, &'r Value>,
    /// The base URI of each object, keyed by the object's address.
    bases: HashMap<usize, Rc<str>>,
}

impl<'r> Documents<'r> {
    /// Indexes `root`. `id_keyword` is `id` or `$id`, depending on the draft.
    pub(super) fn new(id_keyword: &'static str, root: &'r Value) -> Self {
        let mut documents = Self { id_keyword, targets: HashMap::new(), bases: HashMap::new() };
        documents.index(root, &Rc::from(BASE));
        documents.targets.entry(BASE.to_owned()).or_insert(root);
        documents
    }

    /// Adds a document under the name by which `root` refers to it.
    pub(super) fn add(&mut self, name: &str, root: &Value, document: &'r Value) {
        let base = self.base(root);
        // A document whose name is not a valid URI cannot be referenced.
        if let Some(uri) = resolve(&base, name) {
            self.index(document, &Rc::from(&*uri));
            self.targets.entry(uri).or_insert(document);
        }
    }

    fn index(&mut self, value: &'r Value, base: &Rc<str>) {
        match value {
            Value::Array(items) => items.iter().for_each(|item| self.index(item, base)),
            Value::Object(members) => {
                let base = self.name(value, members, base);
                for (_, member) in members.iter().filter(|(name, _)| !DATA.contains(&name.as_str()))
                {
                    self.index(member, &base);
                }
                self.bases.insert(address(value), base);
            }
            _ => {}
        }
    }

    /// Records an object's ID and anchors, and returns the base URI for its contents.
    fn name(&mut self, value: &'r Value, members: &Map<String, Value>, base: &Rc<str>) -> Rc<str> {
        let text = |name: &str| members.get(name).and_then(Value::as_str);
        let own = text(self.id_keyword).and_then(|id| resolve(base, id));
        let (base, anchor) = match own.as_deref().map(split) {
            Some((uri, "")) => {
                self.targets.insert(uri.to_owned(), value);
                (Rc::from(uri), None)
            }
            // Up to draft 7 an identifier can be an anchor.
            Some((_, anchor)) => (Rc::clone(base), Some(anchor)),
            None => (Rc::clone(base), None),
        };
        for anchor in [anchor, text("$anchor"), text("$dynamicAnchor")].into_iter().flatten() {
            self.targets.insert(format!("{base}#{anchor}"), value);
        }
        base
    }

    fn base(&self, value: &Value) -> Rc<str> {
        self.bases.get(&address(value)).cloned().unwrap_or_else(|| Rc::from(BASE))
    }

    /// Resolves a reference that appears in `value`.
    pub(super) fn lookup(&self, value: &Value, reference: &str) -> Option<&'r Value> {
        let target = resolve(&self.base(value), reference)?;
        let (uri, fragment) = split(&target);
        let fragment = percent_decode_str(fragment).decode_utf8().ok()?;
        match self.targets.get(uri) {
            Some(document) if fragment.is_empty() => Some(document),
            Some(document) if fragment.starts_with('/') => document.pointer(&fragment),
            None if uri.contains("://json-schema.org/") => Some(&ANYTHING),
            _ => self.targets.get(&format!("{uri}#{fragment}")).copied(),
        }
    }
}

pub(super) fn address(value: &Value) -> usize {
    std::ptr::from_ref(value) as usize
}

fn resolve(base: &str, reference: &str) -> Option<String> {
    let base = IriAbsoluteStr::new(base).ok()?;
    Some(IriReferenceStr::new(reference).ok()?.resolve_against(base).to_string())
}

/// Splits the fragment off a URI.
fn split(uri: &str) -> (&str, &str) {
    uri.split_once('#').unwrap_or((uri, ""))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::Documents;

    #[test]
    fn references_resolve_uris_anchors_and_pointers() {
        let root = json!({
            "$id": "http://example.com/root.json",
            "definitions": {
                "a b": { "title": "place" },
                "anchored": { "$anchor": "here", "title": "anchor" },
                "own": { "$id": "own/", "title": "own", "inner": { "$id": "deep.json", "title": "deep" } },
                "data": { "const": { "$id": "http://example.com/data" } }
            }
        });
        let other = json!({ "title": "other", "x": { "title": "x" } });
        let mut documents = Documents::new("$id", &root);
        documents.add("other.json", &root, &other);
        let inner = &root["definitions"]["own"]["inner"];
        for (from, reference, title) in [
            (&root, "#/definitions/a%20b", Some("place")),
            (&root, "#here", Some("anchor")),
            (&root, "own/", Some("own")),
            (&root, "http://example.com/own/deep.json", Some("deep")),
            (&root, "other.json", Some("other")),
            (&root, "other.json#/x", Some("x")),
            (inner, "#", Some("deep")),
            (inner, "../root.json#here", Some("anchor")),
            (&root, "missing.json", None),
            (&root, "#missing", None),
            (&root, "data", None),
        ] {
            let found = documents.lookup(from, reference).and_then(|found| found["title"].as_str());
            assert_eq!(found, title, "{reference}");
        }
    }
}
