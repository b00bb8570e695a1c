//! The syntax tree of a `.proto` file, with names unresolved.
//!
//! Confluent Schema Registry stores, compares and validates this form. It therefore accepts files
//! that a compiler would reject, such as files with undefined options or missing imports.

pub(super) mod describe;
pub(super) mod encode;
mod extensions;
pub(crate) mod names;
pub(super) mod normal;
pub(super) mod read;
pub(super) mod write;

use std::collections::HashMap;

/// The highest valid field number.
pub(super) const NUMBER_MAX: i32 = 536_870_911;

/// A `.proto` file.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Source {
    /// `proto2` or `proto3`, if declared.
    pub syntax: Option<String>,
    pub package: Option<String>,
    pub imports: Vec<String>,
    pub public_imports: Vec<String>,
    pub options: Vec<Setting>,
    pub types: Vec<Type>,
    pub extends: Vec<Extend>,
    pub services: Vec<Service>,
}

/// A message or an enum. Declaration order matters, because records identify a message by its
/// index.
#[derive(Clone, Debug, PartialEq)]
pub enum Type {
    Message(Message),
    Enumeration(Enumeration),
}

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Message {
    pub name: String,
    pub options: Vec<Setting>,
    pub reserved: Vec<Vec<Reserved>>,
    pub fields: Vec<Field>,
    pub oneofs: Vec<Oneof>,
    pub groups: Vec<Group>,
    pub extensions: Vec<Extensions>,
    pub extends: Vec<Extend>,
    pub types: Vec<Type>,
}

/// Numbers and names that no field or constant may have.
#[derive(Clone, Debug, PartialEq)]
pub enum Reserved {
    Name(String),
    Number(i32),
    /// An inclusive range.
    Range(i32, i32),
}

/// Field numbers set aside for extensions.
#[derive(Clone, Debug, PartialEq)]
pub struct Extensions {
    pub ranges: Vec<Reserved>,
    pub options: Vec<Setting>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Label {
    Optional,
    Required,
    Repeated,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Field {
    pub label: Option<Label>,
    /// The type as written: `int32`, `map<string, a.B>`, `.a.B`.
    pub kind: String,
    pub name: String,
    pub number: i32,
    pub default: Option<String>,
    pub json_name: Option<String>,
    pub options: Vec<Setting>,
    /// Byte offset of the field in the source text, if it was parsed from text.
    pub place: Option<usize>,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Oneof {
    pub name: String,
    pub options: Vec<Setting>,
    pub fields: Vec<Field>,
    pub groups: Vec<Group>,
}

/// A proto2 group, which declares a field and its message type together.
#[derive(Clone, Debug, PartialEq)]
pub struct Group {
    pub label: Option<Label>,
    pub name: String,
    pub number: i32,
    pub fields: Vec<Field>,
}

/// Fields that extend a message declared elsewhere.
#[derive(Clone, Debug, PartialEq)]
pub struct Extend {
    pub name: String,
    pub fields: Vec<Field>,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Enumeration {
    pub name: String,
    pub options: Vec<Setting>,
    pub reserved: Vec<Vec<Reserved>>,
    pub constants: Vec<Constant>,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Constant {
    pub name: String,
    pub number: i32,
    pub options: Vec<Setting>,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Service {
    pub name: String,
    pub options: Vec<Setting>,
    pub methods: Vec<Method>,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Method {
    pub name: String,
    pub request: String,
    pub response: String,
    pub streams_requests: bool,
    pub streams_responses: bool,
    pub options: Vec<Setting>,
}

/// An option and its value.
#[derive(Clone, Debug, PartialEq)]
pub struct Setting {
    /// The option name, without the parentheses of a custom option.
    pub name: String,
    pub is_custom: bool,
    pub value: Value,
}

/// The value of an option.
#[derive(Clone, Debug, PartialEq)]
pub enum Value {
    Text(String),
    /// `true`, `false` or an enum constant.
    Word(String),
    Number(String),
    /// Uniquely named members, in source order.
    Map(Vec<(String, Value)>),
    List(Vec<Value>),
    /// An assignment to a subfield, as in `(a).b = c`.
    Part(Box<Setting>),
}

impl Type {
    pub fn name(&self) -> &str {
        match self {
            Self::Message(message) => &message.name,
            Self::Enumeration(enumeration) => &enumeration.name,
        }
    }

    pub fn message(&self) -> Option<&Message> {
        match self {
            Self::Message(message) => Some(message),
            Self::Enumeration(_) => None,
        }
    }

    fn strip(&mut self) {
        let strip = |options: &mut Vec<Setting>| {
            options.retain(|option| !option.is_custom && NEEDED.contains(&&*option.name));
        };
        match self {
            Self::Message(message) => {
                strip(&mut message.options);
                let inside = message
                    .oneofs
                    .iter_mut()
                    .flat_map(|oneof| {
                        strip(&mut oneof.options);
                        &mut oneof.fields
                    })
                    .chain(&mut message.fields);
                let groups = message.groups.iter_mut().flat_map(|group| &mut group.fields);
                inside.chain(groups).for_each(|field| strip(&mut field.options));
                message.extensions.iter_mut().for_each(|found| found.options.clear());
                message.extends.clear();
                message.types.iter_mut().for_each(Self::strip);
            }
            Self::Enumeration(enumeration) => {
                strip(&mut enumeration.options);
                enumeration.constants.iter_mut().for_each(|one| strip(&mut one.options));
            }
        }
    }
}

/// Options that a compiler needs to accept a file, or that change how records are read.
const NEEDED: [&str; 5] = ["allow_alias", "default", "deprecated", "json_name", "packed"];

impl Source {
    /// Returns a copy of the file with only the options that every compiler recognizes.
    pub(super) fn plain(&self) -> Self {
        let mut types = self.types.clone();
        types.iter_mut().for_each(Type::strip);
        Self {
            syntax: self.syntax.clone(),
            package: self.package.clone(),
            public_imports: Vec::new(),
            types,
            ..Self::default()
        }
    }

    pub(super) fn message_mut(&mut self, name: &str) -> Option<&mut Message> {
        find_mut(&mut self.types, name)
    }

    /// Returns the top-level messages in message index order.
    pub fn messages(&self) -> impl Iterator<Item = &Message> {
        self.types.iter().filter_map(Type::message)
    }
}

impl Message {
    /// Returns the nested messages, excluding the implicit entries of `map<…>` fields.
    pub fn messages(&self) -> impl Iterator<Item = &Message> {
        self.types.iter().filter_map(Type::message)
    }

    pub(super) fn message_mut(&mut self, name: &str) -> Option<&mut Message> {
        find_mut(&mut self.types, name)
    }

    /// Returns the key and value fields if this message is a map entry. Such messages occur in
    /// files converted from a descriptor.
    pub fn map_entry(&self) -> Option<(&Field, &Field)> {
        let is_entry = |setting: &Setting| {
            setting.name == "map_entry" && setting.value == Value::Word("true".to_owned())
        };
        let field = |name: &str| self.fields.iter().find(|field| field.name == name);
        self.options.iter().any(is_entry).then(|| Some((field("key")?, field("value")?)))?
    }
}

/// Merges the `extend` blocks of each message, in order of first appearance.
fn merge_extends(extends: impl Iterator<Item = Extend>) -> Vec<Extend> {
    let mut found = Vec::<Extend>::new();
    let mut indexes = HashMap::<String, usize>::new();
    for extend in extends {
        match indexes.get(&extend.name) {
            Some(index) => found[*index].fields.extend(extend.fields),
            None => {
                indexes.insert(extend.name.clone(), found.len());
                found.push(extend);
            }
        }
    }
    found
}

fn find_mut<'t>(types: &'t mut [Type], name: &str) -> Option<&'t mut Message> {
    types.iter_mut().find_map(|kind| match kind {
        Type::Message(message) if message.name == name => Some(message),
        _ => None,
    })
}
