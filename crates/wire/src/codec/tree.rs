//! A message as names and values, for tools that show or compare messages.

use super::Records;
use crate::Uuid;
use bytes::Bytes;

/// A value in a message.
#[derive(Clone, Debug, PartialEq)]
pub enum Tree {
    /// No value.
    Null,
    /// A boolean.
    Bool(bool),
    /// An integer of any width.
    Integer(i64),
    /// A floating-point number.
    Float(f64),
    /// A string.
    Text(String),
    /// A byte field, or in-memory records.
    Bytes(Bytes),
    /// A record slot, with its length in bytes.
    Elsewhere(usize),
    /// A UUID.
    Uuid(Uuid),
    /// An array.
    List(Vec<Tree>),
    /// A structure, with Kafka's field names in schema order.
    Struct(Vec<(&'static str, Tree)>),
}

impl Tree {
    /// Builds a list by converting each element.
    pub fn list<T>(elements: &[T], mut element: impl FnMut(&T) -> Tree) -> Tree {
        // A loop compiles several times faster than an iterator chain, and this is instantiated for
        // every array in the schemas.
        let mut list = Vec::with_capacity(elements.len());
        for value in elements {
            list.push(element(value));
        }
        Tree::List(list)
    }

    /// Converts an optional value, mapping `None` to `Tree::Null`.
    pub fn nullable<T>(value: Option<&T>, tree: impl FnOnce(&T) -> Tree) -> Tree {
        value.map_or(Tree::Null, tree)
    }

    /// Returns every leaf value with its path, such as `topics[0].name`.
    pub fn leaves(&self) -> Vec<(String, &Tree)> {
        let mut leaves = Vec::new();
        self.collect_leaves(String::new(), &mut leaves);
        leaves
    }

    fn collect_leaves<'a>(&'a self, path: String, leaves: &mut Vec<(String, &'a Tree)>) {
        match self {
            Tree::List(elements) if !elements.is_empty() => {
                for (index, element) in elements.iter().enumerate() {
                    element.collect_leaves(format!("{path}[{index}]"), leaves);
                }
            }
            Tree::Struct(fields) if !fields.is_empty() => {
                for (name, field) in fields {
                    let separator = if path.is_empty() { "" } else { "." };
                    field.collect_leaves(format!("{path}{separator}{name}"), leaves);
                }
            }
            leaf => leaves.push((path, leaf)),
        }
    }
}

macro_rules! integers {
    ($($integer:ty)*) => {$(
        impl From<$integer> for Tree {
            fn from(value: $integer) -> Self {
                Tree::Integer(i64::from(value))
            }
        }
    )*};
}

integers! { i8 i16 u16 i32 u32 i64 }

impl From<bool> for Tree {
    fn from(value: bool) -> Self {
        Tree::Bool(value)
    }
}

impl From<f64> for Tree {
    fn from(value: f64) -> Self {
        Tree::Float(value)
    }
}

impl From<Uuid> for Tree {
    fn from(value: Uuid) -> Self {
        Tree::Uuid(value)
    }
}

impl From<&String> for Tree {
    fn from(value: &String) -> Self {
        Tree::Text(value.clone())
    }
}

impl From<&Bytes> for Tree {
    fn from(value: &Bytes) -> Self {
        Tree::Bytes(value.clone())
    }
}

impl From<&Records> for Tree {
    fn from(value: &Records) -> Self {
        match value {
            Records::Bytes(bytes) => Tree::Bytes(bytes.clone()),
            Records::Slot { len, .. } => Tree::Elsewhere(*len as usize),
        }
    }
}
