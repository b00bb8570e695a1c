//! Resolves type names against the file itself, its references and the well-known types.
//!
//! Import statements are ignored. Confluent Schema Registry treats every referenced file as
//! imported, regardless of the reference name.

use std::collections::HashMap;
use std::sync::OnceLock;

use super::{Extend, Field, Message, Source, Type};
use crate::schema::protobuf::well_known;

const SCALARS: [&str; 15] = [
    "bool", "bytes", "double", "fixed32", "fixed64", "float", "int32", "int64", "sfixed32",
    "sfixed64", "sint32", "sint64", "string", "uint32", "uint64",
];

/// Returns true for a built-in scalar type.
pub(crate) fn is_scalar(kind: &str) -> bool {
    SCALARS.contains(&kind)
}

/// Returns the key and value types of `map<…>`.
pub(crate) fn map_types(kind: &str) -> Option<(&str, &str)> {
    let (key, value) = kind.strip_prefix("map<")?.strip_suffix('>')?.split_once(',')?;
    Some((key.trim(), value.trim()))
}

/// A type, and where it was declared.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Target<'s> {
    pub kind: &'s Type,
    pub file: &'s Source,
    pub package: &'s str,
    /// Declared by the schema itself, not by a file that it refers to.
    pub is_own: bool,
}

impl<'s> Target<'s> {
    pub fn map_entry(&self) -> Option<(&'s Field, &'s Field)> {
        self.kind.message().and_then(Message::map_entry)
    }
}

/// Types and extensions by their full names.
#[derive(Clone, Debug, Default)]
pub(crate) struct Names<'s> {
    types: HashMap<String, Target<'s>>,
    extensions: HashMap<String, &'s Field>,
}

/// The scope in which a name appears.
#[derive(Clone, Debug, Default)]
pub(crate) struct Scope<'s> {
    pub package: &'s str,
    /// The enclosing messages, outermost first.
    pub messages: Vec<&'s str>,
}

impl<'s> Scope<'s> {
    pub fn inside(&self, name: &'s str) -> Self {
        let messages = self.messages.iter().copied().chain([name]).collect();
        Self { package: self.package, messages }
    }
}

/// Returns the names declared in the well-known files.
fn known() -> &'static Names<'static> {
    static NAMES: OnceLock<Names<'static>> = OnceLock::new();
    NAMES.get_or_init(|| {
        let mut names = Names::default();
        well_known::sources().iter().for_each(|(_, source)| names.add(source, false));
        names
    })
}

impl<'s> Names<'s> {
    /// Collects the names that are visible to a schema.
    pub fn value(source: &'s Source, references: impl Iterator<Item = &'s Source>) -> Self {
        let mut names = Self::default();
        references.for_each(|reference| names.add(reference, false));
        names.add(source, true);
        names
    }

    fn add(&mut self, source: &'s Source, is_own: bool) {
        let package = source.package.as_deref().unwrap_or_default();
        self.add_extensions(&source.extends, package);
        self.add_types(&source.types, source, package, is_own);
    }

    fn add_extensions(&mut self, extends: &'s [Extend], path: &str) {
        for field in extends.iter().flat_map(|extend| &extend.fields) {
            self.extensions.insert(join(path, &field.name), field);
        }
    }

    fn add_types(&mut self, types: &'s [Type], file: &'s Source, path: &str, is_own: bool) {
        let package = file.package.as_deref().unwrap_or_default();
        for kind in types {
            let name = join(path, kind.name());
            if let Type::Message(message) = kind {
                self.add_extensions(&message.extends, &name);
                self.add_types(&message.types, file, &name, is_own);
            }
            self.types.insert(name, Target { kind, file, package, is_own });
        }
    }

    fn kind(&self, name: &str) -> Option<Target<'s>> {
        self.types.get(name).or_else(|| known().types.get(name)).copied()
    }

    /// Resolves a type name, and returns the full name and the type.
    pub fn resolve(&self, scope: &Scope<'_>, name: &str) -> Option<(String, Target<'s>)> {
        search(scope, name, |full| self.kind(full))
    }

    /// Resolves an extension name, and returns the full name and the field.
    pub fn extension(&self, scope: &Scope<'_>, name: &str) -> Option<(String, &'s Field)> {
        search(scope, name, |full| {
            self.extensions.get(full).or_else(|| known().extensions.get(full)).copied()
        })
    }
}

/// Searches for a name from the innermost scope outward.
fn search<T>(
    scope: &Scope<'_>,
    name: &str,
    find: impl Fn(&str) -> Option<T>,
) -> Option<(String, T)> {
    if let Some(full) = name.strip_prefix('.') {
        return find(full).map(|found| (full.to_owned(), found));
    }
    let package = scope.package.split('.').filter(|part| !part.is_empty());
    let mut path: Vec<&str> = package.chain(scope.messages.iter().copied()).collect();
    loop {
        let full = join(&path.join("."), name);
        if let Some(found) = find(&full) {
            return Some((full, found));
        }
        path.pop()?;
    }
}

fn join(path: &str, name: &str) -> String {
    if path.is_empty() { name.to_owned() } else { format!("{path}.{name}") }
}
